{{- /* What the pods of servers and of jobs have in common. */ -}}
{{- define "zk-agent.pod" -}}
{{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{- if not .Values.assignedUser -}}
{{- $context = merge $context (dict "runAsUser" 1000 "runAsGroup" 1000 "fsGroup" 1000) -}}
{{- end -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{ include "zk-agent.replaced" (list $context .Values.podSecurityContext) }}
{{- range $key := list "imagePullSecrets" "serviceAccountName" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{- define "zk-agent.container" -}}
{{- $context := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
name: zk-agent
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion | include "zk-agent.text" }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{ include "zk-agent.replaced" (list $context .Values.securityContext) }}
{{- end }}

{{- /* A container that runs rclone's image. */ -}}
{{- define "zk-agent.rcloneContainer" -}}
{{- $container := include "zk-agent.container" . | fromYaml -}}
name: rclone
image: {{ .Values.rclone.image | default "rclone/rclone:1.73.3" | quote }}
securityContext: {{ toJson $container.securityContext }}
resources: {{ toJson .Values.resources }}
{{- end }}
{{- define "zk-agent.rcloneConfigVolume" -}}
- {name: rclone-config, secret: {secretName: {{ quote .Values.rclone.secret }}, defaultMode: 0440}}
{{- end }}

{{- /* The volume of a job's backups. Takes the values backup or restore. */ -}}
{{- define "zk-agent.backupsVolume" -}}
- {name: backups, {{ with .claim }}persistentVolumeClaim: {claimName: {{ quote . }}}{{ else }}emptyDir: {}{{ end }}}
{{- end }}

{{- /* The first of two maps with the fields of the second, also those that are false or 0. */ -}}
{{- define "zk-agent.replaced" -}}
{{- range $key, $value := last . }}{{ $_ := set (first $) $key $value }}{{ end -}}
{{ toJson (first .) }}
{{- end }}

{{- /* For a container that only asks the servers. A quota may require both. */ -}}
{{- define "zk-agent.smallResources" -}}
resources: {requests: {cpu: 10m, memory: 16Mi}, limits: {cpu: 500m, memory: 64Mi}}
{{- end }}

{{- /* The folders of the first server, for a job: the settings that name them, their mounts and their volumes. */ -}}
{{- define "zk-agent.folders" -}}
-DdataDir=/data {{- if .Values.log.enabled }} -DdataLogDir=/datalog{{ end }}
{{- end }}
{{- define "zk-agent.dataMounts" -}}
- {name: data, mountPath: /data}
{{- if .Values.log.enabled }}
- {name: log, mountPath: /datalog}
{{- end }}
{{- end }}
{{- define "zk-agent.firstVolumes" -}}
- {name: data, persistentVolumeClaim: {claimName: data-{{ include "zk-agent.name" . }}-0}}
{{- if .Values.log.enabled }}
- {name: log, persistentVolumeClaim: {claimName: log-{{ include "zk-agent.name" . }}-0}}
{{- end }}
{{- end }}

{{- /* Takes the values data or log. */ -}}
{{- define "zk-agent.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .storageClass }}
storageClassName: {{ if kindIs "string" . }}{{ . }}{{ else }}{{ include "zk-agent.text" . | quote }}{{ end }}
{{- end }}
resources:
  requests:
    storage: {{ include "zk-agent.text" .size }}
{{- end }}

{{- /* Whether a value has a placeholder for a later step, such as ${A}, <a>, __A__, @A@ or %A%; empty for no. */ -}}
{{- define "zk-agent.hasPlaceholder" -}}
{{- if and (kindIs "string" .) (regexMatch `[$<{]|_.+_$|^_.+_|@.+@|%.+%|\(\(|\[\[` (toString .)) }}yes{{ end -}}
{{- end }}

{{- /*
A Kubernetes quantity in thousandths; empty if the value is not a number with an optional unit.
The API server rewrites quantities, for example 1024Mi as 1Gi.
*/ -}}
{{- define "zk-agent.quantity" -}}
{{- if regexMatch "^[-+.0-9]+([eE][-+0-9]+|[A-Za-z]*)$" (toString .) -}}
{{- $units := dict "n" 1e-9 "u" 1e-6 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18
  "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 "Ei" 0x1p60 -}}
{{- $unit := regexFind "[A-Za-z]+$" (toString .) -}}
{{- mulf (trimSuffix $unit (toString .)) (get $units $unit | default 1) 1000 | ceil -}}
{{- end -}}
{{- end }}
