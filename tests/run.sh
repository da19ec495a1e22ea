#!/usr/bin/env bash
# Installs what the tests need, builds, and runs one tier of the tests:
#
#   tests/run.sh [STAGE...]          the first tier: unit tests and the main uses
#   tests/run.sh second [STAGE...]   the second tier: what CI runs in addition
#   tests/run.sh deep [STAGE...]     the deep tier: everything, in several hours
#
# With --resume after the tier's name, it keeps the seed and the results of that tier's last run,
# and runs only the tests that have not passed yet.
#
# CONTRIBUTING.md describes the stages. Tests read two variables:
#
#   AVOCET_TEST_TIER   "first", "second" or "deep"; set by this script
#   AVOCET_TEST_SEED   selects the samples and random seeds; set it to repeat a run
#
# Process tests mostly wait. Work that only needs CPU time (other builds, linters,
# the simulator) therefore runs beside them at idle priority, and its output is
# printed when it is needed or at the end.
#
# The last line, "N passed, M failed, K skipped", counts test cases.
set -euo pipefail
cd "$(dirname "$0")/.."
# Up to here, the script must run in the bash 3.2 of macOS.
deploy/supported.sh || exec deploy/container.sh tests ${1+"$@"}

tier=first
if [[ ${1:-} == @(first|second|deep) ]]; then
    tier=$1
    shift
fi
resumes=false
if [ "${1:-}" = --resume ]; then
    resumes=true
    shift
fi
case $tier in
first) stages=(unit process) ;;
second) stages=(static process abuse chaos sim asan) ;;
deep) stages=(static unit process abuse chaos sim asan
    compatibility archive containers kubernetes tsan planted coverage) ;;
esac

usage() {
    echo "$1" >&2
    echo "usage: $0 [second | deep] [--resume] [STAGE...]" >&2
    echo "stages of the $tier tier: ${stages[*]}" >&2
    exit 2
}

# wanted STAGE...: succeeds if one of the stages is selected.
wanted() {
    local stage
    for stage in "$@"; do
        [[ " ${stages[*]} " != *" $stage "* ]] || return 0
    done
    return 1
}

for stage in "$@"; do
    wanted "$stage" || usage "the $tier tier has no stage '$stage'"
done
[ $# -eq 0 ] || stages=("$@")

has_git() { [ -e .git ] && git rev-parse --verify --quiet HEAD >/dev/null 2>&1; }

out=$PWD/build/test-logs/$tier
[ -e "$out/seed" ] || resumes=false

# The first tier is the same on every commit. The second gives the same result for the same commit,
# or for the same sources if there is no history. The deep tier explores new seeds in every run.
default_seed() {
    local digest
    if $resumes; then
        cat "$out/seed"
        return
    elif [ "$tier" = first ]; then
        digest=0
    elif [ "$tier" = deep ]; then
        digest=$(sha1sum </proc/sys/kernel/random/uuid)
    elif has_git; then
        digest=$(git rev-parse HEAD)
    else
        digest=$(find admin base broker cluster plugins storage tests -name '*.[ch]' -print0 |
            LC_ALL=C sort -z | xargs -0 cat | sha1sum)
    fi
    echo $((16#${digest:0:7} + 1))
}

seed=${AVOCET_TEST_SEED:-$(default_seed)}
[[ $seed =~ ^[1-9][0-9]{0,8}$ ]] ||
    usage "AVOCET_TEST_SEED must be a number from 1 to 999999999, not '$seed'"
export AVOCET_TEST_TIER=$tier AVOCET_TEST_SEED=$seed

cores=$(nproc)
# ctest's slots. A test that mostly waits takes one; tests/CMakeLists.txt gives others more.
slots=$((5 * cores))
$resumes || rm -rf "$out"
rm -f "$out"/{built,finished}-*
mkdir -p "$out/steps"
echo "$seed" >"$out/seed"

# ---- reporting

clock() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }
say() { printf '\n== %s (at %s)\n' "$*" "$(clock $SECONDS)"; }

step_file() { echo "$out/steps/${1//[^a-zA-Z0-9]/-}"; }

# expect NAME COMMAND...: counts as a failed test if the command fails, and otherwise not at all.
expect() {
    if "${@:2}"; then rm -f "$(step_file "$1")"; else echo "1 0 $1" >"$(step_file "$1")"; fi
}

# step NAME COMMAND...: runs a command that counts as one test. Returns its status.
# A resumed run repeats the builds, and the steps that have failed.
step() {
    local name=$1 began=$SECONDS status=0
    shift
    if [[ $name != build:* ]] && grep -qs '^0 ' "$(step_file "$name")"; then return; fi
    say "$name"
    expect "$name" false # in case it is interrupted
    "$@" || status=$?
    echo "$status $((SECONDS - began)) $name" >"$(step_file "$name")"
    echo "$name: $((SECONDS - began)) sec, exit status $status"
    return $status
}

# ---- building

compile() {
    local preset=$1 targets=("${@:2}")
    # --fresh: for a build directory that another generator or compiler has configured.
    if ! cmake --preset "$preset" >"$out/configure-$preset.log" 2>&1 ||
        grep -q 'require your cache to be deleted' "$out/configure-$preset.log"; then
        cmake --preset "$preset" --fresh >/dev/null || return
    fi
    if [ "$preset" = asan ]; then mapfile -t targets < <(asan_targets); fi
    make_targets "$preset" "${targets[@]}"
}

# make_targets PRESET [TARGET...]: builds all targets if none is given.
make_targets() {
    cmake --build --preset "$1" -j "$cores" ${2:+--target "${@:2}"} 2>&1 |
        { grep -v '^\[' || true; } | tail -n 40
}

# build PRESET [TARGET...]: the tests of a preset that does not build are not run.
build() { step "build: $1" compile "$@" && touch "$out/built-$1"; }
is_built() { [ -e "$out/built-$1" ]; }

# ---- running tests

# tests_in DIRECTORY CTEST_OPTION...: prints the names of the selected tests.
tests_in() { ctest -N --test-dir "$@" | sed -n 's/^ *Test *#[0-9]*: //p'; }

# tests_with LABEL DIRECTORY: prints the names of the tests that have the label.
tests_with() { tests_in "$2" -L "^$1\$"; }

# left_out DIRECTORY: prints the tests that this tier does not run. See first_tier(), deep_only()
# and rotate() in tests/CMakeLists.txt.
left_out() {
    local label names first='^(first|unit|fuzz)$'
    [ "$tier" != first ] || tests_in "$1" -LE "$first"
    [ "$tier" = second ] || return 0
    tests_in "$1" -L "$first"
    tests_with deep "$1"
    for label in $(ctest --test-dir "$1" --print-labels | grep -o 'rotate_.*'); do
        mapfile -t names < <(tests_with "$label" "$1")
        unset "names[seed % ${#names[@]}]"
        printf '%s\n' "${names[@]}"
    done
}

# A suite in the background may be reading the file.
save_left_out() {
    left_out build/dev >"$out/left-out.new"
    mv "$out/left-out.new" "$out/left-out"
}

# suite NAME PRESET CTEST_OPTION...: runs ctest, without the tests in $excluded.
suite() {
    local name=$1 preset=$2 home attempt=1 passed
    shift 2
    is_built "$preset" || return 0
    say "$name"
    # ctest keeps its state in the directory where it runs, and several run at once.
    home=$out/suites/${name//[^a-zA-Z0-9]/-}
    while [ -e "$home/$attempt" ]; do attempt=$((attempt + 1)); done
    local directory=$home/$attempt
    mkdir -p "$directory"
    echo "subdirs(\"$PWD/build/$preset/tests\")" >"$directory/CTestTestfile.cmake"
    passed=$(tests/report.py passed "$home")
    {
        echo "set(CTEST_CUSTOM_TESTS_IGNORE $passed ${excluded:-}"
        # asan_tests() draws its own sample, which a rotation must not empty.
        [ "$preset" != dev ] || cat "$out/left-out"
        echo ")"
    } >"$directory/CTestCustom.cmake"
    ctest --test-dir "$directory" --output-on-failure "$@" 2>&1 | tee "$directory/log" |
        grep --line-buffered -vE '^ +Start |^Internal ctest|^Test project|^Ignore test' || true
}

# output_of SUITE_DIRECTORY_NAME: prints what its tests have printed.
output_of() { cat "$out/suites/$1"/*/Testing/Temporary/LastTest.log*; }

# in_background NAME COMMAND...: runs the command at idle priority, after the previous one.
# `finish NAME` waits for it and prints its output.
declare -A pids
previous=
in_background() {
    local name=$1
    shift
    (
        chrt --idle --pid 0 "$BASHPID" || true
        [ -z "$previous" ] || tail --pid "$previous" -f /dev/null
        "$@" || true
        touch "$out/finished-$name"
    ) >"$out/$name.log" 2>&1 &
    previous=$!
    pids[$name]=$!
}

finish() {
    wait "${pids[$1]}" || true
    unset "pids[$1]"
    cat "$out/$1.log"
    expect "$1 runs to its end" test -e "$out/finished-$1"
}

# Background commands ignore Ctrl-C, so an early exit has to end them.
end_tree() {
    local children child
    children=$(pgrep -P "$1") || true
    kill "$1" 2>/dev/null || true
    for child in $children; do end_tree "$child"; done
}
end_background() {
    local pid
    for pid in "${pids[@]}"; do end_tree "$pid"; done
}
trap end_background EXIT

# ---- stages

static_checks() {
    if ! has_git; then
        # The checks ask Git for the list of files. An empty repository lists them as untracked.
        git init --quiet --bare "$out/git"
        local -x GIT_DIR=$out/git GIT_WORK_TREE=$PWD
    fi
    step "source tree rules" tests/tidy.sh || true
    [ "$tier" = second ] || local -x ANALYZER_MODE=deep
    step "linter of the Node.js library" npm --prefix clients/node run --silent lint || true
    if step "site of the manual" deploy/site/build.sh && [ "$tier" = deep ]; then
        step "site of the manual in a browser" python3 tests/dashboard/test_site.py || true
    fi
    step "line coverage of the codec" tests/coverage.sh codec || true
    # A release has passed the deep tier, which checks every file.
    local -x TIDY_SINCE=
    [ "$tier" != second ] || TIDY_SINCE=$(tests/deploy/released.sh "" commit)
    step "linters" tests/lint/run || true
}

# Sanitizers make a test several times slower, so the second tier samples: every twelfth unit
# test, every third process test, and every third fuzz target.
# asan_tests LABEL STRIDE: prints the names of the selected tests.
asan_tests() {
    local stride=$2
    [ "$tier" = second ] || stride=1
    tests_with "$1" build/asan | if [ "$tier" = second ]; then
        grep -vxFf <(tests_with deep build/asan)
    else
        cat
    fi | awk -v n="$stride" -v seed="$seed" '(NR + seed) % n == 0'
}

# What the selected tests need. A unit test has a program of its own name, unless it is in Python.
asan_targets() {
    [ "$tier" = second ] || return 0
    printf '%s\n' admin/all plugins/all
    asan_tests unit 12 | sed 's/_current$//' |
        grep -xFf <(ninja -C build/asan -t targets all | cut -d : -f 1)
    asan_tests fuzz 3
}

one_of() { echo "^($(paste -sd '|'))\$"; }

address_sanitizer() {
    is_built asan || return 0
    suite "process tests with ASan and UBSan" asan -j $((2 * cores)) \
        -R "$(asan_tests asan 3 | one_of)"
    suite "unit tests and fuzzing with ASan and UBSan" asan -j $((2 * cores)) \
        -R "$({ asan_tests unit 12 && asan_tests fuzz 3; } | one_of)"
}

simulation() {
    is_built dev || return 0
    suite "simulation" dev -L '^sim$' -j "$cores"
    output_of simulation | grep '^seeds [0-9]' | sort -n -k 2 |
        awk -v first="$seed" 'END { print "simulated seeds " first " to " $4 }'
}

# A node goes on after a data race and may be killed later, so the reports go to files.
has_no_race_reports() {
    local reports=("$out"/races/*)
    [ -e "${reports[0]}" ] || return 0
    head -n 80 "${reports[0]}"
    grep -h '^SUMMARY' "${reports[@]}" | sort | uniq -c | sort -rn
    echo "all reports: $out/races"
    return 1
}

thread_sanitizer() {
    mkdir -p "$out/races"
    local options="log_path='$out/races/report' suppressions='$PWD/tests/race/tsan.supp'"
    local -x TSAN_OPTIONS="$options second_deadlock_stack=1 ${TSAN_OPTIONS:-}"
    suite "ThreadSanitizer" tsan -L '^(race|system|abuse)$' -j $((2 * cores))
    expect "no reports from ThreadSanitizer" has_no_race_reports
}

planted_bugs() {
    suite "planted bugs" planted -j "$cores" -L '^planted$'
    output_of planted-bugs | grep -E '^\w+ +(round|unit test|simulator)' | sort || true
}

portable_archives() {
    local file
    step "build: portable archives" deploy/archive.sh x86_64 arm64 || return 0
    step "systems for the archives" tests/archive/prepare.sh || return 0
    for file in tests/archive/test_*.py; do
        step "$file" python3 "$file" || true
    done
    step "state machine on arm64" tests/archive/state_machine.sh || true
}

containers() {
    local name
    step "build: container images" tests/containers/prepare.sh || return 0
    for name in image compose chart; do
        step "containers: $name" tests/containers/run tests/containers/test_$name.py || true
    done
    for name in QuickstartTest FirstTierTest; do
        step "containers: the README's $name" \
            tests/containers/run --downloads tests/containers/test_readme.py $name || true
    done
}

# The process tests that count for coverage.
measured=(-L '^(race|system|abuse|conformance|interop)$' -LE '^other_transport$')

coverage() {
    [ -e "$out/suites/unit-tests-with-coverage" ] || tests/coverage.sh reset
    suite "unit tests with coverage" coverage -j $((2 * cores)) -L '^(unit|fuzz)$'
    suite "process tests with coverage" coverage -j "$slots" "${measured[@]}"
    step "line coverage by folder" tests/coverage.sh report || true
}

echo "$tier tier, seed $seed; stages: ${stages[*]}"
expect "the $tier tier runs to its end" false
say "packages"
deploy/dependencies.sh test
tests/venv.sh
PATH=$PWD/build/venv/bin:$(deploy/toolchain.sh path)
# The other packages take minutes on one core, and the simulator needs none of them.
if [ "$tier" = second ] && wanted sim && build dev; then
    save_left_out
    in_background sim simulation
    previous=
fi
[ "$tier" = first ] || deploy/dependencies.sh ci

if [ "$tier" = first ] && wanted unit && wanted process; then
    if build dev {admin,plugins,deploy}/all process_test_programs; then
        in_background units step "build: dev" make_targets dev
    fi
elif wanted static unit process abuse chaos sim compatibility archive kubernetes; then
    build dev || true
fi
if is_built dev; then save_left_out; fi
if wanted static process; then step "build: Node.js library" tests/clients/build.sh || true; fi
if wanted coverage; then build coverage || true; fi

# In the order in which the results are needed.
if [ "$tier" != first ] && wanted process compatibility archive; then
    in_background releases step "build: the last release" tests/deploy/released.sh
fi
if wanted asan; then in_background asan build asan; fi
for preset in tsan planted; do
    if wanted $preset; then in_background $preset build $preset; fi
done
if wanted static; then in_background static static_checks; fi
if wanted sim && [ -z "${pids[sim]:-}" ]; then in_background sim simulation; fi

# These run one test at a time, which leaves most of a core to the background.
if wanted abuse && ! is_built coverage; then
    suite "hostile clients" dev -j "$slots" -L '^abuse$'
fi
if wanted chaos; then suite "fault campaign" dev -L '^chaos$'; fi
if [ -n "${pids[releases]:-}" ]; then finish releases; fi

# The stages process, unit and abuse do not repeat the tests that have run with coverage.
not_again=
if is_built coverage; then
    coverage
    not_again=$(tests_in build/coverage "${measured[@]}")
fi
if wanted process; then
    excluded=$not_again suite "process tests" dev -j "$slots" \
        -LE '^(unit|fuzz|abuse|chaos|sim|kubernetes)$'
fi
if [ -n "${pids[units]:-}" ]; then finish units; fi
if wanted unit && ! is_built coverage; then
    suite "unit tests" dev -j $((2 * cores)) -L '^(unit|fuzz)$'
fi
if wanted asan; then
    finish asan
    address_sanitizer
fi
if wanted compatibility && is_built dev; then
    [ -e "$out/began-compatibility" ] || rm -rf build/compatibility/*/results
    touch "$out/began-compatibility"
    step "process tests of the last release" tests/compatibility/run.py --resume || true
    step "library tests of the last release" tests/compatibility/run.py --libraries || true
fi
if wanted archive && is_built dev; then portable_archives; fi
if wanted containers; then containers; fi
if wanted kubernetes; then suite "Kubernetes" dev -L '^kubernetes$'; fi
if wanted tsan; then
    finish tsan
    if is_built tsan; then thread_sanitizer; fi
fi
if wanted planted; then
    finish planted
    if is_built planted; then planted_bugs; fi
fi
if wanted static; then finish static; fi
if wanted sim; then finish sim; fi

expect "the $tier tier runs to its end" true
say "done; the logs are in ${out#"$PWD"/}"
[ "$tier" = first ] || echo "to repeat this run: AVOCET_TEST_SEED=$seed tests/run.sh $tier [STAGE...]"
tests/report.py summary "$out"
