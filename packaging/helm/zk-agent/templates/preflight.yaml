{{- /*
Refuses what Kubernetes would reject only after the hooks have changed the membership. Placeholders are not checked,
because envsubst or a post-renderer replaces them before Kubernetes sees them.
*/ -}}
{{- $name := include "zk-agent.name" . -}}

{{- /* If one ensemble appears while another disappears, a dependency has probably changed both its alias and its name. */ -}}
{{- if contains "/charts/" .Template.BasePath -}}
{{- $ensembles := include "zk-agent.releaseEnsembles" . | fromJson -}}
{{- range $other, $metadata := $ensembles -}}
{{- $isKept := eq (dig "annotations" "helm.sh/resource-policy" "" $metadata) "keep" -}}
{{- if not (or (hasKey $ensembles $name) (hasKey $.Release (print "zk-agent/" $other)) $isKept) -}}
{{- fail (printf "the running ensemble %s would be deleted, and %s would start empty; set ensembleName=%s for the dependency that keeps its data, or see \"As a dependency\" in docs/guides/run-on-kubernetes.md" $other $name $other) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- range $section := list "podLabels" "jobPodLabels" -}}
{{- range $label, $value := omit (get $.Values $section | default dict) "app.kubernetes.io/name" "app.kubernetes.io/instance" -}}
{{- $word := `[A-Za-z0-9]([-\w.]{0,61}[A-Za-z0-9])?` -}}
{{- $isKeyValid := or (include "zk-agent.hasPlaceholder" $label) (regexMatch (printf `^([-a-z0-9.]+/)?%s$` $word) $label) -}}
{{- $isValueValid := or (include "zk-agent.hasPlaceholder" $value) (regexMatch (printf `^(null|"(%s)?")$` $word) (toJson $value)) -}}
{{- if not (and $isKeyValid $isValueValid) -}}
{{- fail (printf "%s.%s: not a valid label; use a quoted string of at most 63 letters, digits, '-', '_' and '.'" $section $label) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- range $resource, $request := (.Values.resources).requests -}}
{{- with get ($.Values.resources.limits | default dict) $resource -}}
{{- $limit := include "zk-agent.quantity" . -}}
{{- if and $limit (gt (include "zk-agent.quantity" $request | float64) (float64 $limit)) -}}
{{- fail (printf "resources.requests.%s=%v exceeds the limit of %v; lower the request or raise the limit" $resource $request .) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- with (include "zk-agent.statefulSet" . | fromYaml).spec -}}
{{- $remedy := "the volumes of a StatefulSet cannot change; restore a backup into a new release, or keep" -}}
{{- $isResized := ne (int .replicas) (int $.Values.replicas) -}}
{{- $claims := dict -}}
{{- range .volumeClaimTemplates }}{{ $_ := set $claims .metadata.name .spec }}{{ end -}}
{{- if eq (hasKey $claims "log") (empty $.Values.log.enabled) -}}
{{- fail (printf "%s log.enabled=%t" $remedy (hasKey $claims "log")) -}}
{{- end -}}
{{- range $volume, $claim := pick $claims "data" "log" -}}
{{- $wanted := get $.Values $volume -}}
{{- $size := include "zk-agent.quantity" $wanted.size -}}
{{- if and $size (ne $size (include "zk-agent.quantity" $claim.resources.requests.storage)) -}}
{{- fail (printf "an upgrade cannot resize volumes; expand them as described in docs/guides/run-on-kubernetes.md#grow-a-kubernetes-volume, or keep %s.size=%v" $volume $claim.resources.requests.storage) -}}
{{- end -}}
{{- /* An admission webhook may fill in a missing class, so that is refused only if the membership would change. */ -}}
{{- $class := $claim.storageClassName | default "" -}}
{{- $wantedClass := $wanted.storageClass | default "" | include "zk-agent.text" -}}
{{- /* The name of a class cannot contain uppercase letters, so a word such as CLASS is a placeholder too. */ -}}
{{- $isPlaceholder := or (include "zk-agent.hasPlaceholder" $wantedClass) (regexMatch "^[A-Z_]+$" $wantedClass) -}}
{{- if and (or $wantedClass $isResized) (ne $wantedClass $class) (not $isPlaceholder) -}}
{{- fail (printf "%s %s.storageClass=%q" $remedy $volume $class) -}}
{{- end -}}
{{- end -}}
{{- end -}}
