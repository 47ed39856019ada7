{{- /* Refuses what Kubernetes would reject only after the hooks have changed the membership. */ -}}
{{- $name := include "zk-agent.name" . -}}

{{- /* All charts of a release share the .Release map, so each ensemble records its name there. */ -}}
{{- $key := print "zk-agent/" $name -}}
{{- if hasKey .Release $key -}}
{{- fail (printf "two ensembles are named %s; give each dependency its own alias and ensembleName" $name) -}}
{{- end -}}
{{- $_ := set .Release $key true -}}

{{- range $section := list "podLabels" "jobPodLabels" -}}
{{- range $label, $value := omit (get $.Values $section | default dict) "app.kubernetes.io/name" "app.kubernetes.io/instance" -}}
{{- $word := `[A-Za-z0-9]([-\w.]{0,61}[A-Za-z0-9])?` -}}
{{- $isKeyValid := regexMatch (printf `^([-a-z0-9.]+/)?%s$` $word) $label -}}
{{- if not (and $isKeyValid (regexMatch (printf `^(null|"(%s)?")$` $word) (toJson $value))) -}}
{{- fail (printf "%s.%s: not a valid label; use a quoted string of at most 63 letters, digits, '-', '_' and '.'" $section $label) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- range $resource, $request := (.Values.resources).requests -}}
{{- with get ($.Values.resources.limits | default dict) $resource -}}
{{- if gt (include "zk-agent.quantity" $request | float64) (include "zk-agent.quantity" . | float64) -}}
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
{{- if ne (include "zk-agent.quantity" $wanted.size) (include "zk-agent.quantity" $claim.resources.requests.storage) -}}
{{- fail (printf "%s %s.size=%v" $remedy $volume $claim.resources.requests.storage) -}}
{{- end -}}
{{- /* An admission webhook may fill in a missing class, so that is refused only if the membership would change. */ -}}
{{- $class := $claim.storageClassName | default "" -}}
{{- if and (or $wanted.storageClass $isResized) (ne ($wanted.storageClass | default "" | toString) $class) -}}
{{- fail (printf "%s %s.storageClass=%q" $remedy $volume $class) -}}
{{- end -}}
{{- end -}}
{{- end -}}
