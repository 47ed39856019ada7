{{- /* With 0 replicas the ensemble only pauses, and keeps its list. */ -}}
{{- $replicas := int .Values.replicas -}}
{{- if $replicas }}
{{- $list := include "zk-agent.servers" . | replace " " "\n" }}
{{- $name := print (include "zk-agent.name" .) "-servers" }}
{{- /* Helm replaces a hook by deleting it first, so an upgrade leaves an unchanged list alone. */}}
{{- $current := dig "data" "list" "" (lookup "v1" "ConfigMap" .Release.Namespace $name) }}
{{- $events := ternary "pre-rollback" "pre-upgrade,pre-rollback" (eq (trim $current) $list) }}
# A trial copy of the list. If the cluster rejects it, Helm stops before it deletes the list that the pods mount.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-trial
  labels:
    {{- include "zk-agent.meta" . | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-weight: "-2"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    argocd.argoproj.io/hook: PreSync
    argocd.argoproj.io/sync-wave: "-2"
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation,HookSucceeded
data:
  list: |
    {{- $list | nindent 4 }}
---
# The servers follow this list, and their leader changes the members to it. It is a hook, because it has to change
# before the StatefulSet removes pods: the old quorum must agree to the new one.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels:
    {{- include "zk-agent.meta" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,{{ $events }}
    helm.sh/hook-weight: "-1"
    argocd.argoproj.io/hook: PreSync
    argocd.argoproj.io/sync-wave: "-1"
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation
data:
  list: |
    {{- $list | nindent 4 }}

{{- /* A rollback runs the hooks of its target, which cannot know the size that it will come from. */ -}}
{{- $running := include "zk-agent.running" . -}}
{{- $mayShrink := or (not $running) (gt (int $running) $replicas) -}}
{{- $jobs := dict "shrink" (ternary "pre-upgrade,pre-rollback" "pre-rollback" $mayShrink) -}}
{{- $byHand := eq (toString (.Values.config).reconfigEnabled) "true" -}}
{{- if and (int $running) (lt (int $running) $replicas) (not $byHand) -}}
{{- $_ := set $jobs "grow" "post-upgrade" -}}
{{- end }}
{{- range $job, $hooks := $jobs }}
---
# Waits for the change. If it fails, helm stops and no pod is removed.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "zk-agent.name" $ }}-{{ $job }}
  labels:
    {{- include "zk-agent.meta" $ | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $hooks }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    argocd.argoproj.io/hook: {{ ternary "PreSync" "PostSync" (eq $job "shrink") }}
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation,HookSucceeded
spec:
  activeDeadlineSeconds: 3600
  ttlSecondsAfterFinished: 600
  template:
    metadata:
      {{- include "zk-agent.jobMetadata" $ | nindent 6 }}
    spec:
      {{- include "zk-agent.pod" $ | nindent 6 }}
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      containers:
        - {{ include "zk-agent.container" $ | indent 10 | trim }}
          {{- include "zk-agent.smallResources" $ | nindent 10 }}
          args:
            - await-list
            {{- if eq $job "shrink" }}
            - {{ include "zk-agent.host" (list $ $replicas) }}.
            {{- end }}
          env:
            - {name: ZOO_SERVERS, value: {{ include "zk-agent.servers" $ | quote }}}
{{- end }}
{{- end }}
