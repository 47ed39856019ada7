{{- $hasRunVolume := include "zk-agent.runVolume" . -}}
{{- $run := ternary "/dev/shm" "/run/zk-agent" (not $hasRunVolume) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "zk-agent.name" . }}
  labels:
    {{- include "zk-agent.meta" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "zk-agent.name" . }}-headless
  # A quorum has to start together; an update still goes pod by pod, each when the last one is ready.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "zk-agent.labels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "zk-agent.labels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "zk-agent.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ include "zk-agent.text" .Values.terminationGracePeriod }}
      topologySpreadConstraints:
        {{- range $key, $when := dict "kubernetes.io/hostname" .Values.spread "topology.kubernetes.io/zone" .Values.zoneSpread }}
        {{- if $when }}
        - maxSkew: 1
          topologyKey: {{ $key }}
          whenUnsatisfiable: {{ $when }}
          labelSelector:
            matchLabels:
              {{- include "zk-agent.labels" $ | nindent 14 }}
        {{- end }}
        {{- end }}
      {{- with .Values.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      containers:
        - {{ include "zk-agent.container" . | indent 10 | trim }}
          # The server finds its id in the list by the name of its pod. Nothing here may depend on replicas.
          env:
            - {name: ZOO_SERVERS, value: "@/servers/list"}
            {{- if .Values.tls.secret }}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- end }}
            - name: ZOO_CFG_EXTRA
              value: {{ include "zk-agent.extra" . | quote }}
            # The server makes admin.sock there, for the probes and for zkctl in the pod. So no admin port has to
            # be open to the network, where it would show paths and sessions without a client certificate.
            - {name: RUNTIME_DIRECTORY, value: {{ $run }}}
            - {name: ZKCTL_ADMIN, value: {{ $run }}/admin.sock}
            {{- if not .Values.log.enabled }}
            - {name: ZOO_DATA_LOG_DIR, value: /data}
            {{- end }}
            {{- with (.Values.auth).quorumSecret }}
            - {name: ZOO_ENABLE_QUORUM_AUTH, value: "yes"}
            - {name: ZOO_QUORUM_LEARNER_USER, value: server}
            - {name: ZOO_QUORUM_SERVER_USERS, value: server}
            - {name: ZOO_QUORUM_LEARNER_PASSWORD, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: password}}}
            - {name: ZOO_QUORUM_SERVER_PASSWORDS, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: password}}}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: client, containerPort: 2181}
            {{- if include "zk-agent.secure" . }}
            - {name: client-tls, containerPort: {{ .Values.tls.port }}}
            {{- end }}
            - {name: quorum, containerPort: 2888}
            - {name: election, containerPort: 3888}
            {{- if .Values.metrics.enabled }}
            - {name: metrics, containerPort: {{ .Values.metrics.port }}}
            {{- end }}
          # Loading the data and waiting for a quorum may take long, and are no reason to kill the pod.
          {{- /* An httpGet probe would need the admin port on the pod IP, which exposes paths and settings. */}}
          startupProbe:
            exec: {command: [zkctl, health, --admin, {{ $run }}/admin.sock, --alive, --timeout, "4"]}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 150
          livenessProbe:
            exec: {command: [zkctl, health, --admin, {{ $run }}/admin.sock, --alive, --timeout, "8"]}
            periodSeconds: 10
            timeoutSeconds: 9
            failureThreshold: 3
          readinessProbe:
            exec: {command: [zkctl, health, --admin, {{ $run }}/admin.sock, --timeout, "4"]}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          lifecycle:
            preStop:
              exec: {command: [zkctl, safe-to-stop, --wait, "{{ include "zk-agent.text" .Values.handOver }}"]}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            {{- include "zk-agent.dataMounts" . | nindent 12 }}
            - {name: servers, mountPath: /servers, readOnly: true}
            {{- if .Values.tls.secret }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- if (.Values.auth).secret }}
            - {name: auth, mountPath: /auth, readOnly: true}
            {{- end }}
            {{- if $hasRunVolume }}
            - {name: run, mountPath: {{ $run }}}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - name: servers
          configMap: {name: {{ include "zk-agent.name" . }}-servers}
        {{- range $name, $secret := dict "tls" .Values.tls.secret "auth" (.Values.auth).secret }}
        {{- if $secret }}
        - name: {{ $name }}
          # Readable only by the server's group.
          secret: {secretName: {{ include "zk-agent.text" $secret | quote }}, defaultMode: 0440}
        {{- end }}
        {{- end }}
        {{- if $hasRunVolume }}
        - {name: run, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        {{- include "zk-agent.claim" .Values.data | nindent 8 }}
    {{- if .Values.log.enabled }}
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: log
      spec:
        {{- include "zk-agent.claim" .Values.log | nindent 8 }}
    {{- end }}
