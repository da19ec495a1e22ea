{{- $pods := include "avocet.pods" . | int -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {app: {{ .Release.Name }}}
data:
  avocet.conf: |
    {{- include "avocet.settings" . | nindent 4 }}
    {{- range $i := until $pods }}
    cluster_node {{ add $i 1 }} {{ $.Release.Name }}-{{ $i }}.{{ $.Release.Name }}-nodes:7880
    {{- end }}
  # The numbers of voters and of pods.
  size: "{{ .Values.nodes }} {{ $pods }}\n"
  # These tell the next upgrade's hook whether pods will restart, and whether that is safe.
  revision: {{ include "avocet.revision" . | quote }}
  guarded: {{ include "avocet.guarded" . | quote }}
  # The pods whose broker is stopped, one on each line.
  maintenance: {{ join "\n" .Values.maintenance | quote }}
  {{- range $script := list "identity.sh" "offline.sh" "secrets.sh" "start.sh" }}
  {{ $script }}: |
    {{- $.Files.Get (print "files/" $script) | trim | nindent 4 }}
  {{- end }}
