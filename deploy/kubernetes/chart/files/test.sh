#!/bin/sh
# "helm test": publishes a delayed message, waits until it is in a queue, and removes it there.
# It uses the HTTP API, because the chart knows no MQTT user's password.
set -eu
topic=helm-test/$(cat /proc/sys/kernel/random/uuid)
queue="\$queue/$topic"

control() { avocetctl --password-file /run/secrets/avocet/admin-password "$@"; }

control queues set "$queue" declared=true >/dev/null
trap 'control queues delete "$queue" --yes --discard --undeclare >/dev/null 2>&1' EXIT
control publish --qos 1 "\$delayed/2/$topic" arrived >/dev/null

for _ in $(seq 60); do
    sleep 1
    id=$(control queues jobs "$queue" | sed -n 's/ .* arrived *$//p')
    if [ -n "$id" ]; then
        control queues delete-message "$queue" "$id" >/dev/null
        echo "the delayed message has arrived"
        exit 0
    fi
done
echo "the delayed message has not arrived within a minute; see 'avocetctl alarms'" >&2
exit 1
