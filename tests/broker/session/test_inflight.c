#include "base/rand.h"
#include "broker/session/containers/inflight.h"

#include <criterion/criterion.h>
#include <string.h>

Test(inflight, an_empty_table_has_nothing)
{
    struct inflight t = {0};
    cr_assert_null(inflight_find(&t, 1));
    uint32_t cursor = 0;
    cr_assert_null(inflight_next(&t, &cursor));
    inflight_close(&t);
}

Test(inflight, it_agrees_with_a_plain_array_whatever_happens)
{
    static uint8_t model[65536];
    struct inflight t = {0};
    struct rand r;
    rand_seed(&r, 42);
    uint32_t count = 0;
    for (uint32_t i = 0; i < 200000; i++) {
        /* few ids, so that chains collide and wrap */
        uint16_t id = (uint16_t)(1 + rand_below(&r, 40) * 1637 % 65535);
        struct inflight_entry *e = inflight_find(&t, id);
        cr_assert_eq(e != NULL, model[id] != 0);
        if (e == NULL) {
            e = inflight_add(&t, id);
            cr_assert_eq(e->state, 0);
            model[id] = (uint8_t)(1 + i % 200);
            e->state = model[id];
            count++;
        } else {
            cr_assert_eq(e->state, model[id]);
            inflight_remove(&t, e);
            model[id] = 0;
            count--;
        }
        cr_assert_eq(t.count, count);
    }
    uint32_t cursor = 0;
    struct inflight_entry *e = NULL;
    uint32_t seen = 0;
    while ((e = inflight_next(&t, &cursor)) != NULL) {
        cr_assert_eq(e->state, model[e->id]);
        seen++;
    }
    cr_assert_eq(seen, count);
    inflight_close(&t);
}

Test(inflight, it_holds_every_id_there_is)
{
    struct inflight t = {0};
    for (uint32_t id = 1; id <= 65535; id++) {
        inflight_add(&t, (uint16_t)id)->seq = id;
    }
    for (uint32_t id = 1; id <= 65535; id++) {
        cr_assert_eq(inflight_find(&t, (uint16_t)id)->seq, id);
    }
    inflight_close(&t);
}

Test(inflight, an_emptied_table_keeps_little_memory)
{
    struct inflight t = {0};
    for (int burst = 0; burst < 2; burst++) {
        for (uint16_t id = 1; id <= 1024; id++) {
            (void)inflight_add(&t, id);
        }
        for (uint16_t id = 1; id <= 1024; id++) {
            inflight_remove(&t, inflight_find(&t, id));
        }
        cr_assert_leq(t.cap * sizeof *t.slots, 1024);
    }
    inflight_close(&t);
}

/* Returns the table's capacity after the first of `count` entries. */
static uint32_t burst(struct inflight *t, uint16_t count)
{
    (void)inflight_add(t, 1);
    uint32_t first_cap = t->cap;
    for (uint16_t id = 2; id <= count; id++) {
        (void)inflight_add(t, id);
    }
    for (uint16_t id = 1; id <= count; id++) {
        inflight_remove(t, inflight_find(t, id));
    }
    return first_cap;
}

Test(inflight, the_next_burst_starts_with_the_size_of_the_last)
{
    struct inflight t = {0};
    cr_assert_eq(burst(&t, 300), 8);
    cr_assert_eq(burst(&t, 300), 512);
    cr_assert_eq(burst(&t, 1), 256);
    cr_assert_eq(burst(&t, 1), 128);
    cr_assert_eq(burst(&t, 1), 64);
    cr_assert_eq(t.cap, 64);
    inflight_close(&t);
}
