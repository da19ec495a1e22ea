#!/usr/bin/env bash
# Creates the systems on which these tests run the archives, after deploy/archive.sh has built them:
#
#   build/archive/host     Debian 12 with only systemd and sudo
#   build/archive/glibc    glibc 2.34 for both architectures, from conda-forge
set -euo pipefail
cd "$(dirname "$0")/../.."
home=$PWD/build/archive

deploy/dependencies.sh archive
if [ ! -d "$home/host" ]; then
    rm -rf "$home/host.partial"
    cp -a "$home/debian" "$home/host.partial"
    deploy/archive/enter.sh "$home/host.partial" sh -ec '
        apt-get -qq update
        apt-get -qq install --no-install-recommends systemd-sysv dbus sudo >/dev/null
        # As on RHEL, sudo does not search /usr/local.
        echo "Defaults secure_path=/sbin:/bin:/usr/sbin:/usr/bin" >/etc/sudoers.d/path'
    mv "$home/host.partial" "$home/host"
fi
[ -d "$home/glibc" ] ||
    micromamba create --yes --quiet --prefix "$home/glibc" --channel conda-forge \
        sysroot_linux-64=2.34 sysroot_linux-aarch64=2.34
