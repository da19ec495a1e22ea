/* Sizes, durations, times and job ids: the input goes to each parser. An error
 * message is safe to display, and a value survives formatting and parsing
 * again. */
#include "base/clock.h"
#include "base/text.h"
#include "base/units.h"
#include "broker/session/pacing/job_clock.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#define NOW_MS UINT64_C(1800000000000)

// NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool accepted(int rc, const char *error)
{
    for (size_t left = rc == 0 ? 0 : strlen(error); left > 0;) {
        size_t len = text_printable((const uint8_t *)error, left);
        assert(len > 0);
        error += len;
        left -= len;
    }
    return rc == 0;
}

static void check_job_id(struct bytes text)
{
    uint64_t id = 0;
    if (!job_clock_parse_id(text, &id)) {
        return;
    }
    while (text.len > 0 && text.p[0] == '0') {
        text = bytes_of(text.p + 1, text.len - 1);
    }
    char again[24];
    (void)snprintf(again, sizeof again, "%" PRIu64, id);
    assert(id == 0 ? text.len == 0 : bytes_equal_str(text, again));
}

static void check_quantities(struct bytes text)
{
    for (enum value_unit unit = UNIT_BYTES; unit <= UNIT_SECONDS; unit++) {
        char error[UNITS_ERROR_SIZE];
        uint64_t value = 0;
        if (accepted(units_parse_quantity(text, unit, &value, error), error)) {
            char plain[24];
            uint64_t again = 0;
            (void)snprintf(plain, sizeof plain, "%" PRIu64, value);
            int rc =
                units_parse_quantity(bytes_str(plain), unit, &again, error);
            assert(rc == 0 && again == value);
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    check_quantities(bytes_of(data, size));
    check_job_id(bytes_of(data, size));
    struct bytes text = bytes_of(data, size);
    char error[UNITS_ERROR_SIZE];
    char out[UNITS_TEXT_SIZE];
    uint64_t value = 0;
    uint64_t again = 0;
    if (accepted(units_parse_size(text, &value, error), error) &&
        value < UINT64_MAX / 2) {
        int rc = units_parse_size(bytes_str(units_format_size(value, out)),
                                  &again, error);
        assert(rc == 0 && again >= value - value / 19 &&
               again <= value + value / 19);
    }
    if (accepted(units_parse_duration(text, 1000, &value, error), error)) {
        int rc = units_parse_duration(
            bytes_str(units_format_duration(value, out)), 0, &again, error);
        assert(rc == 0 && again <= value);
    }
    if (accepted(units_parse_time(text, NOW_MS, &value, error), error)) {
        int rc = units_parse_time(bytes_str(clock_rfc3339(value, out)), 0,
                                  &again, error);
        assert(rc == 0 && again == value);
    }
    return 0;
}
