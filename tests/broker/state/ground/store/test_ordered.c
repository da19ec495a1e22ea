#include "base/mem.h"
#include "base/rand.h"
#include "broker/state/ground/store/ordered.h"

#include <criterion/criterion.h>
#include <stdint.h>
#include <string.h>

static bool before(const void *element, const void *key)
{
    return *(const uint64_t *)element < *(const uint64_t *)key;
}

static void insert(struct ordered *o, uint64_t *element)
{
    ordered_insert(o, ordered_seek(o, before, element), element);
}

static void check_order(const struct ordered *o)
{
    uint64_t last = 0;
    size_t n = 0;
    for (struct ordered_pos pos = ordered_first(); ordered_at(o, pos) != NULL;
         pos = ordered_next(o, pos)) {
        uint64_t *element = ordered_at(o, pos);
        cr_assert_gt(*element, last);
        last = *element;
        n++;
    }
    cr_assert_eq(n, o->count);
}

Test(ordered, an_empty_set_has_no_first_and_no_last)
{
    struct ordered o = {0};
    uint64_t key = 1;
    cr_assert_null(ordered_at(&o, ordered_first()));
    cr_assert_null(ordered_at(&o, ordered_end(&o)));
    cr_assert_null(ordered_at(&o, ordered_seek(&o, before, &key)));
    cr_assert_null(ordered_last(&o));
    ordered_close(&o);
}

Test(ordered, appending_fills_chunks_and_keeps_order)
{
    static uint64_t values[10000];
    struct ordered o = {0};
    for (size_t i = 0; i < 10000; i++) {
        values[i] = i + 1;
        ordered_insert(&o, ordered_end(&o), &values[i]);
    }
    check_order(&o);
    cr_assert_lt(o.chunk_count, 82);
    cr_assert_eq(ordered_last(&o), &values[9999]);
    for (size_t i = 0; i < 10000; i += 77) {
        cr_assert_eq(ordered_nth(&o, i), &values[i]);
    }
    while (o.count > 0) {
        cr_assert_eq(ordered_at(&o, ordered_first()), &values[10000 - o.count]);
        ordered_remove(&o, ordered_first());
    }
    cr_assert_eq(o.chunk_count, 0);
    ordered_close(&o);
}

#define VALUES 3000u

Test(ordered, random_inserts_and_removals_agree_with_a_model)
{
    static uint64_t values[VALUES];
    bool in[VALUES] = {0};
    struct ordered o = {0};
    struct rand rnd;
    rand_seed(&rnd, 42);
    for (size_t i = 0; i < VALUES; i++) {
        values[i] = i + 1;
    }
    for (size_t step = 0; step < 60000; step++) {
        size_t i = rand_below(&rnd, VALUES);
        bool grow = step / 15000 % 2 == 0;
        struct ordered_pos pos = ordered_seek(&o, before, &values[i]);
        cr_assert_eq(ordered_at(&o, pos) == &values[i], in[i]);
        if (!in[i] && (grow || rand_below(&rnd, 10) == 0)) {
            insert(&o, &values[i]);
            in[i] = true;
        } else if (in[i] && (!grow || rand_below(&rnd, 10) == 0)) {
            ordered_remove(&o, pos);
            in[i] = false;
        }
        if (step % 1000 == 0) {
            check_order(&o);
        }
    }
    size_t n = 0;
    for (size_t i = 0; i < VALUES; i++) {
        if (in[i]) {
            cr_assert_eq(ordered_nth(&o, n), &values[i]);
            n++;
        }
    }
    cr_assert_eq(n, o.count);
    ordered_close(&o);
}
