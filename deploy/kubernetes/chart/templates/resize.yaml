{{- $pods := include "avocet.pods" . }}
{{- $keys := list "admin-password" "ca.crt" (printf "node%s.crt" $pods) }}
{{- if (.Values.backup).enabled }}
{{- $keys = append $keys "api-keys-with-backup" }}
{{- else if .Values.serviceMonitor.enabled }}
{{- $keys = append $keys "api-keys" }}
{{- end -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-resize
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {{ merge (dict "app" (print .Release.Name "-resize")) .Values.podLabels | toJson }}
    spec:
      restartPolicy: Never
      {{- include "avocet.pod" . | nindent 6 }}
      {{- with .Values.nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      containers:
        - name: resize
          {{- include "avocet.container" . | nindent 10 }}
          command:
            - sh
            - -c
            - |
              {{- .Files.Get "files/resize.sh" | trim | nindent 14 }}
          env:
            {{- include "avocet.controlEnvironment" . | nindent 12 }}
            - {name: AVOCET_RELEASE, value: {{ quote .Release.Name }}}
            - {name: AVOCET_VOTERS, value: "{{ .Values.nodes }}"}
            - {name: AVOCET_PODS, value: "{{ $pods }}"}
            - {name: AVOCET_REVISION, value: {{ include "avocet.revision" . | quote }}}
            - {name: AVOCET_GUARDED, value: {{ include "avocet.guarded" . | quote }}}
            - {name: AVOCET_MAINTENANCE, value: {{ uniq .Values.maintenance | join " " | quote }}}
            - {name: AVOCET_SECRET_KEYS, value: {{ join " " $keys | quote }}}
          resources: {{ toJson .Values.auxiliaryResources }}
          volumeMounts:
            - {name: config, mountPath: /etc/avocet}
            - {name: secret, mountPath: /run/secrets/avocet}
      # Optional, so that the script can name what is missing.
      volumes:
        - name: config
          configMap: {name: {{ .Release.Name }}, optional: true}
        - name: secret
          secret:
            secretName: {{ quote .Values.secret }}
            defaultMode: 0440
            optional: true
            items:
              {{- range $keys }}
              - {key: {{ . }}, path: {{ . }}}
              {{- end }}
