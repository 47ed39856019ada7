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
            {{- if .Values.backup.remote }}
            # zk-agent runs rclone itself, so that it can report a failed upload to the server.
            - {{ include "zk-agent.rcloneContainer" . | indent 14 | trim }}
              command: [cp, /usr/local/bin/rclone, /etc/ssl/certs/ca-certificates.crt, /rclone]
              volumeMounts:
                - {name: rclone, mountPath: /rclone}
            {{- end }}
          containers:
            - {{ include "zk-agent.container" . | indent 14 | trim }}
              resources: {{ toJson .Values.resources }}
              command: [zk-agent, backup, --config, /dev/null, --to, /backups, --keep, "{{ .Values.backup.keep | default 7 | include "zk-agent.text" }}"
                {{- with .Values.backup.remote }}, --upload, {{ replace "$" "$$" . | quote }}{{ end }}]
              env:
                - name: JVMFLAGS
                  value: {{ include "zk-agent.folders" . }} -DclientPort=2181 -DclientPortAddress={{ include "zk-agent.host" (list . 0) }}
                {{- if .Values.backup.remote }}
                - {name: PATH, value: "/usr/bin:/rclone"}
                - {name: SSL_CERT_FILE, value: /rclone/ca-certificates.crt}
                - {name: RCLONE_CONFIG, value: /rclone-config/rclone.conf}
                {{- end }}
              volumeMounts:
                {{- include "zk-agent.dataMounts" . | replace "}" ", readOnly: true}" | nindent 16 }}
                - {name: backups, mountPath: /backups}
                {{- if .Values.backup.remote }}
                - {name: rclone, mountPath: /rclone, readOnly: true}
                - {name: rclone-config, mountPath: /rclone-config, readOnly: true}
                {{- end }}
          volumes:
            {{- include "zk-agent.firstVolumes" . | nindent 12 }}
            {{- include "zk-agent.backupsVolume" .Values.backup | nindent 12 }}
            {{- if .Values.backup.remote }}
            - {name: rclone, emptyDir: {}}
            {{- include "zk-agent.rcloneConfigVolume" . | nindent 12 }}
            {{- end }}
{{- end }}
