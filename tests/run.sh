#!/usr/bin/env bash
# Installs what the tests need, builds, and runs all tests:
#
#   tests/run.sh          everything
#   tests/run.sh quick    without the sanitizer build
#
# Ends with one line "N passed, M failed".
set -euo pipefail
cd "$(dirname "$0")/.."

mode=${1:-all}
jobs=$(nproc)
passed=0
failed=0

say() { printf '\n== %s\n' "$*"; }

# run NAME COMMAND...: counts a step.
run() {
    local name=$1
    shift
    say "$name"
    if "$@"; then
        passed=$((passed + 1))
    else
        failed=$((failed + 1))
        echo "FAILED: $name"
    fi
}

build() {
    cmake --preset "$1" >/dev/null
    cmake --build --preset "$1" -j "$jobs" -- -s 2>&1 | tail -n 40
    return "${PIPESTATUS[0]}"
}

# Adds ctest's own counts, in what it wrote to a file, to ours.
count() {
    local line total bad
    line=$(grep -E 'tests failed out of|tests passed' "$1" | tail -n 1) || true
    total=$(printf '%s' "$line" | sed -n 's/.*out of \([0-9]*\).*/\1/p')
    bad=$(printf '%s' "$line" | sed -n 's/.* \([0-9]*\) tests failed.*/\1/p')
    if [ -z "$total" ]; then
        echo "ctest ran nothing"
        failed=$((failed + 1))
        return
    fi
    passed=$((passed + total - ${bad:-0}))
    failed=$((failed + ${bad:-0}))
}

# test_counted PRESET OPTION...: runs tests, as far as they may at once.
test_counted() {
    local preset=$1
    shift
    ctest --preset "$preset" -j "$((2 * jobs))" "$@" 2>&1 | tee "$out/now" | grep --line-buffered -vE '^ +Start ' || true
    count "$out/now"
}

out=$(mktemp -d)
trap 'rm -r "$out"' EXIT

say "packages"
deploy/dependencies.sh test

run "rules of the tree" tests/tidy.sh
run "build (gcc, warnings are errors)" build dev
run "linters" tests/lint/run
run "line coverage of the codec" tests/coverage.sh
say "unit tests, simulation, whole-process and cluster tests"
if [ "$mode" = quick ]; then
    test_counted dev
else
    # Much of their time these tests wait: the compiler has what they leave.
    (chrt --idle --pid 0 "$BASHPID" && build asan) >/dev/null 2>&1 &
    test_counted dev -E '^chaos$'
    wait # what failed fails again below, and is shown
    # Faults are no less true while others work.
    ctest --preset dev -R '^chaos$' >"$out/chaos" 2>&1 &
    run "build (address and undefined behaviour sanitizers)" build asan
    say "unit tests under the sanitizers"
    test_counted asan -L 'unit|fuzz'
    say "faults, meanwhile"
    wait || true
    cat "$out/chaos"
    count "$out/chaos"
    say "conformance, hostile clients and known seeds under the sanitizers"
    test_counted asan -R '^(conformance_(tcp|wss)|system_rights|abuse_transports|sim_again)$'
fi

echo
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
