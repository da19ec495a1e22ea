#include "admin/http/walk/ranking.h"

#include <criterion/criterion.h>

#define COUNT 1000u

Test(ranking, the_highest_stay_and_each_other_drops_out_once)
{
    for (size_t max = 1; max <= RANKING_MAX; max *= 4) {
        struct ranking r = {0};
        unsigned dropped[COUNT + 1] = {0};
        for (uint64_t i = 0; i < COUNT; i++) {
            uint64_t id = 1 + i * 7919 % COUNT;
            dropped[ranking_add(&r, max, id, COUNT - id)]++;
        }
        cr_assert_eq(r.count, max);
        for (size_t id = 1; id <= COUNT; id++) {
            cr_assert_eq(dropped[id], id > max);
            cr_assert(id > max || r.v[id - 1].id == id);
        }
    }
}
