#!/bin/sh
# Runs before an upgrade or rollback to AVOCET_PODS pods, of which the first AVOCET_VOTERS vote.
# It changes the membership while all pods still run, so the cluster keeps its quorum.
set -u

for key in $AVOCET_SECRET_KEYS; do
    if [ ! -e "/run/secrets/avocet/$key" ]; then
        echo "the Secret has no $key; run make-secret.sh for $AVOCET_PODS pods" >&2
        exit 1
    fi
done

# This is still the previous ConfigMap. An upgrade that keeps the size needs no quorum.
[ "$(cat /etc/avocet/size 2>/dev/null)" = "$AVOCET_VOTERS $AVOCET_PODS" ] && exit 0

control() { avocetctl --password-file /run/secrets/avocet/admin-password "$@"; }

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

# The Service may briefly route to a node that was just removed, so failures are retried.
failures=0
while [ $failures -lt 30 ]; do
    if control status >/dev/null && members=$(control --json cluster status); then
        change=$(echo "$members" | next_change)
        [ -z "$change" ] && exit 0
        control cluster "${change% *}" "${change#* }" && continue
    fi
    failures=$((failures + 1))
    sleep 2
done
echo "the membership could not be changed. Keep the values 'nodes' and 'replicas'" \
    "until the cluster is available." >&2
exit 1
