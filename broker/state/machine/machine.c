#include "broker/state/machine/machine.h"

#include "base/error.h"
#include "base/mem.h"
#include "broker/mqtt/levels.h"
#include "broker/state/backlog/letter_shares.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/commands/sets.h"
#include "broker/state/ground/ended/ended.h"
#include "broker/state/machine/machine_load.h"
#include "broker/state/machine/progress.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/founding.h"
#include "broker/state/model/history.h"
#include "broker/state/model/latest_only.h"
#include "broker/state/model/marks.h"
#include "broker/state/model/queue_access.h"
#include "broker/state/model/history.h"
#include "broker/state/model/settings_private.h"
#include "broker/state/model/stream_readers.h"
#include "broker/state/model/tenants.h"
#include "broker/state/quota/refusals.h"
#include "broker/state/routing/group_queue.h"
#include "broker/state/stalls/observer.h"
#include "broker/state/stalls/stalls.h"

#include <assert.h>

/* ---- life */

struct machine *machine_create(const struct machine_options *opt)
{
    struct machine *m = mem_zalloc(1, sizeof *m);
    m->opt = *opt;
    m->level = 1;
    for (size_t i = 0; i < MACHINE_NODES; i++) {
        list_init(&m->nodes[i].sessions);
        list_init(&m->nodes[i].interests);
    }
    m->rows = rows_create();
    rows_set_encoder(m->rows, ROW_MACHINE, machine_row_encode, NULL);
    rows_set_encoder(m->rows, ROW_SESSION, session_row_encode, NULL);
    rows_set_encoder(m->rows, ROW_SUBSCRIPTION, subscription_row_encode, NULL);
    rows_set_encoder(m->rows, ROW_ENTRY, entry_row_encode, NULL);
    rows_set_encoder(m->rows, ROW_INTEREST, interest_row_encode, NULL);
    settings_set_encoder(m);
    rows_add(m->rows, &m->row, ROW_MACHINE, 1);
    m->bodies = bodies_create(m->rows);
    m->lanes = lanes_create(m->rows);
    lanes_on_marks(m->lanes, marks_on_record, m);
    job_sets_init(&m->sets, m->rows);
    latest_init(&m->latest, m->rows);
    m->fanouts = fanouts_create(m->rows, m->bodies);
    m->dedup = dedup_create(m->rows);
    m->ended = ended_create(m->rows);
    ended_set_source(m->ended, (struct row_source){opt->read, opt->ctx});
    m->tenants = tenants_create();
    tenants_open_quotas(m);
    m->history = history_recorder_create();
    backlog_review_limits(m);
    list_init(&m->idle_queues);
    m->retained = retained_create(m->rows, m->bodies, &m->level);
    const struct delayed_options delayed = {
        .read = opt->read, .ctx = opt->ctx, .level = &m->level};
    m->delayed = delayed_create(m->rows, &delayed);
    struct groups_events events = machine_groups_events(m);
    m->groups = groups_create(m->rows, m->bodies, &events);
    sessions_init(&m->sessions);
    subs_init(&m->subs);
    m->stalls = stalls_create();
    m->timers = wheel_create(0);
    m->ready = wheel_create(0);
    m->garbage = wheel_create(0);
    return m;
}

void machine_destroy(struct machine *m)
{
    if (m == NULL) {
        return;
    }
    sessions_close(m);
    subs_close(m);
    settings_close(m);
    groups_destroy(m->groups);
    lanes_destroy(m->lanes);
    job_sets_close(&m->sets);
    latest_close(&m->latest);
    fanouts_destroy(m->fanouts);
    dedup_destroy(m->dedup);
    ended_destroy(m->ended);
    tenants_close_quotas(m);
    tenants_destroy(m->tenants);
    history_recorder_destroy(m->history);
    delayed_destroy(m->delayed);
    retained_destroy(m->retained);
    bodies_destroy(m->bodies);
    rows_destroy(m->rows);
    stalls_destroy(m->stalls);
    wheel_destroy(m->timers);
    wheel_destroy(m->ready);
    wheel_destroy(m->garbage);
    id_index_close(&m->group_entries);
    filter_matches_close(&m->matches);
    buf_close(&m->reasons);
    buf_close(&m->text);
    buf_close(&m->note);
    letter_shares_drop(m);
    mem_free(m->finished);
    mem_free(m->letters);
    mem_free(m->job_ends);
    mem_free(m->hits);
    mem_free(m->sources);
    buf_close(&m->repeat.name);
    mem_free(m->turn);
    mem_free(m->group_ids);
    mem_free(m->subscription_ids);
    mem_free(m);
}

struct rows *machine_rows(struct machine *m)
{
    return m->rows;
}

/* Those that waited for a packet id become ready, as they would in a load. */
static void review_sessions(struct machine *m)
{
    LIST_FOREACH_LINK (it, &m->sessions.all) {
        session_review(m, container_of(it, struct session, all));
    }
}

static void enter(struct machine *m, const struct machine_at *at)
{
    m->at = *at;
    if (at->level <= m->level) {
        return;
    }
    assert(at->level <= MACHINE_LEVEL_MAX);
    if (m->level < LANES_LEVEL) {
        lanes_enable(m->lanes, at->stamp_ms);
    }
    rows_touch(m->rows, &m->row);
    uint32_t before = m->level;
    m->level = at->level;
    settings_review_quotas(m);
    tenants_review(m);
    if (m->level >= QUEUE_LIFE_LEVEL) { /* the groups record this time */
        groups_begin(m->groups, at->index, at->stamp_ms);
    }
    groups_set_level(m->groups, m->level);
    if (m->level >= RENUMBER_LEVEL) {
        review_sessions(m);
    }
    if (before < TENANT_QUEUES_LEVEL && m->level >= TENANT_QUEUES_LEVEL) {
        queue_access_begin(m);
    }
}

void machine_level_raised(struct machine *m, const struct machine_at *at)
{
    bool founds = founding_is_pending(m);
    /* Version 0.2.0 enters level 2 with the next entry. Replicas must agree. */
    if (at->level >= WIDE_STATE_LEVEL) {
        enter(m, at);
    }
    if (founds) {
        founding_record(m);
    }
}

/* ---- the live set */

void machine_node_up(struct machine *m, const struct machine_at *at,
                     uint64_t node, uint64_t incarnation)
{
    assert(node != 0 && node < MACHINE_NODES && incarnation != 0);
    rows_touch(m->rows, &m->row);
    enter(m, at);
    m->nodes[node].incarnation = incarnation;
    m->live |= UINT64_C(1) << node;
}

void machine_node_down(struct machine *m, const struct machine_at *at,
                       uint64_t node, uint64_t incarnation)
{
    if (!machine_is_live(m, node, incarnation)) {
        return;
    }
    rows_touch(m->rows, &m->row);
    enter(m, at);
    m->nodes[node].incarnation = 0;
    m->live &= ~(UINT64_C(1) << node);
}

/* ---- apply */

#define APPLY(type, member, level, encode, decode, apply)                      \
    case COMMAND_##type:                                                       \
        result->ignored = machine_level(m) < (level);                          \
        if (!result->ignored) {                                                \
            apply(m, &c->member, result);                                      \
        }                                                                      \
        return;

static void dispatch(struct machine *m, const struct command *c,
                     struct machine_result *result)
{
    switch (c->type) {
        COMMAND_TABLE(APPLY)
    }
}

static void renew_budgets(struct machine *m)
{
    m->expire_budget = MACHINE_SLICE_MAX;
    m->sweep_budget = MACHINE_SLICE_MAX;
    m->replay_budget = MACHINE_SLICE_MAX;
    groups_begin(m->groups, m->at.index, m->at.stamp_ms);
}

/* The leader paces these commands, which carry on where a budget has ended. */
static bool is_slice(enum command_type type)
{
    return type == COMMAND_EXPIRE || type == COMMAND_SETTLE ||
           type == COMMAND_REPLAY || type == COMMAND_REFILL ||
           type == COMMAND_FIRE || type == COMMAND_FANOUT;
}

static bool marks_need_review(const struct machine *m)
{
    return (m->latest.reviews.count | m->sets.reviews.count) != 0;
}

/* A newer job that goes on may end others, and so need a further round. */
static __attribute__((noinline)) void review_marks(struct machine *m)
{
    while (marks_need_review(m) && !m->volatile_apply) {
        history_begin_command(m);
        latest_only_review(m);
        sets_review(m);
        machine_end_command(m);
    }
}

/* `reasons` holds an offset while the buffer may still move. */
static void apply_one(struct machine *m, const struct command *c,
                      struct machine_result *result)
{
    size_t offset = m->reasons.len;
    *result = (struct machine_result){0};
    if (machine_level(m) < FANOUT_LEVEL || is_slice(c->type)) {
        renew_budgets(m);
    }
    if (m->volatile_apply && c->type != COMMAND_INTEREST &&
        c->type != COMMAND_SUBSCRIBE && c->type != COMMAND_UNSUBSCRIBE &&
        machine_needs_log(m, c)) {
        result->ignored = true;
        return;
    }
    if (c->type != COMMAND_PUBLISH && c->type != COMMAND_ACK &&
        c->type != COMMAND_STEP) {
        m->concerned = UINT64_MAX;
    }
    history_begin_command(m);
    m->quotas->refusals->latest = NULL;
    const struct progress_mark mark = progress_mark(m, c->type);
    dispatch(m, c, result);
    progress_review(m, c->type, mark);
    if (result->reason == REASON_QUOTA_EXCEEDED || result->missed ||
        c->type == COMMAND_SUBSCRIBE) {
        result->quota = m->quotas->refusals->latest;
    }
    machine_end_command(m);
    if (marks_need_review(m)) {
        review_marks(m);
    }
    result->reasons = (uint8_t *)(uintptr_t)offset;
}

static void apply_observed(struct machine *m, uint32_t number,
                           const struct command *c,
                           struct machine_result *result)
{
    const struct machine_observer *o = m->observer;
    if (o == NULL || m->volatile_apply) {
        apply_one(m, c, result);
        return;
    }
    struct observation current = {c, {.index = m->at.index, .number = number}};
    if (!o->begin(o->ctx, current.place, c, NULL)) {
        *result = (struct machine_result){.ignored = true};
        return;
    }
    m->observation = &current;
    apply_one(m, c, result);
    m->observation = NULL;
    o->end(o->ctx);
}

/* The lookup of a key misses the cache. Returns the number of commands. */
static size_t prefetch_keys(const struct machine *m, struct reader commands)
{
    struct pair keys[DEDUP_PREFETCH_MAX];
    size_t count =
        command_step_peek_digests(commands, keys, DEDUP_PREFETCH_MAX);
    dedup_prefetch(m->dedup, keys, count);
    return count;
}

static int apply(struct machine *m, const struct machine_at *at,
                 struct bytes batch, struct machine_result *results, size_t max)
{
    enter(m, at);
    renew_budgets(m);
    m->concerned = 0;
    m->receiver_budget = MACHINE_RECEIVERS_ENTRY;
    m->stream_budget = STREAM_VISITS_PER_ENTRY;
    buf_clear(&m->reasons);
    struct reader r = reader_of(batch);
    struct command c;
    struct machine_result unseen;
    int count = 0;
    int status = 0;
    size_t prefetched = 0;
    while ((status = command_next(&r, &c)) == 1) {
        if (c.type == COMMAND_STEP) {
            prefetched = prefetched > 1 ? prefetched - 1 : prefetch_keys(m, r);
        }
        bool seen = results != NULL && (size_t)count < max;
        apply_observed(m, (uint32_t)count + 1, &c,
                       seen ? &results[count] : &unseen);
        count++;
    }
    for (size_t i = 0; results != NULL && i < max && i < (size_t)count; i++) {
        size_t offset = (uintptr_t)results[i].reasons;
        results[i].reasons =
            results[i].reason_count == 0 ? NULL : m->reasons.data + offset;
    }
    return status < 0 ? status : count;
}

int machine_apply(struct machine *m, const struct machine_at *at,
                  struct bytes batch, struct machine_result *results,
                  size_t max)
{
    return apply(m, at, batch, results, max);
}

uint64_t machine_concerned(const struct machine *m)
{
    return m->concerned;
}

int machine_apply_volatile(struct machine *m, const struct machine_at *at,
                           struct bytes batch, struct machine_result *results,
                           size_t max)
{
    m->volatile_apply = true;
    int count = apply(m, at, batch, results, max);
    m->volatile_apply = false;
    return count;
}

static bool stays_volatile(const struct session *s)
{
    return session_volatile(s) && !s->subscribes;
}

void machine_subscribe_proposed(struct machine *m, uint64_t session)
{
    struct session *s = session_by_id(m, session);
    if (s != NULL) {
        s->subscribes = true;
    }
}

static bool open_needs_log(const struct machine *m,
                           const struct command_open *o)
{
    const struct session *s = session_by_name(m, o->client_id);
    return o->expiry_s > 0 || o->will.present || presence_is_wanted(m) ||
           (s != NULL && !stays_volatile(s));
}

bool machine_needs_log(const struct machine *m, const struct command *c)
{
    if (c->type == COMMAND_OPEN) {
        return open_needs_log(m, &c->open);
    }
    if (c->type == COMMAND_CLOSED) {
        const struct session *s = session_by_id(m, c->closed.session);
        return s == NULL ? (c->closed.session & MACHINE_VOLATILE_BIT) != 0
                         : !stays_volatile(s);
    }
    return c->type != COMMAND_INTEREST;
}
