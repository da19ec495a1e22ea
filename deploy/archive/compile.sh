#!/usr/bin/env bash
# compile.sh ARCHITECTURE: compiles Avocet in /build.
set -euo pipefail
triplet=$(dpkg-architecture -a"$1" -qDEB_HOST_GNU_TYPE 2>/dev/null)

{
    echo "set(CMAKE_C_COMPILER clang-22)"
    echo "set(CMAKE_C_COMPILER_TARGET $triplet)"
    echo "set(PKG_CONFIG_EXECUTABLE /usr/bin/$triplet-pkg-config)"
    if [ "$1" != "$(dpkg --print-architecture)" ]; then
        echo "set(CMAKE_SYSTEM_NAME Linux)"
        echo "set(CMAKE_SYSTEM_PROCESSOR ${triplet%%-*})"
    fi
} >/toolchain.cmake

# CMake cannot change the compiler of a build directory.
cmp -s /toolchain.cmake /build/toolchain.cmake || rm -rf /build /build-tests
install -D -m 644 -t /build /toolchain.cmake

# Unlike DT_RUNPATH, a program's DT_RPATH also applies to its plugins and to the libraries of its
# libraries, so Debian's binaries need no change. It also precedes LD_LIBRARY_PATH.
cmake -S /src -B /build -G Ninja --toolchain /toolchain.cmake -DCMAKE_BUILD_TYPE=Release \
    -DTESTS=OFF -DCMAKE_INSTALL_PREFIX=/usr -DCMAKE_INSTALL_SBINDIR=bin -DCMAKE_SKIP_RPATH=ON \
    -DCMAKE_EXE_LINKER_FLAGS="-Wl,--disable-new-dtags,-rpath,'\$ORIGIN/../lib'"
cmake --build /build -j "$(nproc)"
