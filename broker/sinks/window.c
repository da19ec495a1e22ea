/* Where the messages of a sink's window wait. */
#include "base/mem.h"
#include "broker/sinks/window_private.h"

#include <assert.h>

_Static_assert(SINK_BATCH_MAX <= 1U << DOUBLINGS_MAX, "a batch can fill");
_Static_assert(SINK_RETRY_AFTER_MAX_MS <= 1U << (SINK_LEVELS - 2),
               "each back-off has a level");

void sink_window_init(struct sink_window *w)
{
    memset(w, 0, sizeof *w);
    list_init(&w->all);
    list_init(&w->fresh);
    list_init(&w->leaving);
    for (size_t i = 0; i < SINK_LEVELS; i++) {
        list_init(&w->retries[i]);
    }
    memset(w->doublings, DOUBLINGS_MAX, sizeof w->doublings);
    w->next_expiry_ms = UINT64_MAX;
    w->throttles_due_ms = UINT64_MAX;
}

void sink_window_limit(struct sink_window *w, uint64_t interval_ns,
                       uint32_t max_inflight, uint64_t now_ms)
{
    w->max_inflight = max_inflight;
    sink_rate_set(&w->rate, interval_ns, now_ms);
}

/* ---- the places of a message */

static void lift(struct sink_window *w, struct sink_slot *s)
{
    assert(s->flight == NULL);
    list_remove(&s->link);
    if (s->place == FOLLOWER) {
        s->blocked->count--;
        s->blocked->bytes -= s->bytes;
        s->blocked = NULL;
    }
    if (s->place == RETRY || s->place == FOLLOWER) {
        w->held--;
        w->held_bytes -= s->bytes;
    }
    s->place = FRESH;
}

static void hold(struct sink_window *w, struct sink_slot *s, enum place place,
                 struct list *list)
{
    lift(w, s);
    s->place = place;
    list_push_back(list, &s->link);
    w->held++;
    w->held_bytes += s->bytes;
}

void sink_slot_refresh(struct sink_window *w, struct sink_slot *s,
                       struct list *position)
{
    lift(w, s);
    list_push_front(position, &s->link);
}

/* The queued messages from `s` on now follow a failed one. */
static void add_followers(struct sink_window *w, struct blocked_key *k,
                          struct sink_slot *s)
{
    for (; s != NULL && s->place == QUEUED; s = s->successor) {
        hold(w, s, FOLLOWER, &k->followers);
        s->blocked = k;
        k->count++;
        k->bytes += s->bytes;
    }
}

void sink_slot_follow(struct sink_window *w, struct sink_slot *s)
{
    lift(w, s);
    s->place = QUEUED;
    if (s->predecessor->blocked != NULL) {
        add_followers(w, s->predecessor->blocked, s);
    }
}

static void block_key(struct sink_window *w, struct sink_slot *s,
                      uint64_t now_ms)
{
    struct blocked_key *k = mem_zalloc(1, sizeof *k);
    k->blocker = s;
    k->since_ms = now_ms;
    list_init(&k->followers);
    s->blocked = k;
    (void)u64map_put(&w->blocked, s->key, k);
    add_followers(w, k, s->successor);
}

/* The followers are older than any fresh message with their key. */
static void unblock_key(struct sink_window *w, struct blocked_key *k)
{
    while (!list_empty(&k->followers)) {
        sink_slot_refresh(w, slot_of(k->followers.prev), &w->fresh);
    }
    (void)u64map_remove(&w->blocked, k->blocker->key);
    u64map_shrink(&w->blocked);
    mem_free(k);
}

static void join_key(struct sink_window *w, struct sink_slot *s)
{
    s->predecessor = u64map_put(&w->newest, s->key, s);
    if (s->predecessor != NULL) {
        s->predecessor->successor = s;
    }
}

static void leave_key(struct sink_window *w, const struct sink_slot *s)
{
    struct sink_slot *before = s->predecessor;
    struct sink_slot *after = s->successor;
    if (before != NULL) {
        before->successor = after;
    }
    if (after != NULL) {
        after->predecessor = before;
        if (after->place == QUEUED &&
            (before == NULL || before->blocked != NULL)) {
            sink_slot_refresh(w, after, &w->fresh);
        }
    } else if (before != NULL) {
        (void)u64map_put(&w->newest, s->key, before);
    } else {
        (void)u64map_remove(&w->newest, s->key);
    }
}

void sink_slot_release(struct sink_window *w, struct sink_slot *s)
{
    lift(w, s);
    if (s->blocked != NULL) {
        unblock_key(w, s->blocked);
    }
    if (w->options.ordered) {
        leave_key(w, s);
    }
    list_remove(&s->in_window);
    w->count--;
    w->bytes -= s->bytes;
    w->released++;
    w->released_bytes += s->bytes;
    message_unref(s->item.message);
    mem_free(s);
}

/* A side lane sends no more until its last message has left the head. */
static bool must_spill(const struct sink_window *w, const struct sink_slot *s)
{
    return w->hold_limit.may_move && !w->options.ordered &&
           (s->item.attempt != 0 || w->hold_limit.has_key_lanes ||
            is_crowded(w));
}

void sink_slot_hold(struct sink_window *w, struct sink_slot *s,
                    struct list *list, uint32_t delay_ms, uint64_t now_ms)
{
    lift(w, s);
    if (must_spill(w, s)) {
        w->spills = mem_grow(w->spills, &w->spill_cap, w->spill_count + 1,
                             sizeof *w->spills);
        w->spills[w->spill_count++] = (struct sink_spill){
            {s->item.entry, delay_ms, (uint16_t)(s->attempts + 1)}, s->bytes};
        sink_slot_release(w, s);
        return;
    }
    if (w->options.ordered && s->blocked == NULL) {
        block_key(w, s, now_ms);
    }
    s->due_ms = now_ms + delay_ms;
    hold(w, s, RETRY, list);
}

void sink_slot_defer(struct sink_window *w, struct sink_slot *s,
                     uint64_t now_ms)
{
    sink_slot_hold(w, s, &w->retries[s->level], delay_of(w, s->level), now_ms);
}

/* ---- following the group */

static void note_expiry(struct sink_window *w, const struct sink_slot *s)
{
    uint64_t expires_ms = s->item.message->expires_ms;
    if (expires_ms != 0) {
        w->next_expiry_ms = min_u64(w->next_expiry_ms, expires_ms);
    }
}

void sink_window_add(struct sink_window *w, const struct sink_item *item)
{
    struct sink_slot *s = mem_alloc(sizeof *s);
    *s = (struct sink_slot){.item = *item,
                            .key = sink_order_key(item->message),
                            .bytes = message_size(item->message)};
    list_push_back(&w->all, &s->in_window);
    list_push_back(&w->fresh, &s->link);
    w->count++;
    w->bytes += s->bytes;
    note_expiry(w, s);
    if (w->options.ordered) {
        join_key(w, s);
    }
    if (item->attempt != 0) {
        /* The last delivery counts as one since its failure. */
        s->failed_serial = w->delivered_serial - w->healthy;
        s->attempts = (uint16_t)(item->attempt - 1);
        s->item.failures = s->attempts;
    }
    if (item->attempt != 0 && s->predecessor == NULL) {
        if (w->options.ordered) {
            block_key(w, s, 0);
        }
        hold(w, s, RETRY, &w->retries[0]);
    }
}

static void forget(struct sink_window *w, struct sink_slot *s)
{
    if (s->flight != NULL) {
        s->is_gone = true;
    } else {
        sink_slot_release(w, s);
    }
}

void sink_window_prune(struct sink_window *w, uint64_t first_entry,
                       uint64_t now_ms)
{
    bool some_expire = w->next_expiry_ms <= now_ms;
    w->cluster_ms = now_ms;
    w->next_expiry_ms = some_expire ? UINT64_MAX : w->next_expiry_ms;
    LIST_FOREACH_SAFE (it, &w->all) {
        struct sink_slot *s = container_of(it, struct sink_slot, in_window);
        uint64_t expires_ms = s->item.message->expires_ms;
        if (s->is_leaving) {
            note_expiry(w, s);
            continue; /* its followers would be sent before it */
        }
        if (s->item.entry < first_entry ||
            (expires_ms != 0 && expires_ms <= now_ms)) {
            forget(w, s);
        } else if (some_expire) {
            note_expiry(w, s);
        } else {
            break;
        }
    }
}

void sink_window_retain(struct sink_window *w, const uint64_t *entries,
                        size_t count)
{
    size_t next = 0;
    LIST_FOREACH_SAFE (it, &w->all) {
        struct sink_slot *s = container_of(it, struct sink_slot, in_window);
        while (next < count && entries[next] < s->item.entry) {
            next++;
        }
        if (next == count || entries[next] != s->item.entry) {
            forget(w, s);
        } else if (s->is_leaving) {
            s->is_leaving = false;
            hold(w, s, RETRY, &w->retries[s->level]);
        }
    }
}

void sink_window_close(struct sink_window *w)
{
    assert(w->flights == 0);
    sink_window_retain(w, NULL, 0);
    sink_throttle_close(w);
    u64map_close(&w->newest);
    u64map_close(&w->blocked);
    mem_free(w->spills);
}
