#include "base/pages.h"

#include <criterion/criterion.h>
#include <string.h>

Test(pages, blocks_are_apart_and_zeroed_again)
{
    static unsigned char *blocks[1000];
    struct pages p = {0};
    for (int round = 0; round < 3; round++) {
        for (size_t i = 0; i < 1000; i++) {
            blocks[i] = pages_take(&p);
            cr_assert(blocks[i][0] == 0 && blocks[i][PAGES_BLOCK - 1] == 0);
            memset(blocks[i], (int)(i % 255) + 1, PAGES_BLOCK);
        }
        for (size_t i = 0; i < 1000; i++) {
            cr_assert_eq(blocks[i][0], i % 255 + 1);
            cr_assert_eq(blocks[i][PAGES_BLOCK - 1], i % 255 + 1);
            pages_give(&p, blocks[i]);
        }
        cr_assert_eq(p.slab_count, 8);
    }
    pages_close(&p);
}
