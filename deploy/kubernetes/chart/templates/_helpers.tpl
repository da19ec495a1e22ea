{{/* avocet.conf without the member list: running nodes need no restart when that changes. */}}
{{- define "avocet.settings" -}}
listener 1883
password_file /run/secrets/avocet/passwd
persistence_location /var/lib/avocet
admin_listener 0.0.0.0:18083
admin_password_file /run/secrets/avocet/admin-password
admin_certfile /run/secrets/avocet/node${AVOCET_NODE}.crt
admin_keyfile /run/secrets/avocet/node${AVOCET_NODE}.key
node_id ${AVOCET_NODE}
node_name avocet@${HOSTNAME}
cluster_listener 0.0.0.0:7880
cluster_advertise ${HOSTNAME}.{{ .Release.Name }}-nodes:7880
cluster_certfile /run/secrets/avocet/node${AVOCET_NODE}.crt
cluster_keyfile /run/secrets/avocet/node${AVOCET_NODE}.key
cluster_cafile /run/secrets/avocet/ca.crt
{{- with .Values.config }}
{{ trim . }}
{{- end }}
{{- end }}

{{/* Environment in which avocetctl reaches a ready node. */}}
{{- define "avocet.controlEnvironment" -}}
- {name: AVOCET_URL, value: "https://{{ .Release.Name }}:18083"}
- {name: AVOCET_CAFILE, value: /run/secrets/avocet/ca.crt}
{{- end }}

{{- define "avocet.podSecurity" -}}
runAsNonRoot: true
runAsUser: 1883
runAsGroup: 1883
fsGroup: 1883
seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "avocet.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}
