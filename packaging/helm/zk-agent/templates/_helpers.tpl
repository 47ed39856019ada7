{{- /* With --reuse-values, a release of an older chart lacks the newer values. Hence (.Values.a).b and `default`. */ -}}
{{- define "zk-agent.labels" -}}
app.kubernetes.io/name: zk-agent
app.kubernetes.io/instance: {{ include "zk-agent.name" . }}
{{- end }}
{{- define "zk-agent.meta" -}}
{{ include "zk-agent.labels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ regexReplaceAll "[-_.]+$" (printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63) "" }}
{{- end }}
{{- /* The pods of jobs must not match the selectors of the servers. */ -}}
{{- define "zk-agent.jobLabels" -}}
app.kubernetes.io/name: zk-agent-job
app.kubernetes.io/instance: {{ include "zk-agent.name" . }}
{{- end }}
{{- define "zk-agent.jobMetadata" -}}
labels: {{ merge (include "zk-agent.jobLabels" . | fromYaml) (.Values.jobPodLabels | default dict) | toJson }}
{{- with .Values.jobPodAnnotations }}
annotations: {{ toJson . }}
{{- end }}
{{- end }}
{{- /* A value as text. Helm reads every number in a values file as a float, and would print 1000000 as 1e+06. */ -}}
{{- define "zk-agent.text" -}}
{{- if kindIs "float64" . }}{{ toJson . }}{{ else }}{{ . }}{{ end -}}
{{- end }}
{{- /* The running StatefulSet, as YAML. */ -}}
{{- define "zk-agent.statefulSet" -}}
{{- toYaml (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "zk-agent.name" .)) -}}
{{- end }}
{{- /* The full name of a pod. Takes a list of the context and the ordinal. */ -}}
{{- define "zk-agent.host" -}}
{{- $top := first . -}}
{{ include "zk-agent.name" $top }}-{{ last . }}.{{ include "zk-agent.name" $top }}-headless.{{ $top.Release.Namespace }}.svc.{{ $top.Values.clusterDomain }}
{{- end }}
{{- /* The replicas of the running StatefulSet; empty if there is none, or helm has no cluster to ask. */ -}}
{{- define "zk-agent.running" -}}
{{- dig "spec" "replicas" "" (include "zk-agent.statefulSet" . | fromYaml) -}}
{{- end }}
{{- /* Whether the admin socket is in /run/zk-agent; empty for no. By default, an upgrade leaves it where it is. */ -}}
{{- define "zk-agent.runVolume" -}}
{{- if kindIs "bool" .Values.runVolume -}}
{{- ternary "yes" "" .Values.runVolume -}}
{{- else -}}
{{- range dig "spec" "template" "spec" "containers" list (include "zk-agent.statefulSet" . | fromYaml) -}}
{{- if has (dict "name" "run" "mountPath" "/run/zk-agent") (.volumeMounts | default list) -}}
{{- if has (dict "name" "RUNTIME_DIRECTORY" "value" "/run/zk-agent") (.env | default list) }}yes{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}
{{- /* Pod N is server N+1: some old clients do not accept the id 0. */ -}}
{{- define "zk-agent.servers" -}}
{{- $lines := list -}}
{{- range $i := until (int .Values.replicas) -}}
{{- $host := include "zk-agent.host" (list $ $i) -}}
{{- $lines = append $lines (printf "server.%d=%s:2888:3888;2181" (add1 $i) $host) -}}
{{- end -}}
{{- join " " $lines -}}
{{- end }}
{{- define "zk-agent.extra" -}}
{{- $lines := list -}}
{{- range $key, $value := .Values.config -}}
{{- $text := include "zk-agent.text" $value -}}
{{- /* White space separates the lines, so within a value it is escaped as in a properties file. */ -}}
{{- $text = trim $text | replace " " "\\u0020" | replace "\t" "\\t" | replace "\r" "\\r" | replace "\n" "\\n" -}}
{{- if not (kindIs "invalid" $value) -}}{{- $lines = append $lines (printf "%s=%s" $key $text) -}}{{- end -}}
{{- end -}}
{{- if (.Values.auth).secret -}}
{{- $lines = append $lines (printf "sasl.users=/auth/users sessionRequireClientSASLAuth=%t" (not .Values.auth.optional)) -}}
{{- end -}}
{{- if .Values.metrics.enabled -}}
{{- $lines = append $lines "metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider" -}}
{{- $lines = append $lines (printf "metricsProvider.httpPort=%d" (int .Values.metrics.port)) -}}
{{- end -}}
{{- if .Values.tls.secret -}}
{{- $lines = concat $lines (splitList " " (include "zk-agent.tls" . | trim)) -}}
{{- end -}}
{{- join " " $lines -}}
{{- end }}
{{- /* Whether a session needs a certificate even on port 2181; empty for no. That port stays open for the probes and
hooks, and not every cluster enforces a NetworkPolicy. */ -}}
{{- define "zk-agent.needsCertificate" -}}
{{- if and (not .Values.tls.plain) (eq .Values.tls.clientAuth "need") (not (hasKey (.Values.config | default dict) "enforce.auth.enabled")) -}}
{{- if or (not (.Values.auth).secret) .Values.auth.optional }}yes{{ end -}}
{{- end -}}
{{- end }}
{{- /* The lines for TLS. Both families take the same files. */ -}}
{{- define "zk-agent.tls" -}}
{{- $steps := dict "" (list false false) "accept" (list false true) "dial" (list true true) "only" (list true false) -}}
{{- if not (hasKey $steps .Values.tls.quorum) -}}
{{- fail (printf "tls.quorum=%s: neither accept nor dial nor only" .Values.tls.quorum) -}}
{{- end -}}
{{- $families := list -}}
{{- $lines := list -}}
{{- if .Values.tls.port -}}
{{- $families = append $families "ssl." -}}
{{- $lines = append $lines (printf "secureClientPort=%d ssl.clientAuth=%s" (int .Values.tls.port) .Values.tls.clientAuth) -}}
{{- if include "zk-agent.needsCertificate" . -}}
{{- $lines = append $lines "enforce.auth.enabled=true enforce.auth.schemes=x509" -}}
{{- end -}}
{{- end -}}
{{- if .Values.tls.quorum -}}
{{- $step := get $steps .Values.tls.quorum -}}
{{- $families = append $families "ssl.quorum." -}}
{{- $lines = append $lines (printf "sslQuorum=%t portUnification=%t" (index $step 0) (index $step 1)) -}}
{{- end -}}
{{- range $family := $families -}}
{{- $lines = append $lines (printf "%skeyStore.location=/tls/%s" $family $.Values.tls.certificate) -}}
{{- $lines = append $lines (printf "%strustStore.location=/tls/%s" $family $.Values.tls.ca) -}}
{{- end -}}
{{- join " " $lines -}}
{{- end }}
{{- /* Whether clients have a port with TLS, and whether they have one without it; empty for no. */ -}}
{{- define "zk-agent.secure" -}}{{- if and .Values.tls.secret .Values.tls.port }}yes{{ end -}}{{- end }}
{{- define "zk-agent.plain" -}}{{- if or .Values.tls.plain (not (include "zk-agent.secure" .)) }}yes{{ end -}}{{- end }}
