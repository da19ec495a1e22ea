apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-test
  labels: {{ merge (dict "app" (print .Release.Name ".test")) .Values.podLabels | toJson }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  restartPolicy: Never
  {{- include "avocet.pod" . | nindent 2 }}
  {{- with .Values.nodeAffinity }}
  affinity: {nodeAffinity: {{ toJson . }}}
  {{- end }}
  containers:
    - name: test
      {{- include "avocet.container" . | nindent 6 }}
      command:
        - sh
        - -c
        - |
          {{- .Files.Get "files/test.sh" | trim | nindent 10 }}
      env:
        {{- include "avocet.controlEnvironment" . | nindent 8 }}
      resources: {{ toJson .Values.auxiliaryResources }}
      volumeMounts: [{name: secret, mountPath: /run/secrets/avocet}]
  volumes:
    - name: secret
      secret:
        secretName: {{ quote .Values.secret }}
        defaultMode: 0440
        items: [{key: ca.crt, path: ca.crt}, {key: admin-password, path: admin-password}]
