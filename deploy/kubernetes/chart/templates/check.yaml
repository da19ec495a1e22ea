{{- /* With --reuse-values, an older release lacks this value. */}}
{{- if ne (toString .Values.checkConfig) "false" -}}
# No release has a dot in its name, so this cannot replace the ConfigMap of another one.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}.check
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-weight: "-2"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
data:
  {{- include "avocet.nodeFiles" . | nindent 2 }}
  check.sh: |
    {{- .Files.Get "files/check.sh" | trim | nindent 4 }}
  questions: |
    {{- range $value, $error := include "avocet.questions" . | fromJson }}
    {{ $value }} {{ $error }}
    {{- end }}
{{- range $name, $action := dict "check" "upgrade" "check-rollback" "rollback" }}
{{- with $ }}
---
# It runs before the hook that changes the membership, and stays for an hour with its warnings.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-{{ $name }}
  annotations:
    helm.sh/hook: pre-{{ $action }}
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels: {{ merge (dict "app" (print .Release.Name ".check")) .Values.podLabels | toJson }}
      annotations: {kubectl.kubernetes.io/default-container: check}
    spec:
      restartPolicy: Never
      hostname: {{ .Release.Name }}-0
      {{- include "avocet.pod" . | nindent 6 }}
      {{- with .Values.nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      initContainers:
        - name: copy-secret
          command: [sh, -c, "sh /etc/avocet/secrets.sh || true"]
          {{- include "avocet.secretsContainer" . | nindent 10 }}
      containers:
        - name: check
          command: [sh, /etc/avocet/check.sh]
          {{- include "avocet.container" . | nindent 10 }}
          env:
            {{- include "avocet.controlEnvironment" . | nindent 12 }}
            - {name: AVOCET_ACTION, value: {{ $action }}}
            - {name: AVOCET_PEER_DOMAIN, value: {{ .Release.Name }}-nodes}
            - {name: AVOCET_REVISION, value: {{ include "avocet.revision" . | quote }}}
          resources: {{ toJson .Values.auxiliaryResources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/avocet}
            - {name: config, mountPath: /etc/avocet}
            - {name: previous, mountPath: /mnt/previous}
            - {name: own-secret, mountPath: /run/secrets/avocet, readOnly: true}
            {{- if .Values.tlsSecret }}
            - {name: tls, mountPath: /run/secrets/tls, readOnly: true}
            {{- end }}
            {{- if .Values.sinkSecret }}
            - {name: sinks, mountPath: /run/secrets/sinks, readOnly: true}
            {{- end }}
      volumes:
        - name: data
          emptyDir: {}
        - name: config
          configMap: {name: {{ .Release.Name }}.check}
        - name: previous
          configMap: {name: {{ .Release.Name }}, optional: true}
        - name: own-secret
          emptyDir: {medium: Memory, sizeLimit: 8Mi}
        {{- range $volume, $secret := dict "secret" .Values.secret "tls" .Values.tlsSecret "sinks" .Values.sinkSecret }}
        {{- if $secret }}
        - name: {{ $volume }}
          secret: {secretName: {{ quote $secret }}, defaultMode: 0440, optional: true}
        {{- end }}
        {{- end }}
{{- end }}
{{- end }}
{{- end }}
