#include "broker/state/machine/machine.h"

#include "base/error.h"
#include "base/mem.h"
#include "broker/state/commands/import.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/sinks_private.h"
#include "broker/state/routing/letters_private.h"

#include <assert.h>

/* ---- life */

struct machine *machine_create(const struct machine_options *opt)
{
    struct machine *m = mem_zalloc(1, sizeof *m);
    m->opt = *opt;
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
    backlog_review_limits(m);
    list_init(&m->idle_queues);
    m->retained = retained_create(m->rows, m->bodies);
    const struct delayed_options delayed = {.read = opt->read, .ctx = opt->ctx};
    m->delayed = delayed_create(m->rows, &delayed);
    struct groups_events events = machine_groups_events(m);
    m->groups = groups_create(m->rows, m->bodies, &events);
    sessions_init(&m->sessions);
    subs_init(&m->subs);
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
    delayed_destroy(m->delayed);
    retained_destroy(m->retained);
    bodies_destroy(m->bodies);
    rows_destroy(m->rows);
    wheel_destroy(m->timers);
    wheel_destroy(m->ready);
    wheel_destroy(m->garbage);
    u64map_close(&m->group_entries);
    filter_matches_close(&m->matches);
    buf_close(&m->reasons);
    buf_close(&m->text);
    buf_close(&m->note);
    mem_free(m->finished);
    mem_free(m->letters);
    mem_free(m->hits);
    mem_free(m->turn);
    mem_free(m->group_ids);
    mem_free(m->subscription_ids);
    mem_free(m);
}

struct rows *machine_rows(struct machine *m)
{
    return m->rows;
}

uint32_t machine_level(const struct machine *m)
{
    return lanes_enabled_ms(m->lanes) != 0 ? 2 : 1;
}

static void enter(struct machine *m, const struct machine_at *at)
{
    m->at = *at;
    if (at->level >= 2 && machine_level(m) < 2) {
        lanes_enable(m->lanes, at->stamp_ms);
        groups_set_level(m->groups, 2);
    }
}

/* ---- words of the other files */

/* Other incarnations have others: the log may still name those. */
static uint64_t volatile_id(struct machine *m)
{
    uint64_t id = 0;
    do {
        id = MACHINE_VOLATILE_BIT |
             (m->at.incarnation & UINT64_C(0xffffff)) << 39 |
             (++m->volatile_ids & ((UINT64_C(1) << 39) - 1));
    } while (session_by_id(m, id) != NULL);
    return id;
}

uint64_t machine_new_id(struct machine *m)
{
    if (m->volatile_apply) {
        return volatile_id(m);
    }
    uint64_t first = m->at.index << 16;
    rows_touch(m->rows, &m->row);
    m->last_id = m->last_id < first ? first : m->last_id + 1;
    return m->last_id;
}

bool machine_is_live(const struct machine *m, uint64_t node,
                     uint64_t incarnation)
{
    return node != 0 && node < MACHINE_NODES && incarnation != 0 &&
           m->nodes[node].incarnation == incarnation;
}

void machine_dropped(struct machine *m, int counter, uint64_t n)
{
    if (n > 0) {
        m->opt.events->dropped(m->opt.ctx, counter, n);
    }
}

void machine_discarded(struct machine *m, struct bytes queue, int counter,
                       uint64_t n)
{
    machine_dropped(m, counter, n);
    if (n > 0 && m->opt.events->discarded != NULL) {
        m->opt.events->discarded(m->opt.ctx, counter, queue, n);
    }
}

void machine_session_dropped(struct machine *m, struct session *s, int counter,
                             uint64_t n)
{
    session_touch(m, s);
    s->durable->queue.dropped += n;
    machine_discarded(m, session_text(s, SESSION_CLIENT_ID), counter, n);
}

void machine_group_dropped(struct machine *m, const struct group *g,
                           int counter, uint64_t n)
{
    struct buf name = {0};
    groups_full(&name, g);
    machine_discarded(m, buf_bytes(&name), counter, n);
    buf_close(&name);
}

void machine_counted(struct machine *m, int counter)
{
    if (m->opt.events->counted != NULL) {
        m->opt.events->counted(m->opt.ctx, counter, 1);
    }
}

struct session **machine_turn(struct machine *m, size_t max)
{
    if (max > m->turn_cap) {
        m->turn =
            mem_grow(m->turn, &m->turn_cap, max, sizeof(struct session *));
    }
    return m->turn;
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

static void dispatch(struct machine *m, const struct command *c,
                     struct machine_result *result)
{
    switch (c->type) {
    case COMMAND_OPEN:
        machine_do_open(m, &c->open, result);
        return;
    case COMMAND_CLOSED:
        machine_do_closed(m, &c->closed, result);
        return;
    case COMMAND_SUBSCRIBE:
        machine_do_subscribe(m, &c->subscribe, result);
        return;
    case COMMAND_UNSUBSCRIBE:
        machine_do_unsubscribe(m, &c->unsubscribe, result);
        return;
    case COMMAND_INTEREST:
        machine_do_interest(m, &c->interest, result);
        return;
    case COMMAND_PUBLISH:
        machine_do_publish(m, &c->publish, result);
        return;
    case COMMAND_RELEASE:
        machine_do_release(m, &c->release, result);
        return;
    case COMMAND_ACK:
        machine_do_ack(m, &c->ack, result);
        return;
    case COMMAND_FIRE:
        machine_do_fire(m, &c->fire, result);
        return;
    case COMMAND_CANCEL:
        machine_do_cancel(m, &c->cancel, result);
        return;
    case COMMAND_EXPIRE:
        machine_do_expire(m, &c->expire, result);
        return;
    case COMMAND_SETTLE:
        machine_do_settle(m, &c->settle, result);
        return;
    case COMMAND_REPLAY:
        machine_do_replay(m, c->replay_max, result);
        return;
    case COMMAND_KICK:
        machine_do_kick(m, &c->kick, result);
        return;
    case COMMAND_SETTING:
        machine_do_setting(m, &c->setting, result);
        return;
    case COMMAND_MOVE:
        machine_do_move(m, &c->move, result);
        return;
    case COMMAND_DRAIN:
        machine_do_drain(m, &c->drain, result);
        return;
    case COMMAND_PASS:
        machine_do_pass(m, &c->pass, result);
        return;
    case COMMAND_REFILL:
        machine_do_refill(m, &c->refill, result);
        return;
    case COMMAND_SHELVE:
        machine_do_shelve(m, &c->shelve, result);
        return;
    case COMMAND_LETTERS:
        machine_do_letters(m, &c->letters, result);
        return;
    case COMMAND_IMPORT:
        import_apply(m, c->import, result);
        return;
    case COMMAND_SINK:
        machine_do_sink(m, &c->sink, result);
        return;
    }
}

/* `reasons` holds an offset while the buffer may still move. */
static void apply_one(struct machine *m, const struct command *c,
                      struct machine_result *result)
{
    size_t offset = m->reasons.len;
    *result = (struct machine_result){0};
    m->expire_budget = MACHINE_SLICE_MAX;
    m->sweep_budget = MACHINE_SLICE_MAX;
    m->replay_budget = MACHINE_SLICE_MAX;
    groups_begin(m->groups, m->at.index, m->at.stamp_ms);
    if (m->volatile_apply && c->type != COMMAND_INTEREST &&
        c->type != COMMAND_SUBSCRIBE && c->type != COMMAND_UNSUBSCRIBE &&
        machine_needs_log(m, c)) {
        result->ignored = true;
        return;
    }
    dispatch(m, c, result);
    machine_groups_finish(m);
    lanes_end_command(m->lanes);
    m->wanted = (struct bytes){0};
    result->reasons = (uint8_t *)(uintptr_t)offset;
}

static int apply(struct machine *m, const struct machine_at *at,
                 struct bytes batch, struct machine_result *results, size_t max)
{
    enter(m, at);
    buf_clear(&m->reasons);
    struct reader r = reader_of(batch);
    struct command c;
    struct machine_result unseen;
    int count = 0;
    int status = 0;
    while ((status = command_next(&r, &c)) == 1) {
        bool seen = results != NULL && (size_t)count < max;
        apply_one(m, &c, seen ? &results[count] : &unseen);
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
    return o->expiry_s > 0 || o->will.present ||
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

/* ---- what the leader must propose */

uint64_t machine_next_fire(struct machine *m)
{
    /* Late is better than lost. */
    return backlog_disk_is_full(m) ? MACHINE_NEVER : delayed_next(m->delayed);
}

uint64_t machine_next_expire(struct machine *m)
{
    uint64_t sessions = wheel_next(m->timers);
    uint64_t retained = retained_next_expiry(m->retained);
    uint64_t groups = groups_next_due(m->groups);
    uint64_t first = sessions < retained ? sessions : retained;
    return first < groups ? first : groups;
}
