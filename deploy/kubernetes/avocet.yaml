# A three-node Avocet cluster, generated from ./chart by tests/deploy/chart.py;
# docs/install.md lists the steps before "kubectl apply -f".
---
# Source: avocet/templates/disruption.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: avocet
  labels: {app: avocet}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: avocet}

---
# Source: avocet/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: avocet
  labels: {app: avocet}
data:
  avocet.conf: |
    listener 1883
    password_file /run/secrets/avocet/passwd
    persistence_location /var/lib/avocet
    admin_listener 0.0.0.0:18083
    admin_password_file /run/secrets/avocet/admin-password
    admin_certfile /run/secrets/avocet/node${AVOCET_NODE}.crt
    admin_keyfile /run/secrets/avocet/node${AVOCET_NODE}.key
    node_id ${AVOCET_NODE}
    node_name avocet@${HOSTNAME}
    cluster_listener 0.0.0.0:7880
    cluster_advertise ${HOSTNAME}.avocet-nodes:7880
    cluster_certfile /run/secrets/avocet/node${AVOCET_NODE}.crt
    cluster_keyfile /run/secrets/avocet/node${AVOCET_NODE}.key
    cluster_cafile /run/secrets/avocet/ca.crt
    cluster_node 1 avocet-0.avocet-nodes:7880
    cluster_node 2 avocet-1.avocet-nodes:7880
    cluster_node 3 avocet-2.avocet-nodes:7880
  start.sh: |
    #!/bin/sh
    # The entry point of a pod. avocetd replaces this shell, so $$ is its process id.
    set -u

    # The pod with ordinal 0 is node 1.
    AVOCET_NODE=$((${HOSTNAME##*-} + 1))
    export AVOCET_NODE

    is_running() { kill -0 $$ 2>/dev/null; }
    secret_checksum() { cat /run/secrets/avocet/* | cksum; }

    # Kubernetes updates the files of a mounted Secret, but does not tell the process.
    reload_when_secret_changes() {
        loaded=$1
        while sleep 2 && is_running; do
            current=$(secret_checksum)
            [ "$current" = "$loaded" ] || kill -HUP $$
            loaded=$current
        done
    }

    # An empty node joins by itself. A node that an earlier scale-down removed still has
    # its volume, and stays out of the cluster until it is added.
    rejoin_if_removed() {
        control() { avocetctl --password-file /run/secrets/avocet/admin-password "$@"; }
        attempts=0
        while [ $attempts -lt 20 ] && sleep 2 && is_running; do
            control status >/dev/null 2>&1 || continue
            attempts=$((attempts + 1))
            members=$(control --json cluster status) || continue
            echo "$members" | grep -qE "\"id\": ?$AVOCET_NODE\b" && return
            control cluster join "$AVOCET_NODE" "$HOSTNAME.$AVOCET_PEER_DOMAIN:7880"
        done
    }

    reload_when_secret_changes "$(secret_checksum)" &
    if [ -d /var/lib/avocet/state ]; then
        rejoin_if_removed &
    fi
    exec avocetd --config /etc/avocet/avocet.conf

---
# Source: avocet/templates/services.yaml
# For clients: balances across the ready nodes.
apiVersion: v1
kind: Service
metadata:
  name: avocet
  labels: {app: avocet}
spec:
  selector: {app: avocet}
  ports:
    - {name: mqtt, port: 1883, targetPort: mqtt}
    - {name: http, port: 18083, targetPort: http}
---
# Source: avocet/templates/services.yaml
# For peers: one DNS name per pod. Pods must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: avocet-nodes
  labels: {app: avocet}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: avocet}
  ports:
    - {name: peers, port: 7880, targetPort: peers}

---
# Source: avocet/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: avocet
  labels: {app: avocet}
spec:
  serviceName: avocet-nodes
  replicas: 3
  # Pods start together to form a quorum. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: avocet}
  template:
    metadata:
      labels: {app: avocet}
      # A changed configuration restarts the pods, one at a time.
      annotations:
        checksum/config: e9ee51c0e38d2b5462586f360de7a3553b1cd09bdecc108322c7527e0173831d
    spec:
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 1883
        runAsGroup: 1883
        fsGroup: 1883
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: avocet}
      containers:
        - name: avocet
          image: avocet:0.3.0
          command: [sh, /etc/avocet/start.sh]
          env:
            - {name: AVOCET_URL, value: "https://avocet:18083"}
            - {name: AVOCET_CAFILE, value: /run/secrets/avocet/ca.crt}
            - {name: AVOCET_PEER_DOMAIN, value: avocet-nodes}
          ports:
            - {name: mqtt, containerPort: 1883}
            - {name: http, containerPort: 18083}
            - {name: peers, containerPort: 7880}
          # A node without quorum is not ready. It stays live: a restart would not help.
          readinessProbe:
            httpGet: {path: /status, port: http, scheme: HTTPS}
            periodSeconds: 5
          livenessProbe:
            tcpSocket: {port: http}
            periodSeconds: 20
            failureThreshold: 6
          # A large store takes time to load.
          startupProbe:
            tcpSocket: {port: http}
            periodSeconds: 5
            failureThreshold: 120
          lifecycle:
            preStop:
              exec:
                # Gives the Service time to stop routing to this pod. On SIGTERM
                # the node transfers leadership and disconnects its clients.
                command: [sleep, "5"]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources: {"limits":{"memory":"4Gi"},"requests":{"cpu":"500m","memory":"1Gi"}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/avocet}
            - {name: config, mountPath: /etc/avocet}
            - {name: secret, mountPath: /run/secrets/avocet}
      volumes:
        - name: config
          configMap: {name: avocet}
        - name: secret
          secret: {secretName: avocet, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 10Gi}}
