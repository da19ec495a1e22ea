#!/usr/bin/env bash
# Installs Avocet's dependencies from the packages of Debian 12 or 13, or Ubuntu 24.04.
#
#   deploy/dependencies.sh build     what the build and the quickstart need
#   deploy/dependencies.sh package   that, and what makes the Debian package
#   deploy/dependencies.sh release   "build", and a check of the client libraries' runtimes
#   deploy/dependencies.sh test      "build", and what tests/run.sh needs
#   deploy/dependencies.sh ci        that, and what the other test tiers need (linters, a
#                                    browser, databases, other clients, Mosquitto)
#   deploy/dependencies.sh all       that, and what the benchmarks need
#   deploy/dependencies.sh archive   what tests/archive needs in addition to "ci"
#   deploy/dependencies.sh containers   the same for tests/containers
#
# "list-libraries" prints the packages of the libraries but libraft, and installs nothing.
#
# Where apt does not offer libraft 0.22.1, libraft.sh builds it. Where the compiler or CMake is too
# old, toolchain.sh installs one. No package source is changed.
#
# Debian's runtimes are too old, so install these yourself: Python 3.15 and Node.js 26 for "test",
# also Java 25 and Maven 3.10 for "release", and also Go 1.27 for "ci" and "all".
set -euo pipefail
here=$(dirname "$0")

libraries=(libc6-dev libevent-dev liblmdb-dev
    libssl-dev libjansson-dev libargon2-dev libwslay-dev libjemalloc-dev
    libcurl4-openssl-dev libjose-dev libpcre2-dev libcrypt-dev
    libpq-dev librdkafka-dev)
build_packages=(make pkg-config "${libraries[@]}"
    openssl mosquitto-clients curl ca-certificates tzdata)
command -v python3 >/dev/null || build_packages+=(python3) # for the quickstart's demo
package_packages=(dpkg-dev file)
test_packages=(ninja-build ccache lld-22 libcriterion-dev libjwt-dev procps)
command -v gcc >/dev/null || test_packages+=(gcc) # for the manual's commands
ci_packages=("${package_packages[@]}" git iproute2 e2fsprogs btrfs-progs mount systemd
    systemd-container man-db valgrind chromium chromium-driver kcat restic shellcheck lintian
    clang-22 libclang-rt-22-dev llvm-22 clang-format-22 clang-tidy-22 libpaho-mqtt-dev
    python3-paho-mqtt python3-psycopg node-mqtt libmqtt-client-java
    golang-github-eclipse-paho.mqtt.golang-dev)
ci_services=(mosquitto haproxy nginx prometheus postgresql pgbouncer influxdb memcached)

codename=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release 2>/dev/null || true)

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
. "$here/apt.sh"

installed() { dpkg-query -W -f='${Status}' "$1" 2>/dev/null | grep -q 'ok installed'; }

is_good_version() { dpkg --compare-versions "$1" ge 0.22.1 && dpkg --compare-versions "$1" lt 0.23; }
offered_raft() { LC_ALL=C apt-cache policy libraft-dev | awk '/Candidate: [0-9]/ { print $2 }'; }

has_raft() {
    is_good_version "$(PKG_CONFIG_PATH=$("$here/libraft.sh" prefix)/lib/pkgconfig \
        pkg-config --modversion raft 2>/dev/null)"
}

# Stops before anything is installed.
check_system() {
    [ "$(getconf LONG_BIT)" = 64 ] ||
        die "Avocet needs a 64-bit system, such as x86-64 or arm64; this one has 32 bits"
    "$here/supported.sh" ||
        die "this script needs Debian 12 or 13, or Ubuntu 24.04 with GCC 16 or Clang 22. On other systems, deploy/quickstart.sh and tests/run.sh use Docker or Podman, and deploy/archive.sh builds a portable archive for Linux; see docs/guides/archive.md"
}

# require NAME MINIMUM COMMAND...: the command prints the version.
require() {
    has_version "${@:2}" ||
        die "'$0 $mode' needs $1 $2 or later, but '${*:3}' prints: $("${@:3}" 2>&1 | head -n 1). Install it, and put it first in PATH"
}

check_runtimes() {
    [[ $mode == @(test|release|ci|all) ]] || return 0
    require Python 3.15 python3 --version
    require Node.js 26 node --version
    [ "$mode" != test ] || return 0
    require Java 25 javac --version
    require Maven 3.10 mvn --batch-mode --version
    [ "$mode" = release ] || require Go 1.27 go version
}

# An installed libraft of another version stays, because other programs may need it.
install_raft() {
    if ! installed libraft-dev && is_good_version "$(offered_raft)"; then
        say "installing: libraft-dev"
        apt_update
        apt_install libraft-dev
    fi
    has_raft || "$here/libraft.sh" install
}

install_missing() {
    local missing=() p
    for p in "$@"; do
        installed "$p" || missing+=("$p")
    done
    if [ ${#missing[@]} -gt 0 ]; then
        say "installing: ${missing[*]}"
        apt_update
        apt_install "${missing[@]}"
    fi
}

# prepare PACKAGE...: installs these and all that the build needs.
prepare() {
    check_system
    check_runtimes
    install_missing "${build_packages[@]}" "$@"
    "$here/toolchain.sh" install
    has_raft || install_raft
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
build | release) prepare ;;
package) prepare "${package_packages[@]}" ;;
test) prepare "${test_packages[@]}" ;;
ci)
    prepare "${test_packages[@]}" "${ci_packages[@]}"
    install_stopped "${ci_services[@]}"
    ;;
list-libraries) printf '%s\n' "${libraries[@]}" ;;
archive) prepare qemu-user-static patchelf ;;
containers)
    prepare podman runc netavark aardvark-dns catatonit iptables slirp4netns debootstrap
    ;;
all)
    prepare "${test_packages[@]}" "${ci_packages[@]}" apache2-utils python3-fusepy
    install_stopped "${ci_services[@]}" redis-server
    ;;
*) die "usage: $0 build|package|release|test|ci|archive|containers|all" ;;
esac
