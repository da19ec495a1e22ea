#include "admin/http/walk/partial_sort.h"

#include <criterion/criterion.h>

#define COUNT 101u /* prime, so that each stride gives a permutation */

static int by_address(const void *a, const void *b)
{
    return (int)(*(const char *const *)a - *(const char *const *)b);
}

Test(partial_sort, the_least_come_first_and_none_is_lost)
{
    static const char items[COUNT];
    size_t wrong = 0;
    for (size_t stride = 1; stride < COUNT; stride += 9) {
        for (size_t wanted = 0; wanted <= COUNT + 1; wanted++) {
            const char *v[COUNT];
            bool seen[COUNT] = {0};
            for (size_t i = 0; i < COUNT; i++) {
                v[i] = &items[(i + 1) * stride % COUNT];
            }
            partial_sort(v, COUNT, wanted, by_address);
            for (size_t i = 0; i < COUNT; i++) {
                wrong +=
                    seen[v[i] - items] || (i < wanted && v[i] != &items[i]);
                seen[v[i] - items] = true;
            }
        }
    }
    cr_assert_eq(wrong, 0);
}
