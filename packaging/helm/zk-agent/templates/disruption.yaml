apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "zk-agent.name" . }}
  labels:
    {{- include "zk-agent.meta" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.maxUnavailable }}
  selector:
    matchLabels:
      {{- include "zk-agent.labels" . | nindent 6 }}
