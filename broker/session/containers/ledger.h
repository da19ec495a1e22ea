/* Accounts for the memory that one worker holds for its subscribers: output
 * buffers, queue slots, and the messages that they refer to. A message counts
 * once per worker, however many subscribers wait for it.
 *
 * Each worker adds its share to one total for the process, in steps of
 * LEDGER_SYNC_BYTES and at the end of each event-loop iteration. Limits apply
 * to that total. All sizes are bytes. Owner: the worker. */
#ifndef BROKER_SESSION_CONTAINERS_LEDGER_H
#define BROKER_SESSION_CONTAINERS_LEDGER_H

#include "base/hashmap.h"
#include "broker/mqtt/message.h"

#define LEDGER_SYNC_BYTES  (256u << 10)
#define LEDGER_SMALL_BYTES 1024u
/* What the allocator and the ledger's own table add to each message. */
#define LEDGER_MESSAGE_OVERHEAD ((size_t)48)

/* Zero-initialized, it is empty and has no limit. */
struct ledger {
    size_t bytes;  /* held by this worker */
    size_t synced; /* the part of `bytes` that the total includes */
    size_t total;  /* of all workers, as of the last sync */
    size_t limit;  /* for the total; 0: none */
    /* The total is above half of the limit: keep output buffers short. */
    bool pressure;
    struct u64map holders; /* message address -> number of holds */
};

/* Updates `total` and `pressure`. */
void ledger_sync(struct ledger *l);

static inline void ledger_add(struct ledger *l, size_t bytes)
{
    l->bytes += bytes;
    if (l->bytes > l->synced + LEDGER_SYNC_BYTES) {
        ledger_sync(l);
    }
}

static inline void ledger_subtract(struct ledger *l, size_t bytes)
{
    l->bytes -= bytes;
}

static inline size_t ledger_cost(const struct message *m)
{
    return message_size(m) + LEDGER_MESSAGE_OVERHEAD;
}

/* These only count; the caller keeps its own reference in between. */
void ledger_hold(struct ledger *l, const struct message *m);
void ledger_release(struct ledger *l, const struct message *m);

/* The same for a message that rarely has another holder, such as one in flight
 * to the member of a group. A small one skips the table and may count twice. */
static inline void ledger_hold_sole(struct ledger *l, const struct message *m)
{
    if (message_size(m) > LEDGER_SMALL_BYTES) {
        ledger_hold(l, m);
    } else {
        ledger_add(l, ledger_cost(m));
    }
}

static inline void ledger_release_sole(struct ledger *l,
                                       const struct message *m)
{
    if (message_size(m) > LEDGER_SMALL_BYTES) {
        ledger_release(l, m);
    } else {
        ledger_subtract(l, ledger_cost(m));
    }
}

/* True if the total is above `bytes`, and this worker holds at least the
 * average of the `workers`. One worker always does. */
bool ledger_exceeds(const struct ledger *l, size_t bytes, unsigned workers);

/* Everything has been released. */
void ledger_close(struct ledger *l);

#endif
