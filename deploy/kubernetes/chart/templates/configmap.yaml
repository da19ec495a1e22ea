apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {app: {{ .Release.Name }}}
data:
  {{- include "avocet.nodeFiles" . | nindent 2 }}
  # These tell the next upgrade's hooks whether pods will restart, and whether that is safe.
  revision: {{ include "avocet.revision" . | quote }}
  guarded: {{ include "avocet.guarded" . | quote }}
  # Tells the next upgrade which defaults cannot lock a client out.
  restrictions: {{ include "avocet.restrictions" . | quote }}
  # Tells a pod whether avocet.conf is the one for which it was created.
  settings: {{ include "avocet.settings" . | sha256sum | quote }}
  # The pods whose broker is stopped, one on each line.
  maintenance: {{ join "\n" .Values.maintenance | quote }}
  {{- range $script := list "offline.sh" "start.sh" }}
  {{ $script }}: |
    {{- $.Files.Get (print "files/" $script) | trim | nindent 4 }}
  {{- end }}
