#!/usr/bin/env bash
# Builds libraft from Debian 13's source package, for a system that does not offer this version.
#
#   deploy/libraft.sh install            build and install it, unless that is done; CC is the compiler
#   deploy/libraft.sh prefix             print where it is installed
#   deploy/libraft.sh source DIRECTORY   only download the source
#
# The prefix is on no search path, so other programs keep the system's libraft.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)

version=0.22.1
file=raft_$version.orig.tar.gz # Debian applies no patches
sha256=7e45b6f24f3671c9bfd5b146814493f87cb2e560712bd469c1f5969a4b94291a
prefix=/usr/local/lib/avocet-libraft # also in cmake/libraft.cmake

say() { printf 'libraft: %s\n' "$*"; }
die() { say "$*" >&2; exit 1; }

# shellcheck source=deploy/apt.sh
. "$here/apt.sh"

download() { debian_download "pool/main/r/raft/$file" $sha256 "$1"; }

# Avocet does all I/O itself, so the parts that need libuv and LZ4 are left out. The header and
# NDEBUG are as in Debian's binary.
compile() {
    rm src/uv*.c src/{compress,fixture,syscall}.c
    sed 's/@enable_v0@//' include/raft.h.in >include/raft.h
    ${CC:-$("$here/toolchain.sh" compiler)} -std=c11 -O2 -s -shared -fPIC -fvisibility=hidden -fno-omit-frame-pointer \
        -fstack-protector-strong -fstack-clash-protection -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2 \
        -D_GNU_SOURCE -DNDEBUG -Wl,-soname,libraft.so.0,-z,defs,-z,relro,-z,now \
        -o libraft.so.0 src/*.c
    printf '%s\n' "libdir=$prefix/lib" 'Name: raft' 'Description: Raft consensus' \
        "Version: $version" "Libs: -L$prefix/lib -lraft" "Cflags: -I$prefix/include" >raft.pc
}

# raft.pc comes last, so an interrupted installation is repeated.
install_library() {
    ! grep -qsx "Version: $version" $prefix/lib/pkgconfig/raft.pc || return 0
    say "building version $version into $prefix"
    scratch=$(mktemp -d)
    trap 'rm -rf "$scratch"' EXIT
    download "$scratch"
    cd "$scratch"
    tar -xf $file --strip-components=1
    compile
    as_root install -D -m 644 -t $prefix LICENSE
    as_root install -D -m 644 -t $prefix/include include/raft.h
    as_root install -D -m 644 -t $prefix/lib libraft.so.0
    as_root ln -sf libraft.so.0 $prefix/lib/libraft.so
    as_root install -D -m 644 -t $prefix/lib/pkgconfig raft.pc
}

case ${1:-}:$# in
install:1) install_library ;;
prefix:1) echo $prefix ;;
source:2) download "$(realpath "$2")" ;;
*) die "usage: $0 install | prefix | source DIRECTORY" ;;
esac
