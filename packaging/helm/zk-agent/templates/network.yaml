{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "zk-agent.name" . }}
  labels:
    {{- include "zk-agent.meta" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "zk-agent.labels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            {{- if .Values.networkPolicy.clients }}
            matchLabels:
              {{- toYaml .Values.networkPolicy.clients | nindent 14 }}
            {{- else }}
            matchLabels: {}
            {{- end }}
        {{- range .Values.networkPolicy.from }}
        - {{ toJson . }}
        {{- end }}
      ports:
        {{- if include "zk-agent.plain" . }}
        - {protocol: TCP, port: 2181}
        {{- end }}
        {{- if include "zk-agent.secure" . }}
        - {protocol: TCP, port: {{ .Values.tls.port }}}
        {{- end }}
    - from:
        - podSelector:
            matchLabels:
              {{- include "zk-agent.labels" . | nindent 14 }}
      ports:
        - {protocol: TCP, port: 2181}
        - {protocol: TCP, port: 2888}
        - {protocol: TCP, port: 3888}
    - from:
        - podSelector:
            matchLabels:
              {{- include "zk-agent.jobLabels" . | nindent 14 }}
      ports:
        - {protocol: TCP, port: 2181}
    {{- /* A rule with an empty list would admit everybody. */}}
    {{- if and .Values.metrics.enabled .Values.metrics.from }}
    - from:
        {{- toYaml .Values.metrics.from | nindent 8 }}
      ports:
        - {protocol: TCP, port: {{ .Values.metrics.port }}}
    {{- end }}
{{- end }}
