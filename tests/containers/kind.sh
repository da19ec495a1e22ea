#!/usr/bin/env bash
# Installs the Helm chart in a new kind cluster, and deletes pods while a client publishes. Every
# acknowledged message must arrive. It needs Docker, kind, kubectl, helm and an image registry, so
# only the workflow containers.yml runs it.
set -euo pipefail
cd "$(dirname "$0")/../.."
messages=900
scratch=$(mktemp -d)
cluster=avocet-test-$$
export KUBECONFIG=$scratch/kubeconfig

clean_up() {
    local status=$?
    if [ $status -ne 0 ]; then
        kubectl get pods,events || true
        kubectl logs --selector app=avocet --prefix --tail 50 || true
        kubectl logs load || true
    fi
    kind delete cluster --name "$cluster"
    rm -rf "$scratch"
}
trap clean_up EXIT

# For make-secret.sh.
avocetctl() {
    docker run --rm --user "$(id -u)" --volume "$scratch:$scratch" --entrypoint avocetctl \
        avocet:kind "$@"
}
export -f avocetctl
export scratch

all_are_ready() {
    kubectl wait --for=create pod/avocet-{0,1,2} --timeout=2m
    kubectl wait --for=condition=Ready pod/avocet-{0,1,2} --timeout=5m
}

docker build --file deploy/docker/Dockerfile --tag avocet:kind .
kind create cluster --name "$cluster" --wait 5m
kind load docker-image avocet:kind --name "$cluster"
deploy/kubernetes/make-secret.sh "$scratch/secrets" default avocet 3 |
    kubectl apply --server-side -f -
helm install avocet deploy/kubernetes/chart --set image=avocet:kind \
    --set enforceRules=false --set 'config=allow_anonymous true'
all_are_ready

# The client publishes at least so many messages, and goes on until the file /tmp/stop exists.
kubectl run load --image=docker.io/library/eclipse-mosquitto:2 --restart=Never \
    --env="MESSAGES=$messages" --command -- sh -ec '
    until mosquitto_sub -h avocet -q 1 -t "\$queue/jobs" -E; do sleep 1; done
    sent=0
    until [ $sent -ge "$MESSAGES" ] && [ -e /tmp/stop ]; do
        if timeout 10 mosquitto_pub -h avocet -q 1 -t jobs -m $sent; then sent=$((sent + 1)); fi
        sleep 0.1
    done
    mosquitto_sub -h avocet -q 1 -t "\$queue/jobs" -W 30 | sort -un >/tmp/received
    seq 0 $((sent - 1)) | cmp - /tmp/received
    echo "all $sent messages have arrived"'
kubectl wait --for=condition=Ready pod/load --timeout=5m

kubectl delete pod avocet-0
all_are_ready
kubectl delete pod avocet-1 --grace-period=1
all_are_ready
kubectl delete pod avocet-2
all_are_ready

kubectl exec load -- touch /tmp/stop
kubectl wait --for=jsonpath='{.status.phase}'=Succeeded pod/load --timeout=10m
kubectl logs load --tail 1
