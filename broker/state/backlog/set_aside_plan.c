/* The leader's choice of the jobs that leave a crowded head, in this order:
 * retries that hold up no key, the newest jobs of the large keys, and last the
 * first jobs of keys. Nothing here changes replicated state. */
#include "base/saturating.h"
#include "broker/state/backlog/set_aside.h"
#include "broker/state/backlog/sink_hold.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/moves.h"
#include "broker/state/model/side_lanes.h"

/* A retry that is due this soon stays in the head. */
#define MARGIN_MS (UINT64_C(2) * SIDE_LOOKAHEAD_MS)
/* The keys share this part of the head. */
#define KEEP_DIVISOR 4U

struct choice {
    const struct machine *m;
    const struct group *group;
    uint64_t now_ms;
    struct buf list;
    struct head_size moved;
    size_t keys;
};

static bool is_full(const struct choice *c)
{
    return c->moved.count >= SET_ASIDE_JOBS_MAX ||
           c->moved.bytes >= SET_ASIDE_BYTES_MAX ||
           c->moved.bytes >= moves_aside_bytes(c->m);
}

static void count(struct choice *c, const struct group_entry *e)
{
    c->moved.count++;
    c->moved.bytes += message_size(e->body->message);
}

/* ASIDE_KEY while there is memory for a lane after so many more. */
static enum aside_lane key_lane(const struct machine *m, size_t more)
{
    return lanes_side_count(m->lanes) + more < backlog_key_lanes_max(m)
               ? ASIDE_KEY
               : ASIDE_BUCKET;
}

void set_aside_list_retries(const struct machine *m, struct bytes retries,
                            bool with_followers, struct buf *items)
{
    struct reader r = reader_of(retries);
    for (size_t n = 0; !r.failed && reader_left(&r) > 0; n++) {
        const struct sink_retry retry = sink_retry_decode(&r);
        const struct aside_item item = {.entry = retry.entry,
                                        .lane = with_followers ? key_lane(m, n)
                                                               : ASIDE_RETRY,
                                        .delay_ms = retry.delay_ms,
                                        .attempt = retry.attempt};
        aside_item_encode(items, &item);
    }
}

static void choose_retries(struct choice *c)
{
    const struct group *g = c->group;
    struct ordered_pos pos = groups_deferred_after(g, c->now_ms + MARGIN_MS);
    const struct group_entry *e = NULL;
    struct lane *lane = NULL;
    for (; !is_full(c) && (e = ordered_at(&g->deferred, pos)) != NULL;
         pos = ordered_next(&g->deferred, pos)) {
        if (groups_is_in_backoff(e) &&
            side_lane_for_retry(g, e->assigned_ms, &lane)) {
            count(c, e);
            aside_item_encode(
                &c->list,
                &(struct aside_item){.entry = e->row.key, .lane = ASIDE_RETRY});
        }
    }
}

/* Would its lane return this first job of a key at once? */
static bool would_return(const struct choice *c, const struct group_entry *e)
{
    return e->deferred ? e->assigned_ms <= c->now_ms + MARGIN_MS
                       : e->refused != NULL;
}

/* The key keeps this much, and what its lane has just returned. */
static void choose_of_key(struct choice *c, struct key_load load,
                          struct head_size keep)
{
    struct aside_item item = {0};
    for (const struct group_entry *e = load.last;
         load.count > load.supplied && !is_full(c);
         e = groups_key_previous(e), load.count--) {
        load.bytes -= message_size(e->body->message);
        if ((load.count <= keep.count && load.bytes < keep.bytes) ||
            !groups_key_may_move(e) ||
            (load.count == 1 && would_return(c, e))) {
            break;
        }
        item.entry = e->row.key;
        count(c, e);
    }
    if (item.entry != 0) {
        item.lane = key_lane(c->m, c->keys++);
        aside_item_encode(&c->list, &item);
    }
}

/* Visits the keys that have several waiting jobs, or those that have one. */
static void choose_of_keys(struct choice *c, struct head_size keep,
                           bool several)
{
    size_t cursor = 0;
    struct key_load load;
    while (!is_full(c) && groups_key_load_next(c->group, &cursor, &load)) {
        if ((load.count > 1) == several) {
            choose_of_key(c, load, keep);
        }
    }
}

/* A lane for a single job is costly. Fairness alone gets half of the lanes for
 * that, and the rest is left to keys that are blocked. */
static bool needs_first_jobs(const struct choice *c, struct head_size size)
{
    const struct group *g = c->group;
    struct head_size head = backlog_group_own_head(g);
    bool crowded = head.count > size.count / 2 + c->moved.count ||
                   head.bytes > size.bytes / 2 + c->moved.bytes;
    return crowded && backlog_group_has_more(g) &&
           (backlog_group_is_starved(c->m, g) ||
            lanes_side_count(c->m->lanes) < backlog_key_lanes_max(c->m) / 2);
}

bool set_aside_propose(const struct machine *m, const struct group *g,
                       uint64_t now_ms, struct buf *out)
{
    struct choice c = {.m = m, .group = g, .now_ms = now_ms};
    if (g->policy.sink || g->gate.release_ms != 0) {
        return false;
    }
    if (!g->policy.ordered) {
        choose_retries(&c);
    }
    if (c.list.len == 0 && g->keys != NULL) {
        struct head_size size = backlog_group_refill_size(m, g);
        size.bytes = min_u64(size.bytes, moves_head_bytes(m));
        uint64_t parts = KEEP_DIVISOR * (groups_key_count(g) + 1);
        const struct head_size keep = {(size.count + parts - 1) / parts,
                                       (size.bytes + parts - 1) / parts};
        choose_of_keys(&c, keep, true);
        if (needs_first_jobs(&c, size)) {
            choose_of_keys(&c, (struct head_size){0}, false);
        }
        if (c.list.len == 0 && needs_first_jobs(&c, size)) {
            choose_of_keys(&c, (struct head_size){0}, true);
        }
    }
    bool found = c.list.len > 0;
    if (found) {
        command_encode(out, &(struct command){.type = COMMAND_SET_ASIDE,
                                              .set_aside = buf_bytes(&c.list)});
    }
    buf_close(&c.list);
    return found;
}
