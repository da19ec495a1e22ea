/* Rows back into a machine, and the hash over them. */
#include "broker/state/machine/machine_load.h"

#include "base/error.h"
#include "base/mem.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/ended/ended.h"
#include "broker/state/ground/groups/claims.h"
#include "broker/state/ground/retained_gone.h"
#include "broker/state/ground/store/lane_stubs.h"
#include "broker/state/ground/store/lane_sweeps.h"
#include "broker/state/machine/machine.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/held_topics.h"
#include "broker/state/model/history.h"
#include "broker/state/model/latest_only.h"
#include "broker/state/model/settings_private.h"
#include "broker/state/model/stream_readers.h"
#include "broker/state/model/streams_private.h"
#include "broker/state/model/tenants.h"
#include "broker/state/quota/history_budget.h"

#include <stdio.h>
#include <stdlib.h>

/* The machine's row holds the feature level from level 3 on. Before, the rows
 * of the lanes imply level 2. */
#define ROW_FORMAT       1u
#define ROW_FORMAT_LEVEL 2u

#define ERROR_SIZE 256u

void machine_row_encode(void *ctx, const struct row *row, struct buf *out)
{
    const struct machine *m = container_of(row, const struct machine, row);
    buf_add_u8(out,
               m->level >= WIDE_STATE_LEVEL ? ROW_FORMAT_LEVEL : ROW_FORMAT);
    if (m->level >= WIDE_STATE_LEVEL) {
        buf_add_uvarint(out, m->level);
    }
    buf_add_uvarint(out, m->last_id);
    buf_add_uvarint(out, m->last_attach);
    buf_add_uvarint(out, m->live);
    for (size_t node = 1; node < MACHINE_NODES; node++) {
        if ((m->live >> node & 1) != 0) {
            buf_add_uvarint(out, m->nodes[node].incarnation);
        }
    }
    if (m->history != NULL) {
        history_budget_encode(out, history_budget_of(m));
    }
}

static int load_machine(struct machine *m, uint64_t id, struct bytes value)
{
    struct reader r = reader_of(value);
    uint8_t format = reader_u8(&r);
    uint64_t level = format == ROW_FORMAT_LEVEL ? reader_uvarint(&r) : 1;
    if (format < ROW_FORMAT || format > ROW_FORMAT_LEVEL ||
        level > MACHINE_LEVEL_MAX) {
        return ERR_VERSION;
    }
    if (format == ROW_FORMAT_LEVEL && level < WIDE_STATE_LEVEL) {
        return ERR_CORRUPT;
    }
    m->level = (uint32_t)level;
    m->last_id = reader_uvarint(&r);
    m->last_attach = reader_uvarint(&r);
    m->live = reader_uvarint(&r);
    for (size_t node = 1; node < MACHINE_NODES; node++) {
        if ((m->live >> node & 1) != 0) {
            m->nodes[node].incarnation = reader_uvarint(&r);
        }
    }
    history_budget_decode(&r, history_budget_of(m));
    return reader_done(&r) && (m->live & 1) == 0 && id == 1 ? 0 : ERR_CORRUPT;
}

static int load_retained_gone(struct machine *m, uint64_t key,
                              struct bytes value)
{
    return m->level >= REMOVALS_LEVEL
               ? removals_load(retained_gone(m->retained)->removals, key, value)
               : ERR_CORRUPT;
}

static int load_body(struct machine *m, uint64_t id, struct bytes value)
{
    return retained_gone_skips(retained_gone(m->retained), ROW_BODY, id)
               ? 0
               : bodies_load(m->bodies, id, value);
}

static int load_retained(struct machine *m, uint64_t id, struct bytes value)
{
    if (retained_gone_skips(retained_gone(m->retained), ROW_RETAINED, id)) {
        return 0;
    }
    if (m->lacks_rows) { /* a page of ROW_RETAINED_GONE may be among them */
        retained_supersede(m->retained, value);
    }
    return retained_load(m->retained, id, value);
}

static int load_delayed_gone(struct machine *m, uint64_t key,
                             struct bytes value)
{
    return removals_load(delayed_removals(m->delayed), key, value);
}

static int load_delayed(struct machine *m, uint64_t id, struct bytes value)
{
    return delayed_load(m->delayed, id, value);
}

static int load_group(struct machine *m, uint64_t id, struct bytes value)
{
    return groups_load_group(m->groups, id, value);
}

static int load_member(struct machine *m, uint64_t id, struct bytes value)
{
    return groups_load_member(m->groups, id, value);
}

static int load_group_entry(struct machine *m, uint64_t id, struct bytes value)
{
    return groups_load_entry(m->groups, id, value);
}

static int load_lane(struct machine *m, uint64_t id, struct bytes value)
{
    m->level = m->level < LANES_LEVEL ? LANES_LEVEL : m->level;
    groups_set_level(m->groups, m->level);
    return lanes_load(m->lanes, id, value);
}

static int load_job_stub(struct machine *m, uint64_t id, struct bytes value)
{
    return m->level >= JOB_STUBS_LEVEL ? lane_stub_load(m->lanes, id, value)
                                       : ERR_CORRUPT;
}

static int load_job_set(struct machine *m, uint64_t id, struct bytes value)
{
    return m->level >= JOB_SETS_LEVEL && id <= m->last_id
               ? job_sets_load(&m->sets, id, value)
               : ERR_CORRUPT;
}

static int load_fanout(struct machine *m, uint64_t id, struct bytes value)
{
    return m->level >= FANOUT_LEVEL ? fanouts_load(m->fanouts, id, value)
                                    : ERR_CORRUPT;
}

static int load_dedup(struct machine *m, uint64_t id, struct bytes value)
{
    return m->level >= STEP_LEVEL && id <= m->last_id
               ? dedup_load(m->dedup, id, value)
               : ERR_CORRUPT;
}

static int load_ended(struct machine *m, uint64_t id, struct bytes value)
{
    return m->level >= TIMEOUT_STATE_LEVEL ? ended_load(m->ended, id, value)
                                           : ERR_CORRUPT;
}

/* In an order in which everything is there before what refers to it. */
static const struct loader {
    enum row_table table;
    const char *name;
    int (*load)(struct machine *m, uint64_t id, struct bytes value);
} loaders[] = {
    {ROW_MACHINE, "machine", load_machine},
    {ROW_SETTING, "setting", settings_load},
    {ROW_LANE, "backlog", load_lane},
    {ROW_JOB_STUB, "stub of a job", load_job_stub},
    {ROW_RETAINED_GONE, "page of removed retained messages",
     load_retained_gone},
    {ROW_BODY, "message", load_body},
    {ROW_SESSION, "session", session_load},
    {ROW_SUBSCRIPTION, "subscription", subscription_load},
    {ROW_INTEREST, "interest", interest_load},
    {ROW_GROUP, "group", load_group},
    {ROW_JOB_SET, "job set", load_job_set},
    {ROW_LATEST, "topic of latest_only", latest_only_load},
    {ROW_GROUP_MEMBER, "group member", load_member},
    {ROW_GROUP_ENTRY, "group entry", load_group_entry},
    {ROW_ENTRY, "queue entry", entry_load},
    {ROW_DELAYED_GONE, "page of removed delayed messages", load_delayed_gone},
    {ROW_DELAYED, "delayed message", load_delayed},
    {ROW_FANOUT, "fan-out", load_fanout},
    /* It may drop a body, so it follows all others that refer to one. */
    {ROW_RETAINED, "retained message", load_retained},
    {ROW_DEDUP, "page of deduplication keys", load_dedup},
    {ROW_ENDED, "page of ended names", load_ended},
};

struct loading {
    struct machine *m;
    struct tables_view *view;
    const struct loader *loader;
    uint64_t key;
};

static int load_row(void *ctx, uint64_t key, struct bytes value)
{
    struct loading *l = ctx;
    l->key = key;
    rows_note_loaded(l->m->rows, l->loader->table, key, value.len);
    return l->loader->load(l->m, key, value);
}

static int read_loaded(void *view, uint8_t table, uint64_t key,
                       struct bytes *out)
{
    return tables_view_get(view, table, key, out);
}

/* If this fails, the row that refers to the body reports the error. */
static void load_skipped_body(void *ctx, uint64_t id)
{
    const struct loading *l = ctx;
    struct bytes value;
    if (id != 0 && tables_view_get(l->view, ROW_BODY, id, &value) == 0) {
        (void)bodies_load(l->m->bodies, id, value);
    }
}

static int load_tables(struct machine *m, struct tables_view *v, char *error)
{
    struct loading l = {.m = m, .view = v};
    int status = 0;
    bodies_on_missing(m->bodies, load_skipped_body, &l);
    /* This may run on another thread than machine_options.read. */
    if (m->opt.read != NULL) {
        ended_set_source(m->ended, (struct row_source){read_loaded, v});
    }
    for (size_t i = 0; status == 0 && i < sizeof loaders / sizeof *loaders;
         i++) {
        l.loader = &loaders[i];
        l.key = 0;
        status = tables_view_foreach(v, (uint8_t)l.loader->table, load_row, &l);
    }
    bodies_on_missing(m->bodies, NULL, NULL);
    ended_set_source(m->ended, (struct row_source){m->opt.read, m->opt.ctx});
    removals_loaded(retained_gone(m->retained)->removals);
    if (status != 0) {
        (void)snprintf(error, ERROR_SIZE,
                       "state: the row of a %s (key %llu) cannot be loaded: %s",
                       l.loader->name, (unsigned long long)l.key,
                       error_text(status));
    }
    return status;
}

/* ---- what the rows imply */

static struct lane **slot_of(const struct machine *m, const struct lane *lane)
{
    if (lane->kind == LANE_GROUP) {
        struct group *g = groups_get(m->groups, lane->owner);
        return g != NULL ? &g->lane : NULL;
    }
    if (lane->kind == LANE_STREAM) {
        struct group *g = groups_get(m->groups, lane->owner);
        bool fits = g != NULL && !g->stream.reads &&
                    g->stream.at.next >= lane_span(lane) &&
                    stream_owns_group(m, g->name, g->filter);
        return fits ? &g->stream.lane : NULL;
    }
    struct session *s = session_by_id(m, lane->owner);
    if (s == NULL || s->durable == NULL || s->ended) {
        return NULL;
    }
    return lane->topic_key != 0 ? held_topics_slot(s, lane->topic_key)
                                : &s->durable->queue.lane;
}

/* Connects each lane to its owner. */
static int link_lanes(struct machine *m)
{
    size_t cursor = 0;
    struct lane *lane = NULL;
    while ((lane = lanes_next(m->lanes, &cursor)) != NULL) {
        if (!lane_is_queue(lane) && lane->kind != LANE_STREAM) {
            continue;
        }
        if (lane->kind == LANE_SIDE) {
            struct group *g = groups_get(m->groups, lane->owner);
            struct lane_sweep *s = lane_discarded_by(lane);
            if ((g == NULL && s == NULL) ||
                machine_level(m) < SIDE_LANES_LEVEL ||
                !lane_side_link(lane, s != NULL ? &s->discarded : &g->sides)) {
                return ERR_CORRUPT;
            }
            continue;
        }
        lane->slot = slot_of(m, lane);
        if (lane->slot == NULL || *lane->slot != NULL) {
            return ERR_CORRUPT;
        }
        *lane->slot = lane;
        if (lane->kind == LANE_STREAM &&
            stream_is_of_steps(groups_get(m->groups, lane->owner))) {
            lane_set_spare(lane);
        }
        if (lane->topic_key != 0) {
            held_topics_update(session_by_id(m, lane->owner), lane->topic_key);
        }
    }
    return 0;
}

/* Sessions stand in their node's list in the order of attachment. */
static int attached_compare(const void *a, const void *b)
{
    uint64_t x = (*(struct session *const *)a)->attached;
    uint64_t y = (*(struct session *const *)b)->attached;
    return x < y ? -1 : x > y;
}

static void link_nodes(struct machine *m)
{
    struct session **attached =
        mem_zalloc(m->sessions.online + 1, sizeof(struct session *));
    size_t n = 0;
    LIST_FOREACH_LINK (it, &m->sessions.all) {
        struct session *s = container_of(it, struct session, all);
        if (s->node != 0) {
            attached[n++] = s;
        }
    }
    qsort(attached, n, sizeof(struct session *), attached_compare);
    for (size_t i = 0; i < n; i++) {
        list_push_back(&m->nodes[attached[i]->node].sessions,
                       &attached[i]->node_link);
    }
    mem_free(attached);
}

static int member_compare(const void *a, const void *b)
{
    uint64_t x = (*(struct group_member *const *)a)->row.key;
    uint64_t y = (*(struct group_member *const *)b)->row.key;
    return x < y ? -1 : x > y;
}

/* Every group at its filter; every member, by id, at its session. */
static int link_groups(struct machine *m)
{
    struct group_member **members = NULL;
    size_t cap = 0;
    size_t n = 0;
    size_t cursor = 0;
    struct group *g = NULL;
    while ((g = groups_next(m->groups, &cursor)) != NULL) {
        if (!topic_filter_valid(g->filter)) {
            mem_free(members);
            return ERR_CORRUPT;
        }
        filter_group_add(filter_make(m, g->filter), g);
        LIST_FOREACH_LINK (it, &g->members) {
            members =
                mem_grow(members, &cap, n + 1, sizeof(struct group_member *));
            members[n++] = container_of(it, struct group_member, link);
        }
    }
    if (n > 0) {
        qsort(members, n, sizeof(struct group_member *), member_compare);
    }
    int status = 0;
    for (size_t i = 0; i < n && status == 0; i++) {
        struct session *s = session_by_id(m, members[i]->session);
        bool is_absent = group_member_is_absent(members[i]);
        status = (s == NULL) == is_absent ? 0 : ERR_CORRUPT;
        if (s != NULL) {
            list_push_back(&s->memberships, &members[i]->session_link);
            s->membership_count += !members[i]->leaving;
        }
    }
    mem_free(members);
    return status;
}

/* Routes as they were told; machine_announce() tells them. */
static int link_filter(void *ctx, struct filter_node *node)
{
    struct machine *m = ctx;
    struct filter *f = filter_node_value(node);
    /* A salvage may have changed the filter, and so counted it already. */
    m->subs.routes -= f->told_durable || f->told_nodes != 0;
    f->told_durable = f->durable > 0;
    f->told_nodes = f->nodes;
    m->subs.routes += f->told_durable || f->told_nodes != 0;
    return 0;
}

static void link_queues(struct machine *m)
{
    LIST_FOREACH_LINK (it, &m->sessions.all) {
        struct session *s = container_of(it, struct session, all);
        session_review(m, s);
        machine_recharge(m, s);
        if (s->durable != NULL) {
            backlog_note_idle(m, s);
        }
    }
}

int machine_load(struct machine *m, struct tables_view *v, char *error)
{
    /* The row of this machine is the stored one from here on. */
    rows_remove(m->rows, &m->row);
    rows_adopt(m->rows, &m->row, ROW_MACHINE, 1);
    int status = load_tables(m, v, error);
    if (status != 0) {
        return status;
    }
    bool has_lanes = lanes_enabled_ms(m->lanes) != 0;
    status =
        has_lanes == (m->level >= LANES_LEVEL) ? link_lanes(m) : ERR_CORRUPT;
    status = status != 0 ? status : lanes_load_tails(m->lanes, v);
    status = status != 0 ? status : streams_link(m);
    if (status != 0) {
        (void)snprintf(error, ERROR_SIZE,
                       "state: a backlog cannot be loaded: %s",
                       error_text(status));
        return status;
    }
    tenants_review(m); /* the holder of a group depends on it */
    groups_sweep(m->groups);
    bodies_sweep(m->bodies);
    delayed_loaded(m->delayed);
    link_nodes(m);
    status = link_groups(m);
    if (status != 0) {
        (void)snprintf(error, ERROR_SIZE,
                       "state: a group's member or filter is not valid");
        return status;
    }
    (void)filter_index_foreach(m->subs.index, link_filter, m);
    link_queues(m);
    settings_review_quotas(m);
    presence_sinks_review(m);
    return 0;
}

/* ---- the hash */

struct hashing {
    struct machine *m;
    struct buf text;
    uint64_t sum;
};

/* A sum: rows may come in any order. */
static void hash_row(void *ctx, const struct row *row)
{
    struct hashing *h = ctx;
    if (row->volatile_row) {
        return;
    }
    h->sum += rows_hash(h->m->rows, row, &h->text);
}

static int hash_filter(void *ctx, struct filter_node *node)
{
    const struct filter *f = filter_node_value(node);
    const struct subscription *sub = NULL;
    for (struct ordered_pos at = ordered_first();
         (sub = ordered_at(&f->subs, at)) != NULL;
         at = ordered_next(&f->subs, at)) {
        hash_row(ctx, &sub->row);
    }
    LIST_FOREACH_LINK (it, &f->interests) {
        hash_row(ctx, &container_of(it, struct interest, filter_link)->row);
    }
    return 0;
}

uint64_t machine_hash(struct machine *m)
{
    struct hashing h = {.m = m};
    hash_row(&h, &m->row);
    LIST_FOREACH_LINK (it, &m->sessions.all) {
        struct session *s = container_of(it, struct session, all);
        hash_row(&h, &s->row);
        if (s->durable != NULL) {
            queue_rows(&s->durable->queue, hash_row, &h);
        }
    }
    (void)filter_index_foreach(m->subs.index, hash_filter, &h);
    settings_rows(m, hash_row, &h);
    bodies_rows(m->bodies, hash_row, &h);
    retained_rows(m->retained, hash_row, &h);
    delayed_rows(m->delayed, hash_row, &h);
    groups_rows(m->groups, hash_row, &h);
    lanes_rows(m->lanes, hash_row, &h);
    job_sets_rows(&m->sets, hash_row, &h);
    latest_rows(&m->latest, hash_row, &h);
    fanouts_rows(m->fanouts, hash_row, &h);
    dedup_rows(m->dedup, hash_row, &h);
    h.sum += ended_hash(m->ended);
    h.sum += m->level >= TENANT_LEVEL ? holdings_hash(m->quotas->holdings) : 0;
    buf_close(&h.text);
    return h.sum;
}
