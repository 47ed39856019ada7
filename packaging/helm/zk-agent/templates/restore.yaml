{{- /*
Fills the first server's volume before any server runs; the others get the data from it. No pod knows of the backup, so
one that loses its volume later cannot go back to it.

Helm deletes what has the name of a hook. So the claims are rendered only when the cluster has shown that there are none.
*/ -}}
{{- if and .Release.IsInstall (or (.Values.restore).claim (.Values.restore).remote) }}
{{- $remote := .Values.restore.remote }}
{{- $found := false }}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
{{- $found = or $found (eq .metadata.name (toString $.Values.restore.claim)) }}
{{- if regexMatch (printf "^(data|log)-%s-[0-9]+$" (regexQuoteMeta (include "zk-agent.name" $))) .metadata.name }}
{{- fail (printf "restore: the claim %s may hold newer data; delete the claims of the old servers, give the release another name, or leave restore out" .metadata.name) }}
{{- end }}
{{- end }}
{{- if $remote }}
{{- if or .Values.restore.claim .Values.restore.path }}
{{- fail "restore.remote names the backup by itself; remove restore.claim and restore.path" }}
{{- else if not (regexMatch "[:/](zk|past)-[0-9]{8}T[0-9]{6}Z-[0-9a-f]+$" $remote) }}
{{- fail "restore.remote does not end with the name of a backup; list the names with rclone lsf" }}
{{- else if not (lookup "v1" "Secret" .Release.Namespace .Values.rclone.secret) }}
{{- fail (printf "rclone.secret=%s: no such Secret is found; create it, and use helm install, which can ask the cluster; for helm template, see Argo CD in docs/guides/run-on-kubernetes.md" .Values.rclone.secret) }}
{{- end }}
{{- else if not $found }}
{{- fail (printf "restore.claim=%s: no such claim is found; create it, and use helm install, which can ask the cluster; for helm template, see Argo CD in docs/guides/run-on-kubernetes.md" .Values.restore.claim) }}
{{- end }}
{{- range $name := ternary (list "data" "log") (list "data") .Values.log.enabled }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}-{{ include "zk-agent.name" $ }}-0
  labels:
    {{- include "zk-agent.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install
    helm.sh/hook-weight: "-1"
spec:
  {{- include "zk-agent.claim" (get $.Values $name) | nindent 2 }}
---
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "zk-agent.name" . }}-restore
  labels:
    {{- include "zk-agent.meta" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template:
    metadata:
      {{- include "zk-agent.jobMetadata" . | nindent 6 }}
    spec:
      {{- include "zk-agent.pod" . | nindent 6 }}
      restartPolicy: Never
      {{- /* The volume is made where this pod runs. */}}
      {{- with (.Values.affinity).nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      {{- if $remote }}
      initContainers:
        - {{ include "zk-agent.rcloneContainer" . | indent 10 | trim }}
          command:
            - sh
            - -c
            - umask 077 && exec rclone copyto --verbose --error-on-no-transfer -- "$BACKUP" /backups/zk.backup
          env:
            - {name: BACKUP, value: {{ replace "$" "$$" $remote | quote }}}
            - {name: RCLONE_CONFIG, value: /rclone-config/rclone.conf}
          volumeMounts:
            - {name: backups, mountPath: /backups}
            - {name: rclone-config, mountPath: /rclone-config, readOnly: true}
      {{- end }}
      containers:
        - {{ include "zk-agent.container" . | indent 10 | trim }}
          resources: {{ toJson .Values.resources }}
          command: [zk-agent, recover, --config, /dev/null, --from, {{ print "/backups/" (ternary (.Values.restore.path | default "") "zk.backup" (empty $remote)) | replace "$" "$$" | quote }}]
          env:
            - {name: JVMFLAGS, value: {{ include "zk-agent.folders" . }} -DclientPort=2181}
          volumeMounts:
            {{- include "zk-agent.dataMounts" . | nindent 12 }}
            - {name: backups, mountPath: /backups, readOnly: true}
      volumes:
        {{- include "zk-agent.firstVolumes" . | nindent 8 }}
        {{- include "zk-agent.backupsVolume" .Values.restore | nindent 8 }}
        {{- if $remote }}
        {{- include "zk-agent.rcloneConfigVolume" . | nindent 8 }}
        {{- end }}
{{- end }}
