#!/usr/bin/env bash
# Line coverage, measured with the preset coverage.
#
#   tests/coverage.sh [codec]   builds and runs the unit tests of the codec (mqtt, filter and
#                               calendar in broker/); fails if one of its files is below 95 %
#   tests/coverage.sh reset     deletes the counters
#   tests/coverage.sh report    prints the coverage of the product by folder, for everything
#                               that ran since the reset; writes each file's to files.txt
#
# `tests/run.sh deep coverage` runs the tests between reset and report. The counters are in
# memory-mapped files, so a process that is killed contributes too.
set -euo pipefail
cd "$(dirname "$0")/.."

codec_limit=95
build=build/coverage
counters=$build/counters

reset() { rm -rf "$counters"; }

# lines_by_file PROGRAM...: prints "FILE LINES COVERED" for the product's files in the programs.
lines_by_file() {
    local first=$1
    shift
    llvm-profdata-22 merge --sparse --output "$counters.profdata" "$counters"
    llvm-cov-22 export --format=lcov --summary-only --instr-profile "$counters.profdata" \
        "$first" "${@/#/--object=}" |
        awk -F : -v root="$PWD/" -v real_root="$(pwd -P)/" '
            $1 == "SF" {
                file = ""
                if (index($2, root) == 1) file = substr($2, length(root) + 1)
                if (index($2, real_root) == 1) file = substr($2, length(real_root) + 1)
            }
            $1 == "LF" { lines = $2 }
            $1 == "LH" && lines > 0 && file != "" && file !~ /^(tests|build)\// {
                print file, lines, $2
            }'
}

codec() {
    local targets pattern='^broker_(mqtt|filter|calendar)_'
    # The deep tier runs this while its stage coverage collects the usual counters.
    local counters=$PWD/$build/codec-counters files=$build/codec-files.txt
    local -x LLVM_PROFILE_FILE=$counters/%c%m.profraw
    # --fresh if another generator or compiler has configured the directory.
    grep -qs '^CMAKE_C_COMPILER:.*clang' "$build/CMakeCache.txt" &&
        cmake --preset coverage >/dev/null 2>&1 || cmake --preset coverage --fresh >/dev/null
    mapfile -t targets < <(cd tests &&
        printf '%s\n' broker/{mqtt,filter,calendar}/test_*.c | sed 's#/#_#g; s#\.c$##')
    cmake --build "$build" -j "$(nproc)" --target "${targets[@]}" >/dev/null
    reset
    ctest --test-dir "$build" -R "$pattern" -j "$(nproc)" >/dev/null || {
        echo "the tests of the codec fail: ctest --test-dir $build -R '$pattern'"
        return 1
    }
    lines_by_file "${targets[@]/#/$build/tests/}" >"$files"
    # A file that no test links is missing from the list, and counts as 0 %.
    printf '%s\n' broker/{mqtt,filter,calendar}/*.c | awk -v limit=$codec_limit '
        FILENAME != "-" { percent[$1] = int(100 * $3 / $2); next }
        { printf "%3d %%  %s\n", percent[$1], $1; bad += percent[$1] < limit }
        END { if (bad) print bad " files are below " limit " %"; exit bad > 0 }' \
        "$files" -
}

report() {
    if [ ! -d "$counters" ]; then
        echo "$counters does not exist: run tests of the preset coverage first" >&2
        return 1
    fi
    lines_by_file "$build"/admin/{avocetd,avocetctl} "$build"/lib/avocet/*.so >"$build/files.txt"
    printf '| %-28s | %6s | %7s | %7s |\n' Folder Lines Covered Percent
    echo '|------------------------------|-------:|--------:|--------:|'
    awk '
        function row(name, lines, covered) {
            return sprintf("| %-28s | %6d | %7d | %7.1f |", name, lines, covered,
                           100 * covered / lines)
        }
        {
            folder = $1
            sub(/\/[^\/]*$/, "", folder)
            lines[folder] += $2; covered[folder] += $3
            all_lines += $2; all_covered += $3
        }
        END {
            for (folder in lines) print row(folder, lines[folder], covered[folder]) | "LC_ALL=C sort"
            close("LC_ALL=C sort")
            print row("total", all_lines, all_covered)
        }' "$build/files.txt"
    echo "by file: $build/files.txt"
}

case ${1:-codec} in
codec) codec ;;
reset) reset ;;
report) report ;;
*)
    echo "usage: $0 [codec | reset | report]" >&2
    exit 2
    ;;
esac
