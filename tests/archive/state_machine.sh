#!/usr/bin/env bash
# state_machine.sh [PATTERN]: cross-compiles unit tests for arm64 in the root of deploy/archive.sh,
# and runs them under qemu-user. By default, these are the tests of the state machine.
set -euo pipefail
cd "$(dirname "$0")/../.."
pattern=${1:-^broker_state_}
root=$PWD/build/archive/root-arm64
inside=(deploy/archive/enter.sh "$root")

"${inside[@]}" apt-get -qq install --no-install-recommends libcriterion-dev:arm64 libjwt-dev:arm64
"${inside[@]}" cmake -S /src -B /build-tests -G Ninja --toolchain /toolchain.cmake \
    -DCMAKE_BUILD_TYPE=Release -DWERROR=ON >/dev/null
mapfile -t programs < <(find tests -name 'test_*.c' -printf '%P\n' | sed 's|/|_|g; s/\.c$//' |
    grep -E "$pattern")
"${inside[@]}" cmake --build /build-tests -j "$(nproc)" --target "${programs[@]}"

# Criterion executes its own program for each test, so the kernel must start qemu. Since Linux 6.7,
# a user namespace can have its own binfmt_misc, which leaves that of this machine unchanged.
# shellcheck disable=SC2016
unshare --user --map-root-user --mount bash -ec '
    mount -t binfmt_misc binfmt_misc /proc/sys/fs/binfmt_misc
    cat /usr/lib/binfmt.d/qemu-aarch64.conf >/proc/sys/fs/binfmt_misc/register
    exec "$@"' - "${inside[@]}" ctest --test-dir /build-tests -R "$pattern" -L '^unit$' \
    -j "$(nproc)" --output-on-failure --no-tests=error
