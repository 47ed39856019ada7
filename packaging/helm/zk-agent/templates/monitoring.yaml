{{- $labels := merge (dict) (.Values.metrics.labels | default dict) (include "zk-agent.meta" . | fromYaml) }}
{{- if and .Values.metrics.enabled .Values.metrics.serviceMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "zk-agent.name" . }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels:
      {{- include "zk-agent.labels" . | nindent 6 }}
  # Only the headless service has this port.
  endpoints: [{port: metrics}]
{{- end }}
{{- if and .Values.metrics.enabled .Values.metrics.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "zk-agent.name" . }}
  labels: {{ toJson $labels }}
spec:
  {{- .Files.Get "rules.yml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
