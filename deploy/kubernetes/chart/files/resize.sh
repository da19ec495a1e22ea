#!/bin/sh
# Runs before an upgrade or rollback to AVOCET_NODES nodes. It removes the members
# above that number while their pods still run, so the cluster keeps its quorum.
set -u

if [ ! -e "/run/secrets/avocet/node$AVOCET_NODES.crt" ]; then
    echo "the Secret has no node$AVOCET_NODES.crt; add the files of" \
        "'avocetctl certs DIRECTORY --nodes $AVOCET_NODES'" >&2
    exit 1
fi

control() { avocetctl --password-file /run/secrets/avocet/admin-password "$@"; }

# The Service may briefly route to a node that was just removed, so failures are retried.
failures=0
while [ $failures -lt 30 ]; do
    if control status >/dev/null && members=$(control --json cluster status); then
        highest=$(echo "$members" | grep -oE '"id": ?[0-9]+' | tr -dc '0-9\n' | sort -n | tail -n 1)
        [ "$highest" -le "$AVOCET_NODES" ] && exit 0
        control cluster leave "$highest" && continue
    fi
    failures=$((failures + 1))
    sleep 2
done
echo "the membership could not be checked or changed. To repair an unavailable cluster," \
    "keep its size and run 'helm upgrade --no-hooks'." >&2
exit 1
