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
