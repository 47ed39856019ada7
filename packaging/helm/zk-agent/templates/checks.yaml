{{- /* Refuses values that would lose data, split the ensemble or drop a protection. _warnings.tpl has the rest. */ -}}
{{- $replicas := int .Values.replicas -}}

{{- if and .Values.tls.quorum (not .Values.tls.secret) -}}
{{- fail "tls.quorum without tls.secret: the servers would talk without TLS; name the Secret" -}}
{{- end -}}
{{- $isPlainUnset := eq (toString .Values.tls.plain) "" -}}
{{- if and (not .Values.tls.plain) (not $isPlainUnset) (not (include "zk-agent.secure" .)) -}}
{{- fail "tls.plain=false: clients have no port with TLS; give tls.secret and tls.port" -}}
{{- end -}}
{{- if and (kindIs "string" .Values.tls.plain) (regexMatch "^(?i:false|no|off|0)$" (toString .Values.tls.plain)) -}}
{{- fail "tls.plain is a string, so the plaintext port would stay open; write false without quotes" -}}
{{- end -}}
{{- if ne (empty (.Values.backup).schedule) (empty (or (.Values.backup).claim (.Values.backup).remote)) -}}
{{- fail "backup: no backup would be made; give backup.schedule together with backup.claim or backup.remote" -}}
{{- end -}}
{{- $remotes := list (.Values.backup).remote (.Values.restore).remote | compact -}}
{{- if ne (empty $remotes) (empty (.Values.rclone).secret) -}}
{{- fail "rclone: no backup would be copied; give rclone.secret together with backup.remote or restore.remote" -}}
{{- end -}}
{{- range $remotes -}}
{{- if or (not (regexMatch "^[^:/,]+:" .)) (contains "://" .) -}}
{{- fail "backup.remote and restore.remote need NAME:BUCKET/PATH, where NAME is a remote in the Secret's rclone.conf" -}}
{{- end -}}
{{- end -}}
{{- if and (.Values.restore).path (not .Values.restore.claim) -}}
{{- fail "restore.path without restore.claim: the ensemble would start empty; name the claim" -}}
{{- end -}}

{{- /* An unknown value is refused if it asks for a feature that is off, or resembles a value that restricts access. */ -}}
{{- $switches := dict "tls" "secret" "auth" "secret" "backup" "schedule" "restore" (ternary "claim" "remote" (empty (.Values.restore).remote)) -}}
{{- $restrictions := dict "tls" (list "quorum" "plain") "auth" (list "quorumSecret") "networkPolicy" (list "clients") -}}
{{- range $section, $keys := omit (include "zk-agent.unknownValues" . | fromJson) "" -}}
{{- $values := get $.Values $section -}}
{{- $switch := get $switches $section -}}
{{- range $key := $keys -}}
{{- if and $switch (not (get $values $switch)) (regexMatch `(^|[:\[])(true|"[^"])` (toJson (get $values $key))) -}}
{{- fail (printf "%s.%s: no such value, and %s would stay off; set %s.%s, or remove it" $section $key $section $section $switch) -}}
{{- end -}}
{{- range $known := get $restrictions $section | default list -}}
{{- $isAnagram := eq (lower $key | splitList "" | sortAlpha | join "") (lower $known | splitList "" | sortAlpha | join "") -}}
{{- $isUnrestricted := eq (empty (get $values $known)) (ne $known "plain") -}}
{{- $restricts := eq (empty (get $values $key)) (eq $known "plain") -}}
{{- if and $isUnrestricted $restricts (or $isAnagram (hasPrefix (trunc 3 $known) (lower $key))) -}}
{{- fail (printf "%s.%s: no such value; did you mean %s.%s?" $section $key $section $known) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /* The same applies to a misspelled section that contains the value that would turn its feature on. */ -}}
{{- range $key := get (include "zk-agent.unknownValues" . | fromJson) "" -}}
{{- $given := get $.Values $key -}}
{{- range $section, $switch := merge (dict "networkPolicy" "clients") $switches -}}
{{- $isAnagram := eq (lower $key | splitList "" | sortAlpha | join "") (lower $section | splitList "" | sortAlpha | join "") -}}
{{- if and (kindIs "map" $given) (or $isAnagram (hasPrefix (trunc 4 $section) (lower $key))) -}}
{{- range $name := list $switch "remote" -}}
{{- if and (get $given $name) (or (eq $name $switch) (has $section (list "backup" "restore"))) (not (get (get $.Values $section | default dict) $name)) -}}
{{- fail (printf "%s.%s: no such value; did you mean %s.%s?" $key $name $section $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /* Neither default is safe, and without a cluster to ask, an upgrade looks like a new release. */ -}}
{{- if and $isPlainUnset (include "zk-agent.secure" .) -}}
{{- fail "tls.plain is not set: set it to false to admit only TLS clients, or to true if clients without a certificate need port 2181" -}}
{{- end -}}

{{- range .Values.extraEnv -}}
{{- if has .name (list "ZOO_SERVERS" "ZOO_MY_ID" "ZOO_SERVER_ID" "ZOO_CFG_EXTRA" "ZOO_DATA_DIR" "ZOO_DATA_LOG_DIR") -}}
{{- fail (printf "extraEnv: the chart decides %s; use replicas, config or log" .name) -}}
{{- end -}}
{{- end -}}

{{- $running := include "zk-agent.running" . | int -}}
{{- if and $running $replicas (ne $running $replicas) -}}
{{- if not (regexMatch "mntr|[*]" (get (.Values.config | default dict) "4lw.commands.whitelist" | toString)) -}}
{{- fail "replicas: the chart follows the change by mntr; first add that to 4lw.commands.whitelist in config" -}}
{{- end -}}
{{- end -}}
