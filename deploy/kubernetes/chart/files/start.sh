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
secret_checksum() { cksum /run/secrets/avocet/* /run/secrets/tls/* 2>/dev/null; }

# Kubernetes updates the files of a mounted Secret or ConfigMap, but does not tell the process.
watch_files() {
    loaded=$1
    while sleep 2 && is_running; do
        if in_maintenance; then
            kill -TERM $$
            return
        fi
        current=$(secret_checksum)
        [ "$current" = "$loaded" ] || kill -HUP $$
        loaded=$current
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

# All pods share the ConfigMap, so a rollout that has stopped at an invalid configuration would not
# protect the remaining pods. Each keeps a copy of the one with which its broker last started.
config=/etc/avocet/avocet.conf
started=/mnt/started/avocet.conf
if [ -e $started ] && ! cmp -s $config $started && ! avocetd --config $config --test-config; then
    echo "warning: the ConfigMap's avocet.conf is invalid; starting with this pod's previous one"
    config=$started
else
    cp $config $started 2>/dev/null # a pod of an older chart has no such volume
fi

watch_files "$(secret_checksum)" &
if [ -d /var/lib/avocet/state ]; then
    rejoin_if_removed &
fi
exec avocetd --config $config
