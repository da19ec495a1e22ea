#!/usr/bin/env bash
# Line coverage of the codec (broker/mqtt, broker/filter, broker/calendar) by its own unit tests
# and vectors; fails when a file is below 95 %.
set -euo pipefail
cd "$(dirname "$0")/.."

limit=95
build=build/coverage
cmake --preset coverage >/dev/null 2>&1 || cmake --preset coverage --fresh >/dev/null
mapfile -t targets < <(cd tests && printf '%s\n' broker/{mqtt,filter,calendar}/test_*.c | sed 's#/#_#g; s#\.c$##')
pattern='^broker_(mqtt|filter|calendar)_'
cmake --build "$build" -j "$(nproc)" --target "${targets[@]}" >/dev/null
find "$build" -name '*.gcda' -delete
ctest --test-dir "$build" -R "$pattern" -j "$(nproc)" >/dev/null || {
    echo "the tests of the codec fail: ctest --test-dir $build -R '$pattern'"
    exit 1
}

bad=0
for source in broker/{mqtt,filter,calendar}/*.c; do
    notes=$build/CMakeFiles/$(basename "$(dirname "$source")").dir/$source.gcno
    percent=$(gcov -n -o "$notes" "$source" 2>/dev/null |
        grep -F -A1 "/$source'" | sed -n 's/^Lines executed:\([0-9]*\).*/\1/p' | head -n 1)
    printf '%3s %%  %s\n' "${percent:-?}" "$source"
    [ "${percent:-0}" -ge "$limit" ] || bad=1
done
[ "$bad" -eq 0 ] || echo "below $limit %"
exit "$bad"
