#!/usr/bin/env bash
# Installs Avocet's dependencies from the packages of Debian 12 or 13.
#
#   deploy/dependencies.sh build     what the build and the quickstart need
#   deploy/dependencies.sh package   that, and what makes the Debian package
#   deploy/dependencies.sh test      "build", and what tests/run.sh needs
#   deploy/dependencies.sh ci        that, and what the other test tiers need (linters, a
#                                    browser, databases, other clients, Mosquitto)
#   deploy/dependencies.sh all       that, and what the benchmarks need
#   deploy/dependencies.sh archive   what tests/archive needs in addition to "ci"
#
# "list-libraries" prints the packages of the libraries but libraft, and installs nothing.
#
# Debian 13 has libraft 0.22.1. On Debian 12 it comes from bookworm-backports, which
# this script enables with a copy of the system's own source entry.
set -euo pipefail

libraries=(libc6-dev libevent-dev liblmdb-dev
    libssl-dev libjansson-dev libargon2-dev libwslay-dev libjemalloc-dev
    libcurl4-openssl-dev libjose-dev libpcre2-dev libcrypt-dev
    libpq-dev librdkafka-dev)
build_packages=(cmake make gcc pkg-config "${libraries[@]}"
    openssl mosquitto-clients curl ca-certificates tzdata python3)
package_packages=(dpkg-dev file)
test_packages=(ninja-build lld libcriterion-dev libjwt-dev procps python3-jsonschema
    python3-paho-mqtt python3-requests nodejs)
ci_packages=("${package_packages[@]}" git iproute2 e2fsprogs mount python3-yaml shellcheck systemd
    systemd-container man-db valgrind python3-psycopg python3-pip python3-venv libpaho-mqtt-dev
    node-mqtt libmqtt-client-java default-jdk-headless golang-go
    golang-github-eclipse-paho.mqtt.golang-dev chromium chromium-driver python3-selenium clang
    libclang-rt-dev llvm clang-format clang-tidy kcat restic flake8 mypy eslint maven python3-dev
    lintian)
# Other builds of Node.js include npm, and conflict with Debian's.
command -v npm >/dev/null || test_packages+=(npm)
ci_services=(mosquitto haproxy nginx prometheus postgresql pgbouncer influxdb)

codename=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)

# Debian 13 has no ClickHouse, and keeps time zone names such as US/Eastern in another package.
if [ "$codename" = bookworm ]; then
    ci_services+=(clickhouse-server)
else
    build_packages+=(tzdata-legacy)
fi

mode=${1:-}

say() { printf '%s\n' "dependencies: $*"; }
die() { printf '%s\n' "dependencies: $*" >&2; exit 1; }

# shellcheck source=deploy/apt.sh
. "$(dirname "$0")/apt.sh"

installed() { dpkg-query -W -f='${Status}' "$1" 2>/dev/null | grep -q 'ok installed'; }

is_good_version() { dpkg --compare-versions "$1" ge 0.22.1 && dpkg --compare-versions "$1" lt 0.23; }
raft_is_good() { is_good_version "$(dpkg-query -W -f='${Version}' libraft-dev 2>/dev/null)"; }

# Prints a deb822 entry for the suite $1-backports, made from the entry that
# this system uses for $1 itself.
backports_entry() {
    local codename=$1 file
    for file in /etc/apt/sources.list.d/*.sources; do
        [ -r "$file" ] || continue
        awk -v suite="$codename" '
            BEGIN { RS = ""; FS = "\n" }
            {
                hit = 0
                for (i = 1; i <= NF; i++)
                    if ($i ~ /^Suites:/) {
                        n = split($i, words, /[ \t]+/)
                        for (w = 2; w <= n; w++) if (words[w] == suite) hit = 1
                    }
                if (hit && !done) {
                    for (i = 1; i <= NF; i++) {
                        if ($i ~ /^#/) continue
                        if ($i ~ /^Suites:/) print "Suites: " suite "-backports"
                        else print $i
                    }
                    done = 1
                }
            }' "$file"
    done | awk '/^Types:/ { if (seen++) exit } { print }'
    [ -r /etc/apt/sources.list ] || return 0
    awk -v suite="$codename" '
        $1 == "deb" && !done {
            at = 2; options = ""
            if ($2 ~ /^\[/) {
                while (at < NF && $at !~ /\]$/) { options = options $at " "; at++ }
                options = options $at " "; at++
            }
            if ($(at + 1) == suite) {
                print "# one-line"
                print "deb " options $at " " suite "-backports main"
                done = 1
            }
        }' /etc/apt/sources.list
}

enable_backports() {
    local entry
    if apt-cache policy | grep -q "n=$codename-backports"; then
        return
    fi
    entry=$(backports_entry "$codename")
    [ -n "$entry" ] || die "no apt source for '$codename' found; add $codename-backports, which has libraft 0.22.1, to apt's sources"
    say "enabling $codename-backports (for libraft 0.22.1)"
    if printf '%s\n' "$entry" | grep -q '^Types:'; then
        printf '%s\n' "$entry" | sed '/^# one-line/,$d' |
            as_root tee /etc/apt/sources.list.d/avocet-backports.sources >/dev/null
    else
        printf '%s\n' "$entry" | grep '^deb ' |
            as_root tee /etc/apt/sources.list.d/avocet-backports.list >/dev/null
    fi
    apt_update
}

refuse() {
    die "$1. Run 'deploy/archive.sh' instead. It builds a portable archive for this system, which has all libraries and the quickstart; see docs/guides/archive.md. The tests need Debian 12 or 13."
}

offered_raft() { LC_ALL=C apt-cache policy libraft-dev | awk '/Candidate: [0-9]/ { print $2 }'; }

# Stops before anything is installed. Other distributions pass if they offer the right libraft.
check_system() {
    local offered
    [ "$(getconf LONG_BIT)" = 64 ] ||
        die "Avocet needs a 64-bit system, such as x86-64 or arm64; this one has 32 bits"
    command -v apt-get >/dev/null || refuse "this system does not use Debian's packages"
    if [[ $codename == @(bookworm|trixie) ]] || raft_is_good; then
        return
    fi
    offered=$(offered_raft)
    is_good_version "$offered" ||
        refuse "libraft 0.22.1 is required, but this system offers ${offered:-none}"
}

install_raft() {
    local from=()
    raft_is_good && return
    if [ "$codename" = bookworm ] && ! is_good_version "$(offered_raft)"; then
        enable_backports
        from=(-t "$codename-backports")
    fi
    apt_install "${from[@]}" libraft-dev
    raft_is_good || refuse "libraft 0.22.1 could not be installed: see 'apt-cache policy libraft-dev'"
}

install_missing() {
    local missing=() wanted=() p
    check_system
    for p in "$@"; do
        installed "$p" || missing+=("$p")
    done
    if [ ${#missing[@]} -eq 0 ] && raft_is_good; then
        return
    fi
    wanted=("${missing[@]}")
    raft_is_good || wanted+=(libraft-dev)
    say "installing: ${wanted[*]}"
    apt_update
    if [ ${#missing[@]} -gt 0 ]; then
        apt_install "${missing[@]}"
    fi
    install_raft
}

# Debian starts services when it installs them. These are here to compare with, and
# to check files that are for them: they must not run.
install_stopped() {
    local service
    for service in "$@"; do
        installed "$service" && continue
        install_missing "$service"
        if [ -d /run/systemd/system ]; then
            as_root systemctl --quiet disable --now "$service"
        else
            as_root service "$service" stop >/dev/null 2>&1 || true
        fi
    done
}

case "$mode" in
build) install_missing "${build_packages[@]}" ;;
package) install_missing "${build_packages[@]}" "${package_packages[@]}" ;;
test) install_missing "${build_packages[@]}" "${test_packages[@]}" ;;
ci)
    install_missing "${build_packages[@]}" "${test_packages[@]}" "${ci_packages[@]}"
    install_stopped "${ci_services[@]}"
    ;;
list-libraries) printf '%s\n' "${libraries[@]}" ;;
archive) install_missing qemu-user-static patchelf ;;
all)
    install_missing "${build_packages[@]}" "${test_packages[@]}" "${ci_packages[@]}" apache2-utils
    install_stopped "${ci_services[@]}" redis-server
    ;;
*) die "usage: $0 build|package|test|ci|archive|all" ;;
esac
