#include "broker/state/backlog/sink_hold.h"

#include "base/mem.h"
#include "broker/mqtt/levels.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/admission.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/moves.h"
#include "broker/state/model/side_lanes.h"

/* Held messages take at most this part of the head before they move. */
#define HELD_DIVISOR 4U

/* NULL unless it is a waiting entry of a sink. */
static struct group_entry *find_entry(const struct machine *m, uint64_t id)
{
    struct group_entry *e = groups_entry(m->groups, id);
    return e != NULL && e->group->policy.sink &&
                   e->state == GROUP_ENTRY_WAITING && !e->deferred
               ? e
               : NULL;
}

/* What one command has moved. */
struct effort {
    uint64_t entries, bytes;
};

static bool spend(struct effort *effort, const struct group_entry *e)
{
    if (effort->entries == SINK_HOLD_ENTRIES_MAX ||
        effort->bytes >= SINK_HOLD_BYTES_MAX) {
        return false;
    }
    effort->entries++;
    effort->bytes += message_size(e->body->message);
    return true;
}

/* ---- retries */

void sink_retry_encode(struct buf *list, const struct sink_retry *retry)
{
    buf_add_uvarint(list, retry->entry);
    buf_add_u32(list, retry->delay_ms);
    buf_add_u16(list, retry->attempt);
}

struct sink_retry sink_retry_decode(struct reader *list)
{
    struct sink_retry retry = {.entry = reader_uvarint(list)};
    retry.delay_ms = reader_u32(list);
    retry.attempt = reader_u16(list);
    return retry;
}

/* Returns false if the list is too long. */
static bool hold_retries(struct machine *m, struct bytes list,
                         struct effort *effort)
{
    struct reader r = reader_of(list);
    for (size_t n = 0; !r.failed && reader_left(&r) > 0; n++) {
        const struct sink_retry retry = sink_retry_decode(&r);
        struct group_entry *e = find_entry(m, retry.entry);
        if (n == SINK_HOLD_ENTRIES_MAX || (e != NULL && !spend(effort, e))) {
            return false;
        }
        if (e == NULL || r.failed) {
            continue;
        }
        struct group *g = e->group;
        if (groups_note_attempt(m->groups, e, retry.attempt)) {
            side_lane_hold_retry(m, e, m->at.stamp_ms + retry.delay_ms);
        }
        group_wake_lanes(g);
    }
    return true;
}

/* ---- blockers */

struct blocked_key {
    uint64_t key;
    uint64_t last; /* id of the key's last entry that the search has passed */
};

struct follower {
    uint64_t entry;
    uint64_t key;
    uint64_t previous; /* the key's entry before it */
};

struct search {
    struct blocked_key keys[SIDE_SINK_LANES_MAX];
    size_t key_count;
    struct u64map by_key;
    /* A ring with the last ones of the `found` followers. */
    struct follower followers[SINK_HOLD_ENTRIES_MAX];
    size_t found;
};

/* Notes the blockers that are in this group and have or can get a lane. */
static void read_blockers(const struct machine *m, const struct group *g,
                          struct bytes list, struct search *s)
{
    struct reader r = reader_of(list);
    unsigned lanes = side_lane_count(g, true);
    for (size_t n = 0;
         n < SIDE_SINK_LANES_MAX && s->key_count < SIDE_SINK_LANES_MAX &&
         !r.failed && reader_left(&r) > 0;
         n++) {
        const struct group_entry *e = find_entry(m, reader_uvarint(&r));
        if (e == NULL || e->group != g) {
            continue;
        }
        uint64_t key = sink_order_key(e->body->message);
        const struct lane *lane = side_lane_of_key(g, key);
        bool fits = lane != NULL ? lane_span(lane) <
                                       LANE_COUNT_MAX - SINK_HOLD_ENTRIES_MAX
                                 : lanes < SIDE_SINK_LANES_MAX;
        if (fits && u64map_get(&s->by_key, key) == NULL) {
            lanes += lane == NULL;
            s->keys[s->key_count] = (struct blocked_key){key, e->row.key};
            (void)u64map_put(&s->by_key, key, &s->keys[s->key_count++]);
        }
    }
}

static bool note_follower(void *search, const struct group_entry *e)
{
    struct search *s = search;
    struct blocked_key *k =
        u64map_get(&s->by_key, sink_order_key(e->body->message));
    if (k != NULL && e->row.key > k->last) {
        s->followers[s->found++ % SINK_HOLD_ENTRIES_MAX] =
            (struct follower){e->row.key, k->key, k->last};
        k->last = e->row.key;
    }
    return true;
}

static void search_destroy(struct search *s)
{
    u64map_close(&s->by_key);
    mem_free(s);
}

/* The group of the first listed entry that still waits, or NULL. */
static struct group *group_of(const struct machine *m, struct bytes list)
{
    struct reader r = reader_of(list);
    for (size_t n = 0; n < SIDE_SINK_LANES_MAX && !r.failed; n++) {
        const struct group_entry *e = find_entry(m, reader_uvarint(&r));
        if (e != NULL) {
            return e->group;
        }
    }
    return NULL;
}

/* It reads the whole head, whose size bounds the work. */
static void hold_followers(struct machine *m, struct bytes list,
                           struct effort *effort)
{
    struct group *g = group_of(m, list);
    if (g == NULL) {
        return;
    }
    struct search *s = mem_zalloc(1, sizeof *s);
    read_blockers(m, g, list, s);
    sink_entries(g, 0, note_follower, s);
    if (s->found > 0) {
        lanes_next_epoch(m->lanes);
    }
    for (size_t n = 1; n <= s->found && n <= SINK_HOLD_ENTRIES_MAX; n++) {
        const struct follower *f =
            &s->followers[(s->found - n) % SINK_HOLD_ENTRIES_MAX];
        struct group_entry *e = groups_entry(m->groups, f->entry);
        if (!spend(effort, e)) {
            break;
        }
        side_lane_shelve_key(
            m, e,
            &(struct key_move){.key = f->key,
                               .previous = f->previous,
                               .exact = machine_level(m) >= GROUP_KEYS_LEVEL});
    }
    group_wake_lanes(g);
    search_destroy(s);
}

void machine_do_sink_hold(struct machine *m, const struct command_sink_hold *c,
                          struct machine_result *result)
{
    struct effort effort = {0};
    if (!hold_retries(m, c->retries, &effort)) {
        result->reason = REASON_QUOTA_EXCEEDED;
    }
    hold_followers(m, c->blockers, &effort);
    result->id = effort.entries;
}

/* ---- on the leader */

struct sink_hold_limit sink_hold_limit(const struct machine *m,
                                       const struct group *g)
{
    struct head_size size = backlog_group_base_size(m, g);
    return (struct sink_hold_limit){
        .may_move = admission_may_shelve(m, g) && moves_aside_bytes(m) > 0,
        .has_key_lanes = side_lane_count(g, true) > 0,
        .count = (uint32_t)(size.count / HELD_DIVISOR),
        .bytes = (uint32_t)(size.bytes / HELD_DIVISOR)};
}

void sink_hold_note(struct group *g, uint64_t count, uint64_t bytes)
{
    if (g->lane != NULL &&
        (count != g->sink_held || bytes != g->sink_held_bytes)) {
        lane_wake(g->lane);
    }
    g->sink_held = count;
    g->sink_held_bytes = bytes;
}
