#!/usr/bin/env bash
# Builds avocetd and avocetctl of the previous release from the git history, and
# prints the path of that avocetd. The build is cached under build/released.
#
#   tests/deploy/released.sh            unoptimized, which compiles fastest: for tests
#   tests/deploy/released.sh Release    optimized: for benchmarks
#
# Prints no path if the history lacks the commit (a source archive, a shallow clone).
set -euo pipefail
cd "$(dirname "$0")/../.."

commit=24891ca11e41a3838df7d6af05bffdc877f9332d
type=${1:-Debug}
cache=$PWD/build/released/${commit:0:7}
daemon=$cache/$type/admin/avocetd

mkdir -p "$cache"
exec {lock}>"$cache/lock"
flock "$lock"

if [ ! -e "$cache/$type/complete" ]; then
    if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
        echo "commit ${commit:0:7} is not in the git history; run 'git fetch --unshallow'" >&2
        exit 0
    fi
    mkdir -p "$cache/source"
    git archive "$commit" | tar -x -C "$cache/source"
    cmake -S "$cache/source" -B "$cache/$type" -G Ninja -DTESTS=OFF \
        -DCMAKE_BUILD_TYPE="$type" -DCMAKE_C_FLAGS_DEBUG=-g1 >"$cache/$type.log" 2>&1 &&
        cmake --build "$cache/$type" -j "$(nproc)" --target avocetd avocetctl \
            >>"$cache/$type.log" 2>&1 &&
        touch "$cache/$type/complete"
    if [ ! -e "$cache/$type/complete" ]; then
        tail -n 40 "$cache/$type.log" >&2
        exit 1
    fi
fi
echo "$daemon"
