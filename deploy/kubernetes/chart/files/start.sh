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
