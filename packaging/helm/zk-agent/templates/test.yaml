{{- $servers := list }}
{{- range until (int .Values.replicas) }}
{{- $servers = append $servers (printf "%s:2181" (include "zk-agent.host" (list $ .))) }}
{{- end }}
# helm test: each server is reached by its name, and serves.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "zk-agent.name" . }}-test
  labels: {{ (include "zk-agent.jobMetadata" . | fromYaml).labels | toJson }}
  annotations:
    {{- with .Values.jobPodAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  {{- include "zk-agent.pod" . | nindent 2 }}
  # DNS may still deny the name of a new pod.
  restartPolicy: OnFailure
  activeDeadlineSeconds: 120
  containers:
    - {{ include "zk-agent.container" . | indent 6 | trim }}
      {{- include "zk-agent.smallResources" . | nindent 6 }}
      command: [zkctl, -s, {{ join "," $servers | quote }}, health]
