#!/bin/sh
# container_client.sh ENGINE CONTAINER PROGRAM [ARGUMENT...]: runs a client in the container of
# container.sh, as if it ran on this machine. This script also runs on macOS.
engine=$1
name=$2
shift 2

# "exec -i" reads all input, also that of the calling script, and so stops a background job.
input=
case $1 in
mosquitto_pub)
    for word in "$@"; do
        case $word in -l | -s | --stdin-line | --stdin-file) input=-i ;; esac
    done
    ;;
*/avocetctl) [ -t 0 ] || input=-i ;;
esac

# "exec" passes no signal on, and a subscriber that stayed would go on consuming jobs.
pid_file=/tmp/avocet-client-$$.pid
interrupt() {
    $engine exec "$name" sh -c "kill \$(cat $pid_file)" 2>/dev/null
    exit "$1"
}
trap 'interrupt 129' HUP
trap 'interrupt 130' INT
trap 'interrupt 143' TERM

exec 3<&0
$engine exec $input -w /files -e AVOCET_URL -e AVOCET_ADMIN_PASSWORD "$name" \
    sh -c "echo \$\$ >$pid_file; exec \"\$@\"" sh "$@" <&3 &
wait $!
