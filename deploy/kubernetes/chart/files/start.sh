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
