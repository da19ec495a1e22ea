#!/bin/sh
# Runs before an upgrade, with the new image and the new avocet.conf. It fails for unknown options
# and invalid values. Files, variables and Secrets only cause warnings, because the same upgrade
# may create or repair them.
set -u

# Only a restart makes a node read the file. There is no previous ConfigMap in Argo CD's first sync.
[ "$(cat /mnt/previous/revision 2>/dev/null)" != "$AVOCET_REVISION" ] || exit 0

# shellcheck source=identity.sh
. /etc/avocet/identity.sh
config=/etc/avocet/avocet.conf
unset_variable='.*: the environment variable ([A-Za-z0-9_]+) is not set.*'
tolerated='/run/secrets/|cannot be (read|written)|cannot read|No such file'

# avocetd skips a line whose variable is not set, which can make later lines invalid. So each such
# variable gets a stand-in, and errors that this may cause do not count.
while :; do
    report=$(avocetd --config $config --test-config 2>&1)
    status=$?
    names=$(echo "$report" | sed -nE "s/$unset_variable/\1/p" | sort -u)
    [ -n "$names" ] || break
    for name in $names; do
        echo "warning: the environment variable $name is not set"
        export "$name=1"
    done
    for line in $(echo "$report" | grep -E "$unset_variable" | cut -d : -f 2); do
        tolerated="$tolerated|^$config:$line: "
    done
    tolerated="$tolerated|^[^/]" # without a line number
done

if [ "$status" -ne 3 ]; then
    echo "$report"
    [ "$status" -eq 0 ] ||
        echo "warning: avocetd could not check the configuration (status $status)"
    exit 0
fi

notes='(^|: )warning: |^[0-9TZ:.-]+ (WARNING|NOTICE|INFO) '
echo "$report" | grep -E "$notes"
echo "$report" | grep -vE "$notes" | grep -E "$tolerated" | sed 's/^/warning: /'
if echo "$report" | grep -vE "$notes|$tolerated"; then
    echo "the new configuration is invalid, so nothing was changed. Correct the value 'config'," \
        "or set checkConfig to false."
    exit 1
fi
echo "warning: a pod cannot start until this upgrade has removed the causes above"
