# A three-node Avocet cluster for the namespace mqtt, generated from ./chart by tests/deploy/chart.py;
# docs/operations/kubernetes.md lists the steps before "kubectl apply -f".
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
    user_database true
    password_file /run/secrets/avocet/passwd
    persistence_location /var/lib/avocet
    admin_listener 0.0.0.0:18083
    admin_password_file /run/secrets/avocet/admin-password
    admin_certfile /run/secrets/avocet/node${AVOCET_NODE}.crt
    admin_keyfile /run/secrets/avocet/node${AVOCET_NODE}.key
    node_id ${AVOCET_NODE}
    node_name avocet@${HOSTNAME}
    cluster_role ${AVOCET_ROLE}
    cluster_listener 0.0.0.0:7880
    cluster_advertise ${HOSTNAME}.avocet-nodes:7880
    cluster_certfile /run/secrets/avocet/node${AVOCET_NODE}.crt
    cluster_keyfile /run/secrets/avocet/node${AVOCET_NODE}.key
    cluster_cafile /run/secrets/avocet/ca.crt
    listener 1883
    cluster_node 1 avocet-0.avocet-nodes:7880
    cluster_node 2 avocet-1.avocet-nodes:7880
    cluster_node 3 avocet-2.avocet-nodes:7880
  # The numbers of voters and of pods.
  size: "3 3\n"
  identity.sh: |
    # shellcheck shell=sh
    # Sets the variables that avocet.conf uses. The pod with ordinal 0 is node 1.
    AVOCET_NODE=$((${HOSTNAME##*-} + 1))
    read -r voters _ </etc/avocet/size
    AVOCET_ROLE=voter
    [ "$AVOCET_NODE" -le "$voters" ] || AVOCET_ROLE=replica
    export AVOCET_NODE AVOCET_ROLE
    # Every site has the same pod names.
    export AVOCET_UNIQUE_BRIDGE_IDS=true

    in_maintenance() { grep -qxF "$HOSTNAME" /etc/avocet/maintenance; }
  secrets.sh: |
    #!/bin/sh
    # Copies the Secret for the broker, without the private keys of other nodes and of the CA.
    # All pods of a StatefulSet mount the same Secret, so the broker's container must not mount it.
    # With the argument "watch", it repeats the copy whenever the Secret changes.
    set -eu

    # A copy can fail while the kubelet replaces the files. The next one then succeeds.
    if [ "${1-}" = watch ]; then
        trap exit TERM
        while sleep 2; do sh "$0" || true; done
    fi

    # shellcheck source=identity.sh
    . /etc/avocet/identity.sh
    source=/run/secrets/all
    target=/run/secrets/avocet

    # libpq refuses a key that its group can read. The kubelet may add that permission again.
    umask 077
    find "$target" -type f -perm /077 -exec chmod go= {} +

    checksum=$(cksum "$source"/*)
    [ "$checksum" != "$(cat "$target/..data/..checksum" 2>/dev/null)" ] || exit 0

    # Like the kubelet, it replaces all files at once, by moving the link ..data.
    version=$(mktemp -d "$target/..version.XXXXXX")
    echo "$checksum" >"$version/..checksum"
    for file in "$source"/*; do
        name=${file##*/}
        case $name in
        "node$AVOCET_NODE.key") ;;
        node[0-9].key | node[0-9][0-9].key | ca.key) continue ;;
        esac
        cp "$file" "$version"
        [ -L "$target/$name" ] || ln -s "..data/$name" "$target/$name"
    done
    ln -sfn "${version##*/}" "$target/..next"
    mv -T "$target/..next" "$target/..data"

    for file in "$target"/..version.*; do
        [ "$file" = "$version" ] || rm -rf "$file"
    done
    find "$target" -maxdepth 1 -xtype l -delete
  # These tell the next upgrade's hooks whether pods will restart, and whether that is safe.
  revision: "8b03b3bfdfd84ac964ae3ea2e16a9824620534437b87b38100291f705558c41c"
  guarded: "true"
  # Tells the next upgrade which defaults cannot lock a client out.
  restrictions: "enforceRules\nservice.listeners\nconfig.jwt\n"
  # Tells a pod whether avocet.conf is the one for which it was created.
  settings: "f7eeb81d96bc453553388637c443d2d7179661806a73c2f00a080749a0f15cb2"
  # The pods whose broker is stopped, one on each line.
  maintenance: ""
  offline.sh: |
    #!/bin/sh
    # Runs a command with the variables that avocet.conf needs, in a pod that is in maintenance:
    #   kubectl exec -it avocet-0 -- sh /etc/avocet/offline.sh avocetctl compact
    set -u
    # shellcheck source=identity.sh
    . /etc/avocet/identity.sh

    if ! in_maintenance; then
        echo "$HOSTNAME is not in maintenance; add it to the chart's value 'maintenance'," \
            "and allow a minute for the change to reach the pod" >&2
        exit 1
    fi
    exec "$@"
  start.sh: |
    #!/bin/sh
    # The entry point of a pod. avocetd replaces this shell, so $$ is its process id.
    set -u
    # shellcheck source=identity.sh
    . /etc/avocet/identity.sh

    # The container restarts afterwards, with its broker.
    if in_maintenance; then
        echo "$HOSTNAME is in maintenance; the broker is stopped"
        trap exit TERM
        while in_maintenance; do sleep 2; done
        exit 0
    fi

    is_running() { kill -0 $$ 2>/dev/null; }

    # $origin is "own" if the ConfigMap has the settings for which this pod was created.
    read_files() {
        secret=$(cksum /run/secrets/avocet/* /run/secrets/tls/* 2>/dev/null)
        origin=$(grep -qsxF "${AVOCET_SETTINGS-}" /etc/avocet/settings && echo own)
        offer=$(cksum </etc/avocet/avocet.conf)
    }

    # All pods share the ConfigMap, so a rollout that has stopped at an invalid configuration would
    # keep the remaining brokers from restarting, and from reloading the Secret. So a broker reads a
    # link, which leads to a copy of its previous configuration while the ConfigMap's is invalid.
    config=/mnt/started/avocet.conf
    previous=/mnt/started/previous.conf
    [ -d /mnt/started ] || config=/etc/avocet/avocet.conf # a pod of an older chart
    select_config() {
        [ -d /mnt/started ] || return 0
        if [ -e $previous ] && ! cmp -s /etc/avocet/avocet.conf $previous &&
            ! avocetd --config /etc/avocet/avocet.conf --test-config; then
            echo "warning: the ConfigMap's avocet.conf is invalid; using this pod's previous one"
            ln -sf $previous $config
        else
            cat /etc/avocet/avocet.conf >$previous.new && mv $previous.new $previous
            ln -sf /etc/avocet/avocet.conf $config
        fi
    }

    # Kubernetes updates the files of a mounted Secret or ConfigMap, but does not tell the process.
    # A new configuration waits for the rollout, except in a broker that uses the copy. A rollback
    # does not restart the pods that the rollout had not reached, although they may have loaded it.
    watch_files() {
        while sleep 2 && is_running; do
            if in_maintenance; then
                kill -TERM $$
                return
            fi
            old_secret=$secret old_offer=$offer old_origin=$origin
            read_files
            if [ "$secret" != "$old_secret" ] || [ "$old_origin/$origin" = /own ] ||
                { [ "$offer" != "$old_offer" ] && [ "$(readlink $config)" = $previous ]; }; then
                select_config
                kill -HUP $$
            fi
        done
    }

    # An empty node joins by itself. A node that an earlier scale-down removed still has
    # its volume, and stays out of the cluster until it is added. Its role may have changed.
    rejoin_if_removed() {
        control() { avocetctl --password-file /run/secrets/avocet/admin-password "$@"; }
        set_role=promote
        [ "$AVOCET_ROLE" = voter ] || set_role=demote
        joined=false
        attempts=0
        while [ $attempts -lt 20 ] && sleep 2 && is_running; do
            control status >/dev/null 2>&1 || continue
            attempts=$((attempts + 1))
            members=$(control --json cluster status) || continue
            if echo "$members" | grep -qE "\"id\": ?$AVOCET_NODE\b"; then
                $joined && ! control cluster "$set_role" "$AVOCET_NODE" && continue
                return
            fi
            # Without a pause in between: a later round could undo the next upgrade's change.
            control cluster join "$AVOCET_NODE" "$HOSTNAME.$AVOCET_PEER_DOMAIN:7880" &&
                control cluster "$set_role" "$AVOCET_NODE" && return
            joined=true
        done
    }

    read_files
    select_config
    watch_files &
    if [ -d /var/lib/avocet/state ]; then
        rejoin_if_removed &
    fi
    exec avocetd --config $config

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
# For peers and Prometheus: one DNS name per pod, also before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: avocet-nodes
  labels: {app: avocet, app.kubernetes.io/component: nodes}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: avocet}
  ports:
    - {name: peers, port: 7880, targetPort: peers}
    - {name: http, port: 18083, targetPort: http}

---
# Source: avocet/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: avocet
  labels: {app: avocet}
  annotations: {avocet/pods: "3"}
spec:
  serviceName: avocet-nodes
  replicas: 3
  # Pods start together to form a quorum. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: avocet}
  template:
    metadata:
      labels: {"app":"avocet"}
      annotations:
        # A changed configuration restarts the pods, one at a time.
        checksum/config: f7eeb81d96bc453553388637c443d2d7179661806a73c2f00a080749a0f15cb2
        kubectl.kubernetes.io/default-container: avocet
    spec:
      terminationGracePeriodSeconds: 120
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1883
        runAsGroup: 1883
        fsGroup: 1883
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: avocet}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: avocet}
      initContainers:
        - name: copy-secret
          command: [sh, /etc/avocet/secrets.sh]
          image: "avocet:0.10.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources: {"limits":{"cpu":"200m","memory":"64Mi"},"requests":{"cpu":"10m","memory":"16Mi"}}
          volumeMounts:
            - {name: config, mountPath: /etc/avocet}
            - {name: secret, mountPath: /run/secrets/all, readOnly: true}
            - {name: own-secret, mountPath: /run/secrets/avocet}
      containers:
        - name: avocet
          command: [sh, /etc/avocet/start.sh]
          image: "avocet:0.10.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - {name: AVOCET_URL, value: "https://avocet:18083"}
            - {name: AVOCET_CAFILE, value: /run/secrets/avocet/ca.crt}
            - {name: AVOCET_PEER_DOMAIN, value: avocet-nodes}
            - {name: AVOCET_SETTINGS, value: "f7eeb81d96bc453553388637c443d2d7179661806a73c2f00a080749a0f15cb2"}
          ports:
            - {name: mqtt, containerPort: 1883}
            - {name: http, containerPort: 18083}
            - {name: peers, containerPort: 7880}
          # A node that has no quorum or is evacuated is not ready. It stays live: a restart
          # would not bring a quorum, and would end the evacuation.
          readinessProbe:
            httpGet: {path: "/status?connected=true", port: http, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 3
          # It fails only if the port is open and gives no answer, twice for a minute. The port is
          # closed while the node loads its data, however long that takes. The answer is a 404,
          # which does not need the cluster thread.
          livenessProbe:
            exec:
              command:
                - sh
                - -c
                - >-
                  . /etc/avocet/identity.sh; in_maintenance && exit;
                  printf 'HEAD /alive HTTP/1.0\r\n\r\n' |
                  timeout 60 openssl s_client -quiet -connect 127.0.0.1:18083 >/dev/null 2>&1;
                  [ $? -ne 124 ] || { echo the broker does not answer; exit 1; }
            periodSeconds: 20
            timeoutSeconds: 70
            failureThreshold: 2
            terminationGracePeriodSeconds: 15
          lifecycle:
            preStop:
              exec:
                # Gives the Service time to stop routing to this pod. On SIGTERM
                # the node transfers leadership and disconnects its clients.
                command: [sleep, "5"]
          resources: {"limits":{"memory":"4Gi"},"requests":{"cpu":"500m","memory":"1Gi"}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/avocet}
            - {name: config, mountPath: /etc/avocet}
            - {name: started, mountPath: /mnt/started}
            - {name: own-secret, mountPath: /run/secrets/avocet, readOnly: true}
        - name: watch-secret
          command: [sh, /etc/avocet/secrets.sh, watch]
          image: "avocet:0.10.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources: {"limits":{"cpu":"200m","memory":"64Mi"},"requests":{"cpu":"10m","memory":"16Mi"}}
          volumeMounts:
            - {name: config, mountPath: /etc/avocet}
            - {name: secret, mountPath: /run/secrets/all, readOnly: true}
            - {name: own-secret, mountPath: /run/secrets/avocet}
      volumes:
        - name: config
          configMap: {name: avocet}
        - name: started
          emptyDir: {}
        - name: secret
          secret: {secretName: "avocet", defaultMode: 0440}
        - name: own-secret
          emptyDir: {medium: Memory, sizeLimit: 8Mi}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 10Gi}}

---
# Source: avocet/templates/guard.yaml
# With podManagementPolicy Parallel, a rolling update ignores pods with lower ordinals, and it
# always ignores the PodDisruptionBudget. The controller retries a deletion that this policy denies.
#
# The policy acts only on a StatefulSet with the annotation avocet/pods. It outlives the release,
# because an API server may stop watching a kind of parameter when its last policy is deleted.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: avocet.mqtt.avocet
  labels: {app: avocet}
  annotations: {helm.sh/resource-policy: keep}
spec:
  # An error in the policy must not block the namespace's other pods.
  failurePolicy: Ignore
  paramKind: {apiVersion: apps/v1, kind: StatefulSet}
  matchConstraints:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: "mqtt"}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [pods]}
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [statefulsets, statefulsets/scale]
        resourceNames: ["avocet"]
  variables:
    - name: size
      expression: >-
        int((request.kind.kind == 'StatefulSet' ? dyn(object) : dyn(params))
        .metadata.?annotations[?'avocet/pods'].orValue('0'))
    - name: ready
      expression: dyn(params).status.?readyReplicas.orValue(0)
    - name: isRestart
      expression: >-
        request.kind.kind == 'Pod' &&
        request.userInfo.username in ['system:kube-controller-manager',
        'system:serviceaccount:kube-system:statefulset-controller'] &&
        oldObject.metadata.name.matches('^avocet-[0-9]+$') &&
        int(oldObject.metadata.name.substring(7)) < params.spec.replicas &&
        dyn(oldObject).status.phase == 'Running' &&
        !has(oldObject.metadata.deletionTimestamp) && !has(params.metadata.deletionTimestamp)
    - name: podIsReady
      expression: >-
        dyn(oldObject).status.?conditions.orValue([])
        .exists(c, c.type == 'Ready' && c.status == 'True')
  validations:
    # A pod that is not ready may still vote. If no pod is ready, there is no service to protect.
    - expression: >-
        !variables.isRestart || (variables.podIsReady ? variables.ready >= variables.size
        : variables.ready >= variables.size - 1 || variables.ready == 0)
      message: >-
        another pod is not ready, so the cluster could lose its quorum if this one restarts;
        repair that pod, or delete it to give it the new revision
    - expression: >-
        request.kind.kind == 'Pod' || variables.size == 0 ||
        dyn(object).spec.?replicas.orValue(0) in
        [0, variables.size, int(dyn(oldObject).spec.?replicas.orValue(0))]
      message: >-
        scaling the StatefulSet does not change Avocet's membership, so the cluster can lose its quorum;
        set the chart's values 'nodes' and 'replicas' with 'helm upgrade' instead
---
# Source: avocet/templates/guard.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: avocet.mqtt.avocet
  labels: {app: avocet}
  annotations: {helm.sh/resource-policy: keep}
spec:
  policyName: avocet.mqtt.avocet
  paramRef: {name: "avocet", parameterNotFoundAction: Allow}
  validationActions: [Deny]
