apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "zk.name" . }}
  labels:
    {{- include "zk.meta" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.maxUnavailable }}
  selector:
    matchLabels:
      {{- include "zk.labels" . | nindent 6 }}
