{{- if (.Values.backup).schedule }}
# It reads the files of the first server, so it needs neither an admin port nor a login.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "zk-agent.name" . | trunc 45 }}-backup
  labels:
    {{- include "zk-agent.meta" . | nindent 4 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      # A job that finds no node must not hold up the later ones for ever.
      activeDeadlineSeconds: 3600
      # Until its pod is gone, the server's claim cannot be deleted.
      ttlSecondsAfterFinished: 600
      template:
        metadata:
          {{- include "zk-agent.jobMetadata" . | nindent 10 }}
        spec:
          {{- include "zk-agent.pod" . | nindent 10 }}
          restartPolicy: Never
          affinity:
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: kubernetes.io/hostname
                  labelSelector: {matchLabels: {statefulset.kubernetes.io/pod-name: {{ include "zk-agent.name" . }}-0}}
          # The data of a server that does not serve may be old or empty, and would push out good backups.
          initContainers:
            - {{ include "zk-agent.container" . | replace "name: zk-agent" "name: serves" | indent 14 | trim }}
              {{- include "zk-agent.smallResources" . | nindent 14 }}
              command: [zkctl, -s, "{{ include "zk-agent.host" (list . 0) }}:2181", health]
          containers:
            - {{ include "zk-agent.container" . | indent 14 | trim }}
              resources: {{ toJson .Values.resources }}
              command: [zk-agent, backup, --config, /dev/null, --to, /backups, --keep, "{{ .Values.backup.keep | default 7 | include "zk-agent.text" }}"]
              env:
                - name: JVMFLAGS
                  value: {{ include "zk-agent.folders" . }} -DclientPort=2181 -DclientPortAddress={{ include "zk-agent.host" (list . 0) }}
              volumeMounts:
                {{- include "zk-agent.dataMounts" . | replace "}" ", readOnly: true}" | nindent 16 }}
                - {name: backups, mountPath: /backups}
          volumes:
            {{- include "zk-agent.firstVolumes" . | nindent 12 }}
            - {name: backups, persistentVolumeClaim: {claimName: {{ quote .Values.backup.claim }}}}
{{- end }}
