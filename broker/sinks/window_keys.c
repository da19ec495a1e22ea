/* Which blocked keys of an ordered sink go to disk. */
#include "broker/sinks/window_private.h"

/* A brief failure must not send a backlog to disk. */
static bool has_lasted(const struct sink_window *w, const struct blocked_key *k,
                       uint64_t now_ms)
{
    return now_ms >=
           k->since_ms + min_u64(SINK_PROBE_MS, w->options.retry_max_ms);
}

/* In an outage there is no use in looking for more messages. */
static bool may_move(const struct sink_window *w)
{
    return w->hold_limit.may_move && (w->healthy || list_empty(&w->fresh));
}

bool sink_window_leavers(struct sink_window *w, uint64_t now_ms,
                         struct buf *out)
{
    /* Keys on disk wait for the room that failing keys take in the head. */
    if (!may_move(w) || !list_empty(&w->leaving) ||
        (!is_crowded(w) && !w->hold_limit.has_key_lanes)) {
        return false;
    }
    size_t cursor = 0;
    bool more = false;
    size_t count = 0;
    size_t bytes = 0;
    uint64_t key = 0;
    const struct blocked_key *k = NULL;
    while (count < SINK_HOLD_ENTRIES_MAX && bytes < SINK_HOLD_BYTES_MAX &&
           (k = u64map_next(&w->blocked, &cursor, &key)) != NULL) {
        struct sink_slot *s = k->blocker;
        /* One that has returned from disk has no due time until it is tried. */
        if (s->flight != NULL || s->place != RETRY || s->due_ms == 0 ||
            !has_lasted(w, k, now_ms)) {
            more |= s->flight != NULL || s->due_ms != 0;
            continue;
        }
        count += 1 + k->count;
        bytes += s->bytes + k->bytes;
        s->is_leaving = true;
        list_remove(&s->link);
        list_push_back(&w->leaving, &s->link);
        const struct sink_retry retry = {
            .entry = s->item.entry,
            .delay_ms = (uint32_t)(max_u64(s->due_ms, now_ms) - now_ms),
            .attempt = (uint16_t)(s->attempts + 1)};
        sink_retry_encode(out, &retry);
    }
    return more || count > 0;
}
