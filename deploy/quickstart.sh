#!/usr/bin/env bash
# Runs a three-node Avocet cluster on this machine, on loopback only.
#
#   deploy/quickstart.sh            install missing packages, build, start, run the demo
#   deploy/quickstart.sh start      the same without the demo
#   deploy/quickstart.sh demo       run the demo again
#   deploy/quickstart.sh env        print shell settings for avocetctl and the manual:
#                                   eval "$(deploy/quickstart.sh env)"
#   deploy/quickstart.sh status     show the state of each node
#   deploy/quickstart.sh kill N     kill node N (1 to 3) with SIGKILL
#   deploy/quickstart.sh start N    start node N again
#   deploy/quickstart.sh stop       stop the nodes that this script started
#   deploy/quickstart.sh cafile     print the path of the CA certificate
#
# In the portable archive, it installs and builds nothing. On a system other than
# Debian 12 or 13, or Ubuntu 24.04 with GCC 16 or Clang 22, it runs in a container
# (container.sh).
#
# Ports of nodes 1 to 3: MQTT 1883-1885, TLS 8883-8885, WebSocket 8083-8085 (path
# /mqtt), HTTP 18083-18085, cluster 17881-17883.
#
# Environment:
#   AVOCET_ADMIN_PASSWORD      password of the user "admin". Default: the password of
#                              the previous start, or a generated one
#   AVOCET_QUICKSTART_DIR      data, logs and certificates. Default: build/quickstart
#   AVOCET_QUICKSTART_OFFSET   number that is added to every port. Default: 0
#   AVOCET_QUICKSTART_BIN      directory with avocetd and avocetctl; skips the build
set -euo pipefail

say() { printf '%s\n' "$*"; }
die() { printf 'quickstart: %s\n' "$*" >&2; exit 1; }

offset=${AVOCET_QUICKSTART_OFFSET:-0}
[[ $offset =~ ^(0|[1-9][0-9]{0,4})$ ]] && [ "$offset" -le 47000 ] ||
    die "AVOCET_QUICKSTART_OFFSET must be a number from 0 to 47000, not '$offset'"

root=$(cd "$(dirname "$0")/.." && pwd)
if [ -e "$root/VERSIONS" ]; then # the portable archive, which also has the MQTT clients
    : "${AVOCET_QUICKSTART_BIN:=$root/bin}"
    PATH=$root/bin:$PATH
fi
# Up to here, the script must run in the bash 3.2 of macOS.
if [ -z "${AVOCET_QUICKSTART_BIN:-}" ] && ! "$root/deploy/supported.sh"; then
    exec "$root/deploy/container.sh" quickstart ${1+"$@"}
fi

address=127.0.0.1
# container.sh publishes the ports on its host's loopback address.
[ -z "${AVOCET_QUICKSTART_IN_CONTAINER:-}" ] || address=0.0.0.0
home=${AVOCET_QUICKSTART_DIR:-$root/build/quickstart}
bin=$(realpath -m "${AVOCET_QUICKSTART_BIN:-$root/build/release/admin}")
daemon=$bin/avocetd
nodes=(1 2 3)
mqtt_port() { echo $((1882 + offset + $1)); }
tls_port() { echo $((8882 + offset + $1)); }
ws_port() { echo $((8082 + offset + $1)); }
http_port() { echo $((18082 + offset + $1)); }
ports() { echo "$(mqtt_port "$1") $(tls_port "$1") $(ws_port "$1") $(http_port "$1") $(peer_port "$1")"; }
peer_port() { echo $((17880 + offset + $1)); }

# ---- what runs: only processes that this script started
# A node is known by its last two arguments. Under emulation, the program is the emulator.
pid_of() {
    local file=$home/node$1/pid pid words config
    [ -r "$file" ] || return 1
    pid=$(cat "$file" 2>/dev/null) || return 1
    mapfile -d '' words 2>/dev/null <"/proc/$pid/cmdline" || return 1
    [ ${#words[@]} -ge 3 ] && [ "${words[-2]}" = --config ] || return 1
    # The start may have reached the same directory through a symbolic link.
    config=${words[-1]}
    [ "$config" = "$home/node$1/avocet.conf" ] || [ "$config" -ef "$home/node$1/avocet.conf" ] ||
        return 1
    echo "$pid"
}

# A process keeps its ports and its lock until its last thread has ended, which
# can be well after pid_of() stops finding it.
has_threads() { grep -qsE '^State:[[:space:]]+[^ZX[:space:]]' "/proc/$1"/task/*/status; }

kill_and_wait() {
    kill -9 "$1"
    while has_threads "$1"; do sleep 0.05; done
}

port_open() { (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

healthy() { timeout 5 env -i "$bin/avocetctl" --url "http://127.0.0.1:$(http_port "$1")" status &>/dev/null; }

# ---- files
secret() { head -c 24 /dev/urandom | od -An -tx1 | tr -d ' \n'; }

any_runs() {
    local n
    for n in "${nodes[@]}"; do
        pid_of "$n" >/dev/null && return
    done
    return 1
}

prepare_password() {
    local file=$home/admin-password wanted=${AVOCET_ADMIN_PASSWORD:-}
    if [ -z "$wanted" ]; then
        [ ! -s "$file" ] || return 0
        secret | cut -c1-20 >"$file"
        say "Administrator: user admin, password $(cat "$file") (stored in $file)"
    elif [ "$wanted" != "$(cat "$file" 2>/dev/null)" ]; then
        if any_runs; then
            say "AVOCET_ADMIN_PASSWORD has changed. The new password takes effect after '$0 stop' and '$0 start'."
        else
            printf '%s\n' "$wanted" >"$file"
        fi
    fi
}

# An authority, and for each node a certificate: for TLS clients, and by which
# the nodes know one another. What is there stays.
prepare_certificates() {
    "$bin/avocetctl" certs "$home/tls" --nodes 3 >"$home/certs.log" 2>&1 ||
        die "cannot create the certificates; see $home/certs.log"
}

prepare() {
    mkdir -p "$home"
    chmod 700 "$home"
    umask 077
    prepare_password
    prepare_certificates
    local n m
    for n in "${nodes[@]}"; do
        mkdir -p "$home/node$n"
        {
            echo "# Node $n of the quickstart: loopback only, so anonymous clients are allowed."
            echo "allow_anonymous true"
            echo "listener $(mqtt_port "$n") $address"
            echo "listener $(tls_port "$n") $address"
            echo "certfile $home/tls/node$n.crt"
            echo "keyfile $home/tls/node$n.key"
            echo "listener $(ws_port "$n") $address"
            echo "protocol websockets"
            echo "websockets_path /mqtt"
            echo "websockets_origin local" # no page from elsewhere
            echo "persistence_location $home/node$n/data"
            echo "pid_file $home/node$n/pid"
            echo "worker_threads 1"
            echo "node_id $n"
            echo "node_name avocet$n@127.0.0.1"
            echo "cluster_name quickstart"
            echo "cluster_listener 127.0.0.1:$(peer_port "$n")"
            echo "cluster_certfile $home/tls/node$n.crt"
            echo "cluster_keyfile $home/tls/node$n.key"
            echo "cluster_cafile $home/tls/ca.crt"
            for m in "${nodes[@]}"; do
                echo "cluster_node $m 127.0.0.1:$(peer_port "$m")"
            done
            echo "admin_listener $address:$(http_port "$n")"
            [ $address = 127.0.0.1 ] || echo "admin_host localhost" # against DNS rebinding
            echo "admin_password_file $home/admin-password"
        } >"$home/node$n/avocet.conf"
    done
}

build() {
    if [ -n "${AVOCET_QUICKSTART_BIN:-}" ]; then
        [ -x "$daemon" ] || die "AVOCET_QUICKSTART_BIN: $daemon is not an executable file"
        "$daemon" --version >/dev/null ||
            die "$daemon does not run on this system ($(uname -m), $(getconf GNU_LIBC_VERSION 2>&1)); the cause is above. The portable archive needs its own architecture and glibc 2.34 or later"
        return
    fi
    "$root/deploy/dependencies.sh" build
    PATH=$("$root/deploy/toolchain.sh" path)
    say "Building, which takes a few minutes at first; the progress is in $home/build.log"
    # An earlier build may have been configured with a compiler that is now too old.
    (cd "$root" && { cmake --preset release &>/dev/null || cmake --preset release --fresh; } &&
        cmake --build --preset release -j "$(nproc)" -- -s) >"$home/build.log" 2>&1 ||
        { tail -n 30 "$home/build.log" >&2; die "the build failed; see $home/build.log"; }
}

# ---- nodes
need_ports() {
    local n=$1 port
    pid_of "$n" >/dev/null && return
    for port in $(ports "$n"); do
        if port_open "$port"; then
            die "node $n needs port $port, which is in use. Stop the program that uses it (see 'ss -ltnp sport = :$port'), or set AVOCET_QUICKSTART_OFFSET=100 to move all ports"
        fi
    done
}

start_node() {
    local n=$1 i
    if pid_of "$n" >/dev/null; then
        say "Node $n is already running (pid $(pid_of "$n"))."
        return
    fi
    need_ports "$n"
    rm -f "$home/node$n/pid"
    setsid "$daemon" --config "$home/node$n/avocet.conf" \
        >>"$home/node$n/log" 2>&1 </dev/null &
    disown
    for ((i = 0; i < 100; i++)); do
        pid_of "$n" >/dev/null && return
        kill -0 $! 2>/dev/null || break
        sleep 0.1
    done
    tail -n 5 "$home/node$n/log" >&2
    die "node $n did not start; see $home/node$n/log"
}

wait_healthy() {
    local n i
    for n in "$@"; do
        for ((i = 0; i < 300; i++)); do
            healthy "$n" && break
            pid_of "$n" >/dev/null || die "node $n exited; see $home/node$n/log"
            sleep 0.1
        done
        healthy "$n" || die "node $n is not ready after 30 seconds; see $home/node$n/log"
    done
}

start_all() {
    local n
    for n in "${nodes[@]}"; do need_ports "$n"; done
    mkdir -p "$home"
    build
    prepare
    for n in "${nodes[@]}"; do start_node "$n"; done
    say "Waiting for a quorum ..."
    wait_healthy "${nodes[@]}"
    say "The cluster is ready."
    for n in "${nodes[@]}"; do
        say "   node $n: MQTT $(mqtt_port "$n"), TLS $(tls_port "$n"), WebSocket $(ws_port "$n"), dashboard http://127.0.0.1:$(http_port "$n")"
    done
}

# One node: it serves again as soon as two of three run.
start_one() {
    local n=$1 i
    start_node "$n"
    for ((i = 0; i < 100; i++)); do
        if healthy "$n"; then
            say "Node $n is ready."
            return
        fi
        sleep 0.1
    done
    say "Node $n is running but not ready. A quorum needs two of the three nodes."
}

kill_node() {
    local pid
    pid=$(pid_of "$1") || die "node $1 is not running"
    kill_and_wait "$pid"
    rm -f "$home/node$1/pid"
    say "Killed node $1 (pid $pid) with SIGKILL."
}

stop_all() {
    local n pid i
    any_runs || say "No node is running."
    for n in "${nodes[@]}"; do
        pid=$(pid_of "$n") || continue
        kill "$pid"
        for ((i = 0; i < 150; i++)); do
            has_threads "$pid" || break
            sleep 0.1
        done
        if pid_of "$n" >/dev/null; then
            say "Node $n did not stop within 15 seconds; sending SIGKILL."
            kill_and_wait "$pid"
        fi
        say "Node $n stopped."
    done
}

status() {
    local n pid
    for n in "${nodes[@]}"; do
        if ! pid=$(pid_of "$n"); then
            say "node $n: not running"
        elif healthy "$n"; then
            say "node $n: ready (pid $pid, MQTT $(mqtt_port "$n"), HTTP $(http_port "$n"))"
        else
            say "node $n: running, not ready (pid $pid; a quorum needs two nodes)"
        fi
    done
}

# The output names the password file and not the password, so it is safe to display.
print_env() {
    [ -s "$home/admin-password" ] || die "the cluster has not been set up; run '$0 start' first"
    printf 'export PATH=%q:"$PATH"\n' "$bin"
    printf 'export AVOCET_URL=http://127.0.0.1:%d\n' "$(http_port 1)"
    printf 'export AVOCET_ADMIN_PASSWORD="$(cat %q)"\n' "$(realpath "$home/admin-password")"
}

# ---- the demonstration
# api METHOD PATH [BODY]: calls node 2. The password stays off the command line.
api() {
    printf 'header = "Authorization: Basic %s"\n' "$(printf 'admin:%s' "$(cat "$home/admin-password")" | base64 -w 0)" |
        curl -fsS --noproxy '*' --max-time 30 -K - -X "$1" -H 'Content-Type: application/json' \
            ${3:+-d "$3"} "http://127.0.0.1:$(http_port 2)/api/v5$2"
}

# $1 is a file for the output of the service.
demo_sink() {
    local service port='' i
    : >"$1"
    HMAC_SECRET='' timeout 60 python3 "$root/deploy/examples/order_service.py" --count 1 >"$1" &
    service=$!
    while [ -z "$port" ] && kill -0 "$service" 2>/dev/null; do
        sleep 0.1
        port=$(sed -n 's/^listening on port //p' "$1")
    done
    [ -n "$port" ] || die "deploy/examples/order_service.py did not start"
    say "   Started deploy/examples/order_service.py on port $port."
    api PUT /sinks/demo '{"type": "http", "filter": "demo/+/close", "url": "http://127.0.0.1:'"$port"'/close"}' >/dev/null ||
        die "cannot create the sink"
    say "   Created a sink for demo/+/close:  PUT /api/v5/sinks/demo"
    api PUT /mqtt/delayed/names/order-13 '{"topic": "demo/13/close", "payload": "not paid in time", "qos": 1, "delay_s": 2}' >/dev/null ||
        die "cannot schedule the time-out"
    say "   Scheduled a time-out in 2 seconds: PUT /api/v5/mqtt/delayed/names/order-13"
    wait "$service" || die "the time-out did not reach the service"
    say "   The service was called, and printed: $(tail -n 1 "$1")"
    # Deleting the sink before it has acknowledged the message would make that a dead letter.
    for ((i = 0; i < 50; i++)); do
        [[ $(api GET /sinks/demo) == *'"backlog":0,'* ]] && break
        sleep 0.1
    done
    api DELETE /sinks/demo || die "cannot delete the sink"
}

# pay ORDER KEY: prints a warning if the payment is refused.
pay() {
    mosquitto_pub -V 5 -p "$(mqtt_port 3)" -q 1 -t "orders/$1/paid" -m paid \
        -D publish user-property dedup-id "$2" -D publish user-property delayed-cancel "order-$1" 2>&1
}

# eventually COMMAND...: repeats the command until it succeeds, for about 20 seconds.
eventually() {
    local i
    for ((i = 0; i < 200; i++)); do
        "$@" && return
        sleep 0.1
    done
    return 1
}

has_two_workers() {
    (
        eval "$(print_env)"
        avocetctl --json queues show '$share/workers/jobs' 2>/dev/null | grep -qE '"online": ?2\b'
    )
}

has_twenty_jobs() { [ "$(sort -u "$@" | wc -l)" -ge 20 ]; }

demo() {
    local n tmp sub_a sub_b got key
    for n in "${nodes[@]}"; do
        healthy "$n" || die "node $n is not ready; run '$0 start' first"
    done
    tmp=$(mktemp -d)
    # shellcheck disable=SC2064
    trap "rm -rf '$tmp'" RETURN

    say ""
    say "1. A payment races its time-out of 5 seconds: an order is paid or closed, never both."
    key=$(secret)
    # A new session, because an earlier one can hold other orders. It ends with the connection, or it
    # would collect the orders of the guides and raise an alarm when it expires.
    mosquitto_sub -V 5 -p "$(mqtt_port 2)" -i "shop-$key" -c -x 60 -q 1 -t 'orders/+/+' \
        -D disconnect session-expiry-interval 0 -W 15 -C 2 -v >"$tmp/order" &
    sub_a=$!
    sleep 1
    mosquitto_pub -p "$(mqtt_port 1)" -q 1 -t '$delayed/5;id=order-11/orders/11/close' -m 'not paid in time'
    mosquitto_pub -p "$(mqtt_port 1)" -q 1 -t '$delayed/5;id=order-12/orders/12/close' -m 'not paid in time'
    say "   Scheduled time-outs for orders 11 and 12 on node 1: \$delayed/5;id=order-11/orders/11/close"
    [ -z "$(pay 11 "$key")$(pay 11 "$key")" ] || die "the payment of order 11 was refused"
    say "   Sent the payment of order 11 to node 3, twice, with dedup-id and delayed-cancel."
    kill_node 1 | sed 's/^/   /'
    wait "$sub_a" || die "the delayed message did not arrive"
    got=$(cut -d' ' -f1 "$tmp/order" | paste -sd' ')
    [ "$got" = 'orders/11/paid orders/12/close' ] || die "expected one outcome for each order, but received: $got"
    sed 's/^/   Received on node 2: /' "$tmp/order"
    [[ $(pay 12 "$key") == *'Implementation specific'* ]] || die "the late payment of order 12 was not refused"
    say "   The payment of order 12 came after its time-out, and was refused with 0x83."
    start_node 1
    wait_healthy 1
    say "   Restarted node 1."

    say ""
    say "2. Shared subscriptions: two consumers on different nodes share the jobs of one group."
    touch "$tmp/a" "$tmp/b"
    mosquitto_sub -p "$(mqtt_port 2)" -q 1 -t '$share/workers/jobs' -W 60 >"$tmp/a" 2>/dev/null &
    sub_a=$!
    mosquitto_sub -p "$(mqtt_port 3)" -q 1 -t '$share/workers/jobs' -W 60 >"$tmp/b" 2>/dev/null &
    sub_b=$!
    eventually has_two_workers || die "the consumers did not subscribe"
    seq 1 20 | mosquitto_pub -p "$(mqtt_port 1)" -q 1 -t jobs -l
    eventually has_twenty_jobs "$tmp/a" "$tmp/b" || true
    kill "$sub_a" "$sub_b" 2>/dev/null || true
    wait "$sub_a" "$sub_b" || true
    got=$(sort -u "$tmp/a" "$tmp/b" | wc -l)
    say "   Published 20 jobs to node 1. Received $(wc -l <"$tmp/a") on node 2 and $(wc -l <"$tmp/b") on node 3, $got distinct."
    [ "$got" -eq 20 ] || die "jobs are missing"

    say ""
    say "3. Retained messages are replicated to every node."
    mosquitto_pub -p "$(mqtt_port 1)" -q 1 -r -t 'sensors/1/temperature' -m '21.5'
    got=$(mosquitto_sub -p "$(mqtt_port 3)" -t 'sensors/#' -C 1 -W 5 -v) || die "the retained message did not arrive"
    say "   Published to node 1, read from node 3: $got"

    say ""
    say "4. Sinks: a backend without an MQTT client is called when its time-out fires."
    if command -v python3 >/dev/null && command -v curl >/dev/null; then
        demo_sink "$tmp/service"
    else
        say "   Skipped, because this step needs python3 and curl. Install them, and run '$0 demo'."
    fi

    say ""
    local script
    printf -v script %q "$0"
    say "Next steps ($(realpath -m --relative-base=. "$root/docs/start/getting-started.md")):"
    say "   eval \"\$($script env)\"; avocetctl cluster status"
    say "   mosquitto_sub -p $(mqtt_port 3) -t hello -C 1 &"
    say "   mosquitto_pub -p $(mqtt_port 1) -q 1 -t '\$delayed/10/hello' -m 'ten seconds later'"
    say "   $script kill 2; $script status; $script start 2"
    say "   $script stop"
    say "Dashboard: http://127.0.0.1:$(http_port 1) (user admin, password in $home/admin-password)"
}

number() {
    case "${1:-}" in
    1 | 2 | 3) ;;
    *) die "the node number must be 1, 2 or 3" ;;
    esac
}

case "${1:-all}" in
all)
    start_all
    demo
    ;;
start)
    if [ $# -gt 1 ]; then
        number "$2"
        [ -x "$daemon" ] && [ -r "$home/node$2/avocet.conf" ] || die "the cluster has not been set up; run '$0 start' first"
        start_one "$2"
    else
        start_all
    fi
    ;;
demo) demo ;;
env) print_env ;;
status) status ;;
kill)
    number "${2:-}"
    kill_node "$2"
    ;;
stop) stop_all ;;
cafile)
    [ -s "$home/tls/ca.crt" ] || die "there are no certificates yet; run '$0 start' first"
    say "$home/tls/ca.crt"
    ;;
*) die "usage: $0 [start [N] | demo | env | status | kill N | stop | cafile]" ;;
esac
