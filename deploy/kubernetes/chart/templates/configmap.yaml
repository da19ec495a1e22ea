{{- if not (and (ge (int .Values.nodes) 1) (le (int .Values.nodes) 63)) }}
{{- fail (printf "nodes must be between 1 and 63, not %v" .Values.nodes) }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {app: {{ .Release.Name }}}
data:
  avocet.conf: |
    {{- include "avocet.settings" . | nindent 4 }}
    {{- range $i := until (int .Values.nodes) }}
    cluster_node {{ add $i 1 }} {{ $.Release.Name }}-{{ $i }}.{{ $.Release.Name }}-nodes:7880
    {{- end }}
  start.sh: |
    {{- .Files.Get "files/start.sh" | trim | nindent 4 }}
