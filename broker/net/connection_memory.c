/* Keeps the input buffers of a worker's connections near input_limit.
 *
 * A connection whose incomplete packet needs a larger buffer than the limit
 * allows is "starved": it is not read until memory is free. The connection that
 * has waited longest may always proceed, so incomplete packets cannot block one
 * another. While any connection is starved, clients that hold a buffer without
 * completing their packet are disconnected.
 *
 * A complete packet is copied for the log, the links and the subscribers. So a
 * large one also waits, even in first place, until the node has room for that.
 * Its session sees the beginning, so that a payment postpones its time-out.
 *
 * Payments may follow such a packet. So if the lack of memory lasts, it is
 * skipped and refused, unless its session objects.
 */
#include "broker/net/connection_private.h"

#include "base/counter.h"

#include <assert.h>

/* Packets up to this size may use half as much again as the limit, so that
 * large ones do not hold them up. */
#define SMALL_PACKET_BYTES (64u << 10)
/* The size of a read when even that is used up: what a paused session leaves
 * unconsumed has to be kept too. */
#define SCARCE_READ_BYTES 4096u
/* A larger packet waits until so many times its size is free below
 * memory_limit. */
#define PACKET_COPIES 4u
#define RECHECK_MS    20u
/* A client is disconnected after these times. A shortage that lasts as long as
 * the first is more than a burst. */
#define STALL_MS 5000u  /* without progress */
#define TURN_MS  30000u /* in first place */

static size_t outer_limit(const struct connections *cs)
{
    return cs->input_limit + cs->input_limit / 2;
}

size_t connection_read_size(const struct connection *c, size_t size)
{
    const struct connections *cs = c->set;
    bool scarce = cs->input_limit != 0 && cs->input_bytes > outer_limit(cs);
    return scarce && size > SCARCE_READ_BYTES ? SCARCE_READ_BYTES : size;
}

size_t connection_growth(const struct connection *c)
{
    const struct connection_kept *k = c->kept;
    if (k->len - k->start < k->cap) {
        return 0;
    }
    assert(k->need > k->cap);
    return k->need - k->cap < k->cap ? k->need - k->cap : k->cap;
}

static struct connection *owner_of(struct list *link)
{
    return container_of(link, struct connection_claim, link)->owner;
}

static bool lacks_headroom(const struct connection *c)
{
    uint32_t need = c->kept->need;
    return need > SMALL_PACKET_BYTES && need > c->set->headroom / PACKET_COPIES;
}

/* `used` is what the buffers take, or have been promised. */
static bool fits(struct connection *c, size_t used)
{
    struct connections *cs = c->set;
    bool small = c->kept->need <= SMALL_PACKET_BYTES;
    if (cs->input_limit == 0) {
        return true;
    }
    if (lacks_headroom(c)) {
        return false;
    }
    return used + connection_growth(c) <=
               (small ? outer_limit(cs) : cs->input_limit) ||
           (!list_empty(&cs->claims) && owner_of(cs->claims.next) == c);
}

/* If the first claim lacks headroom, no other gets its turn. */
static bool is_first_stuck(const struct connections *cs)
{
    if (list_empty(&cs->claims)) {
        return false;
    }
    const struct connection *first = owner_of(cs->claims.next);
    return first->starved && lacks_headroom(first);
}

static bool shortage_lasts(const struct connections *cs)
{
    uint64_t now_ms = cs->host->now_ms;
    return (cs->host->memory != SESSION_MEMORY_AMPLE &&
            now_ms - cs->ample_ms >= STALL_MS) ||
           (is_first_stuck(cs) && now_ms - cs->turn_began_ms >= TURN_MS);
}

/* For a starved connection. */
static void skip_or_wait(struct connection *c, bool lasts)
{
    const struct connection_kept *k = c->kept;
    session_note_unread(c->session,
                        bytes_of(k->bytes + k->start, k->len - k->start));
    if (lasts && k->need > SMALL_PACKET_BYTES &&
        (lacks_headroom(c) || is_first_stuck(c->set))) {
        (void)connection_skip_packet(c);
    }
}

bool connection_may_grow(struct connection *c)
{
    struct connections *cs = c->set;
    /* Unauthenticated connections have a limit of their own. */
    if (!c->begun || connection_growth(c) == 0 || fits(c, cs->input_bytes)) {
        return true;
    }
    struct connection_claim *claim = &connection_more(c)->claim;
    if (claim->owner == NULL) {
        bool first = list_empty(&cs->claims);
        claim->owner = c;
        list_push_back(&cs->claims, &claim->link);
        if (first) {
            cs->turn_began_ms = cs->host->now_ms;
        }
        if (first && fits(c, cs->input_bytes)) {
            return true;
        }
    }
    counter_add(COUNTER_CLIENT_HELD_MEMORY, 1);
    c->starved = true;
    connection_set_reading(c);
    skip_or_wait(c, shortage_lasts(cs));
    return false;
}

void connection_forget_claim(struct connection *c)
{
    struct connections *cs = c->set;
    cs->input_freed = true;
    if (c->more == NULL || c->more->claim.owner == NULL) {
        return;
    }
    if (owner_of(cs->claims.next) == c) {
        cs->turn_began_ms = cs->host->now_ms;
    }
    list_remove(&c->more->claim.link);
    c->more->claim.owner = NULL;
    c->starved = false;
    connection_trim_more(c);
}

void connections_feed_starved(struct connections *cs)
{
    /* The headroom changes without notice. */
    if (list_empty(&cs->claims) ||
        (!cs->input_freed && cs->host->now_ms < cs->recheck_ms)) {
        return;
    }
    cs->recheck_ms = cs->host->now_ms + RECHECK_MS;
    cs->input_freed = false;
    size_t promised = cs->input_bytes;
    LIST_FOREACH_LINK (link, &cs->claims) {
        struct connection *c = owner_of(link);
        if (c->starved && fits(c, promised)) {
            promised += connection_growth(c);
            c->starved = false;
            c->seen_ms = (uint32_t)cs->host->now_ms;
            connection_set_reading(c);
        }
    }
}

static void close_if_stalled(void *ctx, struct keepalive_item *item)
{
    struct connections *cs = ctx;
    struct connection *c = container_of(item, struct connection, alive);
    if (c->state != CONNECTION_OPEN || !c->begun || c->held || c->resumed ||
        c->kept == NULL || c->kept->cap <= SCARCE_READ_BYTES) {
        return;
    }
    uint64_t now_ms = cs->host->now_ms;
    bool overdue =
        owner_of(cs->claims.next) == c && now_ms - cs->turn_began_ms >= TURN_MS;
    if (overdue || (!c->starved && (uint32_t)now_ms - c->seen_ms >= STALL_MS)) {
        counter_add(COUNTER_CLIENT_CLOSED_MEMORY, 1);
        session_disconnect(c->session, REASON_QUOTA_EXCEEDED);
        connection_close(c);
    }
}

static bool any_starved(struct connections *cs)
{
    LIST_FOREACH_LINK (link, &cs->claims) {
        if (owner_of(link)->starved) {
            return true;
        }
    }
    return false;
}

void connections_review_starved(struct connections *cs)
{
    bool lasts = shortage_lasts(cs);
    LIST_FOREACH_SAFE (link, &cs->claims) {
        struct connection *c = owner_of(link);
        if (c->starved && c->state == CONNECTION_OPEN) {
            skip_or_wait(c, lasts);
        }
    }
    if (any_starved(cs)) {
        keepalive_foreach(&cs->wheel, close_if_stalled, cs);
    }
}
