/* The input as a cron expression, a compiled schedule, a TZif file and a
 * compiled zone: whatever is accepted yields times that move forward. */
#include "broker/calendar/cron.h"
#include "broker/calendar/timezone.h"

#include <assert.h>

#define NOW_S  INT64_C(1900000000)
#define NOW_MS (NOW_S * 1000)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size); /* NOLINT */

static void check_schedule(struct bytes compiled)
{
    uint64_t time_ms = NOW_MS;
    for (int i = 0; i < 3 && time_ms != 0; i++) {
        uint64_t next_ms = cron_next(compiled, time_ms);
        assert(next_ms == 0 || next_ms > time_ms);
        time_ms = next_ms;
    }
    (void)cron_source(compiled);
}

static bool check_zone(struct bytes compiled)
{
    struct timezone_rules zone;
    if (!timezone_decode(&zone, compiled)) {
        return false;
    }
    int64_t time = NOW_S;
    for (int i = 0; i < 8 && time != INT64_MAX; i++) {
        int64_t until = 0;
        (void)timezone_offset(&zone, time, &until);
        assert(until > time);
        time = until;
    }
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) /* NOLINT */
{
    struct bytes input = bytes_of(data, size);
    struct buf out = {0};
    if (cron_compile(&out, input, bytes_str("UTC"), bytes_str(""), NOW_MS) ==
        NULL) {
        assert(bytes_equal(cron_source(buf_bytes(&out)).expression, input));
        check_schedule(buf_bytes(&out));
    }
    check_schedule(input);
    buf_clear(&out);
    if (timezone_compile(&out, input, NOW_S)) {
        bool valid = check_zone(buf_bytes(&out));
        assert(valid);
    }
    (void)check_zone(input);
    buf_close(&out);
    return 0;
}
