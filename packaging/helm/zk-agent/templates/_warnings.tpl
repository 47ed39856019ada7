{{- /* The unknown keys of each section, as JSON. The top level is "". A template cannot read values.yaml or the schema. */ -}}
{{- define "zk-agent.unknownValues" -}}
{{- $known := dict
  "" (list
    "global" "enabled" "replicas" "image" "imagePullSecrets" "clusterDomain" "config" "tls" "auth" "backup"
    "restore" "metrics" "data" "log" "resources" "maxUnavailable" "handOver" "terminationGracePeriod"
    "networkPolicy" "service" "spread" "zoneSpread" "serviceAccountName" "nodeSelector" "tolerations"
    "podAnnotations" "podLabels" "affinity" "priorityClassName" "podSecurityContext" "securityContext"
    "assignedUser" "runVolume" "extraEnv" "extraVolumes" "extraVolumeMounts" "ensembleName" "jobPodLabels"
    "jobPodAnnotations" "rclone")
  "image" (list "repository" "tag" "pullPolicy")
  "tls" (list "secret" "certificate" "ca" "port" "clientAuth" "plain" "quorum")
  "auth" (list "secret" "optional" "quorumSecret")
  "backup" (list "schedule" "claim" "keep" "remote")
  "restore" (list "claim" "path" "remote")
  "rclone" (list "secret" "image")
  "metrics" (list "enabled" "port" "from" "serviceMonitor" "rules" "labels")
  "data" (list "size" "storageClass")
  "log" (list "enabled" "size" "storageClass")
  "networkPolicy" (list "enabled" "clients" "from")
  "service" (list "type" "annotations") -}}
{{- $unknown := dict -}}
{{- range $section, $names := $known -}}
{{- $keys := list -}}
{{- range $key, $_ := ternary $.Values (get $.Values $section) (empty $section) | default dict -}}
{{- if not (or (has $key $names) (hasPrefix "x-" $key)) }}{{ $keys = append $keys $key }}{{ end -}}
{{- end -}}
{{- $_ := set $unknown $section $keys -}}
{{- end -}}
{{- toJson $unknown -}}
{{- end }}

{{- /* One line for each value that is probably a mistake, but still gives a working ensemble. */ -}}
{{- define "zk-agent.warnings" -}}
{{- range $section, $keys := include "zk-agent.unknownValues" . | fromJson }}
{{- range $keys }}
WARNING: {{ list $section . | compact | join "." }} has no effect, because the chart has no such value.
{{- if eq . "fullnameOverride" }} To name a new dependency, use ensembleName.{{ end }}
{{- end }}
{{- end }}

{{- if and .Values.ensembleName (ne (toString .Values.ensembleName) (include "zk-agent.name" .)) }}
WARNING: ensembleName has no effect, because it only names a new ensemble that is a dependency of another chart.
{{- end }}

{{- if kindIs "float64" .Values.image.tag }}
WARNING: image.tag was read as the number {{ include "zk-agent.text" .Values.image.tag }}; quote it to keep leading and trailing zeros.
{{- end }}

{{- range $section := list "log" "metrics" "networkPolicy" }}
{{- $enabled := (get $.Values $section).enabled }}
{{- if and $enabled (kindIs "string" $enabled) (ne (toString $enabled) "true") }}
WARNING: {{ $section }}.enabled is the string {{ quote $enabled }}, which counts as true.
{{- end }}
{{- end }}

{{- if and (or .Values.metrics.serviceMonitor .Values.metrics.rules) (not .Values.metrics.enabled) }}
WARNING: metrics.serviceMonitor and metrics.rules have no effect without metrics.enabled=true.
{{- end }}

{{- if not (or (include "zk-agent.plain" .) .Values.networkPolicy.enabled (include "zk-agent.needsCertificate" .)) }}
WARNING: tls.plain=false: port 2181 stays open on every pod without networkPolicy.enabled=true or a policy of your own.
{{- end }}

{{- $handOver := include "zk-agent.text" .Values.handOver }}
{{- $unit := get (dict "ms" 0.001 "m" 60 "h" 3600) (regexFind "[a-z]+$" $handOver) | default 1 }}
{{- if ge (mulf (regexFind "^[0-9.]+" $handOver) $unit) (float64 .Values.terminationGracePeriod) }}
WARNING: handOver={{ $handOver }}: a server that waits this long is killed before it stops; raise terminationGracePeriod.
{{- end }}

{{- $replicas := int .Values.replicas }}
{{- $given := toString .Values.maxUnavailable }}
{{- $down := trimSuffix "%" $given | int64 }}
{{- if hasSuffix "%" $given }}{{ $down = div (add (mul $down $replicas) 99) 100 }}{{ end }}
{{- $most := max 1 (div (sub $replicas 1) 2) }}
{{- if and $replicas (gt $down $most) }}
WARNING: maxUnavailable={{ $given }}: a drain could break the quorum of {{ $replicas }} servers; give {{ $most }} at most.
{{- end }}
{{- end }}
