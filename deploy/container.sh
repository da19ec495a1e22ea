#!/bin/sh
# Runs the quickstart or the tests in a Debian container. Both scripts call this one on a system
# that supported.sh rejects, so it must work with the shell and the tools of macOS.
#
#   deploy/container.sh quickstart | tests [ARGUMENT...]
#
# Each has one container per checkout, which keeps its packages, build and data. The sources are
# copied in, so that no file in the checkout comes to belong to root.
# shellcheck disable=SC2086
set -eu

root=$(cd "$(dirname "$0")/.." && pwd)
home=${AVOCET_QUICKSTART_DIR:-$root/build/quickstart}
case $home in /*) ;; *) home=$PWD/$home ;; esac
record=$home/container # the engine, the name and the offset of the last start
offset=${AVOCET_QUICKSTART_OFFSET:-0}
image=docker.io/library/debian:13
# The container cannot reach a proxy on this machine's loopback address.
case ${http_proxy:-}${https_proxy:-} in
'' | *localhost* | *127.0.0.1*) proxy= ;;
*) proxy='-e http_proxy -e https_proxy -e no_proxy' ;;
esac

say() { printf 'avocet: %s\n' "$*" >&2; }
die() { say "$*"; exit 1; }
quote() { printf "'%s'" "$(printf %s "$1" | sed "s/'/'\\\\''/g")"; }
checksum() { printf %s "$1" | cksum | cut -d ' ' -f 1; }

# Sets $advice if the engine does not answer.
engine_answers() {
    error=$($engine info 2>&1 >/dev/null) && return
    advice="'$engine info' fails ($(printf %s "$error" | sed 1q)); start $engine or get access to it"
    return 1
}

# find_engine ALTERNATIVE
find_engine() {
    advice="Install Docker or Podman"
    for engine in docker podman; do
        command -v $engine >/dev/null && engine_answers && return
    done
    die "outside Debian 12 or 13, and Ubuntu 24.04 with GCC 16 or Clang 22, this command runs in a container. $advice, and repeat the command. On Linux, deploy/archive.sh can instead build a portable archive $1; see docs/guides/archive.md"
}

# Prints "true", "false", or nothing if there is no container.
running() { $engine container inspect --format '{{.State.Running}}' "$name" 2>/dev/null || true; }
inside() { $engine exec "$name" "$@"; }

# create_container [OPTION...]. Its own network keeps Docker's other containers away from the nodes.
# Rootless Podman needs none, and Podman 3 on Ubuntu 22.04 cannot use one that it has created.
create_container() {
    removal="$engine rm -f $name"
    if ! $engine --version | grep -qi podman; then
        $engine network inspect "$name" >/dev/null 2>&1 || $engine network create "$name" >/dev/null
        set -- "$@" --network "$name"
        removal="$removal; $engine network rm $name"
    fi
    say "using the container $name; '$removal' deletes it"
    [ -n "$(running)" ] ||
        $engine create --name "$name" --init "$@" $image sleep infinity >/dev/null
}

# The container may have been stopped while it installed packages.
refresh_container() {
    inside dpkg --configure --pending
    inside mkdir -p /src /files
    inside find /src -mindepth 1 -maxdepth 1 ! -name build -exec rm -rf {} +
    cd "$root"
    failed=$({ {
        find . -mindepth 1 -maxdepth 1 ! -name build |
            COPYFILE_DISABLE=1 tar -cf - --no-xattrs --exclude node_modules -T - || echo yes >&3
    } | $engine exec -i "$name" tar -xf - --no-same-owner -C /src; } 3>&1)
    [ -z "$failed" ] || die "cannot copy $root into the container"
}

start_with_ports() {
    for first in 1883 8883 8083 18083; do
        ports=$((first + offset))-$((first + offset + 2))
        set -- "$@" --publish "127.0.0.1:$ports:$ports"
    done
    create_container "$@"
    $engine start "$name" >/dev/null ||
        die "the container does not start. If a port is in use, set AVOCET_QUICKSTART_OFFSET=100 to move all ports"
}

run_quickstart() {
    $engine exec -w /src $proxy -e AVOCET_ADMIN_PASSWORD -e AVOCET_QUICKSTART_OFFSET="$offset" \
        -e AVOCET_QUICKSTART_IN_CONTAINER=1 "$name" deploy/quickstart.sh "$@"
}

# Gives this machine the password, the CA certificate, and scripts that run the clients inside.
# Those find the certificate at this machine's path too.
export_files() (
    umask 077
    mkdir -p "$home/tls" "$home/bin"
    for file in admin-password tls/ca.crt; do
        inside cat /src/build/quickstart/$file >"$home/$file"
    done
    inside install -D -m 644 /src/build/quickstart/tls/ca.crt "$home/tls/ca.crt"
    for program in /src/build/release/admin/avocetctl mosquitto_pub mosquitto_sub; do
        printf '#!/bin/sh\nexec %s %s "$@"\n' "$(quote "$root/deploy/container_client.sh")" \
            "$engine $name $program" >"$home/bin/${program##*/}"
    done
    chmod u+x "$home"/bin/*
)

# The scripts come last in PATH, so that this machine's own clients are preferred.
# shellcheck disable=SC2016
print_env() {
    [ -s "$home/admin-password" ] || die "the cluster has not been set up; run 'deploy/quickstart.sh start' first"
    printf 'export PATH="$PATH":%s\n' "$(quote "$home/bin")"
    printf 'export AVOCET_URL=http://127.0.0.1:%d\n' $((18083 + offset))
    printf 'export AVOCET_ADMIN_PASSWORD="$(cat %s)"\n' "$(quote "$home/admin-password")"
}

# A container's ports cannot change, so each offset has its own.
choose_container() {
    find_engine "with the quickstart"
    name=avocet-quickstart-$(checksum "$root $home")-$offset
}

# Uses the container of the last start, unless that is stopped and all nodes are to start.
find_container() {
    wanted_offset=$offset
    [ -s "$record" ] || { choose_container; return; }
    read -r engine name offset <"$record"
    if [ "$action" != all ] && [ "$action" != start ]; then
        engine_answers || die "$advice"
    elif [ "$(running)" != true ]; then
        offset=$wanted_offset
        choose_container
    elif [ "$offset" != "$wanted_offset" ]; then
        die "the cluster runs with AVOCET_QUICKSTART_OFFSET=$offset; run 'deploy/quickstart.sh stop' first"
    fi
}

start_cluster() {
    # "exec" does not pass Ctrl-C on, so the build would continue.
    [ "$(running)" = true ] || trap '$engine stop "$name" >/dev/null; exit 130' INT TERM
    start_with_ports
    refresh_container
    if [ ! -e "$record" ]; then # deleting the directory deletes the data, as it does on Debian
        run_quickstart stop >/dev/null
        inside rm -rf /src/build/quickstart
    fi
    mkdir -p "$home"
    echo "$engine $name $offset" >"$record"
    run_quickstart start || die "'$engine cp $name:/src/build/quickstart logs' gets the logs"
    trap - INT TERM
    export_files
}

quickstart() {
    action=${*:-all}
    case ${1:-all} in
    all | start | demo | env | status | kill | stop | cafile) ;;
    *) die "usage: deploy/quickstart.sh [start [N] | demo | env | status | kill N | stop | cafile]" ;;
    esac
    find_container
    case $action:$(running) in
    all:* | start:*)
        start_cluster
        [ "$action" = start ] || run_quickstart demo
        say "on this machine, the password is in $home/admin-password"
        say "for avocetctl, mosquitto_pub and mosquitto_sub, run: eval \"\$(deploy/quickstart.sh env)\""
        say "they read and write files in the container; '$engine cp' reaches those at $name:/files"
        ;;
    env:true) print_env ;;
    cafile:true) printf '%s\n' "$home/tls/ca.crt" ;;
    stop:true)
        run_quickstart stop
        $engine stop "$name" >/dev/null
        ;;
    *:true) run_quickstart "$@" ;;
    stop:* | status:*) echo "No node is running." ;;
    *) die "the container is not running; run 'deploy/quickstart.sh start' first" ;;
    esac
}

# Stopping the container also ends the tests after Ctrl-C, which "exec" does not pass on.
tests() {
    case ${1:-} in
    second | deep) die "the $1 tier mounts file systems and creates namespaces, which this container forbids; run it on Debian" ;;
    esac
    find_engine "with the quickstart, but without the tests"
    # A container keeps its image, so another Dockerfile needs another container.
    name=avocet-tests-$(checksum "$root $(cat "$root/deploy/docker/tests/Dockerfile")")
    image=localhost/avocet-tests
    [ -n "$(running)" ] || $engine build --tag $image "$root/deploy/docker/tests" >&2
    trap '$engine stop "$name" >/dev/null' EXIT
    trap 'exit 130' INT TERM
    create_container
    $engine start "$name" >/dev/null
    refresh_container
    say "'$engine cp $name:/src/build/test-logs .' gets the logs afterwards"
    $engine exec -w /src $proxy -e AVOCET_TEST_SEED "$name" tests/run.sh "$@"
}

case ${1:-} in
quickstart | tests) ;;
*) die "usage: $0 quickstart | tests [ARGUMENT...]" ;;
esac
"$@"
