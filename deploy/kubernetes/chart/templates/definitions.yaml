{{- if and .Values.definitions (not .Values.maintenance) -}}
{{- $file := .Values.definitions -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}-definitions
  labels: {app: {{ .Release.Name }}}
data:
  definitions.json: {{ kindIs "string" $file | ternary $file (toJson $file) | b64enc }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-definitions
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # A pod may restart while the file is applied.
  backoffLimit: 3
  activeDeadlineSeconds: 3600
  template:
    metadata:
      labels: {{ merge (dict "app" (print .Release.Name "-definitions")) .Values.podLabels | toJson }}
    spec:
      restartPolicy: Never
      {{- include "avocet.pod" . | nindent 6 }}
      {{- with .Values.nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      containers:
        - name: definitions
          {{- include "avocet.container" . | nindent 10 }}
          command:
            - sh
            - -c
            - |
              control() { avocetctl --password-file /run/secrets/avocet/admin-password "$@"; }
              # This waits for a quorum, and for the feature level during an upgrade.
              until echo '{}' | control definitions diff - >/dev/null; do sleep 5; done
              control definitions apply /mnt/definitions/definitions.json
              {{- if .Values.pruneDefinitions }} --prune{{ end }}
          env:
            {{- include "avocet.controlEnvironment" . | nindent 12 }}
          resources: {{ toJson .Values.auxiliaryResources }}
          volumeMounts:
            - {name: definitions, mountPath: /mnt/definitions}
            - {name: secret, mountPath: /run/secrets/avocet}
      volumes:
        - name: definitions
          secret: {secretName: {{ .Release.Name }}-definitions, defaultMode: 0440}
        - name: secret
          secret:
            secretName: {{ quote .Values.secret }}
            defaultMode: 0440
            items: [{key: ca.crt, path: ca.crt}, {key: admin-password, path: admin-password}]
{{- end }}
