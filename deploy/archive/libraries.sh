#!/usr/bin/env bash
# libraries.sh ARCHITECTURE: rebuilds the libraries whose Debian binaries need glibc 2.36, from
# Debian's source packages, into /rebuilt/SOURCE/lib. They keep their ABI.
set -euo pipefail
target=$1
triplet=$(dpkg-architecture -a"$target" -qDEB_HOST_GNU_TYPE 2>/dev/null)
export DEB_HOST_ARCH=$target DEB_BUILD_MAINT_OPTIONS=hardening=+all DEB_CFLAGS_APPEND=-g0
eval "$(dpkg-buildflags --export=sh)"

# rebuild PACKAGE GENERATOR MAKE_TARGET CONFIGURE_OPTION...
rebuild() {
    local source prefix recipe
    source=$(dpkg-query -W -f='${source:Package}=${source:Version}' "$1:$target")
    prefix=/rebuilt/${source%=*}
    recipe="$source ${*:4}"
    [ "$(cat "$prefix/recipe" 2>/dev/null)" != "$recipe" ] || return 0

    rm -rf "$prefix" /tmp/source
    mkdir /tmp/source
    cd /tmp/source
    apt-get source --only-source "$source"
    cd ./*/
    $2
    ./configure --prefix="$prefix" --host="$triplet" --build="$(gcc -dumpmachine)" \
        --disable-static "${@:4}"
    make -j "$(nproc)" "$3"
    echo "$recipe" >"$prefix/recipe"
}

# The name of libevent's own random generator collides with a declaration in glibc 2.36.
generate_libevent() {
    sed -i 's/\barc4random_buf(/own_arc4random_buf(/' arc4random.c evutil_rand.c
    autoreconf -fi
}

CC=$triplet-gcc "$(dirname "$0")/../libraft.sh" install # Debian 12's version is too old

# Without arc4random(), both libraries use their own code to get entropy from the kernel.
no_arc4random=(ac_cv_func_arc4random=no ac_cv_func_arc4random_buf=no)
rebuild libevent-dev generate_libevent install "${no_arc4random[@]}" --disable-samples \
    --disable-libevent-regress
rebuild libcrypt-dev "autoreconf -fi" install-libLTLIBRARIES "${no_arc4random[@]}" \
    --disable-werror --disable-xcrypt-compat-files --enable-obsolete-api=glibc

# Debian's jemalloc links libstdc++ and libgcc_s. jemalloc's page size must be at least the
# kernel's, which is up to 64 KiB on arm64.
page_bits=12
[ "$target" != arm64 ] || page_bits=16
rebuild libjemalloc-dev autoconf install_lib_shared --disable-cxx --with-lg-page=$page_bits \
    --with-lg-hugepage=21
