#include "base/rand.h"
#include "broker/state/ground/store/id_index.h"

#include <criterion/criterion.h>

#define IDS 20000u

Test(id_index, agrees_with_an_array)
{
    static bool held[IDS];
    struct id_index index = {0};
    struct rand r;
    size_t count = 0;
    rand_seed(&r, 3);
    cr_assert_null(id_index_get(&index, 0));
    for (unsigned step = 0; step < 5 * IDS; step++) {
        /* Mostly close to a rising position, and sometimes anywhere before. */
        uint64_t top = step / 5;
        uint64_t reach = rand_below(&r, 10) == 0 || top < 40 ? top : 40;
        uint64_t i = top - rand_below(&r, reach + 1);
        uint64_t id = 8 * i;
        cr_assert_eq(id_index_get(&index, id), held[i] ? &held[i] : NULL);
        if (held[i]) {
            cr_assert_eq(id_index_remove(&index, id), &held[i]);
            cr_assert_null(id_index_remove(&index, id));
            count--;
        } else {
            id_index_add(&index, id, &held[i]);
            count++;
        }
        held[i] = !held[i];
    }
    cr_assert(index.count == count && index.older.count > 0);
    size_t cursor = 0;
    for (bool *p = NULL; (p = id_index_next(&index, &cursor)) != NULL;
         count--) {
        cr_assert(*p);
        *p = false;
    }
    cr_assert_eq(count, 0);
    id_index_close(&index);
}

Test(id_index, the_runs_of_log_entries_rarely_collide)
{
    struct id_index index = {0};
    for (uint64_t entry = 1000; entry < 1100; entry++) {
        for (uint64_t i = 0; i < 500; i++) {
            id_index_add(&index, (entry << 16) + i, &index);
        }
    }
    cr_assert_lt(index.older.count, index.count / 10);
    id_index_close(&index);
}
