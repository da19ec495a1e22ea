#!/usr/bin/env bash
# Installs what the tests need, builds, and runs one tier of the tests:
#
#   tests/run.sh [STAGE...]          the first tier
#   tests/run.sh quick               the first tier without the stage asan
#   tests/run.sh deep [STAGE...]     the deep tier
#
# CONTRIBUTING.md describes the stages. Tests read two variables:
#
#   AVOCET_TEST_TIER   "first" or "deep"; set by this script
#   AVOCET_TEST_SEED   selects the samples and random seeds; set it to repeat a run
#
# The first tier runs the tests that download from Maven, PyPI or Go's module proxy only
# with AVOCET_TEST_REGISTRIES=1. The deep tier always runs them.
#
# Process tests mostly wait. Work that only needs CPU time (other builds, linters,
# the simulator) therefore runs beside them at idle priority, and its output is
# printed when it is needed or at the end.
#
# Lists the skipped Python tests, and ends with one line "N passed, M failed, K skipped".
set -euo pipefail
cd "$(dirname "$0")/.."

first_stages=(static unit process abuse chaos sim asan)
deep_stages=("${first_stages[@]}" upgrade compatibility tsan planted coverage)

usage() {
    echo "$1" >&2
    echo "usage: $0 [quick | STAGE... | deep [STAGE...]]" >&2
    echo "stages: ${first_stages[*]}; deep only: ${deep_stages[*]:${#first_stages[@]}}" >&2
    exit 2
}

tier=first
stages=("${first_stages[@]}")
case ${1:-} in
deep)
    tier=deep
    stages=("${deep_stages[@]}")
    shift
    ;;
quick)
    [ $# -eq 1 ] || usage "quick takes no stages"
    set -- "${first_stages[@]:0:${#first_stages[@]}-1}"
    ;;
all) shift ;;
esac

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

uses_registries() { [ "$tier" = deep ] || [ "${AVOCET_TEST_REGISTRIES:-}" = 1 ]; }

has_git() { [ -e .git ] && git rev-parse --verify --quiet HEAD >/dev/null 2>&1; }

# The deep tier explores new seeds in every run. The first tier gives the same result for the
# same commit, or for the same sources if there is no history.
default_seed() {
    local digest
    if [ "$tier" = deep ]; then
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
repeat="AVOCET_TEST_SEED=$seed tests/run.sh"
[ "$tier" = first ] || repeat+=" deep"

cores=$(nproc)
# ctest's slots. A test that mostly waits takes one; tests/CMakeLists.txt gives others more.
slots=$((4 * cores))
out=$PWD/build/test-logs/$tier
rm -rf "$out"
mkdir -p "$out"
touch "$out"/{results,durations,skipped}

# ---- reporting

clock() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }
say() { printf '\n== %s (at %s)\n' "$*" "$(clock $SECONDS)"; }

# record PASSED FAILED: adds to the totals, from any subshell.
record() { echo "$1 $2" >>"$out/results"; }

fail() {
    record 0 1
    echo "FAILED: $1"
    echo "-- $1" >>"$out/failures"
}

# step NAME COMMAND...: runs a command that counts as one test. Returns its status.
step() {
    local name=$1 began=$SECONDS status=0
    shift
    say "$name"
    "$@" || status=$?
    echo "$((SECONDS - began)) ${idle:+idle priority: }$name" >>"$out/durations"
    echo "$name: $((SECONDS - began)) sec"
    if [ $status -eq 0 ]; then record 1 0; else fail "$name"; fi
    return $status
}

# Prints the name and the last lines of each test that failed in a ctest log.
failures_in() {
    awk -v keep=25 -v preset="$2" '
        function flush(i) {
            if (name == "") return
            print "-- " name " (" preset ")"
            for (i = (n > keep ? n - keep : 0); i < n; i++) print lines[i]
            name = ""
        }
        /^ *[0-9]+\/[0-9]+ Test +#|^ +Start +[0-9]+:|^[0-9]+% tests passed/ { flush(); n = 0 }
        /^ *[0-9]+\/[0-9]+ Test +#.*\*\*\*/ && !/\(Disabled\)/ { name = $4; next }
        name != "" && NF { lines[n++] = $0 }' "$1"
}

# ---- building

compile() {
    local preset=$1 targets=()
    # --fresh: for a build directory that another generator or compiler has configured.
    if ! cmake --preset "$preset" >"$out/configure-$preset.log" 2>&1 ||
        grep -q 'require your cache to be deleted' "$out/configure-$preset.log"; then
        cmake --preset "$preset" --fresh >/dev/null || return
    fi
    if [ "$preset" = asan ]; then mapfile -t targets < <(asan_targets); fi
    cmake --build --preset "$preset" -j "$cores" ${targets:+--target "${targets[@]}"} 2>&1 |
        { grep -v '^\[' || true; } | tail -n 40
}

# build PRESET: the tests of a preset that does not build are not run.
build() { step "build: $1" compile "$1" && touch "$out/built-$1"; }
is_built() { [ -e "$out/built-$1" ]; }

# ---- running tests

# tests_in DIRECTORY CTEST_OPTION...: prints the names of the selected tests.
tests_in() { ctest -N --test-dir "$@" | sed -n 's/^ *Test *#[0-9]*: //p'; }

# tests_with LABEL DIRECTORY: prints the names of the tests that have the label.
tests_with() { tests_in "$2" -L "^$1\$"; }

# Prints the tests that the first tier leaves out: the deep ones, and all but one of each
# rotation. See deep_only() and rotate() in tests/CMakeLists.txt.
left_out() {
    local label names
    tests_with deep "$1"
    uses_registries || tests_with registries "$1"
    for label in $(ctest --test-dir "$1" --print-labels | grep -o 'rotate_.*'); do
        mapfile -t names < <(tests_with "$label" "$1")
        unset "names[seed % ${#names[@]}]"
        printf '%s\n' "${names[@]}"
    done
}

# suite NAME PRESET CTEST_OPTION...: runs ctest and adds its counts to the totals.
suite() {
    local name=$1 preset=$2 directory summary total bad empty
    shift 2
    is_built "$preset" || return 0
    say "$name"
    # ctest keeps its state in the directory where it runs, and several run at once.
    directory=$out/${name//[^a-zA-Z0-9]/-}
    mkdir "$directory"
    echo "subdirs(\"$PWD/build/$preset/tests\")" >"$directory/CTestTestfile.cmake"
    # asan_tests() draws its own sample, which a rotation must not empty.
    [ "$tier" = deep ] || [ "$preset" = asan ] || set -- "$@" -E "$(left_out "$directory" | one_of)"
    ctest --test-dir "$directory" --output-on-failure "$@" 2>&1 | tee "$directory/log" |
        grep --line-buffered -vE '^ +Start |^Internal ctest|^Test project' || true
    summary=$(grep -E '^[0-9]+% tests passed, [0-9]+ tests failed out of [0-9]+' "$directory/log" |
        tail -n 1) || true
    if [ -z "$summary" ]; then
        fail "$name: ctest ran nothing"
        return
    fi
    read -r _ _ _ bad _ _ _ _ total <<<"$summary"
    awk -f tests/skipped.awk "$directory/Testing/Temporary/LastTest.log" >"$directory/skipped"
    sed -n "s/^test /($preset) /p" "$directory/skipped" >>"$out/skipped"
    empty=$(grep -c '^file ' "$directory/skipped") || true
    record $((total - bad - empty)) "$bad"
    failures_in "$directory/log" "$preset" >>"$out/failures"
    awk -v prefix="${idle:+idle priority: }" -v preset="$preset" '
        /^ *[0-9]+\/[0-9]+ Test +#.* sec$/ { print $(NF - 1), prefix $4, "(" preset ")" }' \
        "$directory/log" >>"$out/durations"
}

# in_background NAME COMMAND...: runs the command at idle priority, after the previous one.
# `finish NAME` waits for it and prints its output.
declare -A pids
previous=
in_background() {
    local name=$1
    shift
    (
        idle=yes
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
    [ -e "$out/finished-$1" ] || fail "$1 was interrupted"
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
    [ "$tier" = first ] || local -x ANALYZER_MODE=deep
    step "linters" tests/lint/run || true
    step "linter of the Node.js library" npm --prefix clients/node run --silent lint || true
    step "line coverage of the codec" tests/coverage.sh codec || true
}

# Sanitizers make a test several times slower, so the first tier samples: every sixth unit
# test, every third process test, and every second fuzz target.
# asan_tests LABEL STRIDE: prints the names of the selected tests.
asan_tests() {
    local stride=$2
    [ "$tier" = first ] || stride=1
    tests_with "$1" build/asan | if [ "$tier" = first ]; then
        grep -vxFf <(tests_with deep build/asan)
    else
        cat
    fi | awk -v n="$stride" -v seed="$seed" '(NR + seed) % n == 0'
}

# What the selected tests need. A unit test has a program of its own name, unless it is in Python.
asan_targets() {
    [ "$tier" = first ] || return 0
    printf '%s\n' admin/all plugins/all
    asan_tests unit 6 | sed 's/_current$//' |
        grep -xFf <(ninja -C build/asan -t targets all | cut -d : -f 1)
    asan_tests fuzz 2
}

one_of() { echo "^($(paste -sd '|'))\$"; }

address_sanitizer() {
    is_built asan || return 0
    suite "process tests with ASan and UBSan" asan -j $((2 * cores)) \
        -R "$(asan_tests asan 3 | one_of)"
    suite "unit tests and fuzzing with ASan and UBSan" asan -j $((2 * cores)) \
        -R "$({ asan_tests unit 6 && asan_tests fuzz 2; } | one_of)"
}

simulation() {
    is_built dev || return 0
    suite "simulation" dev -L '^sim$' -j "$cores"
    grep -h '^seeds [0-9]' "$out/simulation/Testing/Temporary/LastTest.log" | sort -n -k 2 |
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
    mkdir "$out/races"
    local options="log_path='$out/races/report' suppressions='$PWD/tests/race/tsan.supp'"
    local -x TSAN_OPTIONS="$options second_deadlock_stack=1 ${TSAN_OPTIONS:-}"
    suite "ThreadSanitizer" tsan -L '^(race|system|abuse)$' -j $((slots / 2))
    step "no reports from ThreadSanitizer" has_no_race_reports || true
}

planted_bugs() {
    suite "planted bugs" planted -j "$cores" -L '^planted$'
    grep -hE '^\w+ +(round|unit test|simulator)' "$out/planted-bugs/Testing/Temporary/LastTest.log" |
        sort || true
}

# The process tests that count for coverage.
measured=(-L '^(race|system|abuse|conformance|interop)$' -LE '^other_transport$')

coverage() {
    tests/coverage.sh reset
    suite "unit tests with coverage" coverage -j $((2 * cores)) -L '^(unit|fuzz)$'
    suite "process tests with coverage" coverage -j "$slots" "${measured[@]}"
    step "line coverage by folder" tests/coverage.sh report || true
}

echo "$tier tier, seed $seed; stages: ${stages[*]}"
say "packages"
deploy/dependencies.sh test
if uses_registries; then deploy/dependencies.sh stacks; fi

if wanted static unit process abuse chaos sim upgrade compatibility; then build dev || true; fi
if wanted static process; then step "build: Node.js library" tests/clients/build.sh || true; fi
if wanted process; then step "build: release 0.4.0" tests/deploy/released.sh 0.4.0 || true; fi
if [ "$tier" = deep ] && wanted process upgrade compatibility; then
    for release in 0.3.0 0.2.0; do
        step "build: release $release" tests/deploy/released.sh $release || true
    done
fi
if wanted coverage; then build coverage || true; fi

# In the order in which the results are needed.
if wanted asan; then in_background asan build asan; fi
if wanted upgrade; then
    in_background upgrade step "build: release 0.1.0" tests/deploy/released.sh 0.1.0
fi
for preset in tsan planted; do
    if wanted $preset; then in_background $preset build $preset; fi
done
if wanted static; then in_background static static_checks; fi
if wanted sim; then in_background sim simulation; fi

# The stages process, unit and abuse do not repeat the tests that have run with coverage.
not_again=()
if is_built coverage; then
    coverage
    not_again=(-E "$(tests_in build/coverage "${measured[@]}" | one_of)")
fi
if wanted process; then
    suite "process tests" dev -j "$slots" -LE '^(unit|fuzz|abuse|chaos|sim|upgrade)$' \
        "${not_again[@]}"
fi
if ! is_built coverage; then
    if wanted unit; then suite "unit tests" dev -j $((2 * cores)) -L '^(unit|fuzz)$'; fi
    if wanted abuse; then suite "hostile clients" dev -j "$slots" -L '^abuse$'; fi
fi
if wanted chaos; then suite "fault campaign" dev -L '^chaos$'; fi
if wanted asan; then
    finish asan
    address_sanitizer
fi
if wanted upgrade; then
    finish upgrade
    suite "upgrade from older releases" dev -L '^upgrade$'
fi
if wanted compatibility && is_built dev; then
    for release in 0.4.0 0.3.0; do
        step "process tests of release $release" tests/compatibility/run.py $release || true
    done
fi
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

say "slowest tests (all of them: ${out#"$PWD"/}/durations)"
sort -rn -o "$out/durations" "$out/durations"
awk '/idle priority: / { next } n++ < 20 { s = $1; $1 = ""; printf "%5.0f sec %s\n", s, $0 }' \
    "$out/durations"

if [ -s "$out/skipped" ]; then
    say "skipped tests"
    sort "$out/skipped"
fi

if [ -s "$out/failures" ]; then
    say "what failed"
    cat "$out/failures"
fi

say "result"
times >"$out/times"
awk -F '[ms ]' 'NR == 2 { printf "CPU time: %.0f sec\n", 60 * ($1 + $4) + $2 + $5 }' "$out/times"
echo "to repeat with the same samples and seeds: $repeat [STAGE...]"
awk -v skipped="$(wc -l <"$out/skipped")" '{ passed += $1; failed += $2 }
    END {
        printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped
        exit failed > 0
    }' "$out/results"
