# The servers' names. They include pods that are not ready, because servers must find each other to get ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "zk-agent.name" . }}-headless
  labels:
    {{- include "zk-agent.meta" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "zk-agent.labels" . | nindent 4 }}
  ports:
    - {name: client, port: 2181, targetPort: client}
    {{- if include "zk-agent.secure" . }}
    - {name: client-tls, port: {{ .Values.tls.port }}, targetPort: client-tls}
    {{- end }}
    - {name: quorum, port: 2888, targetPort: quorum}
    - {name: election, port: 3888, targetPort: election}
    {{- if .Values.metrics.enabled }}
    - {name: metrics, port: {{ .Values.metrics.port }}, targetPort: metrics}
    {{- end }}
---
# For clients: only ready servers. A client that gets all names of the headless service instead fails over by itself.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "zk-agent.name" . }}
  labels:
    {{- include "zk-agent.meta" . | nindent 4 }}
  {{- with (.Values.service).annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ (.Values.service).type | default "ClusterIP" }}
  selector:
    {{- include "zk-agent.labels" . | nindent 4 }}
  ports:
    {{- if include "zk-agent.plain" . }}
    - {name: client, port: 2181, targetPort: client}
    {{- end }}
    {{- if include "zk-agent.secure" . }}
    - {name: client-tls, port: {{ .Values.tls.port }}, targetPort: client-tls}
    {{- end }}
