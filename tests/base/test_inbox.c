#include "base/inbox.h"
#include "base/mem.h"
#include "base/thread.h"

#include <criterion/criterion.h>
#include <event2/event.h>
#include <string.h>

#define SEEN_MAX 16

struct receiver {
    struct inbox *in;
    struct event_base *base;
    int seen[SEEN_MAX];
    size_t n;
    int echoes; /* how many items fn posts itself */
    int stop_at;
};

static void post(struct inbox *in, int type)
{
    struct inbox_item *item = mem_zalloc(1, sizeof *item);
    item->type = type;
    inbox_post(in, item);
}

static void receive(void *ctx, struct inbox_item *item)
{
    struct receiver *r = ctx;
    int type = item->type;
    cr_assert_null(item->next);
    mem_free(item);
    cr_assert_lt(r->n, SEEN_MAX);
    r->seen[r->n++] = type;
    if (r->echoes > 0) {
        r->echoes--;
        post(r->in, type + 100);
    }
    if (r->base != NULL && type == r->stop_at) {
        event_base_loopbreak(r->base);
    }
}

static void open_base(struct receiver *r)
{
    r->base = event_base_new();
    r->in = inbox_create(r->base, receive, r);
}

static void close_base(struct receiver *r)
{
    inbox_destroy(r->in);
    event_base_free(r->base);
}

static void assert_seen(const struct receiver *r, size_t n, const int *types)
{
    cr_assert_eq(r->n, n);
    cr_assert_eq(memcmp(r->seen, types, n * sizeof *types), 0);
}

Test(inbox, items_come_in_the_order_of_posting)
{
    struct receiver r = {0};
    r.in = inbox_create(NULL, receive, &r);
    post(r.in, 1);
    post(r.in, 2);
    post(r.in, 3);
    cr_assert(inbox_drain(r.in));
    assert_seen(&r, 3, (int[]){1, 2, 3});
    cr_assert_not(inbox_drain(r.in));
    inbox_destroy(r.in);
}

Test(inbox, a_chain_keeps_its_order_between_single_items)
{
    struct receiver r = {0};
    r.in = inbox_create(NULL, receive, &r);
    struct inbox_item *chain[3];
    for (int i = 0; i < 3; i++) {
        chain[i] = mem_zalloc(1, sizeof *chain[i]);
        chain[i]->type = 10 + i;
    }
    chain[0]->next = chain[1];
    chain[1]->next = chain[2];
    post(r.in, 1);
    inbox_post_chain(r.in, chain[0], chain[2]);
    post(r.in, 2);
    cr_assert(inbox_drain(r.in));
    assert_seen(&r, 5, (int[]){1, 10, 11, 12, 2});
    inbox_destroy(r.in);
}

Test(inbox, what_fn_posts_comes_with_the_next_drain)
{
    struct receiver r = {.echoes = 2};
    r.in = inbox_create(NULL, receive, &r);
    post(r.in, 1);
    post(r.in, 2);
    cr_assert(inbox_drain(r.in));
    assert_seen(&r, 2, (int[]){1, 2});
    cr_assert(inbox_drain(r.in));
    assert_seen(&r, 4, (int[]){1, 2, 101, 102});
    inbox_destroy(r.in);
}

Test(inbox, destroy_hands_over_what_is_left)
{
    struct receiver r = {.echoes = 1};
    r.in = inbox_create(NULL, receive, &r);
    post(r.in, 1);
    inbox_destroy(r.in);
    assert_seen(&r, 2, (int[]){1, 101});
}

Test(inbox, a_loop_that_only_dispatches_is_woken)
{
    struct receiver r = {.stop_at = 101, .echoes = 1};
    open_base(&r);
    post(r.in, 1);
    event_base_dispatch(r.base);
    assert_seen(&r, 2, (int[]){1, 101});
    /* and once more: it counts as asleep again */
    r.stop_at = 7;
    post(r.in, 7);
    event_base_dispatch(r.base);
    cr_assert_eq(r.n, 3);
    close_base(&r);
}

Test(inbox, a_drain_by_hand_does_not_end_the_wake_ups)
{
    struct receiver r = {.stop_at = 2};
    open_base(&r);
    post(r.in, 1);
    cr_assert(inbox_drain(r.in));
    post(r.in, 2);
    event_base_dispatch(r.base);
    assert_seen(&r, 2, (int[]){1, 2});
    close_base(&r);
}

Test(inbox, an_owner_that_is_awake_is_not_woken)
{
    struct receiver r = {0};
    open_base(&r);
    inbox_awake(r.in);
    post(r.in, 1);
    event_base_loop(r.base, EVLOOP_NONBLOCK);
    cr_assert_eq(r.n, 0);
    cr_assert_not(inbox_sleep(r.in));
    cr_assert(inbox_drain(r.in));
    cr_assert(inbox_sleep(r.in));
    post(r.in, 2);
    event_base_loop(r.base, EVLOOP_ONCE);
    inbox_awake(r.in);
    cr_assert_eq(r.n, 1, "it is woken, and drains by itself");
    cr_assert(inbox_drain(r.in));
    assert_seen(&r, 2, (int[]){1, 2});
    close_base(&r);
}

Test(inbox, waiting_ends_with_the_time)
{
    struct receiver r = {0};
    r.in = inbox_create(NULL, receive, &r);
    cr_assert_not(inbox_wait(r.in, 0));
    cr_assert_not(inbox_wait(r.in, 2));
    post(r.in, 1);
    cr_assert(inbox_wait(r.in, 0));
    cr_assert_not(inbox_wait(r.in, 0));
    cr_assert_eq(r.n, 1);
    inbox_destroy(r.in);
}

static void post_from_thread(void *arg)
{
    post(arg, 5);
}

Test(inbox, waiting_ends_with_a_post_of_another_thread)
{
    struct receiver r = {0};
    r.in = inbox_create(NULL, receive, &r);
    for (size_t i = 1; i <= 8; i++) {
        struct thread *t = thread_start("post", post_from_thread, r.in);
        cr_assert(inbox_wait(r.in, -1));
        thread_join(t);
        cr_assert_eq(r.n, i);
    }
    inbox_destroy(r.in);
}

Test(inbox, what_takes_too_long_waits_for_the_next_drain)
{
    struct receiver r = {0};
    open_base(&r);
    inbox_awake(r.in);
    for (int i = 1; i <= 3; i++) {
        post(r.in, i);
    }
    cr_assert(inbox_drain_some(r.in, 0));
    cr_assert_eq(r.n, 1);
    cr_assert(inbox_is_behind(r.in));
    post(r.in, 4);
    cr_assert_not(inbox_sleep(r.in), "something is left");
    while (inbox_drain_some(r.in, 0)) {
    }
    cr_assert_not(inbox_is_behind(r.in));
    assert_seen(&r, 4, (const int[]){1, 2, 3, 4});
    cr_assert(inbox_sleep(r.in));
    close_base(&r);
}
