{{- define "avocet.pods" -}}
{{ add .Values.nodes .Values.replicas }}
{{- end }}

{{/* The enabled listeners, as JSON. mqtt is last, so listener options in "config" apply to it. */}}
{{- define "avocet.listeners" -}}
{{- $containerPorts := dict "mqtt" 1883 "mqtts" 8883 "ws" 8083 "wss" 8084 }}
{{- $enabled := list }}
{{- range $name := list "mqtts" "ws" "wss" "mqtt" }}
{{- $listener := get $.Values.listeners $name }}
{{- if $listener.enabled }}
{{- $more := dict "name" $name "containerPort" (get $containerPorts $name) }}
{{- $enabled = append $enabled (merge $more $listener) }}
{{- end }}
{{- end }}
{{- toJson $enabled }}
{{- end }}

{{/* The names of the listeners that the external Service exposes, as JSON. */}}
{{- define "avocet.publicListeners" -}}
{{- $enabled := list }}
{{- if ne .Values.service.type "ClusterIP" }}
{{- range include "avocet.listeners" . | fromJsonArray }}
{{- $enabled = append $enabled .name }}
{{- end }}
{{- end }}
{{- .Values.service.listeners | default (without $enabled "mqtt" "ws") | default $enabled | toJson }}
{{- end }}

{{/* The restrictions that the release has, each named after its value and followed by a newline. */}}
{{- define "avocet.restrictions" -}}
{{- $public := include "avocet.publicListeners" . | fromJsonArray }}
{{- if ne (toString .Values.enforceRules) "false" }}
{{- print "enforceRules\n" }}
{{- end }}
{{- if not (or (has "mqtt" $public) (has "ws" $public)) }}
{{- print "service.listeners\n" }}
{{- end }}
{{- print "config.jwt\n" }}
{{- end }}

{{/* The restrictions that the values leave to a default, as JSON. Each has the error for an upgrade
of a release that lacks it, whose clients it could lock out. */}}
{{- define "avocet.questions" -}}
{{- $questions := dict }}
{{- if not (kindIs "bool" .Values.enforceRules) }}
{{- $_ := set $questions "enforceRules" "the installed release may not enforce access rules, so its clients could lose their topics; store their rules with 'avocetctl rules set' and then set enforceRules to true, or set it to false to keep the permissions as they are" }}
{{- end }}
{{- $public := include "avocet.publicListeners" . | fromJsonArray }}
{{- $all := $public }}
{{- range include "avocet.listeners" . | fromJsonArray }}
{{- $all = append $all .name | uniq }}
{{- end }}
{{- if and $public (not .Values.service.listeners) (ne (len $all) (len $public)) }}
{{- $_ := set $questions "service.listeners" (printf "the installed release may expose a port without TLS, so its clients could be locked out; set service.listeners to [%s] to close that port, or to [%s] to keep it" (join ", " $public) (join ", " $all)) }}
{{- end }}
{{- /* The same check as in deploy/debian/preinst. */}}
{{- $starts := "(?m)^[ \\t]*((auth_|global_)?plugin|plugin_load[ \\t]+\\S+)[ \\t]+" }}
{{- $option := "(?m)^[ \\t]*(plugin|auth)_opt_" }}
{{- range regexSplit $starts (include "avocet.settings" .) -1 | rest }}
{{- $subject := regexMatch (print $option "(check_subject\\s|claim[ \\t].*%u)") (replace "%%" "" .) }}
{{- $audience := regexMatch (print $option "(check_audience|claim[ \\t]+aud)\\s") . }}
{{- if and (regexMatch "^\"?(\\S*/)?jwt(\\.so)?\"?(\\s|$)" .) (not (and $subject $audience)) }}
{{- $_ := set $questions "config.jwt" "the installed release may accept tokens that this one refuses, so its clients could be locked out; in the values config and listeners.NAME.config, give each jwt plugin 'plugin_opt_claim sub %u' or 'plugin_opt_check_subject false', and also 'plugin_opt_claim aud AUDIENCE' or 'plugin_opt_check_audience false' (true, if the tokens have no aud); if clients send no user name and set time-outs, choose 'plugin_opt_check_subject false', or their payments cannot cancel those time-outs" }}
{{- end }}
{{- end }}
{{- toJson $questions }}
{{- end }}

{{/* avocet.conf without the member list: running nodes need no restart when that changes. */}}
{{- define "avocet.settings" -}}
{{- $node := "/run/secrets/avocet/node${AVOCET_NODE}" }}
{{- $server := empty .Values.tlsSecret | ternary $node "/run/secrets/tls/tls" -}}
{{ if ne (toString .Values.enforceRules) "false" -}}
user_database true
{{ end -}}
{{/* With --reuse-values, an older release lacks this value. */ -}}
{{ if ne (toString .Values.passwordFile) "false" -}}
password_file /run/secrets/avocet/passwd
{{ end -}}
persistence_location /var/lib/avocet
admin_listener 0.0.0.0:18083
admin_password_file /run/secrets/avocet/admin-password
admin_certfile {{ $node }}.crt
admin_keyfile {{ $node }}.key
{{- if (.Values.backup).enabled }}
admin_api_key_file /run/secrets/avocet/api-keys-with-backup
{{- else if .Values.serviceMonitor.enabled }}
admin_api_key_file /run/secrets/avocet/api-keys
{{- end }}
{{- if .Values.sinkSecret }}
sink_secrets_dir /run/secrets/sinks
{{- end }}
node_id ${AVOCET_NODE}
node_name avocet@${HOSTNAME}
cluster_role ${AVOCET_ROLE}
cluster_listener 0.0.0.0:7880
cluster_advertise ${HOSTNAME}.{{ .Release.Name }}-nodes:7880
cluster_certfile {{ $node }}.crt
cluster_keyfile {{ $node }}.key
cluster_cafile /run/secrets/avocet/ca.crt
{{- range include "avocet.listeners" . | fromJsonArray }}
listener {{ .containerPort }}
{{- if has .name (list "ws" "wss") }}
protocol websockets
{{- end }}
{{- if has .name (list "mqtts" "wss") }}
certfile {{ $server }}.crt
keyfile {{ $server }}.key
{{- end }}
{{- with .config }}
{{ trim . }}
{{- end }}
{{- end }}
{{- with .Values.config }}
{{ trim . }}
{{- end }}
{{- end }}

{{/* The entries of a ConfigMap that a node needs to read its configuration. */}}
{{- define "avocet.nodeFiles" -}}
{{- $pods := include "avocet.pods" . | int -}}
avocet.conf: |
  {{- include "avocet.settings" . | nindent 2 }}
  {{- range $i := until $pods }}
  cluster_node {{ add $i 1 }} {{ $.Release.Name }}-{{ $i }}.{{ $.Release.Name }}-nodes:7880
  {{- end }}
# The numbers of voters and of pods.
size: "{{ .Values.nodes }} {{ $pods }}\n"
{{- range $script := list "identity.sh" "secrets.sh" }}
{{ $script }}: |
  {{- $.Files.Get (print "files/" $script) | trim | nindent 2 }}
{{- end }}
{{- end }}

{{/* Environment in which avocetctl reaches a ready node. */}}
{{- define "avocet.controlEnvironment" -}}
- {name: AVOCET_URL, value: "https://{{ .Release.Name }}:18083"}
- {name: AVOCET_CAFILE, value: /run/secrets/avocet/ca.crt}
{{- end }}

{{/* Fields that the brokers' pods and the hooks' pods share. */}}
{{- define "avocet.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 1883
  runAsGroup: 1883
  fsGroup: 1883
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{/* Fields that all containers share. */}}
{{- define "avocet.container" -}}
image: {{ quote .Values.image }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "avocet.secretsContainer" -}}
{{ include "avocet.container" . }}
resources: {{ toJson .Values.auxiliaryResources }}
volumeMounts:
  - {name: config, mountPath: /etc/avocet}
  - {name: secret, mountPath: /run/secrets/all, readOnly: true}
  - {name: own-secret, mountPath: /run/secrets/avocet}
{{- end }}

{{/* The label "job" of the metrics. It tells releases apart in alerts and in Grafana. */}}
{{- define "avocet.job" -}}
{{ .Release.Namespace }}/{{ .Release.Name }}
{{- end }}

{{/* "true" if the release has the admission policy of guard.yaml. A template cannot ask for
its user's permissions, so with "auto" an upgrade adds no cluster-wide object. */}}
{{- define "avocet.guarded" -}}
{{- $wanted := toString .Values.quorumGuard }}
{{- if not (kindIs "bool" .Values.quorumGuard) }}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace .Release.Name }}
{{- $wanted = empty $installed | ternary "true" (dig "data" "guarded" "false" $installed) }}
{{- end -}}
{{ and (eq $wanted "true") (semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version) }}
{{- end }}

{{/* The number of bytes in a Kubernetes quantity. The API server may respell one. */}}
{{- define "avocet.bytes" -}}
{{- $text := toString . }}
{{- $suffix := regexFind "[mkKMGTPE]i?$" $text }}
{{- $bytes := trimSuffix $suffix $text | float64 }}
{{- $powers := dict "k" 1 "K" 1 "M" 2 "G" 3 "T" 4 "P" 5 "E" 6 }}
{{- range until (get $powers (trunc 1 $suffix) | int) }}
{{- $bytes = mulf $bytes (hasSuffix "i" $suffix | ternary 1024 1000) }}
{{- end -}}
{{ divf $bytes (eq $suffix "m" | ternary 1000 1) | ceil | int64 }}
{{- end }}

{{/* Changes whenever an upgrade restarts the pods. */}}
{{- define "avocet.revision" -}}
{{ (include (print .Template.BasePath "/statefulset.yaml") . | fromYaml).spec.template | toJson | sha256sum }}
{{- end }}
