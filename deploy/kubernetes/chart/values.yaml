# docs/operations/kubernetes.md describes the installation. Unknown keys are refused.
#
# As a dependency of another chart, this one also accepts the value "enabled". The parent chart must
# not use the release's name for its own objects, or for its label "app".

image: avocet:0.10.0
imagePullPolicy: IfNotPresent
# For a private registry, for example [{name: registry-login}].
imagePullSecrets: []

# Number of voters: 1, 3 or 5. Change it and "replicas" with "helm upgrade", not with
# "kubectl scale": a hook removes members from the cluster before their pods are deleted.
nodes: 3
# Number of additional pods that hold all data and serve clients, but do not vote.
replicas: 0

# Installs a ValidatingAdmissionPolicy that delays restarts while a pod is not ready, and refuses
# "kubectl scale", except to 0, which stops the service. It needs Kubernetes 1.30, and the
# permission to create that cluster-wide object.
# true, false, or auto: a new release gets the policy, and "helm upgrade" keeps what a release has.
# "helm uninstall" does not delete the policy. Without the policy, the upgrade hook refuses a rolling
# restart while a voter is down. It checks only once, before the restarts, and not with --no-hooks.
quorumGuard: auto

# Name of the Secret that make-secret.sh creates. Nodes reload it when it changes.
secret: avocet
# Name of another Secret, whose keys the secret_files of sinks can name.
sinkSecret: ""

# Size and storage class of each pod's volume. An empty class is the cluster's default.
# Kubernetes does not allow an upgrade to change either.
storage: 10Gi
storageClass: ""

# Of the broker. Its memory_limit defaults to 75 % of the limit here.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 4Gi}
# Of the containers that select a pod's files from the Secret, and of the hooks.
auxiliaryResources:
  requests: {cpu: 10m, memory: 16Mi}
  limits: {cpu: 200m, memory: 64Mi}

# Additional lines for avocet.conf, for example limits. A change restarts the pods. An option of a
# listener, such as max_connections, applies only to the last one; use listeners.NAME.config.
config: ""
# Before an upgrade or rollback that restarts the pods, a hook checks the options with its image.
checkConfig: true
# true: the user database is asked first, and a client may use only the topics that its rules, or a
# source in "config", allow. false: unless "config" has such a source, every user may read and write
# every topic. Unset: true, but the upgrade of a release without it fails until you choose.
enforceRules:
# The Secret's file "passwd" has further MQTT users, and refuses all others. Set this to false if
# "config" turns on logins from HTTP, PostgreSQL or JWT.
passwordFile: true

# Applied by a hook after each installation, upgrade and rollback; see docs/operations/definitions.md.
# Write the sections here, or use "--set-file definitions=FILE".
definitions:
# Also removes what those sections do not list, including streams with their messages.
pruneDefinitions: false

# A CronJob keeps the newest backups on the volume RELEASE-backup, which needs room for one more.
backup:
  enabled: false
  schedule: "0 4 * * *"
  keep: 7
  storage: 50Gi
  storageClass: ""
  resources:
    requests: {cpu: 100m, memory: 64Mi}
    limits: {memory: 256Mi}

# "port" is the port of the Services. "config" holds lines of avocet.conf for that listener,
# for example "enable_proxy_protocol 2".
listeners:
  mqtt: {enabled: true, port: 1883, config: ""}
  mqtts: {enabled: false, port: 8883, config: ""}
  ws: {enabled: false, port: 8083, config: ""}
  wss: {enabled: false, port: 8084, config: ""}
# Name of a Secret with tls.crt and tls.key for mqtts and wss, for example from cert-manager.
# If it is empty, these listeners use the node's certificate.
tlsSecret: ""

# The Service that has the release's name is always internal, because it includes the HTTP API.
# NodePort or LoadBalancer adds the Service RELEASE-external, to which the other keys apply.
service:
  type: ClusterIP
  # The listeners that it exposes. Empty: those with TLS, or all if none with TLS is enabled. An
  # upgrade that would thereby close a plain port fails until you name them.
  listeners: []
  annotations: {}
  # Local preserves the clients' addresses, which bans and per-address limits need.
  externalTrafficPolicy: Local
  loadBalancerSourceRanges: []

# Spreading of the pods: "preferred", or "required" to leave a pod pending instead.
spread:
  hosts: preferred
  zones: preferred
nodeSelector: {}
nodeAffinity: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}

# These two need the Prometheus Operator. "labels" must match the selectors of your Prometheus.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}
  # URL of a directory with the manual, for the alerts' links. Empty: the package's directory.
  manualUrl: ""

# Restricts incoming connections. The lists hold NetworkPolicy peers, for example
# [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}].
networkPolicy:
  enabled: false
  # Sources allowed to connect to the listeners. Empty: any address.
  clientsFrom: []
  # Sources allowed to use the HTTP API and the metrics, besides the release's own pods.
  adminFrom: []

# Names of pods whose broker is stopped, for restore, recover, compact and salvage.
maintenance: []
