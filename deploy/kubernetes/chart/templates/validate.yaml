{{- /* Checks that values.schema.json cannot express. Helm renders this file first. */}}
{{- if not .Values.listeners }}
{{- fail "the values lack this chart's defaults; use --reset-then-reuse-values instead of --reuse-values" }}
{{- end }}

{{- /* The name begins those of Services. A node's address holds it twice, in at most 63 bytes. */}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,23}$" .Release.Name) }}
{{- fail (printf "the release name %s must start with a letter, and have at most 24 characters and no dots" .Release.Name) }}
{{- end }}

{{- if and (hasKey .Values "enabled") (not .Values.enabled) }}
{{- fail "enabled: false needs a condition in the dependency of a parent chart" }}
{{- end }}

{{- $pods := include "avocet.pods" . | int }}
{{- if gt $pods 63 }}
{{- fail (printf "nodes and replicas must add up to at most 63, not %d" $pods) }}
{{- end }}

{{- /* Kubernetes would refuse other volumes only after the hook has changed the membership. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $size := dig "data" "size" "" (lookup "v1" "ConfigMap" $.Release.Namespace $.Release.Name) }}
{{- if and .spec.volumeClaimTemplates (ne (trim $size) (printf "%v %d" $.Values.nodes $pods)) }}
{{- $claim := (first .spec.volumeClaimTemplates).spec }}
{{- $storage := $claim.resources.requests.storage }}
{{- $class := default "" $claim.storageClassName }}
{{- if or (ne (include "avocet.bytes" $storage) (include "avocet.bytes" $.Values.storage)) (ne $class (default $class $.Values.storageClass)) }}
{{- fail (printf "Kubernetes cannot change the volumes of a StatefulSet; keep storage at %v and storageClass at %q, and expand each PersistentVolumeClaim instead" $storage $class) }}
{{- end }}
{{- end }}
{{- end }}

{{- $enabled := list }}
{{- $ports := list 18083 }}
{{- range include "avocet.listeners" . | fromJsonArray }}
{{- if has (int .port) $ports }}
{{- fail (printf "listeners.%s.port: another listener or the HTTP API uses %v" .name .port) }}
{{- end }}
{{- $enabled = append $enabled .name }}
{{- $ports = append $ports (int .port) }}
{{- end }}
{{- if not $enabled }}
{{- fail "listeners: enable at least one" }}
{{- end }}
{{- range .Values.service.listeners }}
{{- if not (has . $enabled) }}
{{- fail (printf "service.listeners: %s is not enabled; set listeners.%s.enabled" . .) }}
{{- end }}
{{- end }}
{{- if and .Values.tlsSecret (not (or (has "mqtts" $enabled) (has "wss" $enabled))) }}
{{- fail "tlsSecret needs listeners.mqtts.enabled or listeners.wss.enabled" }}
{{- end }}

{{- if and .Values.sinkSecret (has .Values.sinkSecret (list .Values.secret .Values.tlsSecret)) }}
{{- fail "sinkSecret must be a Secret of its own, because a sink can send its files anywhere" }}
{{- end }}

{{- with .Values.service }}
{{- if and .loadBalancerSourceRanges (ne .type "LoadBalancer") }}
{{- fail "service.loadBalancerSourceRanges needs service.type LoadBalancer" }}
{{- end }}
{{- if and (or .annotations .listeners) (eq .type "ClusterIP") }}
{{- fail "service.annotations and service.listeners need service.type NodePort or LoadBalancer" }}
{{- end }}
{{- end }}

{{- if hasKey .Values.podLabels "app" }}
{{- fail "podLabels: the chart sets the label app itself" }}
{{- end }}

{{- $names := list }}
{{- range until $pods }}
{{- $names = append $names (printf "%s-%d" $.Release.Name .) }}
{{- end }}
{{- range .Values.maintenance }}
{{- if not (has . $names) }}
{{- fail (printf "maintenance: there is no pod %s; use %s" . (join ", " $names)) }}
{{- end }}
{{- end }}

{{- if and .Values.prometheusRule.enabled (not .Values.serviceMonitor.enabled) }}
{{- fail "prometheusRule.enabled needs serviceMonitor.enabled" }}
{{- end }}
{{- with .Values.networkPolicy }}
{{- if and .enabled $.Values.serviceMonitor.enabled (not .adminFrom) }}
{{- fail "the NetworkPolicy would block Prometheus; add it to networkPolicy.adminFrom" }}
{{- end }}
{{- end }}

{{- /* A tool that only renders the chart, such as Argo CD, gets these errors from check.sh. */}}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace .Release.Name }}
{{- if or $installed .Release.IsUpgrade }}
{{- $restrictions := dig "data" "restrictions" "" $installed | splitList "\n" }}
{{- $errors := list }}
{{- range $value, $error := include "avocet.questions" . | fromJson }}
{{- if not (has $value $restrictions) }}
{{- $errors = append $errors $error }}
{{- end }}
{{- end }}
{{- with $errors }}
{{- fail (join "\n" .) }}
{{- end }}
{{- end }}
