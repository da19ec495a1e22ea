{{- if .Values.prometheusRule.enabled }}
{{- $spec := .Files.Get "files/alerts.yml" | fromYaml }}
{{- $job := printf "job=%q" (include "avocet.job" .) }}
{{- range $group := $spec.groups }}
{{- range $rule := $group.rules }}
{{- /* Restricts every metric to this release. */}}
{{- $expr := regexReplaceAll "(avocet_\\w+)\\{?" $rule.expr "${0}@" }}
{{- $expr = $expr | replace "{@" (printf "{%s, " $job) | replace "@" (printf "{%s}" $job) }}
{{- /* A pod that is pending or deleted is not a target, so it has no series "up". */}}
{{- if eq $rule.alert "AvocetNodeDown" }}
{{- $expr = printf `%s or label_replace(0 * absent(up{%s}), "instance", "every pod", "", "")` $expr $job }}
{{- end }}
{{- $_ := set $rule "expr" (replace "job=\"avocet\"" $job $expr) }}
{{- with trimSuffix "/" $.Values.prometheusRule.manualUrl }}
{{- $url := replace "file:///usr/share/doc/avocet" . $rule.annotations.runbook_url }}
{{- $_ := set $rule.annotations "runbook_url" $url }}
{{- end }}
{{- end }}
{{- end -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}
  labels: {{ merge (dict) .Values.prometheusRule.labels (dict "app" .Release.Name) | toJson }}
spec:
  {{- toYaml $spec | nindent 2 }}
{{- end }}
