#!/bin/sh
# Runs before an upgrade or a rollback (AVOCET_ACTION), with the image and the avocet.conf that it
# deploys. It fails for unknown options and invalid values. Files, variables and Secrets only cause
# warnings, because the same upgrade may create or repair them.
set -u

# The last check of validate.yaml, for tools whose templates cannot see the installed release.
if [ "$AVOCET_ACTION" = upgrade ] && [ -e /mnt/previous/avocet.conf ]; then
    unanswered=0
    while read -r value question; do
        grep -qsxF "$value" /mnt/previous/restrictions || { echo "$question" && unanswered=1; }
    done </etc/avocet/questions
    [ $unanswered -eq 0 ] || exit 1
fi

# Only a restart makes a node read the file. There is no previous ConfigMap in Argo CD's first sync.
[ "$(cat /mnt/previous/revision 2>/dev/null)" != "$AVOCET_REVISION" ] || exit 0

# shellcheck source=identity.sh
. /etc/avocet/identity.sh
config=/etc/avocet/avocet.conf
unset_variable='.*: the environment variable ([A-Za-z0-9_]+) is not set.*'
tolerated='cannot be (read|written)|cannot read|No such file'
# Errors in the contents of a Secret's file. They name that file, or its option in a bridge.
contents='/run/secrets/|^bridge .*: cannot use bridge_'
# These may name such a file too, but they concern the value of an option.
values="^$config:|^sink_secrets_dir "

# avocetd skips a line whose variable is not set, which can make later lines invalid. So each such
# variable gets a stand-in, and errors that this may cause do not count.
stand_ins=
while :; do
    # shellcheck disable=SC2086 # a list of words
    report=$(env $stand_ins avocetd --config $config --test-config 2>&1)
    status=$?
    names=$(echo "$report" | sed -nE "s/$unset_variable/\1/p" | sort -u)
    [ -n "$names" ] || break
    for name in $names; do
        echo "warning: the environment variable $name is not set"
        stand_ins="$stand_ins $name=1"
    done
    for place in $(echo "$report" | grep -E "$unset_variable" | cut -d : -f 1,2); do
        tolerated="$tolerated|^$place: "
    done
    tolerated="$tolerated|^[^/]" # without a line number
done

if [ "$status" -ne 3 ]; then
    echo "$report"
    [ "$status" -eq 0 ] ||
        echo "warning: avocetd could not check the configuration (status $status)"
    exit 0
fi

matches() { printf '%s\n' "$line" | grep -qE "$1"; }

# Prints its input, with "warning: " before tolerated errors. Fails if there is any other error.
classify() {
    result=0
    while read -r line; do
        if ! matches '(^|: )warning: |^[0-9TZ:.-]+ (WARNING|NOTICE|INFO) '; then
            if matches "$tolerated" || { matches "$contents" && ! matches "$values"; }; then
                line="warning: $line"
            else
                result=1
            fi
        fi
        printf '%s\n' "$line"
    done
    return $result
}

if ! printf '%s\n' "$report" | classify; then
    if [ "$AVOCET_ACTION" = rollback ]; then
        echo "that revision's configuration is invalid, so nothing was changed. Helm accepts no" \
            "upgrade until you roll back to a revision that 'helm history' shows as deployed."
    else
        echo "the new configuration is invalid, so nothing was changed. Correct the value" \
            "'config', or set checkConfig to false."
    fi
    exit 1
fi
echo "warning: a pod cannot start until this upgrade has removed the causes above"
