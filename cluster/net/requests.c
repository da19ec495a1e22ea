#include "cluster/net/requests.h"

#include "base/hashmap.h"
#include "base/list.h"
#include "base/mem.h"

#include <assert.h>

struct request {
    struct list link;
    uint64_t number; /* 0: never sent */
    uint64_t node;
    uint64_t cookie;
    uint64_t deadline_ms;
};

struct requests {
    requests_done_fn *done;
    void *ctx;
    struct list waiting;     /* all, oldest first */
    struct u64map by_number; /* those that were sent */
    uint64_t last_number;
    uint64_t next_ms; /* not later than the earliest deadline */
};

struct requests *requests_create(uint64_t seed, requests_done_fn *done,
                                 void *ctx)
{
    struct requests *r = mem_zalloc(1, sizeof *r);
    r->done = done;
    r->ctx = ctx;
    r->last_number = seed >> 1; /* does not overflow */
    r->next_ms = UINT64_MAX;
    list_init(&r->waiting);
    return r;
}

static struct request *request_of(struct list *link)
{
    return container_of(link, struct request, link);
}

static void request_forget(struct requests *r, struct request *q)
{
    list_remove(&q->link);
    if (q->number != 0) {
        (void)u64map_remove(&r->by_number, q->number);
    }
}

static void request_end(struct requests *r, struct request *q, bool ok,
                        struct bytes body)
{
    uint64_t cookie = q->cookie;
    mem_free(q);
    r->done(r->ctx, cookie, ok, body);
}

void requests_destroy(struct requests *r)
{
    if (r == NULL) {
        return;
    }
    while (!list_empty(&r->waiting)) {
        struct request *q = request_of(r->waiting.next);
        request_forget(r, q);
        mem_free(q);
    }
    u64map_close(&r->by_number);
    mem_free(r);
}

uint64_t requests_add(struct requests *r, uint64_t node, uint64_t cookie,
                      uint64_t deadline_ms, bool reachable)
{
    struct request *q = mem_zalloc(1, sizeof *q);
    q->node = node;
    q->cookie = cookie;
    if (reachable && r->by_number.count < REQUESTS_MAX) {
        q->number = ++r->last_number;
        q->deadline_ms = deadline_ms;
        (void)u64map_put(&r->by_number, q->number, q);
    }
    list_push_back(&r->waiting, &q->link);
    r->next_ms = q->deadline_ms < r->next_ms ? q->deadline_ms : r->next_ms;
    return q->number;
}

void requests_answer(struct requests *r, uint64_t node, uint64_t number,
                     struct bytes body)
{
    struct request *q = u64map_get(&r->by_number, number);
    if (q == NULL || q->node != node) {
        return;
    }
    request_forget(r, q);
    request_end(r, q, true, body);
}

/* Takes those out first: `done` may add new ones. */
static void fail_all(struct requests *r, struct list *failed)
{
    while (!list_empty(failed)) {
        struct request *q = request_of(failed->next);
        list_remove(&q->link);
        request_end(r, q, false, (struct bytes){0});
    }
}

void requests_lost(struct requests *r, uint64_t node)
{
    struct list failed;
    list_init(&failed);
    LIST_FOREACH_SAFE (link, &r->waiting) {
        struct request *q = request_of(link);
        if (q->node == node) {
            request_forget(r, q);
            list_push_back(&failed, &q->link);
        }
    }
    fail_all(r, &failed);
}

uint64_t requests_next(const struct requests *r)
{
    return r->next_ms;
}

void requests_expire(struct requests *r, uint64_t now_ms)
{
    if (now_ms < r->next_ms) {
        return;
    }
    struct list failed;
    list_init(&failed);
    r->next_ms = UINT64_MAX;
    LIST_FOREACH_SAFE (link, &r->waiting) {
        struct request *q = request_of(link);
        if (q->deadline_ms <= now_ms) {
            request_forget(r, q);
            list_push_back(&failed, &q->link);
        } else if (q->deadline_ms < r->next_ms) {
            r->next_ms = q->deadline_ms;
        }
    }
    fail_all(r, &failed);
}
