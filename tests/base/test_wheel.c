#include "base/mem.h"
#include "base/rand.h"
#include "base/wheel.h"

#include <criterion/criterion.h>
#include <signal.h>
#include <stdlib.h>

/* ---- a naive model: an array searched from end to end */

struct model_item {
    struct wheel_item item;
    bool in;
};

struct model {
    struct wheel *wheel;
    struct model_item *items;
    size_t n;
    size_t count;
    uint64_t now;
    uint64_t order;
    struct rand rnd;
};

static void model_open(struct model *m, uint64_t seed, size_t n, uint64_t now)
{
    *m = (struct model){.n = n, .now = now};
    m->items = mem_zalloc(n, sizeof *m->items);
    m->wheel = wheel_create(now);
    rand_seed(&m->rnd, seed);
}

static void model_close(struct model *m)
{
    wheel_destroy(m->wheel);
    mem_free(m->items);
}

static struct model_item *model_first(struct model *m)
{
    struct model_item *first = NULL;
    for (size_t i = 0; i < m->n; i++) {
        struct model_item *it = &m->items[i];
        if (it->in && (first == NULL || it->item.due < first->item.due ||
                       (it->item.due == first->item.due &&
                        it->item.order < first->item.order))) {
            first = it;
        }
    }
    return first;
}

static void model_add(struct model *m, struct model_item *it, uint64_t due)
{
    /* Order is unique but not that of adding. */
    uint64_t order = ++m->order ^ 0x55;
    it->in = true;
    m->count++;
    wheel_add(m->wheel, &it->item, due, order);
}

static void model_remove(struct model *m, struct model_item *it)
{
    it->in = false;
    m->count--;
    wheel_remove(m->wheel, &it->item);
}

/* Everything due at `t`, with an addition now and then. */
static void model_pop_all(struct model *m, uint64_t t, unsigned span_bits)
{
    for (;;) {
        struct model_item *want = model_first(m);
        if (want != NULL && want->item.due > t) {
            want = NULL;
        }
        const struct wheel_item *first = wheel_first(m->wheel, t);
        struct wheel_item *got = wheel_pop(m->wheel, t);
        cr_assert_eq(first, got);
        cr_assert_eq(got, want == NULL ? NULL : &want->item);
        if (got == NULL) {
            return;
        }
        want->in = false;
        m->count--;
        if (rand_below(&m->rnd, 4) == 0) {
            uint64_t span = (uint64_t)1 << rand_below(&m->rnd, span_bits);
            uint64_t due = t + rand_below(&m->rnd, span);
            model_add(m, want, due - rand_below(&m->rnd, 3));
        }
    }
}

static void model_step(struct model *m, unsigned span_bits)
{
    struct model_item *it = &m->items[rand_below(&m->rnd, m->n)];
    uint64_t span = (uint64_t)1 << rand_below(&m->rnd, span_bits);
    switch (rand_below(&m->rnd, 8)) {
    case 0:
        m->now += rand_below(&m->rnd, span);
        model_pop_all(m, m->now, span_bits);
        break;
    case 1: {
        const struct model_item *first = model_first(m);
        cr_assert_eq(wheel_next(m->wheel),
                     first == NULL ? UINT64_MAX : first->item.due);
        break;
    }
    case 2: {
        /* far times that meet near ones: the same round number */
        uint64_t due = (m->now / 1000 + rand_below(&m->rnd, 40)) * 1000;
        if (!it->in) {
            model_add(m, it, due);
        }
        break;
    }
    default:
        if (it->in) {
            model_remove(m, it);
        } else {
            model_add(m, it, m->now + rand_below(&m->rnd, span));
        }
    }
    cr_assert_eq(wheel_count(m->wheel), m->count);
}

static void model_run(uint64_t seed, unsigned span_bits, uint64_t start)
{
    struct model m;
    model_open(&m, seed, 60, start);
    for (int step = 0; step < 4000; step++) {
        model_step(&m, span_bits);
    }
    model_close(&m);
}

/* ---- tests */

Test(wheel, an_empty_wheel_has_no_next)
{
    struct wheel *w = wheel_create(5);
    cr_assert_eq(wheel_next(w), UINT64_MAX);
    cr_assert_null(wheel_pop(w, UINT64_MAX));
    cr_assert_eq(wheel_count(w), 0);
    wheel_destroy(w);
}

Test(wheel, an_item_never_comes_early)
{
    static const uint64_t dues[] = {1,     255,   256,     257,        65535,
                                    65536, 65537, 1 << 24, 0x100000001};
    for (size_t i = 0; i < sizeof dues / sizeof dues[0]; i++) {
        struct wheel *w = wheel_create(0);
        struct wheel_item item;
        wheel_add(w, &item, dues[i], 1);
        cr_assert_null(wheel_pop(w, dues[i] - 1));
        cr_assert_eq(wheel_next(w), dues[i]);
        cr_assert_null(wheel_pop(w, dues[i] - 1));
        cr_assert_eq(wheel_pop(w, dues[i]), &item);
        cr_assert_eq(wheel_count(w), 0);
        wheel_destroy(w);
    }
}

Test(wheel, a_time_in_the_past_comes_up_at_once)
{
    struct wheel *w = wheel_create(1000);
    struct wheel_item item;
    wheel_add(w, &item, 10, 1);
    cr_assert_eq(wheel_next(w), 10);
    cr_assert_eq(wheel_pop(w, 1000), &item);
    wheel_destroy(w);
}

Test(wheel, an_earlier_item_added_after_next_comes_first)
{
    struct wheel *w = wheel_create(0);
    struct wheel_item late;
    struct wheel_item early;
    wheel_add(w, &late, 1000000, 1);
    cr_assert_eq(wheel_next(w), 1000000);
    wheel_add(w, &early, 500, 2);
    cr_assert_eq(wheel_next(w), 500);
    cr_assert_null(wheel_pop(w, 499));
    cr_assert_eq(wheel_pop(w, 2000000), &early);
    cr_assert_eq(wheel_pop(w, 2000000), &late);
    wheel_destroy(w);
}

/* One was added long before and cascades, the others from near. */
Test(wheel, equal_times_come_by_order_however_they_got_there)
{
    struct wheel *w = wheel_create(0);
    struct wheel_item item[4];
    wheel_add(w, &item[0], 70000, 9);
    wheel_add(w, &item[1], 70000, 3);
    cr_assert_null(wheel_pop(w, 69990));
    wheel_add(w, &item[2], 70000, 5);
    cr_assert_eq(wheel_next(w), 70000);
    wheel_add(w, &item[3], 70000, 1);
    cr_assert_eq(wheel_pop(w, 70000), &item[3]);
    cr_assert_eq(wheel_pop(w, 70000), &item[1]);
    wheel_add(w, &item[1], 70000, 2);
    cr_assert_eq(wheel_pop(w, 70000), &item[1]);
    cr_assert_eq(wheel_pop(w, 70000), &item[2]);
    cr_assert_eq(wheel_pop(w, 70000), &item[0]);
    cr_assert_null(wheel_pop(w, 70000));
    wheel_destroy(w);
}

Test(wheel, an_item_can_be_removed_at_any_stage)
{
    struct wheel *w = wheel_create(0);
    struct wheel_item item[3];
    wheel_add(w, &item[0], 300, 1);
    wheel_add(w, &item[1], 300, 2);
    wheel_add(w, &item[2], 300, 3);
    wheel_remove(w, &item[0]); /* in its slot */
    cr_assert_eq(wheel_next(w), 300);
    cr_assert_eq(wheel_pop(w, 300), &item[1]);
    wheel_remove(w, &item[2]); /* ready */
    cr_assert_null(wheel_pop(w, 300));
    cr_assert_eq(wheel_next(w), UINT64_MAX);
    wheel_destroy(w);
}

Test(wheel, removing_what_is_not_there_is_a_mistake, .signal = SIGABRT)
{
    struct wheel *w = wheel_create(0);
    struct wheel_item item[2];
    wheel_add(w, &item[0], 300, 1);
    wheel_add(w, &item[1], 300, 2);
    wheel_remove(w, &item[0]);
    wheel_remove(w, &item[0]);
}

Test(wheel, the_end_of_time_has_its_place)
{
    struct wheel *w = wheel_create(1);
    struct wheel_item item[2];
    wheel_add(w, &item[0], UINT64_MAX, 1);
    wheel_add(w, &item[1], UINT64_MAX - 1, 2);
    cr_assert_eq(wheel_next(w), UINT64_MAX - 1);
    cr_assert_eq(wheel_pop(w, UINT64_MAX), &item[1]);
    cr_assert_eq(wheel_pop(w, UINT64_MAX), &item[0]);
    wheel_add(w, &item[0], 3, 1);
    cr_assert_eq(wheel_pop(w, 4), &item[0]);
    wheel_destroy(w);
}

static bool tally(void *ctx, struct wheel_item *item)
{
    uint64_t *sum = ctx;
    *sum += item->order;
    return item->order != 4;
}

Test(wheel, foreach_visits_slots_and_ready_items)
{
    struct wheel *w = wheel_create(100);
    struct wheel_item item[3];
    wheel_add(w, &item[0], 50, 1);
    wheel_add(w, &item[1], 200, 2);
    wheel_add(w, &item[2], 1 << 30, 3);
    uint64_t sum = 0;
    wheel_foreach(w, tally, &sum);
    cr_assert_eq(sum, 6);
    wheel_remove(w, &item[0]);
    wheel_add(w, &item[0], 50, 4);
    sum = 0;
    wheel_foreach(w, tally, &sum);
    cr_assert_eq(sum, 4);
    wheel_destroy(w);
}

Test(wheel, near_times_agree_with_a_sorted_array)
{
    for (uint64_t seed = 0; seed < 25; seed++) {
        model_run(seed, 10, 0);
    }
}

Test(wheel, far_times_agree_with_a_sorted_array)
{
    for (uint64_t seed = 100; seed < 125; seed++) {
        model_run(seed, 40, 1769860800123);
    }
}

Test(wheel, times_around_a_boundary_agree_with_a_sorted_array)
{
    for (uint64_t seed = 200; seed < 225; seed++) {
        model_run(seed, 18, ((uint64_t)1 << 40) - 3000);
    }
}
