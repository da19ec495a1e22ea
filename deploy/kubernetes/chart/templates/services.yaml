{{- $listeners := include "avocet.listeners" . | fromJsonArray -}}
# For clients: balances across the ready nodes.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {app: {{ .Release.Name }}}
spec:
  selector: {app: {{ .Release.Name }}}
  ports:
    {{- range $listeners }}
    - {name: {{ .name }}, port: {{ .port }}, targetPort: {{ .name }}}
    {{- end }}
    - {name: http, port: 18083, targetPort: http}
---
# For peers and Prometheus: one DNS name per pod, also before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {app: {{ .Release.Name }}, app.kubernetes.io/component: nodes}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: {{ .Release.Name }}}
  ports:
    - {name: peers, port: 7880, targetPort: peers}
    - {name: http, port: 18083, targetPort: http}
{{- $service := .Values.service }}
{{- if ne $service.type "ClusterIP" }}
---
# For clients outside Kubernetes. It does not expose the HTTP API.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-external
  labels: {app: {{ .Release.Name }}}
  annotations: {{ toJson $service.annotations }}
spec:
  type: {{ $service.type }}
  externalTrafficPolicy: {{ $service.externalTrafficPolicy }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {app: {{ .Release.Name }}}
  ports:
    {{- range $listeners }}
    {{- if has .name (include "avocet.publicListeners" $ | fromJsonArray) }}
    - {name: {{ .name }}, port: {{ .port }}, targetPort: {{ .name }}}
    {{- end }}
    {{- end }}
{{- end }}
