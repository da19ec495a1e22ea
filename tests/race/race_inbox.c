/* Several producers and one consumer on an inbox, in each way in which an owner
 * can sleep: nothing is lost, each producer's items stay in order, and a post
 * that happened after another through a third thread stays behind it. */
#include "base/inbox.h"
#include "base/mem.h"
#include "base/thread.h"

#include <event2/event.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#define PRODUCERS 4u
#define ITEMS     20000u
#define CHAIN_MAX 3u

struct message {
    struct inbox_item item;
    unsigned producer;
    uint64_t number;
    uint64_t seen; /* neighbour's items known to be posted before this one */
};

/* By producer: how many items it has posted for certain. */
static _Atomic uint64_t posts_done[PRODUCERS];

struct consumer {
    struct inbox *in;
    struct event_base *base;
    uint64_t next[PRODUCERS];
    uint64_t total;
};

struct producer {
    struct inbox *in;
    unsigned number;
};

static void check(int ok, const char *what)
{
    if (!ok) {
        (void)fprintf(stderr, "race_inbox: %s\n", what);
        abort();
    }
}

static void check_causality(const struct consumer *c, const struct message *m)
{
    unsigned neighbour = (m->producer + 1) % PRODUCERS;
    check(c->next[neighbour] >= m->seen, "overtook a post that it had seen");
}

static void receive(void *ctx, struct inbox_item *item)
{
    struct consumer *c = ctx;
    struct message *m = (struct message *)(void *)item;
    check(m->number == c->next[m->producer], "lost or out of order");
    check_causality(c, m);
    c->next[m->producer]++;
    c->total++;
    mem_free(m);
    if (c->base != NULL && c->total == (uint64_t)PRODUCERS * ITEMS) {
        event_base_loopbreak(c->base);
    }
}

static struct message *make(const struct producer *p, uint64_t number)
{
    struct message *m = mem_zalloc(1, sizeof *m);
    m->producer = p->number;
    m->number = number;
    unsigned neighbour = (p->number + 1) % PRODUCERS;
    m->seen = atomic_load(&posts_done[neighbour]);
    return m;
}

static void produce(void *arg)
{
    const struct producer *p = arg;
    uint64_t number = 0;
    while (number < ITEMS) {
        struct message *first = make(p, number++);
        struct message *last = first;
        for (unsigned i = 1; i < 1 + number % CHAIN_MAX && number < ITEMS;
             i++) {
            struct message *m = make(p, number++);
            last->item.next = &m->item;
            last = m;
        }
        inbox_post_chain(p->in, &first->item, &last->item);
        atomic_store(&posts_done[p->number], number);
    }
}

/* An owner that drains by itself and announces its sleep. */
static void consume_by_turns(struct consumer *c)
{
    while (c->total < (uint64_t)PRODUCERS * ITEMS) {
        (void)inbox_drain(c->in);
        if (c->total == (uint64_t)PRODUCERS * ITEMS) {
            break;
        }
        int how = inbox_sleep(c->in) ? EVLOOP_ONCE : EVLOOP_NONBLOCK;
        check(event_base_loop(c->base, how) == 0, "event loop");
        inbox_awake(c->in);
    }
}

static void consume_by_dispatch(struct consumer *c)
{
    check(event_base_dispatch(c->base) == 0, "event loop");
}

static void consume_by_wait(struct consumer *c)
{
    while (c->total < (uint64_t)PRODUCERS * ITEMS) {
        (void)inbox_wait(c->in, c->total % 2 == 0 ? -1 : 1);
    }
}

static void run(void (*consume)(struct consumer *c), int with_base)
{
    struct consumer c = {0};
    c.base = with_base ? event_base_new() : NULL;
    c.in = inbox_create(c.base, receive, &c);
    struct producer p[PRODUCERS];
    struct thread *threads[PRODUCERS];
    for (unsigned i = 0; i < PRODUCERS; i++) {
        atomic_store(&posts_done[i], 0);
    }
    for (unsigned i = 0; i < PRODUCERS; i++) {
        p[i] = (struct producer){.in = c.in, .number = i};
        threads[i] = thread_start("producer", produce, &p[i]);
    }
    consume(&c);
    for (unsigned i = 0; i < PRODUCERS; i++) {
        thread_join(threads[i]);
        check(c.next[i] == ITEMS, "lost");
    }
    inbox_destroy(c.in);
    if (c.base != NULL) {
        event_base_free(c.base);
    }
}

int main(void)
{
    run(consume_by_turns, 1);
    run(consume_by_dispatch, 1);
    run(consume_by_wait, 0);
    return 0;
}
