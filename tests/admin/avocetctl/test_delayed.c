#include "admin/avocetctl/values.h"

#include <criterion/criterion.h>
#include <criterion/redirect.h>

#define NOW_MS UINT64_C(1800000000000)

static void expect(const char *text, const char *sent)
{
    struct due_time due;
    cr_assert(values_due_time(&due, "TIME", text, NOW_MS), "%s", text);
    cr_assert_str_eq(due.text, sent);
}

Test(avocetctl_delayed, relative_times_are_left_to_the_cluster_clock)
{
    expect("now", "+0");
    expect("+90", "+90");
    expect("+90s", "+90");
    expect("+15m", "+900");
    expect("+1h30m", "+5400");
    expect("+3d", "+259200");
}

Test(avocetctl_delayed, absolute_times_are_sent_as_rfc_3339)
{
    expect("2026-12-24T18:00:00Z", "2026-12-24T18:00:00.000Z");
    expect("2030-01-02", "2030-01-02T00:00:00.000Z");
    expect("2030-01-02 11:04:05+08:00", "2030-01-02T03:04:05.000Z");
    expect("1893456000", "2030-01-01T00:00:00.000Z");
    expect("1893456000250", "2030-01-01T00:00:00.250Z");
}

Test(avocetctl_delayed, ambiguous_and_impossible_times_are_rejected,
     .init = cr_redirect_stderr)
{
    static const char *const bad[] = {"",    "+",    "soon",     "-5",
                                      "15m", "+15x", "12:00",    "m",
                                      "+-5", "900",  "20300101", "2030-02-31"};
    struct due_time due;
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        cr_assert_not(values_due_time(&due, "TIME", bad[i], NOW_MS), "%s",
                      bad[i]);
    }
}
