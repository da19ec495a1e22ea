#!/usr/bin/env bash
# The Debian package in a Debian of its own, which runs its own systemd and
# has no network but loopback: installation, start, reload, a node that hangs,
# upgrade, removal, purge. Not part of tests/run.sh: it takes some minutes.
#
#   tests/deploy/package.sh [PACKAGE.deb]
#
# The container has the Debian release of the host, or the one that AVOCET_TEST_SUITE
# names (bookworm, trixie); the package must be built on that release.
#
# As root, with debootstrap, systemd-container and Debian's mirror. Everything is
# below AVOCET_TEST_ROOT, if that is set, where the bare system stays for the next
# time; else below a temporary directory.
set -euo pipefail
cd "$(dirname "$0")/../.."

package=$(realpath "${1:-$(echo build/release/avocet_*.deb)}")
home=${AVOCET_TEST_ROOT:-$(mktemp -d)}
suite=${AVOCET_TEST_SUITE:-$(. /etc/os-release && echo "$VERSION_CODENAME")}
bare=$home/$suite
root=$home/system
group=avocet-package-$$
container=
inside=

say() { printf '== %s\n' "$*"; }
die() {
    printf 'package: %s\n' "$*" >&2
    [ -z "$inside" ] || run journalctl --no-pager -n 30 -u avocet >&2 || true
    exit 1
}

# Runs a command in the system that runs.
run() { nsenter --target "$inside" --mount --uts --ipc --net --pid --cgroup -- "$@"; }

halt() {
    local i
    [ -z "$inside" ] || kill -s RTMIN+4 "$inside" 2>/dev/null || true # poweroff
    for ((i = 0; i < 300; i++)); do
        [ -n "$container" ] && kill -0 "$container" 2>/dev/null || break
        sleep 0.1
    done
    [ -z "$container" ] || kill -9 "$container" 2>/dev/null || true
    inside=
    container=
}

clean() {
    local dir
    halt
    for dir in /sys/fs/cgroup/{systemd,unified}/"$group"; do
        [ ! -d "$dir" ] || find "$dir" -depth -type d -exec rmdir {} \; || true
    done
    mountpoint -q "$root/proc" && umount "$root/proc"
    rm -rf "$root"
    [ -n "${AVOCET_TEST_ROOT:-}" ] || rm -rf "$home"
}
trap clean EXIT

prepare() {
    if [ ! -e "$bare/root/complete" ]; then
        say "a bare Debian $suite"
        rm -rf "$bare"
        debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus,ca-certificates \
            "$suite" "$bare" >"$home/debootstrap.log" || die "see $home/debootstrap.log"
        touch "$bare/root/complete"
    fi
    rm -rf "$root"
    cp -a "$bare" "$root"
    cp "$package" "$root/root/avocet.deb"
    cp /etc/resolv.conf "$root/etc/resolv.conf"
    # What is installed here is not started here.
    printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d"
    chmod +x "$root/usr/sbin/policy-rc.d"
}

apt() { chroot "$root" env DEBIAN_FRONTEND=noninteractive LC_ALL=C apt-get -y "$@"; }

# From the mirror, before the network is gone: the libraries alone, so that the
# package itself is installed where systemd runs.
fetch() {
    mount -t proc proc "$root/proc"
    apt update >/dev/null
    apt install --no-install-recommends --download-only /root/avocet.deb >/dev/null
    umount "$root/proc"
    rm "$root/usr/sbin/policy-rc.d"
    # There will never be a network to wait for.
    ln -sf /dev/null "$root/etc/systemd/system/systemd-networkd-wait-online.service"
}

boot() {
    local i options=(--quiet --boot --private-network --register=no --console=pipe)
    if [ ! -d /run/systemd/system ]; then # nobody who would give it a group
        options+=(--keep-unit)
    fi
    (
        for i in /sys/fs/cgroup/{systemd,unified}; do
            [ -d /run/systemd/system ] || [ ! -d "$i" ] || {
                mkdir "$i/$group"
                echo "$BASHPID" >"$i/$group/cgroup.procs"
            }
        done
        exec systemd-nspawn "${options[@]}" --directory "$root"
    ) >"$home/boot.log" 2>&1 </dev/null &
    container=$!
    for ((i = 0; i < 600; i++)); do
        inside=$(pgrep -P "$container" -x systemd || true)
        [ -n "$inside" ] && run systemctl is-system-running --wait >/dev/null 2>&1 && return
        [ -n "$inside" ] && run systemctl is-system-running 2>/dev/null | grep -q degraded && return
        kill -0 "$container" 2>/dev/null || die "it does not boot: $home/boot.log"
        sleep 0.1
    done
    die "it does not boot within a minute"
}

install() { run env DEBIAN_FRONTEND=noninteractive LC_ALL=C apt-get -qq install --no-install-recommends "$@" >/dev/null; }
ctl() { run avocetctl --password-file /root/password "$@"; }
property() { run systemctl show avocet --property "$1" --value; }

serves() {
    local i
    for ((i = 0; i < 300; i++)); do
        if run avocetctl status >/dev/null 2>&1; then return; fi
        sleep 0.1
    done
    die "the node does not serve"
}

# check WHAT WANTED GOT
check() { [ "$2" = "$3" ] || die "$1: '$3' instead of '$2'"; }

first_start() {
    say "installed, it runs, for this machine only"
    install /root/avocet.deb
    check "service" active "$(run systemctl is-active avocet)"
    check "at boot" enabled "$(run systemctl is-enabled avocet)"
    serves
    # Addresses that are listened on (state 0A).
    check "listeners" "0100007F:075B 0100007F:46A3 " \
        "$(run cat /proc/net/tcp /proc/net/tcp6 | awk '$4 == "0A" { print $2 }' | sort -u | tr '\n' ' ')"
    check "data" "700 avocet avocet" "$(run stat -c '%a %U %G' /var/lib/avocet)"
    check "password" "600 avocet avocet" "$(run stat -c '%a %U %G' /var/lib/avocet/admin-password)"
    check "keys" "750 root avocet" "$(run stat -c '%a %U %G' /etc/avocet/tls)"
    run journalctl --no-pager -u avocet | grep -q 'one-time password for the user admin in /var/lib/avocet/admin-password' ||
        die "the log does not say where the password is"
    echo "my own secret" >"$root/root/password"
    run avocetctl --password-file /var/lib/avocet/admin-password users passwd admin <"$root/root/password" >/dev/null
    ctl publish --retain --qos 1 kept yes >/dev/null
}

changes() {
    say "it listens with TLS after the steps of docs/guides/install.md"
    run avocetctl certs /etc/avocet/tls --name mqtt.example.org >/dev/null
    echo secret | run avocetctl passwd -c /etc/avocet/passwd alice
    run systemd-tmpfiles --create avocet.conf
    printf '%s\n' 'password_file /etc/avocet/passwd' 'listener 8883' 'certfile /etc/avocet/tls/node.crt' \
        'keyfile /etc/avocet/tls/node.key' >"$root/etc/avocet/conf.d/clients.conf"
    run avocetd --config /etc/avocet/avocet.conf --test-config >/dev/null 2>&1 || die "it is not valid"
    run systemctl restart avocet
    serves
    say "a reload with an error fails, and changes nothing"
    echo 'nonsense 1' >"$root/etc/avocet/conf.d/wrong.conf"
    run systemctl reload avocet 2>/dev/null && die "the reload reported success"
    serves
    rm "$root/etc/avocet/conf.d/wrong.conf"
    run systemctl reload avocet
}

hangs() {
    local i
    say "a node that hangs is started again"
    mkdir -p "$root/etc/systemd/system/avocet.service.d"
    printf '[Service]\nWatchdogSec=2\nTimeoutAbortSec=1\n' >"$root/etc/systemd/system/avocet.service.d/test.conf"
    run systemctl daemon-reload
    run systemctl restart avocet
    serves
    sleep 5
    check "starts while all is well" 0 "$(property NRestarts)"
    run sh -c "kill -STOP $(property MainPID)"
    for ((i = 0; i < 200; i++)); do
        [ "$(property NRestarts)" = 0 ] || break
        sleep 0.1
    done
    check "starts after it hung" 1 "$(property NRestarts)"
    serves
}

upgrade() {
    local before
    say "an upgrade keeps data and configuration"
    dpkg-deb -R "$package" "$home/next"
    sed -i 's/^Version: .*/&+next/' "$home/next/DEBIAN/control"
    dpkg-deb -b "$home/next" "$root/root/next.deb" >/dev/null
    rm -rf "$home/next"
    echo '# mine' >>"$root/etc/avocet/avocet.conf"
    before=$(property MainPID)
    install /root/next.deb
    serves
    [ "$(property MainPID)" != "$before" ] || die "the old program still runs"
    grep -q '^# mine' "$root/etc/avocet/avocet.conf" || die "the configuration was replaced"
    ctl retained list | grep -q '^kept ' || die "the data is gone"
}

removal() {
    say "removal keeps data and configuration, purge takes them away"
    run apt-get -qq remove -y avocet >/dev/null
    [ "$(run systemctl is-active avocet)" != active ] || die "it still runs"
    [ -s "$root/etc/avocet/avocet.conf" ] && [ -d "$root/var/lib/avocet/state" ] || die "they are gone"
    install /root/avocet.deb
    serves
    ctl retained list | grep -q '^kept ' || die "the data is gone"
    run apt-get -qq purge -y avocet >/dev/null
    check "what is left" "" "$(find "$root/etc/avocet" "$root/var/lib/avocet" "$root"/{etc,var/lib}/systemd -name '*avocet*' ! -name 'avocet.service.d' 2>/dev/null)"
}

dpkg-deb -f "$package" Depends | grep -q libjemalloc || die "the linker has dropped jemalloc"
prepare
fetch
boot
first_start
run systemd-analyze security --no-pager avocet | tail -n 1
changes
hangs
upgrade
removal
say "the package is good"
