#!/usr/bin/env bash
# packages.sh ARCHITECTURE MIRROR: installs or updates the compilers and the libraries in the root.
# Debian's GCC compiles only the libraries that are rebuilt.
set -euo pipefail
target=$1
mirror=$2

for type in deb deb-src; do
    echo "$type $mirror/debian bookworm main"
    echo "$type $mirror/debian bookworm-updates main"
    echo "$type $mirror/debian-security bookworm-security main"
done >/etc/apt/sources.list

packages=(autoconf automake ca-certificates dpkg-dev libtool make ninja-build patchelf
    "pkgconf:$target" "mosquitto-clients:$target")
for library in $(../dependencies.sh list-libraries); do
    packages+=("$library:$target")
done
if [ "$target" != "$(dpkg --print-architecture)" ]; then
    dpkg --add-architecture "$target"
    packages+=("crossbuild-essential-$target")
fi

apt=(apt-get --yes --no-install-recommends -o Acquire::Retries=3 -o Acquire::Languages=none
    -o Dpkg::Options::=--force-unsafe-io)
"${apt[@]}" update --error-on=any
dpkg --configure --pending || "${apt[@]}" install --fix-broken # after an interruption
"${apt[@]}" dist-upgrade
"${apt[@]}" install gcc "${packages[@]}"
update-ca-certificates
../toolchain.sh install
"${apt[@]}" clean
