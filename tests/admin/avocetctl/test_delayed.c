#include "admin/avocetctl/delayed.h"

#include <criterion/criterion.h>

static bool when(const char *text, const char *want)
{
    struct buf out = {0};
    bool valid = delayed_when(&out, text);
    bool equal = want == NULL || bytes_equal_str(buf_bytes(&out), want);
    buf_close(&out);
    cr_assert(equal, "%s", text);
    return valid;
}

Test(avocetctl_delayed, times_are_written_as_people_write_them)
{
    cr_assert(when("2026-12-24T18:00:00Z", "2026-12-24T18:00:00Z"));
    cr_assert(when("1800000000", "1800000000000"));
    cr_assert(when("+90", "+90"));
    cr_assert(when("+90s", "+90"));
    cr_assert(when("+15m", "+900"));
    cr_assert(when("+2h", "+7200"));
    cr_assert(when("+3d", "+259200"));
}

Test(avocetctl_delayed, what_is_no_time_is_refused)
{
    static const char *const bad[] = {"",      "+",    "soon",        "-5",
                                      "15m",   "+15x", "+1.5h",       "+15 m",
                                      "12:00", "m",    "12345678901", "+-5"};
    for (size_t i = 0; i < COUNT(bad); i++) {
        cr_assert_not(when(bad[i], NULL), "%s", bad[i]);
    }
}
