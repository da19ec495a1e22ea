image: avocet:0.1.0

# Initial cluster size: 3 or 5. To change the membership of a running cluster,
# see "avocetctl cluster join".
nodes: 3

# Name of a Secret with these keys: admin-password; passwd (the clients' password
# file); and from "avocetctl certs": ca.crt, and nodeN.crt and nodeN.key per node.
secret: avocet

storage: 10Gi
# Name of a storage class; empty: the cluster's default.
storageClass: ""

resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 4Gi}

# Additional lines for avocet.conf, for example limits.
config: ""
