/* Removes the placeholders from a machine, and records who has lost them. */
#include "base/mem.h"
#include "broker/state/commands/sets.h"
#include "broker/state/ground/store/lane_sweeps.h"
#include "broker/state/model/latest_only.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/routing/group_queue.h"
#include "broker/state/routing/will.h"
#include "broker/state/salvage/internal.h"

struct pruning {
    struct salvage *salvage;
    struct machine *m;
    uint64_t *keys; /* found by a walk, which must not remove anything */
    size_t count, cap;
    uint64_t kept_refs; /* to placeholders that are never sent */
    uint64_t all_refs;
};

static bool is_placeholder(const struct pruning *p, const struct body *body)
{
    return salvage_is_marked(p->salvage, message_payload(body->message));
}

static void add_key(struct pruning *p, uint64_t key)
{
    p->keys = mem_grow(p->keys, &p->cap, p->count + 1, sizeof *p->keys);
    p->keys[p->count++] = key;
}

static void add_group_loss(struct salvage *s, const struct group *g,
                           uint64_t count)
{
    struct buf name = {0};
    groups_full(&name, g);
    salvage_add_loss(s, SALVAGE_GROUP, buf_bytes(&name), count);
    buf_close(&name);
}

static struct bytes original_topic(const struct message *placeholder)
{
    struct bytes topic = message_topic(placeholder);
    struct bytes payload = message_payload(placeholder);
    size_t prefix = strlen(SALVAGE_BLANK_TOPIC);
    if (topic.len < prefix ||
        memcmp(topic.p, SALVAGE_BLANK_TOPIC, prefix) != 0) {
        return topic;
    }
    return bytes_of(payload.p + SALVAGE_MARKER_BYTES,
                    payload.len - SALVAGE_MARKER_BYTES);
}

/* ---- wills and fan-outs */

static void cancel_fanout(void *ctx, const struct row *row)
{
    struct pruning *p = ctx;
    const struct fanout *f = fanouts_get(p->m->fanouts, row->key);
    if (f == NULL || !is_placeholder(p, f->body)) {
        return;
    }
    p->kept_refs++;
    if (fanouts_cancel(p->m->fanouts, row->key)) {
        salvage_add_loss(p->salvage, SALVAGE_FANOUT,
                         original_topic(f->body->message), 1);
    }
}

static void prune_unrouted(struct pruning *p)
{
    LIST_FOREACH_LINK (it, &p->m->sessions.all) {
        struct session *s = container_of(it, struct session, all);
        if (s->will != NULL && is_placeholder(p, s->will)) {
            salvage_add_loss(p->salvage, SALVAGE_WILL,
                             session_text(s, SESSION_CLIENT_ID), 1);
            will_drop(p->m, s);
        }
    }
    fanouts_rows(p->m->fanouts, cancel_fanout, p);
}

void salvage_prune_unrouted(struct salvage *s)
{
    prune_unrouted(&(struct pruning){.salvage = s, .m = s->machine});
}

/* ---- sessions */

static void find_entry(void *ctx, const struct row *row)
{
    struct pruning *p = ctx;
    const struct entry *e = container_of(row, const struct entry, row);
    if (!is_placeholder(p, e->body)) {
        return;
    }
    /* The client has this QoS 2 message, and still needs its PUBREL. */
    if ((e->flags & ENTRY_RECEIVED) != 0) {
        p->kept_refs++;
        return;
    }
    add_key(p, e->seq);
    if ((e->flags & ENTRY_GROUP) == 0 && !e->session->ended) {
        salvage_add_loss(p->salvage, SALVAGE_SESSION,
                         session_text(e->session, SESSION_CLIENT_ID), 1);
    }
}

static void prune_session(struct pruning *p, struct session *s)
{
    p->count = 0;
    if (s->durable != NULL) {
        queue_rows(&s->durable->queue, find_entry, p);
    }
    for (size_t i = 0; i < p->count; i++) {
        queue_discard(p->m, s, p->keys[i]);
    }
}

/* ---- groups */

static void find_group_entry(void *ctx, const struct row *row)
{
    struct pruning *p = ctx;
    if (row->table != ROW_GROUP_ENTRY) {
        return;
    }
    const struct group_entry *e =
        container_of(row, const struct group_entry, row);
    if (is_placeholder(p, e->body)) {
        add_key(p, row->key);
        add_group_loss(p->salvage, e->group, 1);
    }
}

/* The waiting entries go first, or they would take the members' free slots. */
static void prune_groups(struct pruning *p)
{
    struct groups *groups = p->m->groups;
    p->count = 0;
    groups_begin(groups, p->m->at.index, p->m->at.stamp_ms);
    groups_rows(groups, find_group_entry, p);
    for (size_t i = 0; i < p->count; i++) {
        struct group_entry *e = groups_entry(groups, p->keys[i]);
        if (e->member == NULL) {
            groups_remove(groups, e);
        }
    }
    for (size_t i = 0; i < p->count; i++) {
        const struct group_entry *e = groups_entry(groups, p->keys[i]);
        if (e != NULL) {
            queue_detach(p->m, p->keys[i]);
            (void)groups_done(groups, e->group, p->keys[i]);
        }
    }
    machine_groups_finish(p->m);
    lanes_end_command(p->m->lanes);
}

static void prune_newer(void *ctx, const struct row *row)
{
    struct pruning *p = ctx;
    const struct latest_key *key =
        container_of(row, const struct latest_key, row);
    if (key->newer != NULL && is_placeholder(p, key->newer->body)) {
        add_group_loss(p->salvage, groups_get(p->m->groups, key->group), 1);
        latest_only_forget_newer(p->m, row->key);
    }
}

/* ---- retained and delayed messages */

static void find_retained(void *ctx, const struct row *row)
{
    struct pruning *p = ctx;
    const struct body *body =
        container_of(row, const struct retained_item, row)->body;
    if (is_placeholder(p, body)) {
        add_key(p, body->row.key);
        salvage_add_loss(p->salvage, SALVAGE_RETAINED,
                         original_topic(body->message), 1);
    }
}

static void prune_retained(struct pruning *p)
{
    p->count = 0;
    retained_rows(p->m->retained, find_retained, p);
    for (size_t i = 0; i < p->count; i++) {
        struct message *message =
            message_ref(bodies_get(p->m->bodies, p->keys[i])->message);
        (void)retained_clear(p->m->retained, message_topic(message));
        message_unref(message);
    }
}

static bool find_delayed(void *ctx, const struct delayed_view *v)
{
    struct pruning *p = ctx;
    if (salvage_is_marked(p->salvage, v->message.payload)) {
        add_key(p, v->id);
        salvage_add_loss(p->salvage, SALVAGE_DELAYED, v->message.topic, 1);
    }
    return true;
}

static void prune_delayed(struct pruning *p)
{
    p->count = 0;
    delayed_list(p->m->delayed, 0, find_delayed, p);
    for (size_t i = 0; i < p->count; i++) {
        sets_end(p->m, p->keys[i]);
        delayed_remove(p->m->delayed, p->keys[i]);
    }
}

static void count_refs(void *ctx, const struct row *row)
{
    struct pruning *p = ctx;
    const struct body *body = container_of(row, const struct body, row);
    p->all_refs += is_placeholder(p, body) ? body->refs : 0;
}

bool salvage_prune(struct salvage *s)
{
    struct pruning p = {.salvage = s, .m = s->machine};
    prune_unrouted(&p);
    LIST_FOREACH_LINK (it, &p.m->sessions.all) {
        prune_session(&p, container_of(it, struct session, all));
    }
    latest_rows(&p.m->latest, prune_newer, &p);
    prune_groups(&p);
    prune_retained(&p);
    prune_delayed(&p);
    bodies_rows(p.m->bodies, count_refs, &p);
    mem_free(p.keys);
    return p.all_refs == p.kept_refs;
}

/* ---- lanes */

static bool is_lost(void *ctx, const struct message_parts *message)
{
    return salvage_is_marked(ctx, message->payload);
}

static void on_lane_loss(void *ctx, const struct lane *lane, uint64_t count)
{
    struct salvage *s = ctx;
    if (lane_discarded_by(lane) != NULL) {
        return;
    }
    if (lane->kind == LANE_SESSION) {
        const struct session *owner = session_by_id(s->machine, lane->owner);
        salvage_add_loss(s, SALVAGE_SESSION,
                         session_text(owner, SESSION_CLIENT_ID), count);
    } else if (lane_is_of_group(lane) || lane->kind == LANE_STREAM) {
        add_group_loss(s, groups_get(s->machine->groups, lane->owner), count);
    } else {
        salvage_add_loss(s, SALVAGE_DEAD_LETTERS, buf_bytes(&lane->name),
                         count);
    }
}

void salvage_init_lanes(struct salvage *s)
{
    s->lanes = (struct lane_repair){.tables = s->tables,
                                    .is_lost = is_lost,
                                    .on_loss = on_lane_loss,
                                    .ctx = s};
}
