{{- /*
The name of the ensemble, from which all object names and selectors derive. A new name would mean new, empty volumes,
so a running ensemble keeps its name. The result is cached in the context, to query the cluster only once.

The value is not called fullnameOverride, because released charts ignore that value. `helm template` cannot see a running
ensemble, so it would rename every ensemble whose values happen to contain one.
*/ -}}
{{- define "zk-agent.name" -}}
{{- if not (hasKey . "cachedName") -}}
{{- $name := .Release.Name -}}
{{- /* A parent chart may pass a context that it has built itself, without .Template. */ -}}
{{- if contains "/charts/" ((.Template).BasePath | default "") -}}
{{- $name = include "zk-agent.dependencyName" . -}}
{{- else if hasKey .Release (print "zk-agent/" (.Values).ensembleName) -}}
{{- /* The dependency has registered this name in first/register.yaml, which Helm renders before the parent. */ -}}
{{- $name = toString .Values.ensembleName -}}
{{- end -}}
{{- $_ := set . "cachedName" $name -}}
{{- end -}}
{{- .cachedName -}}
{{- end }}

{{- /* .Chart.Name is the dependency's alias, so the chart label distinguishes the ensembles of one release. */ -}}
{{- define "zk-agent.dependencyName" -}}
{{- $requested := .Values.ensembleName | default .Release.Name | toString -}}
{{- $chartPattern := printf `^%s-v?[0-9]+\.` (regexQuoteMeta .Chart.Name) -}}
{{- $running := list -}}
{{- range $name, $metadata := include "zk-agent.releaseEnsembles" . | fromJson -}}
{{- if regexMatch $chartPattern (dig "labels" "helm.sh/chart" "" $metadata) -}}
{{- $running = append $running $name -}}
{{- end -}}
{{- end -}}
{{- if has $requested $running -}}
{{- $requested -}}
{{- else if gt (len $running) 1 -}}
{{- fail (printf "ensembleName: cannot tell whether %s is new or renames one of %s; keep the name, or give a new dependency its own alias" $requested (join ", " $running)) -}}
{{- else if $running -}}
{{- first $running -}}
{{- else if or (eq $requested .Release.Name) (regexMatch "^[a-z]([-a-z0-9]{0,43}[a-z0-9])?$" $requested) -}}
{{- $requested -}}
{{- else -}}
{{- fail (printf "ensembleName=%s: use at most 45 lowercase letters, digits and hyphens, starting with a letter" $requested) -}}
{{- end -}}
{{- end }}

{{- /* The metadata of the release's running ensembles by name, as JSON. */ -}}
{{- define "zk-agent.releaseEnsembles" -}}
{{- $ensembles := dict -}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items -}}
{{- $isInRelease := eq (dig "annotations" "meta.helm.sh/release-name" "" .metadata) $.Release.Name -}}
{{- $isEnsemble := eq (dig "labels" "app.kubernetes.io/name" "" .metadata) "zk-agent" -}}
{{- if and $isInRelease $isEnsemble -}}
{{- $_ := set $ensembles .metadata.name .metadata -}}
{{- end -}}
{{- end -}}
{{- toJson $ensembles -}}
{{- end }}
