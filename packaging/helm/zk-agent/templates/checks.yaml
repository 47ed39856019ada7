{{- /* Refuses what the schema cannot: values that contradict each other, or the running release. */ -}}
{{- $replicas := int .Values.replicas -}}

{{- if and .Values.tls.quorum (not .Values.tls.secret) -}}
{{- fail "tls.quorum without tls.secret: the servers would talk without TLS; name the Secret" -}}
{{- end -}}
{{- if and (not .Values.tls.plain) (not (include "zk.secure" .)) -}}
{{- fail "tls.plain=false: clients have no port with TLS; give tls.secret and tls.port" -}}
{{- end -}}
{{- if and (or .Values.metrics.serviceMonitor .Values.metrics.rules) (not .Values.metrics.enabled) -}}
{{- fail "metrics.serviceMonitor and metrics.rules need the port for metrics; set metrics.enabled=true" -}}
{{- end -}}
{{- if ne (empty (.Values.backup).schedule) (empty (.Values.backup).claim) -}}
{{- fail "backup: no backup would be made; give both backup.schedule and backup.claim, or neither" -}}
{{- end -}}
{{- if and (.Values.restore).path (not .Values.restore.claim) -}}
{{- fail "restore.path without restore.claim: the ensemble would start empty; name the claim" -}}
{{- end -}}

{{- $handOver := toString .Values.handOver -}}
{{- $unit := get (dict "ms" 0.001 "m" 60 "h" 3600) (regexFind "[a-z]+$" $handOver) | default 1 -}}
{{- if ge (mulf (regexFind "^[0-9.]+" $handOver) $unit) (float64 .Values.terminationGracePeriod) -}}
{{- fail (printf "handOver=%s: the server would be killed before it stops; raise terminationGracePeriod" $handOver) -}}
{{- end -}}

{{- $given := toString .Values.maxUnavailable -}}
{{- $down := trimSuffix "%" $given | int64 -}}
{{- if hasSuffix "%" $given }}{{ $down = div (add (mul $down $replicas) 99) 100 }}{{ end -}}
{{- $most := max 1 (div (sub $replicas 1) 2) -}}
{{- if and $replicas (gt $down $most) -}}
{{- fail (printf "maxUnavailable=%s: a drain would take the quorum of %d servers; give %d at most" $given $replicas $most) -}}
{{- end -}}

{{- range .Values.extraEnv -}}
{{- if has .name (list "ZOO_SERVERS" "ZOO_MY_ID" "ZOO_SERVER_ID" "ZOO_CFG_EXTRA" "ZOO_DATA_DIR" "ZOO_DATA_LOG_DIR") -}}
{{- fail (printf "extraEnv: the chart decides %s; use replicas, config or log" .name) -}}
{{- end -}}
{{- end -}}

{{- $running := include "zk.running" . | int -}}
{{- if and $running $replicas (ne $running $replicas) -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name -}}
{{- $pods := list $set.spec.template -}}
{{- range until $running -}}
{{- $pods = append $pods (lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $.Release.Name .)) -}}
{{- end -}}
{{- range compact $pods -}}
{{- if not (contains "@/servers/list" (toJson .spec.containers)) -}}
{{- fail (printf "replicas=%d: pods of an older chart cannot change their members safely; upgrade with replicas=%d, wait until all pods are replaced, and change it then" $replicas $running) -}}
{{- end -}}
{{- end -}}
{{- if not (regexMatch "mntr|[*]" (get (.Values.config | default dict) "4lw.commands.whitelist" | toString)) -}}
{{- fail "replicas: the chart follows the change by mntr; first add that to 4lw.commands.whitelist in config" -}}
{{- end -}}
{{- end -}}
