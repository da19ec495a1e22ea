#!/usr/bin/env bash
# Builds the portable archive, build/archive/avocet-VERSION-linux-ARCHITECTURE.tar.gz.
#
#   deploy/archive.sh                 for the architecture of this machine
#   deploy/archive.sh x86_64 arm64    for those named; a foreign one is cross-compiled
#
# The build runs in a Debian 12 root of its own, and needs root or sudo. It installs only
# debootstrap and Debian's keyring on this machine. A repeated run gets Debian's updates, and
# reuses all that is still current.
#
# Environment:
#   AVOCET_ARCHIVE_DIR     where the archives and the roots go. Default: build/archive
#   AVOCET_DEBIAN_MIRROR   a server with /debian and /debian-security. Default: Debian's own
#   http_proxy             a proxy for that server
#   PIP_INDEX_URL          the Python package index that CMake comes from. Default: pip's own
#   https_proxy            a proxy for that index
set -euo pipefail

if [ "$(uname -s)" != Linux ]; then
    echo "archive: the archive is built on Linux only; deploy/quickstart.sh also runs here" >&2
    exit 1
fi

steps=$(cd "$(dirname "$0")/archive" && pwd)
home=$(realpath -m "${AVOCET_ARCHIVE_DIR:-$steps/../../build/archive}")
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
local_cas=/usr/local/share/ca-certificates
PATH=$PATH:/usr/sbin:/sbin

say() { printf 'archive: %s\n' "$*"; }
die() { say "$*" >&2; exit 1; }

# shellcheck source=deploy/apt.sh
. "$steps/../apt.sh"

debian_architecture() {
    case $1 in
    x86_64 | x86-64 | amd64) echo amd64 ;;
    arm64 | aarch64) echo arm64 ;;
    *) die "'$1' is not a supported architecture; usage: $0 [x86_64] [arm64]" ;;
    esac
}

# step TITLE COMMAND...: runs the command with its output in the log.
step() {
    say "$1"
    "${@:2}" >>"$log" 2>&1 </dev/null && return
    tail -n 20 "$log" >&2
    ! grep -q 'signed by unknown key' "$log" ||
        die "$keyring lacks the keys of Debian 12; install a newer package of Debian's keyring"
    die "$1 failed; see $log. Repeat this command to continue."
}

install_debootstrap() {
    command -v debootstrap >/dev/null && [ -r "$keyring" ] && return
    command -v apt-get >/dev/null ||
        die "install debootstrap and $keyring (in EPEL and Fedora: debootstrap, debian-keyring), or build the archive on Debian or Ubuntu"
    say "installing debootstrap"
    apt_update
    apt_install debootstrap debian-archive-keyring
}

# Ubuntu 22.04 has Debian's keys of 2021, which cannot verify Debian 12.
update_keyring() {
    local installed package=debian-archive-keyring
    local file=${package}_2023.3+deb12u2_all.deb
    installed=$(dpkg-query --show --showformat="\${Version}" $package 2>/dev/null) || return 0
    dpkg --compare-versions "$installed" lt-nl 2023 || return 0
    say "getting Debian 12's keys, because this system has those of $installed"
    (debian_download "pool/main/d/$package/$file" \
        f699e2f88dca05212f2a452b58475f2993cb6993dfbafb1d0205a3291eb8b4b8 "$home") ||
        die "if Debian has replaced that file, install any newer $package with 'dpkg -i'"
    dpkg-deb --extract "$home/$file" "$home/keys"
    keyring=$home/keys$keyring
}

# A root gets its name only when it is complete. Mounts exist only in a private namespace, so an
# interruption leaves none behind.
create_root() {
    local partial=$home/partial
    rm -rf --one-file-system "$partial"
    if [ ! -d "$home/debian" ]; then
        install_debootstrap
        update_keyring
        step "installing Debian 12 in $home/debian" unshare --mount debootstrap --arch="$native" \
            --variant=minbase --keyring="$keyring" --include=ca-certificates bookworm "$partial" \
            "$configured_mirror/debian"
        mv "$partial" "$home/debian"
    fi
    cp -a "$home/debian" "$partial"
    mv "$partial" "$1"
}

build() {
    local target=$1 root=$home/root-$1 file
    local inside=("$steps/enter.sh" "$root" env -C /src/deploy/archive)
    [ -d "$root" ] || create_root "$root"
    # A network whose proxy has its own CA needs that CA for pip.
    [ ! -d $local_cas ] || cp -rL --parents $local_cas "$root"
    step "$target: installing Debian's packages" "${inside[@]}" ./packages.sh "$target" \
        "$configured_mirror"
    step "$target: rebuilding libraries" "${inside[@]}" ./libraries.sh "$target"
    step "$target: compiling Avocet" "${inside[@]}" ./compile.sh "$target"
    step "$target: packing" "${inside[@]}" ./pack.sh "$target"
    for file in "$root"/out/*.tar.gz; do
        chown --reference="$home" "$file" "$file.sha256"
        mv "$file" "$file.sha256" "$home"
        say "wrote $home/${file##*/}"
    done
}

native=$(debian_architecture "$(uname -m)")
targets=()
for name in "${@:-$native}"; do
    targets+=("$(debian_architecture "$name")")
done

mkdir -p "$home"
if [ "$(id -u)" -ne 0 ]; then
    command -v sudo >/dev/null || die "the build needs chroot; run this command as root"
    export AVOCET_ARCHIVE_DIR=$home
    exec sudo --preserve-env=AVOCET_ARCHIVE_DIR,AVOCET_DEBIAN_MIRROR,PIP_INDEX_URL \
        --preserve-env=http_proxy,https_proxy "$steps.sh" "$@"
fi

umask 022
log=$home/build.log
exec 9>>"$log"
flock --nonblock 9 || die "another build is running in $home"
: >"$log"
for target in "${targets[@]}"; do
    build "$target"
done
