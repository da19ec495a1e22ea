/* Keeps blocked topics from filling the window of a sender's source. */
#include "broker/bridge/sender_private.h"
#include "broker/mqtt/id_set.h"

/* The local session's window has 16 MiB. */
#define CROWDED_COUNT (BRIDGE_WINDOW - SENDER_WINDOW_MAX)
#define CROWDED_BYTES (8U << 20)

/* What may still stay in memory: the first messages of some topics. */
struct allowance {
    size_t count, bytes;
    size_t exempt; /* messages that stay whatever their size */
};

bool sender_is_crowded(const struct sender *s)
{
    return s->slow_count >= CROWDED_COUNT || s->slow_bytes >= CROWDED_BYTES;
}

static bool may_stay(struct allowance *a, const struct transfer *t)
{
    size_t size = message_size(t->message);
    if (a->exempt > 0) {
        a->exempt--;
        return true;
    }
    if (a->count == 0 || a->bytes < size) {
        return false;
    }
    a->count--;
    a->bytes -= size;
    return true;
}

/* Only the newest messages of a topic can leave, or its order would change. */
static void select_tail(struct sender_topic *topic, struct allowance *a,
                        struct buf *ids)
{
    const struct list *last_kept = &topic->transfers;
    for (size_t i = 0; i <= SENDER_PROBES && i < topic->count &&
                       may_stay(a, transfer_at(last_kept->next));
         i++) {
        last_kept = last_kept->next;
    }
    for (struct list *it = topic->transfers.prev; it != last_kept;
         it = it->prev) {
        struct transfer *t = transfer_at(it);
        /* The disk would not remember the last two. */
        if (t->in_flight || t->overtaken ||
            (t->superseded && t->message->retain)) {
            return;
        }
        if (t->source != 0) {
            t->leaving = true;
            topic->leaving++;
            buf_add_u16(ids, (uint16_t)t->source);
        }
    }
}

void sender_begin_hold(struct sender *s, struct buf *ids)
{
    struct allowance a = {CROWDED_COUNT / 2, CROWDED_BYTES / 2, 1};
    struct list *const lists[] = {&s->recovering, &s->blocked};
    /* The oldest blockage stays, so that its time keeps running. */
    const struct transfer *oldest = sender_blockage(s).first;
    if (oldest != NULL) {
        select_tail(oldest->topic, &a, ids);
    }
    for (size_t i = 0; i < 2; i++) {
        LIST_FOREACH_LINK (it, lists[i]) {
            struct sender_topic *topic =
                container_of(it, struct sender_topic, link);
            if (oldest == NULL || topic != oldest->topic) {
                select_tail(topic, &a, ids);
            }
        }
    }
}

static void end_hold_of(struct sender *s, struct sender_topic *topic,
                        const struct id_set *held)
{
    LIST_FOREACH_SAFE (it, &topic->transfers) {
        struct transfer *t = transfer_at(it);
        if (t->leaving && id_set_has(held, (uint16_t)t->source)) {
            sender_end(s, t, TRANSFER_HELD);
        } else {
            t->leaving = false;
        }
    }
    topic->leaving = 0;
}

void sender_end_hold(struct sender *s, struct bytes ids)
{
    struct list *const lists[] = {&s->recovering, &s->blocked};
    struct id_set held;
    id_set_init(&held, ids);
    for (size_t i = 0; i < 2; i++) {
        LIST_FOREACH_LINK (it, lists[i]) {
            end_hold_of(s, container_of(it, struct sender_topic, link), &held);
        }
    }
}

static bool may_shed(const struct sender *s, const struct sender_topic *topic,
                     bool at_any_cost)
{
    bool is_rejected = topic->refusal == REFUSAL_REJECTED;
    /* Once the window is full, no other topic can show that it would pass. */
    bool is_old =
        !s->has_disk && s->peer->now_ms - topic->since_ms >= PATIENCE_SHORT_MS;
    return topic->in_flight == 0 &&
           (is_rejected ? topic->others_pass || is_old : at_any_cost && is_old);
}

void sender_shed(struct sender *s, bool at_any_cost)
{
    /* A topic's first message goes on testing it, unless those are the crowd.
     */
    size_t kept = s->blocked_topics < CROWDED_COUNT / 2 ? 1 : 0;
    LIST_FOREACH_LINK (it, &s->blocked) {
        struct sender_topic *topic =
            container_of(it, struct sender_topic, link);
        while (topic->count > kept && may_shed(s, topic, at_any_cost)) {
            const struct list *first = topic->transfers.next;
            sender_give_up(s, transfer_at(kept > 0 ? first->next : first),
                           topic->error);
        }
    }
}
