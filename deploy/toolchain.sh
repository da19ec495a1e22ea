#!/usr/bin/env bash
# Provides a C compiler and a CMake that are new enough: GCC 16 or Clang 22, and CMake 4.4.
#
#   deploy/toolchain.sh install    install each of the two that this system lacks
#   deploy/toolchain.sh compiler   print the compiler that CMake will choose; fails if there is none
#   deploy/toolchain.sh path       print PATH with that CMake: PATH=$(deploy/toolchain.sh path)
#
# The compiler is Debian's clang-22. CMake is Kitware's package for pip, which also looks for it in
# build/downloads. Its prefix is on no search path, so other programs keep the system's CMake.
set -euo pipefail
here=$(dirname "$0")

cmake_requirement="cmake==4.4.5 \
    --hash=sha256:85625a9b6d5e88ff99c7eb79123d85570844e77ac076366cf75c609cc0b1b579 \
    --hash=sha256:25fc8469e67857124ef10c002331c0ab416eb7b8d9e1d6e4c58e84e730013ece" # x86-64, arm64
prefix=/usr/local/lib/avocet-cmake

say() { printf 'toolchain: %s\n' "$*"; }
die() { say "$*" >&2; exit 1; }

# shellcheck source=deploy/apt.sh
. "$here/apt.sh"

# The same order and versions as in cmake/compiler.cmake.
find_compiler() {
    local name
    for name in cc gcc-16 clang-22; do
        $name -std=c23 -fsyntax-only -x c - 2>/dev/null <<<'
            static_assert(
            #ifdef __clang__
                __clang_major__ >= 22
            #else
                __GNUC__ >= 16
            #endif
            );' && echo $name && return
    done
    return 1
}

is_new_cmake() { has_version 4.4 "$1" --version; }

# Link-time optimisation needs llvm-ar.
install_compiler() {
    say "installing: clang-22 llvm-22"
    apt_update
    apt_install clang-22 llvm-22
}

# pip runs as the caller, with the caller's index and proxy. The programs need no Python.
install_cmake() {
    say "installing ${cmake_requirement%% *} into $prefix"
    if ! python3 -m pip --version &>/dev/null; then
        apt_update
        apt_install python3-pip
        PATH=/usr/bin:$PATH
    fi
    scratch=$(mktemp -d)
    trap 'rm -rf "$scratch"' EXIT
    echo "$cmake_requirement" >"$scratch/requirements.txt"
    local source=() copies=("$here"/../build/downloads/cmake-*.whl)
    [ ! -e "${copies[0]}" ] || source=(--no-index --find-links "$here/../build/downloads")
    python3 -m pip install --quiet --disable-pip-version-check --root-user-action ignore \
        --only-binary :all: --no-user --target "$scratch" "${source[@]}" \
        --requirement "$scratch/requirements.txt" ||
        die "pip cannot get ${cmake_requirement%% *}. Set https_proxy or PIP_INDEX_URL, save its wheel in the checkout's build/downloads, or install CMake 4.4 yourself"
    chmod -R a+rX "$scratch/cmake/data"
    # The prefix gets its name only when it is complete.
    as_root rm -rf $prefix $prefix.partial
    as_root cp -R --preserve=mode "$scratch/cmake/data" $prefix.partial
    as_root mv $prefix.partial $prefix
}

case ${1:-}:$# in
install:1)
    find_compiler >/dev/null || install_compiler
    is_new_cmake cmake || is_new_cmake $prefix/bin/cmake || install_cmake
    ;;
compiler:1) find_compiler || die "Avocet needs GCC 16 or Clang 22; run 'deploy/dependencies.sh build'" ;;
path:1) if is_new_cmake cmake; then echo "$PATH"; else echo "$prefix/bin:$PATH"; fi ;;
*) die "usage: $0 install | compiler | path" ;;
esac
