#include "broker/state/backlog/set_aside.h"

#include "base/mem.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/side_lanes.h"
#include "broker/state/model/sinks.h"

void aside_item_encode(struct buf *list, const struct aside_item *item)
{
    buf_add_uvarint(list, item->entry);
    buf_add_u8(list, (uint8_t)item->lane);
    buf_add_u32(list, item->delay_ms);
    buf_add_u16(list, item->attempt);
}

static bool next_item(struct reader *r, struct aside_item *out)
{
    out->entry = reader_uvarint(r);
    uint8_t lane = reader_u8(r);
    out->lane = (enum aside_lane)(lane % ASIDE_LANES);
    out->delay_ms = reader_u32(r);
    out->attempt = reader_u16(r);
    return !r->failed && lane < ASIDE_LANES;
}

/* A sink's head has no index of keys, so a command builds one for its own. */
struct sink_key {
    struct aside_item item;
    uint64_t key;
    uint64_t *entries; /* ascending */
    size_t count, cap;
};

struct moving {
    struct machine *m;
    struct group *group;
    uint64_t jobs, bytes;
    bool prepended;
    struct u64map by_key; /* struct sink_key */
    size_t key_count;
    struct sink_key keys[SET_ASIDE_JOBS_MAX];
};

static bool spend(struct moving *v, const struct group_entry *e)
{
    if (v->jobs == SET_ASIDE_JOBS_MAX || v->bytes >= SET_ASIDE_BYTES_MAX) {
        return false;
    }
    v->jobs++;
    v->bytes += message_size(e->body->message);
    return true;
}

static bool spend_on_key(struct moving *v, const struct group_entry *e,
                         uint64_t key)
{
    const struct lane *lane = side_lane_of_key(v->group, key);
    v->prepended |= lane != NULL;
    return (lane == NULL || lane_span(lane) < LANE_COUNT_MAX) && spend(v, e);
}

/* ---- groups */

static void move_retry(struct moving *v, struct group_entry *e)
{
    struct lane *lane = NULL;
    if (groups_is_in_backoff(e) && e->key == NULL &&
        e->assigned_ms > v->group->gate.release_ms &&
        side_lane_for_retry(v->group, e->assigned_ms, &lane) && spend(v, e)) {
        side_lane_shelve_retry(v->m, e, lane);
    }
}

static void move_key(struct moving *v, const struct group_entry *from,
                     const struct aside_item *item)
{
    const struct group *g = v->group;
    uint64_t key = groups_message_key(g, from->body->message, from->publisher);
    struct group_entry *e = groups_key_load(g, key).last;
    while (e != NULL && e->row.key >= item->entry && groups_key_may_move(e) &&
           (!e->deferred || e->assigned_ms > g->gate.release_ms) &&
           spend_on_key(v, e, key)) {
        struct group_entry *previous = groups_key_previous(e);
        const struct key_move move = {
            .key = key,
            .previous = previous != NULL ? previous->row.key : 0,
            .due_ms = e->deferred ? e->assigned_ms : 0,
            .exact = item->lane == ASIDE_KEY};
        side_lane_shelve_key(v->m, e, &move);
        e = previous;
    }
}

/* ---- sinks */

static void add_sink_item(struct moving *v, struct group_entry *e,
                          const struct aside_item *item)
{
    struct machine *m = v->m;
    uint64_t key = sink_order_key(e->body->message);
    if (item->lane == ASIDE_RETRY) {
        if (spend(v, e) && groups_note_attempt(m->groups, e, item->attempt)) {
            side_lane_hold_retry(m, e, m->at.stamp_ms + item->delay_ms);
        }
    } else if (u64map_get(&v->by_key, key) == NULL) {
        v->keys[v->key_count] = (struct sink_key){.item = *item, .key = key};
        (void)u64map_put(&v->by_key, key, &v->keys[v->key_count++]);
    }
}

static bool index_entry(void *moving, const struct group_entry *e)
{
    const struct moving *v = moving;
    struct sink_key *k =
        u64map_get(&v->by_key, sink_order_key(e->body->message));
    if (k != NULL) {
        k->entries =
            mem_grow(k->entries, &k->cap, k->count + 1, sizeof *k->entries);
        k->entries[k->count++] = e->row.key;
    }
    return true;
}

static void move_sink_key(struct moving *v, const struct sink_key *k)
{
    struct machine *m = v->m;
    for (size_t n = k->count; n > 0 && k->entries[n - 1] >= k->item.entry;
         n--) {
        size_t i = n - 1;
        struct group_entry *e = groups_entry(m->groups, k->entries[i]);
        bool failed = k->entries[i] == k->item.entry && k->item.attempt != 0;
        const struct key_move move = {
            .key = k->key,
            .previous = i > 0 ? k->entries[i - 1] : 0,
            .due_ms = failed ? m->at.stamp_ms + k->item.delay_ms : 0,
            .exact = k->item.lane == ASIDE_KEY};
        if (!spend_on_key(v, e, k->key) ||
            (failed && !groups_note_attempt(m->groups, e, k->item.attempt))) {
            return;
        }
        side_lane_shelve_key(m, e, &move);
    }
}

/* It reads the whole head, whose size bounds the work. */
static void move_sink_keys(struct moving *v)
{
    sink_entries(v->group, 0, index_entry, v);
    for (size_t i = 0; i < v->key_count; i++) {
        move_sink_key(v, &v->keys[i]);
        mem_free(v->keys[i].entries);
    }
    u64map_close(&v->by_key);
}

/* ---- both */

static void apply_item(struct moving *v, const struct aside_item *item)
{
    struct group_entry *e = groups_entry(v->m->groups, item->entry);
    if (e == NULL || e->member != NULL ||
        (v->group != NULL && v->group != e->group)) {
        return;
    }
    v->group = e->group;
    if (v->group->policy.sink) {
        if (!e->deferred) {
            add_sink_item(v, e, item);
        }
    } else if (item->lane == ASIDE_RETRY) {
        move_retry(v, e);
    } else if (e->key != NULL) {
        move_key(v, e, item);
    }
}

void machine_do_set_aside(struct machine *m, const struct bytes *c,
                          struct machine_result *result)
{
    struct moving *v = mem_zalloc(1, sizeof *v);
    struct reader r = reader_of(*c);
    struct aside_item item;
    v->m = m;
    for (size_t n = 0; n < SET_ASIDE_JOBS_MAX && next_item(&r, &item); n++) {
        apply_item(v, &item);
    }
    if (v->key_count > 0) {
        move_sink_keys(v);
    }
    if (v->prepended) {
        lanes_next_epoch(m->lanes);
    }
    if (v->group != NULL) {
        group_wake_lanes(v->group);
    }
    result->id = v->jobs;
    mem_free(v);
}
