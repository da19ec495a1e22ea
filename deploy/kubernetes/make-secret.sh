#!/usr/bin/env bash
# Prints the Secret of a release, for "kubectl apply --server-side -f -".
#
#   make-secret.sh DIRECTORY NAMESPACE RELEASE PODS [NAME...]
#
# It first creates the files that DIRECTORY lacks: a CA, a certificate for each pod, the
# administrator's password, API keys for Prometheus and for backups, and an empty password file.
# The Secret has the release's name, and holds every file in DIRECTORY except ca.key,
# client.crt and client.key.
#
# The certificates are valid for the release's Services and pods, and for each NAME, which is a
# host name or an IP address. CLUSTER_DOMAIN replaces cluster.local.
set -euo pipefail

if [ $# -lt 4 ]; then
    echo "usage: $0 DIRECTORY NAMESPACE RELEASE PODS [NAME...]" >&2
    exit 2
fi
directory=$1 namespace=$2 release=$3 pods=$4
shift 4

names=()
for service in "$release" "$release-external" "*.$release-nodes"; do
    for domain in "" ".$namespace"{,.svc,".svc.${CLUSTER_DOMAIN:-cluster.local}"}; do
        names+=(--name "$service$domain")
    done
done
for name in "$@"; do
    names+=(--name "$name")
done

umask 077
avocetctl certs "$directory" --nodes "$pods" "${names[@]}" >&2
cd "$directory"

random() { head -c 16 /dev/urandom | od -An -tx1 | tr -d ' \n'; }
[ -e admin-password ] || random >admin-password
[ -e metrics-user ] || printf prometheus >metrics-user
[ -e metrics-password ] || random >metrics-password
[ -e api-keys ] || echo "$(<metrics-user):$(<metrics-password):monitor" >api-keys
[ -e backup-password ] || random >backup-password
# A separate file, because older nodes refuse a key file with the role backup.
printf '%s\nbackup:%s:backup\n' "$(<api-keys)" "$(<backup-password)" >api-keys-with-backup
[ -e passwd ] || touch passwd

cat <<END
apiVersion: v1
kind: Secret
metadata: {name: "$release", namespace: "$namespace"}
data:
END
for file in *; do
    case $file in
    ca.key | client.crt | client.key) ;;
    *) [ -d "$file" ] || printf '  "%s": "%s"\n' "$file" "$(base64 <"$file" | tr -d '\n')" ;;
    esac
done
