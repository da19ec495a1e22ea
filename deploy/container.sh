#!/bin/sh
# Runs the quickstart or the tests in a Debian container. Both scripts call this one on a system
# that supported.sh rejects, so it must work with the shell and the tools of macOS.
#
#   deploy/container.sh quickstart | tests [ARGUMENT...]
#
# Each has one container per checkout, which keeps its packages, build and data. The sources are
# copied in, so that no file in the checkout comes to belong to root.
set -eu

root=$(cd "$(dirname "$0")/.." && pwd)
home=${AVOCET_QUICKSTART_DIR:-$root/build/quickstart}
offset=${AVOCET_QUICKSTART_OFFSET:-0}
image=docker.io/library/debian:13

say() { printf 'avocet: %s\n' "$*" >&2; }
die() { say "$*"; exit 1; }
quote() { printf "'%s'" "$(printf %s "$1" | sed "s/'/'\\\\''/g")"; }

find_engine() {
    advice="Install Docker or Podman"
    for engine in docker podman; do
        command -v $engine >/dev/null || continue
        $engine info >/dev/null 2>&1 && return
        advice="'$engine info' fails; start $engine or get access to it"
    done
    die "outside Debian 12 or 13 and Ubuntu 24.04, this command runs in a container. $advice, and repeat the command. On Linux, deploy/archive.sh can instead build a portable archive with the quickstart; see docs/guides/archive.md"
}

# Prints "true", "false", or nothing if there is no container.
running() { $engine container inspect --format '{{.State.Running}}' "$name" 2>/dev/null || true; }
inside() { $engine exec "$name" "$@"; }

# start_container [OPTION...]. Its own network keeps other containers away from the nodes.
start_container() {
    say "using the container $name; '$engine rm -f $name; $engine network rm $name' deletes it"
    if [ -z "$(running)" ]; then
        $engine network inspect "$name" >/dev/null 2>&1 || $engine network create "$name" >/dev/null
        $engine create --name "$name" --network "$name" --init "$@" $image sleep infinity >/dev/null
    fi
    $engine start "$name" >/dev/null ||
        die "the container does not start. If a port is in use, set AVOCET_QUICKSTART_OFFSET=100 to move all ports"
    inside mkdir -p /src
    inside find /src -mindepth 1 -maxdepth 1 ! -name build -exec rm -rf {} +
    (cd "$root" && find . -mindepth 1 -maxdepth 1 ! -name build |
        COPYFILE_DISABLE=1 tar -cf - --no-xattrs --exclude node_modules -T -) |
        $engine exec -i "$name" tar -xf - --no-same-owner -C /src
}

start_with_ports() {
    for first in 1883 8883 8083 18083; do
        ports=$((first + offset))-$((first + offset + 2))
        set -- "$@" --publish "127.0.0.1:$ports:$ports"
    done
    start_container "$@"
}

run_quickstart() {
    $engine exec -w /src -e AVOCET_ADMIN_PASSWORD -e AVOCET_QUICKSTART_OFFSET \
        -e AVOCET_QUICKSTART_IN_CONTAINER=1 "$name" deploy/quickstart.sh "$@"
}

# print_client PROGRAM: a script that runs it inside. Ctrl-C reaches it only through a terminal;
# otherwise a subscriber would stay and consume jobs. A background job must not read the terminal.
print_client() {
    cat <<END
#!/bin/sh
input=-i
if [ -t 0 ]; then
    case \$(ps -o stat= -p \$\$) in
    *+*) [ ! -t 1 ] || input=-it ;;
    *) input= ;;
    esac
fi
exec $engine exec \$input -w /src -e AVOCET_URL -e AVOCET_ADMIN_PASSWORD $name $1 "\$@"
END
}

# Gives this machine the password, the CA certificate, and scripts that run the clients inside.
export_files() (
    umask 077
    mkdir -p "$home/tls" "$home/bin"
    for file in admin-password tls/ca.crt; do
        inside cat /src/build/quickstart/$file >"$home/$file"
    done
    for program in /src/build/release/admin/avocetctl mosquitto_pub mosquitto_sub; do
        print_client $program >"$home/bin/${program##*/}"
    done
    chmod u+x "$home"/bin/*
)

# The scripts come last in PATH, so that this machine's own clients are preferred.
# shellcheck disable=SC2016
print_env() {
    home=$(cd "$home" && pwd)
    printf 'export PATH="$PATH":%s\n' "$(quote "$home/bin")"
    printf 'export AVOCET_URL=http://127.0.0.1:%d\n' $((18083 + offset))
    printf 'export AVOCET_ADMIN_PASSWORD="$(cat %s)"\n' "$(quote "$home/admin-password")"
}

quickstart() {
    name=$name-$offset # a container's ports cannot change
    action=${*:-all}
    case $action:$(running) in
    all:* | start:*)
        start_with_ports
        run_quickstart start
        export_files
        [ "$action" = start ] || run_quickstart demo
        say "on this machine, the password is in $home/admin-password"
        say "for avocetctl, mosquitto_pub and mosquitto_sub, run: eval \"\$(deploy/quickstart.sh env)\""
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
    trap '$engine stop "$name" >/dev/null' EXIT
    trap 'exit 130' INT TERM
    start_container
    say "'$engine cp $name:/src/build/test-logs .' gets the logs afterwards"
    $engine exec -w /src -e AVOCET_TEST_SEED "$name" tests/run.sh "$@"
}

case ${1:-} in
quickstart | tests) ;;
*) die "usage: $0 quickstart | tests [ARGUMENT...]" ;;
esac
name=avocet-$1-$(printf %s "$root" | cksum | cut -d ' ' -f 1)
find_engine
"$@"
