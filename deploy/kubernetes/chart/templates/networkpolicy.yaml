{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels: {app: {{ .Release.Name }}}
spec:
  podSelector:
    matchLabels: {app: {{ .Release.Name }}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: peers}]
      from:
        - podSelector: {matchLabels: {app: {{ .Release.Name }}}}
    - ports: [{port: http}]
      from:
        - podSelector: {matchLabels: {app: {{ .Release.Name }}}}
        - podSelector: {matchLabels: {app: {{ .Release.Name }}-resize}}
        - podSelector: {matchLabels: {app: {{ .Release.Name }}-definitions}}
        - podSelector: {matchLabels: {app: {{ .Release.Name }}-backup}}
        - podSelector: {matchLabels: {app: {{ .Release.Name }}.test}}
        {{- range .Values.networkPolicy.adminFrom }}
        - {{ toJson . }}
        {{- end }}
    - ports:
        {{- range include "avocet.listeners" . | fromJsonArray }}
        - {port: {{ .name }}}
        {{- end }}
      {{- with .Values.networkPolicy.clientsFrom }}
      from: {{ toJson . }}
      {{- end }}
{{- end }}
