/* Finds the messages of one window that the client has skipped: it has
 * acknowledged SEND_ORDER_PASSES messages that were sent later. Some clients
 * never acknowledge a message whose handler has failed, and such messages would
 * fill the window.
 *
 * Entries of the in-flight table move, so packet ids link them. Each counts the
 * acknowledged messages between itself and the next one. The sum of these
 * counts has passed the oldest entry, so each operation takes constant time.
 * Private to broker/session. Owner: the session's worker. */
#ifndef BROKER_SESSION_CONTAINERS_SEND_ORDER_H
#define BROKER_SESSION_CONTAINERS_SEND_ORDER_H

#include "broker/session/containers/inflight.h"

#include <assert.h>

#define SEND_ORDER_PASSES      20U
#define SEND_ORDER_SKIPPED_MAX 1024U /* further ones stay in the window */

/* Consecutive ids that are acknowledged in order need no search for a
 * neighbour: the newest entry already links to the next id, and the oldest
 * entry's link to an older one is never read. */
struct send_chain {
    uint16_t oldest, newest; /* packet ids; 0: it is empty */
};

/* Zero-initialized, it is empty. */
struct send_order {
    struct send_chain awaited, skipped;
    uint32_t passes; /* of all awaited entries */
    uint16_t skipped_count;
};

static inline struct inflight_entry *send_chain_entry(const struct inflight *t,
                                                      uint16_t id)
{
    struct inflight_entry *e = inflight_find(t, id);
    assert(e != NULL);
    return e;
}

static inline __attribute__((always_inline)) void
send_chain_append(struct send_chain *chain, const struct inflight *t,
                  struct inflight_entry *e)
{
    e->older = chain->newest;
    e->newer = (uint16_t)(e->id + 1);
    if (e->older == 0) {
        chain->oldest = e->id;
    } else if (e->id != e->older + 1) {
        send_chain_entry(t, e->older)->newer = e->id;
    }
    chain->newest = e->id;
}

/* Returns the entry before `e`, or NULL. */
static inline __attribute__((always_inline)) struct inflight_entry *
send_chain_remove(struct send_chain *chain, const struct inflight *t,
                  const struct inflight_entry *e)
{
    if (e->id == chain->oldest) {
        if (e->id == chain->newest) {
            *chain = (struct send_chain){0};
        } else {
            chain->oldest = e->newer;
        }
        return NULL;
    }
    struct inflight_entry *older = send_chain_entry(t, e->older);
    if (e->id == chain->newest) {
        chain->newest = older->id;
        older->newer = (uint16_t)(older->id + 1);
    } else {
        send_chain_entry(t, e->newer)->older = older->id;
        older->newer = e->newer;
    }
    return older;
}

/* `e` is a new entry of `t`. */
static inline __attribute__((always_inline)) void
send_order_add(struct send_order *o, const struct inflight *t,
               struct inflight_entry *e)
{
    e->awaited = true;
    send_chain_append(&o->awaited, t, e);
}

/* Call before `e` leaves `t`. It need not have been added. */
static inline __attribute__((always_inline)) void
send_order_remove(struct send_order *o, const struct inflight *t,
                  struct inflight_entry *e, bool acked)
{
    if (e->awaited) {
        e->awaited = false;
        struct inflight_entry *older = send_chain_remove(&o->awaited, t, e);
        if (older != NULL) {
            older->passes += e->passes + acked;
            o->passes += acked;
        } else {
            o->passes -= e->passes;
        }
    } else if (e->skipped) {
        e->skipped = false;
        (void)send_chain_remove(&o->skipped, t, e);
        o->skipped_count--;
    }
}

/* Removes and returns the oldest awaited entry if enough acknowledgements have
 * passed it, and send_order_skip() has room for it. Otherwise NULL. */
static inline __attribute__((always_inline)) struct inflight_entry *
send_order_pop_passed(struct send_order *o, const struct inflight *t)
{
    if (o->passes < SEND_ORDER_PASSES ||
        o->skipped_count == SEND_ORDER_SKIPPED_MAX) {
        return NULL;
    }
    struct inflight_entry *e = send_chain_entry(t, o->awaited.oldest);
    send_order_remove(o, t, e, false);
    return e;
}

/* Counts that entry as skipped. `now_ms` is any monotonic clock. */
static inline void send_order_skip(struct send_order *o,
                                   const struct inflight *t,
                                   struct inflight_entry *e, uint64_t now_ms)
{
    assert(!e->awaited && !e->skipped);
    e->skipped = true;
    e->skipped_s = (uint32_t)((now_ms + 999) / 1000);
    send_chain_append(&o->skipped, t, e);
    o->skipped_count++;
}

/* For how long the oldest skipped entry has been so, less up to a second. 0 if
 * there is none. */
static inline uint64_t send_order_skipped_ms(const struct send_order *o,
                                             const struct inflight *t,
                                             uint64_t now_ms)
{
    if (o->skipped_count == 0) {
        return 0;
    }
    uint64_t since_ms =
        send_chain_entry(t, o->skipped.oldest)->skipped_s * UINT64_C(1000);
    return now_ms > since_ms ? now_ms - since_ms : 0;
}

#endif
