#!/bin/sh
# Runs before an upgrade or rollback to AVOCET_PODS pods, of which the first AVOCET_VOTERS vote.
# It changes the membership while all pods still run, so the cluster keeps its quorum.
# It adds and promotes nodes again that a failed upgrade has removed or demoted.
# It refuses a change that would take down a voter while another one is missing, and a rolling
# upgrade of a cluster below the feature level of the previous release.
set -u

PREVIOUS_RELEASE=0.9.0
PREVIOUS_LEVEL=9

# The mounted ConfigMap is still the previous one. Argo CD also runs this hook when there is none.
[ -e /etc/avocet/avocet.conf ] || exit 0
previous() { cat "/etc/avocet/$1" 2>/dev/null; }

for key in $AVOCET_SECRET_KEYS; do
    if [ ! -e "/run/secrets/avocet/$key" ]; then
        echo "the Secret has no $key; run make-secret.sh for $AVOCET_PODS pods" >&2
        exit 1
    fi
done

control() { avocetctl --password-file /run/secrets/avocet/admin-password "$@"; }

# Sets $members. The Service may briefly route to a node that was just removed, whose list is stale.
read_members() {
    control status >/dev/null && answer=$(control --json cluster status) &&
        ! echo "$answer" | grep -qE '"lease": ?false' && members=$answer
}

# Prints the ids of the voters in $members that match all the patterns.
voters() {
    rows=$(echo "$members" | tr -d ' \n' | tr '{' '\n' | grep '"role":"voter"')
    for pattern; do rows=$(echo "$rows" | grep "$pattern"); done
    echo "$rows" | sed -nE 's/^"id":([0-9]+),.*/\1/p'
}

refuse() {
    echo "this change would $1 while voter $missing is missing, so the cluster could lose its quorum." \
        "Repair the pod with ordinal $((missing - 1)) first, or see 'Scale and upgrade' in" \
        "operations/kubernetes.md."
    exit 1
}

check_level() {
    level=$(echo "$members" | tr -d ' \n' | sed -nE 's/.*"level":([0-9]+).*/\1/p')
    [ -n "$level" ] && [ "$level" -lt $PREVIOUS_LEVEL ] || return 0
    [ "$(echo "$members" | grep -o '"voter":' | wc -l)" -gt 1 ] || return 0
    echo "the cluster has feature level $level, and a rolling upgrade needs level $PREVIOUS_LEVEL, so nothing" \
        "was changed. Remove cluster_feature_level from the value 'config'. Then either upgrade to" \
        "the chart of $PREVIOUS_RELEASE first, or back up the data, stop all nodes with 'kubectl scale" \
        "statefulset $AVOCET_RELEASE --replicas=0', and repeat this upgrade."
    exit 1
}

check_voters() {
    missing=
    stopping=
    leaving=
    for id in $(voters); do
        if ! voters '"voter":true' '"live":true' | grep -qx "$id"; then
            [ "$id" -gt "$AVOCET_VOTERS" ] || missing=$id
        elif [ "$id" -gt "$AVOCET_VOTERS" ]; then
            leaving=$id
        elif echo "$AVOCET_MAINTENANCE " | grep -q -- "-$((id - 1)) "; then
            stopping="$stopping $id"
        fi
    done
    for id in $stopping; do
        [ -z "$missing" ] || refuse "stop voter $id"
        missing=$id
    done
    [ -n "$missing" ] || return 0
    [ -z "$leaving" ] || refuse "remove voter $leaving"
    [ "$(previous revision)" != "$AVOCET_REVISION" ] || return 0
    # The admission policy delays restarts, but it cannot foresee a maintenance.
    [ "$(previous guarded) $AVOCET_GUARDED$stopping" = "true true" ] || refuse "restart the pods"
}

# Maintenance of all pods is a deliberate stop. Without a ready pod, there is no quorum to protect.
members=
if [ "$(echo "$AVOCET_MAINTENANCE" | wc -w)" -lt "$AVOCET_PODS" ]; then
    refusal=
    for pause in 1 1 1 1 1 1 1 0; do
        read_members && refusal=$(check_level && check_voters) && break
        sleep $pause
    done
    if [ -n "$refusal" ]; then
        echo "$refusal" >&2
        exit 1
    fi
fi

# Prints the id and address of a node that runs and is wanted, but is not in $members. An upgrade
# that failed after this hook leaves such nodes, and only a pod that starts joins by itself.
removed_node() {
    for id in $(seq "$AVOCET_PODS"); do
        echo "$members" | grep -qE "\"id\": ?$id\b" && continue
        echo "$AVOCET_MAINTENANCE " | grep -q -- "-$((id - 1)) " && continue
        host=$AVOCET_RELEASE-$((id - 1)).$AVOCET_RELEASE-nodes
        timeout 5 bash -c ": </dev/tcp/$host/18083" 2>/dev/null && echo "$id $host:7880" && return
    done
    return 1
}

# True if no pod goes, and none changes its role. New pods join by themselves.
keeps_all_roles() {
    size=$(previous size) || return
    [ "$AVOCET_PODS" -ge "${size#* }" ] &&
        [ "${size% *}" -eq $((AVOCET_VOTERS < ${size#* } ? AVOCET_VOTERS : ${size#* })) ]
}

# An upgrade that keeps the size needs no quorum, and keeps roles that were swapped by hand.
if [ "$(previous size)" = "$AVOCET_VOTERS $AVOCET_PODS" ]; then
    [ -n "$members" ] || exit 0
    [ "$(voters | grep -c .)" -lt "$AVOCET_VOTERS" ] || removed_node >/dev/null || exit 0
fi

# Prints the next command for the members in the JSON on standard input, or nothing.
# Promotions come first, so that the cluster never has fewer voters than it will keep.
next_change() {
    tr -d ' \n' | tr '{' '\n' |
        sed -nE 's/^"id":([0-9]+),.*"role":"(voter|replica)".*/\1 \2/p' | sort -rn |
        while read -r id role; do
            if [ "$id" -le "$AVOCET_VOTERS" ]; then
                [ "$role" = voter ] || echo "1 promote $id"
            elif [ "$id" -gt "$AVOCET_PODS" ]; then
                echo "2 leave $id"
            elif [ "$role" = voter ]; then
                echo "3 demote $id"
            fi
        done | sort -s -k 1,1 | head -n 1 | cut -d ' ' -f 2-
}

# Makes one change. Exits if there is none left.
advance() {
    read_members || return
    if node=$(removed_node); then
        control cluster join --timeout 30s "${node% *}" "${node#* }"
    else
        change=$(echo "$members" | next_change)
        [ -n "$change" ] || exit 0
        control cluster "${change% *}" "${change#* }"
    fi
}

# A command that fails can take long, so the limit is a time: Helm waits only five minutes.
changed_at=$(date +%s)
while [ $(($(date +%s) - changed_at)) -lt 75 ]; do
    if advance; then changed_at=$(date +%s); else sleep 2; fi
done
# Such an upgrade may be the one that brings the quorum back.
if keeps_all_roles; then
    echo "warning: the membership could not be changed. Check 'avocetctl cluster status'," \
        "and delete a pod that does not join the cluster." >&2
    exit 0
fi
echo "the membership could not be changed. Keep the values 'nodes' and 'replicas'" \
    "until the cluster is available." >&2
exit 1
