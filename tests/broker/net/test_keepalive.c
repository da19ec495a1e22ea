#include "broker/net/keepalive.h"

#include "base/mem.h"
#include "base/rand.h"

#include <criterion/criterion.h>

struct item {
    struct keepalive_item alive;
    uint64_t due;
    unsigned visits;
};

static struct keepalive k;
static uint64_t now;

static void setup(void)
{
    now = 1000;
    keepalive_init(&k, now);
}

TestSuite(keepalive, .init = setup);

static void visit(void *ctx, struct keepalive_item *alive)
{
    struct item *i = container_of(alive, struct item, alive);
    i->visits++;
}

static struct item *item_in(uint64_t seconds)
{
    struct item *i = mem_zalloc(1, sizeof *i);
    keepalive_item_init(&i->alive);
    i->due = now + seconds;
    keepalive_set(&k, &i->alive, seconds);
    return i;
}

Test(keepalive, an_item_comes_up_when_its_second_has_come)
{
    struct item *i = item_in(5);
    keepalive_advance(&k, now + 4, visit, NULL);
    cr_assert_eq(i->visits, 0);
    keepalive_advance(&k, now + 5, visit, NULL);
    cr_assert_eq(i->visits, 1);
    keepalive_advance(&k, now + 500, visit, NULL);
    cr_assert_eq(i->visits, 1); /* once: it is out of the wheel */
    mem_free(i);
}

Test(keepalive, nothing_comes_up_in_the_second_it_was_set)
{
    struct item *i = item_in(0);
    keepalive_advance(&k, now, visit, NULL);
    cr_assert_eq(i->visits, 0);
    keepalive_advance(&k, now + 1, visit, NULL);
    cr_assert_eq(i->visits, 1);
    mem_free(i);
}

Test(keepalive, setting_again_moves_and_removing_forgets)
{
    struct item *a = item_in(3);
    struct item *b = item_in(3);
    keepalive_set(&k, &a->alive, 9);
    keepalive_remove(&b->alive);
    keepalive_advance(&k, now + 8, visit, NULL);
    cr_assert_eq(a->visits, 0);
    keepalive_advance(&k, now + 9, visit, NULL);
    cr_assert_eq(a->visits, 1);
    cr_assert_eq(b->visits, 0);
    mem_free(a);
    mem_free(b);
}

Test(keepalive, what_is_too_far_away_comes_up_early)
{
    struct item *i = item_in(100000);
    keepalive_advance(&k, now + KEEPALIVE_SLOTS, visit, NULL);
    cr_assert_eq(i->visits, 1);
    mem_free(i);
}

static void visit_and_set(void *ctx, struct keepalive_item *alive)
{
    struct item *i = container_of(alive, struct item, alive);
    i->visits++;
    keepalive_set(&k, alive, 1);
}

Test(keepalive, a_visitor_may_put_back_what_it_was_given)
{
    struct item *i = item_in(1);
    keepalive_advance(&k, now + 10, visit_and_set, NULL);
    cr_assert_eq(i->visits, 10);
    keepalive_foreach(&k, visit, NULL);
    cr_assert_eq(i->visits, 11);
    mem_free(i);
}

Test(keepalive, a_long_sleep_visits_everything_once)
{
    struct item *items[100];
    for (unsigned i = 0; i < 100; i++) {
        items[i] = item_in(i + 1);
    }
    keepalive_advance(&k, now + 1000000, visit, NULL);
    for (unsigned i = 0; i < 100; i++) {
        cr_assert_eq(items[i]->visits, 1);
        mem_free(items[i]);
    }
    /* and the wheel goes on from there */
    now += 1000000;
    struct item *later = item_in(2);
    keepalive_advance(&k, now + 2, visit, NULL);
    cr_assert_eq(later->visits, 1);
    mem_free(later);
}
