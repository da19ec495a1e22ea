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
    spec:
      restartPolicy: Never
      securityContext:
        {{- include "avocet.podSecurity" . | nindent 8 }}
      containers:
        - name: resize
          image: {{ .Values.image }}
          command:
            - sh
            - -c
            - |
              {{- .Files.Get "files/resize.sh" | trim | nindent 14 }}
          env:
            {{- include "avocet.controlEnvironment" . | nindent 12 }}
            - {name: AVOCET_NODES, value: "{{ .Values.nodes }}"}
          securityContext:
            {{- include "avocet.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - {name: secret, mountPath: /run/secrets/avocet}
      volumes:
        - name: secret
          secret: {secretName: {{ .Values.secret }}, defaultMode: 0440}
