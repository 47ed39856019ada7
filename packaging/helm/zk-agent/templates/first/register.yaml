{{- /*
All charts of a release share the .Release map, so each ensemble records its name there. Helm renders deeper paths first.
This file is in a subdirectory so that all sibling dependencies have registered before any preflight.yaml runs.
*/ -}}
{{- $name := include "zk-agent.name" . -}}
{{- $key := print "zk-agent/" $name -}}
{{- if hasKey .Release $key -}}
{{- fail (printf "two ensembles are named %s; give each new dependency its own alias and ensembleName, and keep the name of an existing ensemble" $name) -}}
{{- end -}}
{{- $_ := set .Release $key true -}}
