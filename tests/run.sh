#!/usr/bin/env bash
# Installs what the tests need, builds, and runs all tests:
#
#   tests/run.sh          everything
#   tests/run.sh quick    without the sanitizer build
#
# Process tests mostly wait. Work that only needs CPU time (the sanitizer build,
# linters, the simulator) therefore runs beside them at idle priority, and its
# output is printed at the end.
#
# Ends with one line "N passed, M failed".
set -euo pipefail
cd "$(dirname "$0")/.."

mode=${1:-all}
case $mode in
all | quick) ;;
*)
    echo "usage: $0 [quick]" >&2
    exit 2
    ;;
esac
jobs=$(nproc)
out=$(mktemp -d)
trap 'rm -r "$out"' EXIT

say() { printf '\n== %s (at %d:%02d)\n' "$*" $((SECONDS / 60)) $((SECONDS % 60)); }

# record PASSED FAILED: adds to the totals, from any subshell.
record() { echo "$1 $2" >>"$out/results"; }

# step NAME COMMAND...: runs a command that counts as one test.
step() {
    local name=$1
    shift
    say "$name"
    if "$@"; then
        record 1 0
    else
        record 0 1
        echo "FAILED: $name"
        echo "-- $name" >>"$out/failures"
    fi
}

build() {
    # --fresh: for a build directory that another generator has configured.
    cmake --preset "$1" >/dev/null 2>&1 || cmake --preset "$1" --fresh >/dev/null || return
    cmake --build --preset "$1" -j "$jobs" 2>&1 | { grep -v '^\[' || true; } | tail -n 40
}

# Prints the name and the last lines of each test that failed in a ctest log.
failures_in() {
    awk -v keep=25 '
        function flush(i) {
            if (name == "") return
            print "-- " name
            for (i = (n > keep ? n - keep : 0); i < n; i++) print lines[i]
            name = ""
        }
        /^ *[0-9]+\/[0-9]+ Test +#|^ +Start +[0-9]+:|^[0-9]+% tests passed/ { flush(); n = 0 }
        /^ *[0-9]+\/[0-9]+ Test +#.*\*\*\*/ { name = $4; next }
        name != "" && NF { lines[n++] = $0 }' "$1"
}

# suite NAME CTEST_OPTION...: runs ctest and adds its counts to the totals.
suite() {
    local log summary total bad
    say "$1"
    shift
    log=$(mktemp -p "$out")
    ctest --output-on-failure "$@" 2>&1 | tee "$log" | grep --line-buffered -vE '^ +Start ' || true
    summary=$(grep -E '^[0-9]+% tests passed, [0-9]+ tests failed out of [0-9]+' "$log" | tail -n 1) || true
    if [ -z "$summary" ]; then
        echo "FAILED: ctest ran nothing"
        record 0 1
        return
    fi
    read -r _ _ _ bad _ _ _ _ total <<<"$summary"
    record $((total - bad)) "$bad"
    failures_in "$log" >>"$out/failures"
}

# in_background NAME FUNCTION: runs it at idle priority, after the previous one.
# `finish NAME` waits for it and prints its output.
declare -A pids
previous=
in_background() {
    (
        chrt --idle --pid 0 "$BASHPID" || true
        [ -z "$previous" ] || tail --pid "$previous" -f /dev/null
        "$2"
    ) >"$out/$1.log" 2>&1 &
    previous=$!
    pids[$1]=$!
}

finish() {
    wait "${pids[$1]}" || record 0 1
    cat "$out/$1.log"
}

sanitizer_build() { step "build (clang, address and undefined behaviour sanitizers)" build asan; }

static_checks() {
    step "source tree rules" tests/tidy.sh
    step "linters" tests/lint/run
    step "line coverage of the codec" tests/coverage.sh
}

# Its own test directory keeps the files of this ctest apart from the other's.
simulation() { suite "simulation" --test-dir build/dev/tests -L '^sim$' -j $((2 * jobs)); }

say "packages"
deploy/dependencies.sh test

step "build (gcc, warnings are errors)" build dev
step "build of the previous release" tests/deploy/released.sh

[ "$mode" = quick ] || in_background asan sanitizer_build
in_background checks static_checks
in_background sim simulation

suite "unit, process and cluster tests" --preset dev -j $((2 * jobs)) -LE '^(sim|chaos)$'

# The fault campaign tolerates other load.
suite "fault campaign" --preset dev -L '^chaos$' >"$out/chaos.log" 2>&1 &
pids[chaos]=$!
if [ "$mode" = quick ]; then
    finish chaos
else
    finish asan
    suite "unit tests and fuzzing under the sanitizers" --preset asan -j $((2 * jobs)) -L 'unit|fuzz'
    finish chaos
    suite "conformance, hostile clients and known seeds under the sanitizers" --preset asan \
        -j $((2 * jobs)) -R '^(conformance_tcp|system_rights|abuse_transports|sim_again)$'
fi
finish checks
finish sim

if [ -s "$out/failures" ]; then
    say "what failed"
    cat "$out/failures"
fi

say "result"
awk '{ passed += $1; failed += $2 }
    END { printf "%d passed, %d failed\n", passed, failed; exit failed > 0 }' "$out/results"
