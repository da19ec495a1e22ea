{{- define "avocet.backupVolumePod" -}}
metadata:
  labels: {{ merge (dict "app" (print .Release.Name "-backup-volume")) .Values.podLabels | toJson }}
spec:
  restartPolicy: Never
  {{- include "avocet.pod" . | nindent 2 }}
  {{- with .Values.nodeAffinity }}
  affinity: {nodeAffinity: {{ toJson . }}}
  {{- end }}
  containers:
    - name: check
      {{- include "avocet.container" . | nindent 6 }}
      command: [test, -w, /mnt/backup]
      resources: {{ toJson .Values.auxiliaryResources }}
      volumeMounts: [{name: backup, mountPath: /mnt/backup}]
  volumes:
    - name: backup
      persistentVolumeClaim: {claimName: {{ .Release.Name }}-backup}
{{- end }}

{{- if (.Values.backup).enabled -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ .Release.Name }}-backup
  # The backups outlive the release.
  annotations: {helm.sh/resource-policy: keep}
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.backup.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources: {requests: {storage: {{ quote .Values.backup.storage }}}}
---
# Most storage classes bind a volume only for a pod. Without this one, "helm --wait" and Argo CD
# would wait until the first backup. A Job cannot change, so its name follows its content.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name | trunc 40 }}-backup-volume-{{ include "avocet.backupVolumePod" . | sha256sum | trunc 8 }}
  labels: {app: {{ .Release.Name }}}
spec:
  template:
    {{- include "avocet.backupVolumePod" . | nindent 4 }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}-backup
  labels: {app: {{ .Release.Name }}}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A stuck job would block all later ones.
      activeDeadlineSeconds: 43200
      template:
        metadata:
          labels: {{ merge (dict "app" (print .Release.Name "-backup")) .Values.podLabels | toJson }}
        spec:
          restartPolicy: Never
          {{- include "avocet.pod" . | nindent 10 }}
          {{- with .Values.nodeAffinity }}
          affinity: {nodeAffinity: {{ toJson . }}}
          {{- end }}
          containers:
            - name: backup
              {{- include "avocet.container" . | nindent 14 }}
              command:
                - avocetctl
                - --user=backup
                - --password-file=/run/secrets/avocet/backup-password
                - backup
                - --keep={{ int .Values.backup.keep }}
                - /mnt/backup
              env:
                {{- include "avocet.controlEnvironment" . | nindent 16 }}
              resources: {{ toJson .Values.backup.resources }}
              volumeMounts:
                - {name: backup, mountPath: /mnt/backup}
                - {name: secret, mountPath: /run/secrets/avocet}
          volumes:
            - name: backup
              persistentVolumeClaim: {claimName: {{ .Release.Name }}-backup}
            - name: secret
              secret:
                secretName: {{ quote .Values.secret }}
                defaultMode: 0440
                items: [{key: ca.crt, path: ca.crt}, {key: backup-password, path: backup-password}]
{{- end }}
