image: avocet:0.3.0

# Cluster size: 1, 3 or 5. Change it with "helm upgrade", not with "kubectl scale":
# a hook removes members from the cluster before their pods are deleted.
nodes: 3

# Name of a Secret with these keys: admin-password; passwd (the clients' password
# file); and from "avocetctl certs": ca.crt, and nodeN.crt and nodeN.key per node.
# Certificates must be valid for the name of the release (--name). Create enough for
# the largest size you expect. Nodes reload the Secret when it changes.
secret: avocet

storage: 10Gi
# Name of a storage class; empty: the cluster's default.
storageClass: ""

resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 4Gi}

# Additional lines for avocet.conf, for example limits. A change restarts the pods.
config: ""
