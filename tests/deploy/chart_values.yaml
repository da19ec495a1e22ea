# Values that turn on every part of the Helm chart.
nodes: 3
replicas: 2
storageClass: fast
imagePullSecrets: [{name: registry-login}]
listeners:
  mqtts: {enabled: true}
  ws: {enabled: true, config: websockets_path /mqtt}
  wss: {enabled: true, port: 443}
tlsSecret: public
sinkSecret: sinks
service:
  type: LoadBalancer
  listeners: [mqtts, wss]
  annotations: {example.org/scheme: internal}
  loadBalancerSourceRanges: [192.0.2.0/24]
spread: {hosts: required, zones: required}
nodeSelector: {disk: ssd}
nodeAffinity:
  requiredDuringSchedulingIgnoredDuringExecution:
    nodeSelectorTerms:
      - matchExpressions: [{key: kubernetes.io/arch, operator: In, values: [amd64]}]
tolerations: [{key: dedicated, operator: Equal, value: mqtt, effect: NoSchedule}]
podLabels: {team: devices}
podAnnotations: {example.org/owner: devices}
serviceMonitor: {enabled: true, labels: {release: prometheus}}
prometheusRule: {enabled: true, manualUrl: "https://docs.example.org/avocet/"}
networkPolicy:
  enabled: true
  clientsFrom: [{ipBlock: {cidr: 192.0.2.0/24}}]
  adminFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
backup: {enabled: true, storageClass: cheap}
checkConfig: true
