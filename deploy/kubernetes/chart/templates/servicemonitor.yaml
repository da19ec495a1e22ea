{{- if .Values.serviceMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{ merge (dict) .Values.serviceMonitor.labels (dict "app" .Release.Name) | toJson }}
spec:
  selector:
    matchLabels: {app: {{ .Release.Name }}, app.kubernetes.io/component: nodes}
  endpoints:
    - port: http
      scheme: https
      path: /api/v5/prometheus/stats
      params: {names: [prometheus]}
      interval: {{ .Values.serviceMonitor.interval }}
      basicAuth:
        username: {name: {{ quote .Values.secret }}, key: metrics-user}
        password: {name: {{ quote .Values.secret }}, key: metrics-password}
      tlsConfig:
        serverName: {{ .Release.Name }}
        ca:
          secret: {name: {{ quote .Values.secret }}, key: ca.crt}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ include "avocet.job" . }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
