#!/usr/bin/env bash
# A one-node Kubernetes with a kubelet and a DNS cache, without Docker or an image registry. It runs
# in namespaces of its own, which have no link to the outside, and changes no setting of the machine.
#
#   kubelet.sh obstacle         prints why it cannot run here, or nothing
#   kubelet.sh run COMMAND...   starts the cluster, runs the command on its node, and removes it
#
# The node has the images avocet:tested, from the build of $AVOCETD, and avocet:previous. The first
# run downloads the programs into build/kubelet; delete that directory to start afresh.
set -euo pipefail
script=$(realpath "$0")
cd "$(dirname "$script")/../.."
top=$PWD
home=$top/build/kubelet
state=$home/state
previous_release=0.9.0
node_ip=10.244.0.1
controllers=(cpu cpuacct cpuset memory devices freezer blkio pids systemd)

obstacle() {
    local name
    [ "$EUID" -eq 0 ] || { echo "it needs root"; return; }
    [ "$(uname -m)" = x86_64 ] || { echo "it needs x86-64"; return; }
    for name in micromamba apt-get gcc ip openssl unshare; do
        command -v $name >/dev/null || { echo "$name is not installed"; return; }
    done
    for name in "${controllers[@]}" unified; do
        if [ -L "/sys/fs/cgroup/$name" ] || [ ! -w "/sys/fs/cgroup/$name/cgroup.procs" ]; then
            echo "it needs cgroup v1, with a writable hierarchy of its own for $name"
            return
        fi
    done
    # Whatever is not in the kernel yet would have to be loaded into the machine's.
    grep -qw overlay /proc/filesystems || { echo "the kernel has no overlayfs"; return; }
    [ -d /proc/sys/net/bridge ] || { echo "the kernel has no bridge netfilter"; return; }
    for name in veth_xmit nft_do_chain; do
        grep -qw $name /proc/kallsyms || { echo "the kernel has no ${name%%_*} support"; return; }
    done
    unshare --user --net --mount true 2>/dev/null || echo "user namespaces are not available"
}

# ---- programs and images

# pack TAG CONFIG LAYER...: writes an archive like that of "docker save".
pack() {
    local tag=$1 config=$2 ids='' names='' layer
    shift 2
    for layer; do
        ids+=",\"sha256:$(sha256sum <"images/$layer" | cut -c 1-64)\""
        names+=",\"$layer\""
    done
    echo "{\"architecture\": \"amd64\", \"os\": \"linux\", \"config\": $config," \
        "\"rootfs\": {\"type\": \"layers\", \"diff_ids\": [${ids#,}]}}" >images/config.json
    echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$tag\"], \"Layers\": [${names#,}]}]" \
        >images/manifest.json
    tar -C images -cf "images/${tag/:/_}.image" manifest.json config.json "$@"
}

unpack_programs() {
    local name libraries=$home/tools/usr/lib/x86_64-linux-gnu
    micromamba create --yes --quiet --prefix "$home/env" --channel conda-forge \
        kubernetes-{server,client}=1.34.3 kubernetes-helm=4 etcd=3 coredns=1
    mkdir -p bin debs
    (cd debs && apt-get download -qq containerd runc containernetworking-plugins debootstrap \
        iptables libip4tc2 libip6tc2 libxtables12 libnftnl11 libnetfilter-conntrack3 \
        libnfnetlink0 libmnl0)
    for name in debs/*.deb; do dpkg -x "$name" tools; done
    for name in ip{,6}tables{,-save,-restore}; do
        printf '#!/bin/sh\nLD_LIBRARY_PATH=%q XTABLES_LIBDIR=%q exec %q %s "$@"\n' "$libraries" \
            "$libraries/xtables" "$home/tools/usr/sbin/xtables-nft-multi" "$name" |
            install /dev/stdin "bin/$name"
    done
    ln -sf /bin/false bin/modprobe
}

make_base_layers() {
    local packages=libjemalloc2,libwslay1,liblmdb0,libjansson4,libargon2-1,libcurl4t64,libssl3t64
    packages+=,libevent-2.1-7t64,libevent-openssl-2.1-7t64,libevent-pthreads-2.1-7t64
    packages+=,ca-certificates,tzdata
    rm -rf --one-file-system root
    DEBOOTSTRAP_DIR=$home/tools/usr/share/debootstrap unshare --mount --pid --fork \
        tools/usr/sbin/debootstrap --variant=minbase --include=$packages trixie root \
        "${AVOCET_DEBIAN_MIRROR:-http://deb.debian.org}/debian" >/dev/null
    echo 'avocet:x:1883:1883::/var/lib/avocet:/usr/sbin/nologin' >>root/etc/passwd
    echo 'avocet:x:1883:' >>root/etc/group
    mkdir -p images
    tar -C root --exclude='*.deb' --exclude=./var/lib/apt/lists --exclude='./dev/*' \
        -cf images/base.tar .
    rm -rf --one-file-system root
    gcc -static -xc - -o images/pause <<END
#include <signal.h>
#include <unistd.h>
static void stop(int signal) { _exit(0); }
int main(void) { signal(SIGTERM, stop); for (;;) pause(); }
END
    tar -C images -cf images/pause.tar pause
    pack pause:1 '{"Entrypoint": ["/pause"], "User": "65535:65535"}' pause.tar
}

# make_image TAG AVOCETD: the paths and the user of deploy/docker/Dockerfile.
make_image() {
    rm -rf layer
    install -D -s "$2" layer/usr/sbin/avocetd
    install -D -s "${2%/*}/avocetctl" layer/usr/bin/avocetctl
    install -D -t layer/usr/lib/avocet "${2%/*}"/../lib/avocet/*
    install -d -o 1883 -g 1883 -m 750 layer/var/lib/avocet
    tar -C layer -cf images/avocet.tar .
    pack "$1" '{"User": "1883:1883", "Volumes": {"/var/lib/avocet": {}},
        "Env": ["PATH=/usr/sbin:/usr/bin", "LD_LIBRARY_PATH=/usr/lib/avocet"]}' base.tar avocet.tar
}

prepare() {
    local tested previous
    tested=$(realpath "${AVOCETD:-build/dev/admin/avocetd}")
    previous=$(AVOCET_TEST_TIER=deep tests/deploy/released.sh $previous_release)
    cd "$home"
    if [ ! -e prepared ]; then
        unpack_programs
        make_base_layers
        touch prepared
    fi
    make_image avocet:tested "$tested"
    make_image avocet:previous "$previous"
    ln -sf "${tested%/*}/avocetctl" bin
    # The node has no access to Git's settings.
    git -C "$top" archive --output="$home/previous-chart.tgz" --prefix=avocet/ \
        "$("$top"/tests/deploy/released.sh $previous_release commit):deploy/kubernetes/chart"
}

# ---- the node, which is the first process of its PID namespace

isolate() {
    local name options
    hostname node1
    mount -t proc proc /proc
    # Only the settings of this network namespace stay writable.
    mount --bind /proc/sys/net /proc/sys/net
    mount --rbind /proc/sys /proc/sys
    mount -o remount,bind,ro /proc/sys
    mount -t sysfs -o ro sysfs /sys
    mount -t tmpfs tmpfs /sys/fs/cgroup
    for name in "${controllers[@]}"; do
        options=${name/systemd/none,name=systemd}
        mkdir "/sys/fs/cgroup/$name"
        mount -t cgroup -o "$options" cgroup "/sys/fs/cgroup/$name"
    done
    mkdir /sys/fs/cgroup/unified
    mount -t cgroup2 cgroup2 /sys/fs/cgroup/unified
    mount -t tmpfs tmpfs /run
    for name in /var/lib /var/log; do
        mkdir -p "host$name"
        mount --bind "host$name" $name
    done
    mount --make-rshared /

    ip link set lo up
    ip link add cni0 address 02:00:00:00:00:01 type bridge
    ip address add $node_ip/24 dev cni0
    ip link set cni0 up
    ip route add 10.96.0.0/16 dev cni0
    echo 1 >/proc/sys/net/ipv4/ip_forward
    echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables
}

# add_user FILE NAME [GROUP]
add_user() {
    local token
    token=$(openssl rand -hex 16)
    echo "$token,$2,$1,${3-none}" >>tokens.csv
    cat >"$1.conf" <<END
apiVersion: v1
kind: Config
current-context: c
users: [{name: u, user: {token: "$token"}}]
clusters: [{name: c, cluster: {server: "https://$node_ip:6443", certificate-authority: api.crt}}]
contexts: [{name: c, context: {cluster: c, user: u}}]
END
}

configure() {
    openssl req -x509 -newkey rsa:2048 -nodes -keyout api.key -out api.crt -subj /CN=api -days 2 \
        -addext subjectAltName=IP:$node_ip,IP:10.96.0.1 2>/dev/null
    add_user admin admin system:masters
    add_user infra infra system:masters
    add_user node system:node:node1 system:nodes
    add_user controllers system:kube-controller-manager
    add_user scheduler system:kube-scheduler
    mkdir cni
    cat >cni/10.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0",
 "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "10.244.0.0/24",
 "gateway": "$node_ip", "routes": [{"dst": "0.0.0.0/0"}]}}]}
END
    cat >containerd.toml <<END
version = 2
# It would create a directory in the machine's /opt.
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
disable_hugetlb_controller = true
cni = {bin_dir = "$home/tools/usr/lib/cni", conf_dir = "$state/cni"}
END
    # Like etcd, the kubelet has no authentication. Only this namespace reaches them.
    cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
featureGates: {KubeletInUserNamespace: true}
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
clusterDNS: [$node_ip]
clusterDomain: cluster.local
resolvConf: ""
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
evictionHard: {memory.available: "0%", nodefs.available: "0%", nodefs.inodesFree: "0%",
  imagefs.available: "0%", imagefs.inodesFree: "0%"}
imageGCHighThresholdPercent: 100
volumePluginDir: /var/lib/kubelet/volumeplugins
END
    # Many clusters cache names like this. kubeadm 1.34 and kind do not, which hides stale answers.
    cat >Corefile <<END
cluster.local:53 {
    bind $node_ip
    kubernetes cluster.local {
        kubeconfig $state/infra.conf c
        ttl 30
    }
    cache 30
}
.:53 {
    bind $node_ip
    template ANY ANY {
        rcode NXDOMAIN
    }
}
END
}

volumes() {
    local i
    cat <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
    for i in {1..40}; do
        mkdir -p "volumes/$i"
        mkdir -m 700 "volumes/$i/lost+found" # like a new ext4 disk
        cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume$i}
spec:
  capacity: {storage: 50Gi}
  accessModes: [ReadWriteOnce]
  storageClassName: local
  local: {path: "$state/volumes/$i"}
  nodeAffinity: {required: {nodeSelectorTerms: [
    {matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
END
    done
}

serve() { "$@" >"$home/logs/$1" 2>&1 & }

await() {
    local deadline=$((SECONDS + 300))
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $deadline ] || { echo "'$*' keeps failing; see $home/logs" >&2; exit 1; }
        sleep 1
    done
}

node() {
    local image
    cd "$state"
    isolate
    configure
    serve etcd --data-dir /run/etcd --logger zap --heartbeat-interval 500 --election-timeout 5000
    serve containerd --config containerd.toml
    serve kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $node_ip \
        --tls-cert-file api.crt --tls-private-key-file api.key --token-auth-file tokens.csv \
        --authorization-mode Node,RBAC --service-cluster-ip-range 10.96.0.0/16 \
        --kubelet-preferred-address-types InternalIP --service-account-issuer local \
        --service-account-key-file api.key --service-account-signing-key-file api.key
    await ctr version
    for image in "$home"/images/*.image; do ctr -n k8s.io images import "$image" >/dev/null; done
    await kubectl get --raw /readyz
    serve kube-controller-manager --kubeconfig controllers.conf --use-service-account-credentials \
        --service-account-private-key-file api.key --root-ca-file api.crt --leader-elect=false \
        --secure-port 0 --flex-volume-plugin-dir /var/lib/kubelet/volumeplugins
    serve kube-scheduler --kubeconfig scheduler.conf --leader-elect=false --secure-port 0
    serve kubelet --config kubelet.yaml --kubeconfig node.conf --node-ip $node_ip
    serve kube-proxy --kubeconfig infra.conf --proxy-mode iptables --cluster-cidr 10.244.0.0/24 \
        --oom-score-adj 0 --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 \
        --conntrack-tcp-timeout-close-wait 0
    serve coredns -conf Corefile
    volumes | kubectl apply -f - >/dev/null
    await kubectl wait --for=condition=Ready node/node1
    cd "$top"
    # All other processes, the mounts and the links end with this shell.
    "$@" || exit
}

# ---- outside

# Each cgroup is a child of the present one, whose limits therefore still hold.
join_cgroups() {
    local name label parent file
    for name in "${controllers[@]}" unified; do
        label=${name/systemd/name=systemd}
        parent=/sys/fs/cgroup/$name$(awk -F : -v label="${label/unified/}" \
            '$2 == label { print $3 }' /proc/self/cgroup)
        mkdir "$parent/avocet-kubelet-$$"
        echo "$parent/avocet-kubelet-$$" >>"$state/cgroups"
        if [ "$name" = cpuset ]; then
            for file in cpuset.{cpus,mems}; do cat "$parent/$file" >"$parent/avocet-kubelet-$$/$file"; done
        fi
        # The default would give the whole cluster the CPU share of a single process.
        [ "$name" != cpu ] || echo 4096 >"$parent/avocet-kubelet-$$/cpu.shares"
        echo $$ >"$parent/avocet-kubelet-$$/cgroup.procs"
    done
}

enter() {
    join_cgroups
    # The kubelet accepts a read-only /proc/sys only in a user namespace. Its ids are mapped from here.
    {
        until [ "$(readlink /proc/$$/ns/user)" != "$(readlink /proc/self/ns/user)" ]; do sleep 0.1; done
        echo 0 0 65536 >/proc/$$/gid_map
        echo 0 0 65536 >/proc/$$/uid_map
    } &
    # Nothing is inherited that could point a client at another cluster.
    exec env -i "HOME=$state" "KUBECONFIG=$state/admin.conf" "AVOCET_KUBELET=$home" \
        "PATH=$home/bin:$home/env/bin:$home/tools/usr/bin:$home/tools/usr/sbin:/usr/sbin:/usr/bin:/sbin:/bin" \
        unshare --user sh -c 'until grep -q . /proc/self/uid_map; do sleep 0.1; done
            exec unshare --net --mount --pid --ipc --uts --cgroup --fork --kill-child "$@"' \
        sh "$script" node "$@"
}

# It also removes what a killed run has left.
clean_up() {
    local cgroup
    [ -z "$(jobs -pr)" ] || kill -KILL "$(jobs -pr)"
    if [ -e "$state/cgroups" ]; then
        while read -r cgroup; do
            [ ! -d "$cgroup" ] || await find "$cgroup" -depth -type d -exec rmdir {} +
        done <"$state/cgroups"
    fi
    rm -rf --one-file-system "$state"
}

run() {
    local reason
    reason=$(obstacle)
    [ -z "$reason" ] || { echo "cannot run Kubernetes: $reason" >&2; exit 1; }
    mkdir -p "$home/logs"
    exec {lock}>"$home/lock"
    flock "$lock"
    clean_up
    prepare
    trap clean_up EXIT
    mkdir "$state"
    "$script" enter "$@" {lock}>&- &
    wait $!
}

case ${1:-} in
obstacle | run | enter | node) "$@" ;;
*)
    echo "usage: $0 obstacle | run COMMAND..." >&2
    exit 2
    ;;
esac
