#include "broker/session/containers/notices.h"

#include "base/mem.h"

#include <assert.h>

struct entry {
    struct lag_notice notice;
    uint64_t until_ms;
    struct entry *next_removed;
};

void notices_put(struct notices *all, const struct lag_notice *notice,
                 uint64_t until_ms)
{
    assert(notice->publisher != 0 && notice->subscriber != 0);
    struct entry *e = u64map_get(&all->by_publisher, notice->publisher);
    if (e == NULL) {
        e = mem_alloc(sizeof(*e));
        (void)u64map_put(&all->by_publisher, notice->publisher, e);
    }
    *e = (struct entry){.notice = *notice, .until_ms = until_ms};
}

const struct lag_notice *notices_find(const struct notices *all,
                                      uint64_t publisher, uint64_t now_ms)
{
    const struct entry *e = u64map_get(&all->by_publisher, publisher);
    return e != NULL && now_ms < e->until_ms ? &e->notice : NULL;
}

/* Removes the entries that name `subscriber`, or have expired at `now_ms`. */
static void remove_some(struct notices *all, uint64_t subscriber,
                        uint64_t now_ms)
{
    struct entry *removed = NULL;
    struct entry *e = NULL;
    size_t cursor = 0;
    uint64_t publisher = 0;
    while ((e = u64map_next(&all->by_publisher, &cursor, &publisher)) != NULL) {
        if (e->notice.subscriber == subscriber || e->until_ms <= now_ms) {
            e->next_removed = removed;
            removed = e;
        }
    }
    while ((e = removed) != NULL) {
        removed = e->next_removed;
        (void)u64map_remove(&all->by_publisher, e->notice.publisher);
        mem_free(e);
    }
    u64map_shrink(&all->by_publisher);
}

void notices_withdraw(struct notices *all, uint64_t subscriber)
{
    remove_some(all, subscriber, 0);
}

void notices_expire(struct notices *all, uint64_t now_ms)
{
    remove_some(all, 0, now_ms);
}

void notices_close(struct notices *all)
{
    notices_expire(all, UINT64_MAX);
    u64map_close(&all->by_publisher);
}
