{{- /*
The template names of release 0.1.0, for parent charts that include them. Template names are global and a parent's
definition wins, so this chart must never include these names itself.

Helm prefers the definition with the fewest directories in its path. This file is nested so that it also yields to the
parent's other dependencies, and to their direct dependencies.
*/ -}}
{{- define "zk.labels" }}{{ include "zk-agent.labels" . }}{{ end }}
{{- define "zk.meta" }}{{ include "zk-agent.meta" . }}{{ end }}
{{- define "zk.jobLabels" }}{{ include "zk-agent.jobLabels" . }}{{ end }}
{{- define "zk.host" }}{{ include "zk-agent.host" . }}{{ end }}
{{- define "zk.running" }}{{ include "zk-agent.running" . }}{{ end }}
{{- define "zk.servers" }}{{ include "zk-agent.servers" . }}{{ end }}
{{- define "zk.extra" }}{{ include "zk-agent.extra" . }}{{ end }}
{{- define "zk.tls" }}{{ include "zk-agent.tls" . }}{{ end }}
{{- define "zk.secure" }}{{ include "zk-agent.secure" . }}{{ end }}
{{- define "zk.plain" }}{{ include "zk-agent.plain" . }}{{ end }}
{{- define "zk.pod" }}{{ include "zk-agent.pod" . }}{{ end }}
{{- define "zk.container" }}{{ include "zk-agent.container" . }}{{ end }}
{{- define "zk.replaced" }}{{ include "zk-agent.replaced" . }}{{ end }}
{{- define "zk.smallResources" }}{{ include "zk-agent.smallResources" . }}{{ end }}
{{- define "zk.folders" }}{{ include "zk-agent.folders" . }}{{ end }}
{{- define "zk.dataMounts" }}{{ include "zk-agent.dataMounts" . }}{{ end }}
{{- define "zk.firstVolumes" }}{{ include "zk-agent.firstVolumes" . }}{{ end }}
{{- define "zk.claim" }}{{ include "zk-agent.claim" . }}{{ end }}
