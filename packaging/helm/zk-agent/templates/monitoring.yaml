{{- $labels := merge (dict) (.Values.metrics.labels | default dict) (include "zk.meta" . | fromYaml) }}
{{- if and .Values.metrics.enabled .Values.metrics.serviceMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "zk.name" . }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels:
      {{- include "zk.labels" . | nindent 6 }}
  # Only the headless service has this port.
  endpoints: [{port: metrics}]
{{- end }}
{{- if and .Values.metrics.enabled .Values.metrics.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "zk.name" . }}
  labels: {{ toJson $labels }}
spec:
  {{- .Files.Get "rules.yml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
