#!/usr/bin/env bash
# Installs the portable archive that contains this script. 'avocetctl cluster install' runs it;
# admin/avocetctl/deploy/archive.h describes the steps.
#
#   with a bundle:      install.sh stage | check QUORUM | activate QUORUM
#   without a bundle:   install.sh prepare [downgrade] | install TIMEOUT_S QUORUM [downgrade]
#
# QUORUM is its state if the node restarts: unaffected, lost, unknown or ignored.
#
# Each version has a directory of its own, because a running node loads plugins from there at any
# time. The host gets the paths of the Debian package, which lead through the link "current".
# Every step can be repeated after an interruption.
set -euo pipefail
umask 022
export PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C
exec 3>&1 >&2 # standard output goes to avocetctl, not to the user

die() { printf 'avocetctl: %s\n' "$*"; exit 1; }

archive=$(cd "$(dirname "$0")/../.." && pwd -P)
home=/opt/avocet
current=$home/current
versions=$(realpath -m $home/versions)
config=/etc/avocet/avocet.conf
default_timeout_s=600

declare -A links=(
    [/usr/bin/avocetctl]=bin/avocetctl
    [/usr/bin/avocetd]=bin/avocetd  # the path in the archive's unit
    [/usr/sbin/avocetd]=bin/avocetd # the path of the Debian package
    [/usr/share/doc/avocet]=docs
    [/usr/include/avocet]=include/avocet
)
for file in "$archive"/share/*/*/*; do # man pages and completions
    links[/usr${file#"$archive"}]=${file#"$archive"/}
done

has_systemd() { [ -d /run/systemd/system ]; }
version_in() { sed -n '1s/^Avocet \([^ ]*\).*/\1/p' "$1/VERSIONS"; }
is_intact() { (cd "$1" && sha256sum --check --quiet --strict SHA256SUMS); }

# Prints the program of the running node, or nothing.
running_program() {
    has_systemd || return 0
    readlink "/proc/$(systemctl show avocet --property=MainPID --value)/exe" || true
}

# ---- staging

check_host() {
    local path
    [ "$(id -u)" -eq 0 ] || die "this command installs a service; run it with sudo"
    for path in systemd-sysusers systemd-tmpfiles; do
        command -v $path >/dev/null ||
            die "$path is missing. Without systemd, let your service manager run '$archive/bin/avocetd --config FILE'"
    done
    for path in /usr/sbin/avocetd "${!links[@]}"; do
        [ ! -e "$path" ] || [[ $(readlink "$path") == "$current"/* ]] ||
            die "$path belongs to another installation of Avocet. Use that one, or remove it first; 'apt remove avocet' stops the node and keeps its configuration and data"
    done
    [ -w /usr/bin ] || die "/usr is read-only, so the programs and units cannot be installed"
}

# Only the listed files are copied: the directory may also hold bundles or the quickstart's data.
copy_version() {
    local partial=$versions/partial files
    is_intact "$target" &>/dev/null && return
    is_intact "$archive" || die "$archive is incomplete or was changed; unpack the archive again"
    echo "copying Avocet $version to $target"
    rm -rf "$partial"
    mkdir "$partial"
    mapfile -t files < <(cut -d ' ' -f 3- "$archive/SHA256SUMS")
    if ! (cd "$archive" && cp --parents SHA256SUMS "${files[@]}" "$partial"); then
        rm -rf "$partial"
        die "cannot copy the archive to $versions"
    fi
    chmod -R u=rwX,go=rX "$partial"
    sync --file-system "$partial"
    rm -rf "$target"
    mv "$partial" "$target"
}

# switch_to DIRECTORY. The units are copies, because systemd may read them before /opt is mounted.
switch_to() {
    local path
    for path in "$1"/lib/{systemd/system,sysusers.d,tmpfiles.d}/*; do
        install -D --compare --mode=644 "$path" "/usr${path#"$1"}"
    done
    for path in "${!links[@]}"; do
        mkdir -p "${path%/*}"
        ln -sfT "$current/${links[$path]}" "$path"
    done
    mkdir -p /etc/avocet/conf.d
    [ -e $config ] || install --mode=644 "$1$config" $config
    systemd-sysusers avocet.conf
    systemd-tmpfiles --create avocet.conf
    ln -sfT "versions/${1##*/}" $current.new
    mv -T $current.new $current
    sync --file-system /usr /etc $home
    if has_systemd; then systemctl daemon-reload; fi
}

# Prints the version of a Debian package that was removed but not purged, or nothing.
package_version() { dpkg-query --show --showformat="\${Version}" avocet 2>/dev/null || true; }

# stage [downgrade]
stage() {
    local previous=${installed:-$(package_version)}
    printf '%s\n' "$previous" "$version" | sort --version-sort --check=quiet || [ -n "${1:-}" ] ||
        die "this host has Avocet $previous, and this archive has the older $version. 'cluster install --force', without a bundle, restarts the node with $version and keeps its configuration and data"
    copy_version
    [ $current -ef "$target" ] || "$target/libexec/avocet/preinst" upgrade "$previous"
    if [ -z "$installed" ]; then
        [ ! -L /etc/systemd/system/avocet.service ] || systemctl unmask avocet # after 'apt remove'
        switch_to "$target"
    fi
}

# ---- the service

# remove_versions_but DIRECTORY: also keeps the current version.
remove_versions_but() {
    local directory
    for directory in "$versions"/*; do
        [ "$directory" = "$1" ] || [ "$directory" -ef $current ] || rm -rf "$directory"
    done
}

needs_restart() {
    local running
    running=$(running_program)
    [[ $running == "$versions"/* && $running != "$target/bin/avocetd" ]]
}

check_quorum() {
    if [ "$1" = lost ]; then
        die "the node was not upgraded: another voter is down, so a restart would end the quorum. 'avocetctl cluster status' shows which. Repeat this command when it is back, or add --yes to accept the outage"
    elif [ "$1" = unknown ] && grep -rqsE '^\s*cluster_listener\s' $config /etc/avocet/conf.d; then
        echo "warning: 'avocetctl cluster status' fails here, so the other nodes were not checked"
    fi
}

# activate QUORUM
activate() {
    local running previous restarts=false
    running=$(running_program)
    previous=${running%/bin/*}
    [ ! -e $config ] || "$target/bin/avocetd" --config $config --test-config >/dev/null ||
        die "Avocet $version does not accept the configuration, so the node was not restarted; correct the error above, and repeat this command"
    if needs_restart; then
        check_quorum "$1"
        restarts=true
    fi
    switch_to "$target"
    if has_systemd && systemctl --quiet is-enabled avocet-backup.timer; then
        systemctl start avocet-backup.timer # 'apt remove' stops it
    fi
    $restarts || return 0

    echo "restarting the node with Avocet $version"
    if ! systemctl restart avocet; then
        switch_to "$previous"
        systemctl restart avocet ||
            die "the node starts with neither version; 'journalctl -u avocet' shows why"
        die "Avocet $version does not start, so the node runs $(version_in "$previous") again; 'journalctl -u avocet' shows why"
    fi
    remove_versions_but "$previous"
}

# serve TIMEOUT_S
serve() {
    local deadline answer
    if ! has_systemd; then
        echo "Avocet $version is installed. systemd is not running; start the node with: runuser -u avocet -- avocetd --config $config"
        return
    fi
    if [ -z "$installed" ]; then
        systemctl --quiet enable avocet
    elif ! systemctl --quiet is-enabled avocet && ! systemctl --quiet is-active avocet; then
        # The operator has retired this node, and another host may have its id.
        echo "Avocet $version is installed. The service is disabled; start it with 'systemctl enable --now avocet'."
        return
    fi
    systemctl start avocet || die "the node does not start; 'journalctl -u avocet' shows why"
    echo "waiting for up to $1 s until the node serves clients"
    deadline=$((SECONDS + $1))
    until answer=$(env -u AVOCET_URL avocetctl status 2>&1); do
        [ $SECONDS -lt $deadline ] ||
            die "Avocet $version is running, but 'avocetctl status' fails: $answer. Upgrade no other node until this one serves"
        sleep 1
    done
    echo "The node serves clients with Avocet $version."
}

check_host
version=$(version_in "$archive")
# Two builds of one version differ if Debian has updated a library.
target=$versions/$version-$(sha256sum <"$archive/SHA256SUMS" | cut -c 1-8)
install -d --mode=755 $home "$versions"
(umask 077 && touch $home/lock)
exec 9<$home/lock
flock --nonblock 9 || die "another installation is running on this host"

installed=
[ ! -e $current ] || installed=$(version_in $current)

case ${1:-} in
stage)
    stage
    printf %s "$target/bin/avocetd" >&3
    ;;
check) if [ "${2:-}" = lost ] && needs_restart; then check_quorum lost; fi ;;
activate) activate "${2:-unknown}" ;;
# Staging an upgrade can pause for the operator, so the quorum is checked after it.
prepare) [ -z "$installed" ] || stage "${2:-}" ;;
install)
    [ -n "$installed" ] || stage "${4:-}"
    activate "${3:-unknown}"
    serve $(($2 > 0 ? $2 : default_timeout_s))
    ;;
*) die "run 'avocetctl cluster install' instead of this script" ;;
esac
