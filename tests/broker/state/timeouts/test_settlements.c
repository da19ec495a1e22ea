/* A name keeps its last two settlements for their own seven days. */
#include "broker/state/timeouts/settlements.h"

#include "base/hash.h"
#include "base/units.h"

#include <criterion/criterion.h>

#define NAME     ((struct name_digest){42, 7})
#define PAYMENTS 5U

struct settlement {
    uint64_t by, at_ms;
};

static bool is_remembered(const struct settlement last[2], uint64_t by,
                          uint64_t now_ms)
{
    return (last[0].by == by && now_ms <= last[0].at_ms + ENDED_KEEP_MS) ||
           (last[1].by == by && now_ms <= last[1].at_ms + ENDED_KEEP_MS);
}

Test(settlements, agree_with_a_model_through_random_ends)
{
    struct rows *rows = rows_create();
    struct ended *ended = ended_create(rows);
    const struct delayed_owner owner = {.name = bytes_str("shop")};
    struct settlement last[2] = {0};
    uint64_t now_ms = 1;
    for (uint64_t step = 1; step <= 5000; step++) {
        uint64_t draw = hash_stable(step, "end", 3);
        now_ms += draw % 4 * UNITS_DAY_MS;
        for (uint64_t by = 1; by <= PAYMENTS; by++) {
            cr_assert_eq(settlements_contain(ended, NAME, by, now_ms),
                         is_remembered(last, by, now_ms), "step %u",
                         (unsigned)step);
        }
        uint64_t by = 1 + (draw >> 8) % PAYMENTS;
        struct name_end end = {.state = TIMEOUT_FIRED};
        if (!is_remembered(last, by, now_ms)) {
            end = (struct name_end){.state = TIMEOUT_SETTLED, .settled_by = by};
            last[1] = last[0];
            last[0] = (struct settlement){by, now_ms};
        }
        settlements_preserve(ended, owner, NAME, end, now_ms);
        ended_put(ended, owner, NAME, end, now_ms);
        cr_assert_leq(ended_usage(ended, now_ms).names, 3);
    }
    ended_destroy(ended);
    rows_destroy(rows);
}
