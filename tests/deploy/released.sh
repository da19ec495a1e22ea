#!/usr/bin/env bash
# Builds avocetd and avocetctl of a release from the git history, and prints the
# path of that avocetd. The build is cached under build/released.
#
#   tests/deploy/released.sh [RELEASE [TYPE]]
#
#   RELEASE    one from 0.1.0 to 0.9.0 (the default)
#   TYPE       Debug (the default) compiles fastest, for tests; Release is for benchmarks;
#              "commit" builds nothing, and prints the release's commit
#
# Prints no path if the history lacks the commit (a source archive, a shallow clone).
# With AVOCET_TEST_TIER=deep, that is an error.
set -euo pipefail
cd "$(dirname "$0")/../.."

release=${1:-0.9.0}
type=${2:-Debug}
case $release in
0.1.0)
    commit=24891ca11e41a3838df7d6af05bffdc877f9332d
    targets=(avocetd avocetctl)
    ;;
0.2.0)
    commit=2c24de0fcd39654bc57d95bd38dbc1fd48f90bcb
    targets=(avocetd avocetctl sink_http_plugin)
    ;;
0.3.0)
    commit=880723740168e535fc3e87648286ef8314d0a9b2
    targets=(avocetd avocetctl sink_http_plugin)
    ;;
0.4.0)
    commit=a56e704ba03f25029ade37adfbc98cdfe1d9cf0e
    targets=(admin/all plugins/all)
    ;;
0.5.0)
    commit=8a4e17ea33308bd2b5c409b49b59acb087c6b058
    targets=(admin/all plugins/all)
    ;;
0.6.0)
    commit=992fe886eaffd891afd64aab0fa5769f402c6c54
    targets=(admin/all plugins/all)
    ;;
0.7.0)
    commit=a619ac25db5e7299d3e0506fdc75a59a3c0d5155
    targets=(admin/all plugins/all)
    ;;
0.8.0)
    commit=a3e06bfe80e6787c5e372a6bf4b6eeaff648c330
    targets=(admin/all plugins/all)
    ;;
0.9.0)
    commit=530b9dd32102b421a5a9a5d3ece508783f3a793e
    targets=(admin/all plugins/all)
    ;;
*)
    echo "unknown release '$release'; use one from 0.1.0 to 0.9.0" >&2
    exit 2
    ;;
esac
case $type in
Debug | Release) ;;
commit)
    echo "$commit"
    exit
    ;;
*)
    echo "unknown build type '$type'; use Debug or Release" >&2
    exit 2
    ;;
esac
cache=$PWD/build/released/${commit:0:7}
daemon=$cache/$type/admin/avocetd

mkdir -p "$cache"
exec {lock}>"$cache/lock"
flock "$lock"

is_built() { grep -qsxF "${targets[*]}" "$cache/$type/complete"; }

if ! is_built; then
    if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
        echo "commit ${commit:0:7} is not in the git history; run 'git fetch --unshallow'" >&2
        [ "${AVOCET_TEST_TIER:-}" != deep ] || exit 1
        exit 0
    fi
    mkdir -p "$cache/source"
    git archive "$commit" | tar -x -C "$cache/source"
    PKG_CONFIG_PATH=${PKG_CONFIG_PATH:-}:$(deploy/libraft.sh prefix)/lib/pkgconfig
    export PKG_CONFIG_PATH
    cmake -S "$cache/source" -B "$cache/$type" -G Ninja -DTESTS=OFF \
        -DCMAKE_C_COMPILER_LAUNCHER="$PWD/cmake/ccache.sh" \
        -DCMAKE_BUILD_TYPE="$type" -DCMAKE_C_FLAGS_DEBUG=-g1 >"$cache/$type.log" 2>&1 &&
        cmake --build "$cache/$type" -j "$(nproc)" --target "${targets[@]}" \
            >>"$cache/$type.log" 2>&1 &&
        echo "${targets[*]}" >"$cache/$type/complete"
    if ! is_built; then
        tail -n 40 "$cache/$type.log" >&2
        exit 1
    fi
fi
echo "$daemon"
