/* A pair of machines (nodes 1 and 2) fed with the same log, and what they want
 * done. The second one forgets what it has stored and can read back.
 * fixture_check() compares them, and loads a checkpoint into a third. */
#ifndef TESTS_STATE_MACHINE_FIXTURE_H
#define TESTS_STATE_MACHINE_FIXTURE_H

#include "base/counter.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/mem.h"
#include "broker/mqtt/reason.h"
#include "broker/state/machine/machine.h"
#include "broker/state/model/backlog.h"
#include "broker/state/timeouts/timeout_names.h"
#include "storage/table.h"
#include "tests/broker/state/effect.h"
#include "tests/broker/state/levels/fixture_level.h"
#include "tests/support/state_invariants.h"

#include <criterion/criterion.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NEVER UINT32_MAX

struct fixture {
    struct machine *m[2];
    struct fixture *again; /* with one machine: see fixture_again() */
    struct machine_at at;
    struct effect *effects;
    size_t count, cap;
    uint64_t session;         /* of the last opened() */
    struct tables *tables[2]; /* what reloads wrote */
    char dirs[2][32];
    struct buf read;
};

struct fixture_node {
    struct fixture *f;
    size_t number;
};
static struct fixture_node fixture_nodes[3];

static struct effect *effect_add(struct fixture *f, enum effect_kind kind)
{
    if (f->count == f->cap) {
        f->effects =
            mem_grow(f->effects, &f->cap, f->count + 1, sizeof *f->effects);
    }
    struct effect *e = &f->effects[f->count++];
    memset(e, 0, sizeof *e); /* effects are compared as bytes */
    e->kind = kind;
    return e;
}

static void on_opened(void *ctx, const struct machine_opened *o)
{
    struct fixture_node *n = ctx;
    struct effect *e = effect_add(n->f, EFFECT_OPENED);
    e->node = o->node;
    e->conn = o->conn;
    e->session = o->session;
    e->present = o->present;
    e->durable = o->durable;
    n->f->session = o->session;
}

static void on_subscription(void *ctx, uint64_t node, uint64_t conn,
                            const struct machine_subscription *s)
{
    struct fixture_node *n = ctx;
    struct effect *e = effect_add(n->f, EFFECT_SUBSCRIPTION);
    e->node = node;
    e->conn = conn;
    e->session = s->session;
    e->qos = s->qos;
    effect_text(e->topic, s->full);
}

static void on_close(void *ctx, uint64_t node, uint64_t conn, uint64_t session,
                     uint8_t reason)
{
    struct fixture_node *n = ctx;
    struct effect *e = effect_add(n->f, EFFECT_CLOSE);
    e->node = node;
    e->conn = conn;
    e->session = session;
    e->reason = reason;
}

static void on_deliver(void *ctx, const struct machine_delivery *d)
{
    struct fixture_node *n = ctx;
    cr_assert_eq(d->node, n->number + 1, "only for itself");
    struct effect *e = effect_add(n->f, EFFECT_DELIVER);
    e->node = d->node;
    e->conn = d->conn;
    e->session = d->session;
    e->seq = d->seq;
    e->qos = d->qos;
    e->dup = d->dup;
    e->retain = d->retain;
    e->id_count = d->subscription_id_count;
    for (size_t i = 0; i < d->subscription_id_count && i < 4; i++) {
        e->ids[i] = d->subscription_ids[i];
    }
    effect_message(e, d->message);
    effect_job(e, d->job);
}

static void on_pubrel(void *ctx, uint64_t node, uint64_t conn, uint64_t session,
                      uint64_t seq)
{
    struct fixture_node *n = ctx;
    struct effect *e = effect_add(n->f, EFFECT_PUBREL);
    e->node = node;
    e->conn = conn;
    e->session = session;
    e->seq = seq;
}

static void on_group_deliver(void *ctx, const struct group_member *m,
                             uint64_t entry, struct message *msg, bool dup)
{
    struct fixture_node *n = ctx;
    struct effect *e = effect_add(n->f, EFFECT_GROUP_DELIVER);
    e->node = m->node;
    e->conn = m->conn;
    e->session = m->session;
    e->n = entry;
    e->qos = m->qos;
    e->dup = dup;
    effect_message(e, msg);
    effect_job(e, groups_entry(m->group->groups, entry));
}

static void member_effect(void *ctx, enum effect_kind kind,
                          const struct group_member *m, uint64_t id)
{
    struct effect *e = effect_add(((struct fixture_node *)ctx)->f, kind);
    e->node = m->node;
    e->conn = m->conn;
    e->session = m->session;
    e->n = id;
}

static void on_offer(void *ctx, const struct group_member *m, uint64_t entry)
{
    member_effect(ctx, EFFECT_OFFER, m, entry);
}

static void on_revoke(void *ctx, const struct group_member *m, uint64_t id)
{
    member_effect(ctx, EFFECT_REVOKE, m, id);
}

static void on_notice(void *ctx, const struct group_member *m,
                      enum group_notice notice)
{
    const struct fixture *f = ((struct fixture_node *)ctx)->f;
    member_effect(ctx, EFFECT_NOTICE, m, notice);
    effect_terms(&f->effects[f->count - 1], groups_job_terms(m));
}

static bool common(const struct fixture_node *n)
{
    return n->number == 0;
}

static bool on_publish(void *ctx, struct message *msg, uint64_t index)
{
    struct fixture_node *n = ctx;
    if (common(n)) {
        struct effect *e = effect_add(n->f, EFFECT_PUBLISH);
        e->n = index;
        e->qos = msg->qos;
        e->retain = msg->retain;
        effect_message(e, msg);
    }
    return false;
}

static void on_route(void *ctx, struct bytes filter, uint64_t nodes,
                     bool durable)
{
    struct fixture_node *n = ctx;
    if (common(n)) {
        struct effect *e = effect_add(n->f, EFFECT_ROUTE);
        effect_text(e->topic, filter);
        e->n = nodes;
        e->durable = durable;
    }
}

static void on_group(void *ctx, const struct group *g,
                     const struct group_member *m, bool joined)
{
    struct fixture_node *n = ctx;
    if (common(n)) {
        struct effect *e = effect_add(n->f, EFFECT_GROUP);
        effect_text(e->topic, g->filter);
        e->session = m == NULL ? 0 : m->session;
        e->durable = g->durable;
        e->joined = joined;
    }
}

static void on_dropped(void *ctx, int counter, uint64_t amount)
{
    struct fixture_node *n = ctx;
    if (common(n)) {
        struct effect *e = effect_add(n->f, EFFECT_DROPPED);
        e->seq = (uint64_t)counter;
        e->n = amount;
    }
}

static void on_setting(void *ctx, struct bytes name, struct bytes value)
{
    struct fixture_node *n = ctx;
    if (common(n)) {
        struct effect *e = effect_add(n->f, EFFECT_SETTING);
        effect_text(e->topic, name);
        effect_text(e->payload, value);
    }
}

static const struct machine_events fixture_events = {
    .opened = on_opened,
    .subscription = on_subscription,
    .close_connection = on_close,
    .deliver = on_deliver,
    .pubrel = on_pubrel,
    .group_deliver = on_group_deliver,
    .publish = on_publish,
    .route = on_route,
    .group_changed = on_group,
    .dropped = on_dropped,
    .setting = on_setting,
    .group_offer = on_offer,
    .group_revoke = on_revoke,
    .group_notice = on_notice,
};

/* A row that an earlier checkpoint wrote. */
static int on_read(void *ctx, uint8_t table, uint64_t key, struct bytes *out)
{
    const struct fixture_node *n = ctx;
    struct tables_view *v = NULL;
    cr_assert_eq(tables_view_open(n->f->tables[n->number], &v), 0);
    cr_assert_eq(tables_view_get(v, table, key, out), 0);
    buf_clear(&n->f->read);
    buf_add(&n->f->read, out->p, out->len);
    *out = buf_bytes(&n->f->read);
    tables_view_close(v);
    return 0;
}

static inline struct machine *fixture_machine(struct fixture *f, size_t number)
{
    fixture_nodes[number] = (struct fixture_node){.f = f, .number = number};
    const struct machine_options opt = {.self = number + 1,
                                        .events = &fixture_events,
                                        .ctx = &fixture_nodes[number],
                                        .read = number == 1 ? on_read : NULL};
    return machine_create(&opt);
}

static inline void fixture_up(struct fixture *f, uint64_t node,
                              uint64_t incarnation)
{
    fixture_next_entry(&f->at);
    for (size_t i = 0; i < 2; i++) {
        machine_node_up(f->m[i], &f->at, node, incarnation);
    }
    if (f->again != NULL) {
        machine_node_up(f->again->m[0], &f->at, node, incarnation);
    }
}

static inline void fixture_down(struct fixture *f, uint64_t node,
                                uint64_t incarnation)
{
    fixture_next_entry(&f->at);
    for (size_t i = 0; i < 2; i++) {
        machine_node_down(f->m[i], &f->at, node, incarnation);
    }
    if (f->again != NULL) {
        machine_node_down(f->again->m[0], &f->at, node, incarnation);
    }
}

static inline struct fixture *fixture_open(void)
{
    hash_init();
    struct fixture *f = mem_zalloc(1, sizeof *f);
    f->at = (struct machine_at){
        .index = 9, .stamp_ms = 1000000, .node = 1, .incarnation = 1};
    fixture_next_entry(&f->at);
    for (size_t i = 0; i < 2; i++) {
        f->m[i] = fixture_machine(f, i);
        machine_level_raised(f->m[i], &f->at);
    }
    fixture_up(f, 1, 1);
    fixture_up(f, 2, 1);
    return f;
}

/* ---- writing and loading */

static inline int fixture_unlink(const char *path, const struct stat *st,
                                 int flag, struct FTW *ftw)
{
    return remove(path);
}

/* Writes what is frozen; `t` holds what earlier checkpoints of `m` wrote. */
static inline void fixture_write(struct machine *m, struct tables *t)
{
    struct rows *rs = machine_rows(m);
    while (rows_encode_slice(rs, 4096)) {
    }
    size_t n = 0;
    const struct table_write *writes = rows_frozen_writes(rs, &n);
    cr_assert_eq(tables_commit(t, writes, n, bytes_str("position")), 0);
    rows_frozen_done(rs);
}

static inline void fixture_checkpoint(struct machine *m, struct tables *t)
{
    cr_assert(rows_freeze(machine_rows(m)));
    fixture_write(m, t);
}

static inline void fixture_load(struct machine *m, struct tables *t)
{
    struct tables_view *v = NULL;
    cr_assert_eq(tables_view_open(t, &v), 0);
    char error[256] = "";
    cr_assert_eq(machine_load(m, v, error), 0, "%s", error);
    expect_no_violation(m, state_disk_violation(m, v));
    tables_view_close(v);
}

static inline struct tables *fixture_tables(char *dir)
{
    char error[256] = "";
    struct tables *t = NULL;
    cr_assert_not_null(mkdtemp(dir));
    const struct env_options opt = {.path = dir,
                                    .kind = "state",
                                    .version = TABLE_FORMAT_WIDE,
                                    .map_bytes = (size_t)1 << 30};
    cr_assert_eq(tables_open(&t, &opt, error), 0, "%s", error);
    return t;
}

static inline void fixture_remove(const char *dir)
{
    (void)nftw(dir, fixture_unlink, 8, FTW_DEPTH | FTW_PHYS);
}

static inline void fixture_freeze(struct fixture *f, size_t number)
{
    if (f->tables[number] == NULL) {
        (void)snprintf(f->dirs[number], sizeof f->dirs[number],
                       "/tmp/machine-XXXXXX");
        f->tables[number] = fixture_tables(f->dirs[number]);
    }
    cr_assert(rows_freeze(machine_rows(f->m[number])));
}

static inline void fixture_store(struct fixture *f, size_t number)
{
    fixture_freeze(f, number);
    fixture_write(f->m[number], f->tables[number]);
}

/* The second machine writes what it froze, while others went on: what is
 * written is the state of then, whose hash is given. It forgets what it can. */
static inline void fixture_forget_frozen(struct fixture *f, uint64_t frozen)
{
    fixture_write(f->m[1], f->tables[1]);
    struct machine *loaded = fixture_machine(f, 1);
    fixture_load(loaded, f->tables[1]);
    cr_assert_eq(machine_hash(loaded), frozen);
    machine_destroy(loaded);
    while (delayed_step(machine_delayed(f->m[1]), f->at.stamp_ms, 1) ||
           retained_step(machine_retained(f->m[1]), f->at.stamp_ms) ||
           lanes_step(machine_lanes(f->m[1])) ||
           ended_step(timeout_ends(f->m[1]))) {
    }
}

static inline void fixture_forget(struct fixture *f)
{
    fixture_freeze(f, 1);
    fixture_forget_frozen(f, machine_hash(f->m[1]));
}

/* Writes and loads machine `number` in its place; false if the loaded one is
 * another. */
static inline bool fixture_reload_same(struct fixture *f, size_t number)
{
    fixture_store(f, number);
    uint64_t hash = machine_hash(f->m[number]);
    machine_destroy(f->m[number]);
    f->m[number] = fixture_machine(f, number);
    fixture_load(f->m[number], f->tables[number]);
    return machine_hash(f->m[number]) == hash;
}

static inline void fixture_reload(struct fixture *f, size_t number)
{
    cr_assert(fixture_reload_same(f, number), "the loaded state is equal");
}

static inline bool fixture_equal(struct fixture *f)
{
    expect_no_violation(f->m[0], state_violation(f->m[0]));
    return machine_hash(f->m[0]) == machine_hash(f->m[1]) &&
           fixture_reload_same(f, 1);
}

static inline void fixture_check(struct fixture *f)
{
    cr_assert(fixture_equal(f), "replicas are equal, and one that is loaded");
}

static inline void fixture_again_close(struct fixture *f)
{
    if (f->again != NULL) {
        machine_destroy(f->again->m[0]);
        mem_free(f->again->effects);
        mem_free(f->again);
        f->again = NULL;
    }
}

/* From here on a machine that has loaded what the first one wrote gets the same
 * commands: it must want the same done, in the same order, and come to the same
 * state. In the place of an earlier one. */
static inline void fixture_again(struct fixture *f)
{
    fixture_again_close(f);
    fixture_store(f, 0);
    struct fixture *again = mem_zalloc(1, sizeof *again);
    fixture_nodes[2] = (struct fixture_node){.f = again};
    const struct machine_options opt = {
        .self = 1, .events = &fixture_events, .ctx = &fixture_nodes[2]};
    again->m[0] = machine_create(&opt);
    fixture_load(again->m[0], f->tables[0]);
    f->again = again;
}

/* `f` has the effects of its first machine so far. */
static inline void fixture_again_apply(struct fixture *f, struct bytes batch)
{
    struct fixture *again = f->again;
    again->count = 0;
    cr_assert_gt(machine_apply(again->m[0], &f->at, batch, NULL, 0), 0);
    cr_assert_eq(again->count, f->count, "a loaded machine wants the same");
    cr_assert(f->count == 0 || memcmp(again->effects, f->effects,
                                      f->count * sizeof *f->effects) == 0,
              "a loaded machine wants the same done");
    cr_assert_eq(machine_hash(again->m[0]), machine_hash(f->m[0]),
                 "a loaded machine comes to the same state");
}

/* At the end of every test. Criterion counts no failure of a teardown; ctest
 * looks for these words. */
static inline void fixture_close(struct fixture *f)
{
    if (!fixture_equal(f)) {
        (void)fprintf(stderr, "runtime error: states differ at the end\n");
        abort();
    }
    fixture_again_close(f);
    for (size_t i = 0; i < 2; i++) {
        machine_destroy(f->m[i]);
        if (f->tables[i] != NULL) {
            tables_close(f->tables[i]);
            fixture_remove(f->dirs[i]);
        }
    }
    buf_close(&f->read);
    mem_free(f->effects);
    mem_free(f);
}

/* ---- applying */

#define FIXTURE_RESULTS 64u

/* One entry with one command, proposed by `node` (incarnation 1 unless at says
 * otherwise). Effects of earlier entries are forgotten. */
static inline struct machine_result
fixture_batch(struct fixture *f, uint64_t node, struct bytes batch)
{
    struct machine_result results[FIXTURE_RESULTS] = {0};
    static uint8_t reasons[256];
    fixture_next_entry(&f->at);
    f->at.node = node;
    f->count = 0;
    for (size_t i = 0; i < 2; i++) {
        int n = machine_apply(f->m[i], &f->at, batch, results, FIXTURE_RESULTS);
        cr_assert_gt(n, 0);
        if (i == 0 && f->again != NULL) {
            fixture_again_apply(f, batch);
        }
    }
    if (results[0].reason_count > 0) {
        memcpy(reasons, results[0].reasons, results[0].reason_count);
        results[0].reasons = reasons;
    }
    return results[0];
}

static inline struct machine_result
fixture_apply(struct fixture *f, uint64_t node, const struct command *c)
{
    struct buf b = {0};
    command_encode(&b, c);
    struct machine_result r = fixture_batch(f, node, buf_bytes(&b));
    buf_close(&b);
    return r;
}

/* What the leader would propose, until nothing is left. */
static inline size_t fixture_work(struct fixture *f)
{
    size_t rounds = 0;
    struct buf b = {0};
    while (machine_work(f->m[0], NULL, &b)) {
        (void)fixture_batch(f, 1, buf_bytes(&b));
        buf_clear(&b);
        cr_assert_lt(++rounds, 1000u, "work comes to an end");
    }
    buf_close(&b);
    return rounds;
}

struct open_options {
    uint64_t node, conn;
    const char *client;
    uint32_t expiry_s;
    bool clean;
    uint32_t receive_max, queue_max;
    const char *will; /* topic */
    uint32_t will_delay_s;
    uint8_t will_qos;
};

static inline struct command open_command(const struct open_options *o)
{
    return (struct command){
        .type = COMMAND_OPEN,
        .open = {.client_id = bytes_str(o->client),
                 .conn = o->conn,
                 .clean_start = o->clean,
                 .expiry_s = o->expiry_s,
                 .receive_max = o->receive_max == 0 ? 65535 : o->receive_max,
                 .queue_max = o->queue_max,
                 .version = 5,
                 .keep_alive = 60,
                 .username = bytes_str("user"),
                 .peer = bytes_str("127.0.0.1"),
                 .listener = bytes_str("tcp:default"),
                 .will = {.present = o->will != NULL,
                          .qos = o->will_qos,
                          .delay_s = o->will_delay_s,
                          .expiry_s = NEVER,
                          .topic = bytes_str(o->will),
                          .payload = bytes_str("gone")}}};
}

#define OPEN(f, ...)                                                           \
    fixture_do_open((f), &(const struct open_options){__VA_ARGS__})

/* The session that was opened, 0 if none was. */
static inline uint64_t fixture_do_open(struct fixture *f,
                                       const struct open_options *o)
{
    struct command c = open_command(o);
    f->session = 0;
    (void)fixture_apply(f, o->node, &c);
    return f->session;
}

struct close_options {
    uint64_t node, conn, session;
    bool discard_will, expiry_set;
    uint32_t expiry_s;
    uint64_t unsent_from;
};
#define CLOSE(f, ...)                                                          \
    fixture_do_close((f), &(const struct close_options){__VA_ARGS__})

static inline struct machine_result
fixture_do_close(struct fixture *f, const struct close_options *o)
{
    const struct command c = {.type = COMMAND_CLOSED,
                              .closed = {.session = o->session,
                                         .conn = o->conn,
                                         .discard_will = o->discard_will,
                                         .expiry_set = o->expiry_set,
                                         .expiry_s = o->expiry_s,
                                         .unsent_from = o->unsent_from}};
    return fixture_apply(f, o->node, &c);
}

struct subscribe_options {
    uint64_t node, conn, session;
    const char *filter;
    uint8_t qos;
    uint32_t id;
    bool no_local, rap;
    uint8_t handling;
};
#define SUBSCRIBE(f, ...)                                                      \
    fixture_do_subscribe((f), &(const struct subscribe_options){__VA_ARGS__})

static inline struct machine_result
fixture_do_subscribe(struct fixture *f, const struct subscribe_options *o)
{
    struct buf list = {0};
    const struct command_filter filter = {.full = bytes_str(o->filter),
                                          .qos = o->qos,
                                          .no_local = o->no_local,
                                          .retain_as_published = o->rap,
                                          .retain_handling = o->handling,
                                          .subscription_id = o->id};
    command_filter_put(&list, &filter);
    const struct command c = {.type = COMMAND_SUBSCRIBE,
                              .subscribe = {.session = o->session,
                                            .conn = o->conn,
                                            .filters = buf_bytes(&list),
                                            .count = 1}};
    struct machine_result r = fixture_apply(f, o->node, &c);
    buf_close(&list);
    return r;
}

static inline struct machine_result
fixture_unsubscribe(struct fixture *f, uint64_t node, uint64_t conn,
                    uint64_t session, const char *filter)
{
    struct buf list = {0};
    buf_add_blob(&list, bytes_str(filter));
    const struct command c = {.type = COMMAND_UNSUBSCRIBE,
                              .unsubscribe = {.session = session,
                                              .conn = conn,
                                              .filters = buf_bytes(&list),
                                              .count = 1}};
    struct machine_result r = fixture_apply(f, node, &c);
    buf_close(&list);
    return r;
}

static inline struct machine_result
fixture_interest(struct fixture *f, uint64_t node, bool add, const char *filter)
{
    struct buf list = {0};
    buf_add_u8(&list, add);
    buf_add_blob(&list, bytes_str(filter));
    const struct command c = {
        .type = COMMAND_INTEREST,
        .interest = {.changes = buf_bytes(&list), .count = 1}};
    struct machine_result r = fixture_apply(f, node, &c);
    buf_close(&list);
    return r;
}

struct publish_options {
    uint64_t node, conn, session;
    const char *topic, *payload;
    uint8_t qos;
    bool retain, delayed;
    uint16_t packet_id;
    uint32_t expiry_s; /* 0: never */
    uint64_t delay_ms, until_ms;
    const char *name, *username; /* of a delayed one */
    uint32_t every_s, times;
    struct bytes cron;
    bool expiry_from_publish, is_job;
};
#define PUBLISH(f, ...)                                                        \
    fixture_do_publish((f), &(const struct publish_options){__VA_ARGS__})

static inline struct machine_result
fixture_do_publish(struct fixture *f, const struct publish_options *o)
{
    const struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.session = o->session,
                    .conn = o->conn,
                    .packet_id = o->packet_id,
                    .delayed = o->delayed,
                    .delay = o->delay_ms,
                    .delayed_id = bytes_str(o->name),
                    .every_s = o->every_s,
                    .cron = o->cron,
                    .times = o->times,
                    .until_ms = o->until_ms,
                    .expiry_from_publish = o->expiry_from_publish,
                    .is_job = o->is_job,
                    .expiry_s = o->expiry_s == 0 ? NEVER : o->expiry_s,
                    .client_id = bytes_str(o->delayed ? "publisher" : ""),
                    .username = bytes_str(o->username),
                    .message = {.topic = bytes_str(o->topic),
                                .payload = bytes_str(o->payload),
                                .qos = o->qos,
                                .retain = o->retain}}};
    return fixture_apply(f, o->node == 0 ? 1 : o->node, &c);
}

static inline struct machine_result
fixture_ack(struct fixture *f, uint64_t node, enum command_ack_kind kind,
            uint64_t session, uint64_t first, uint64_t count)
{
    struct buf list = {0};
    const struct command_ack_range range = {
        .session = session, .first = first, .count = count, .kind = kind};
    command_ack_put(&list, &range);
    const struct command c = {.type = COMMAND_ACK,
                              .ack = {.ranges = buf_bytes(&list), .count = 1}};
    struct machine_result r = fixture_apply(f, node, &c);
    buf_close(&list);
    return r;
}

static inline struct machine_result
fixture_setting(struct fixture *f, const char *name, const char *value)
{
    const struct command c = {
        .type = COMMAND_SETTING,
        .setting = {.name = bytes_str(name), .value = bytes_str(value)}};
    return fixture_apply(f, 1, &c);
}

static inline void fixture_expire(struct fixture *f)
{
    const struct command c = {.type = COMMAND_EXPIRE, .expire = {.max = 256}};
    (void)fixture_apply(f, 1, &c);
}

static inline void fixture_fire(struct fixture *f, uint64_t until_ms)
{
    const struct command c = {.type = COMMAND_FIRE,
                              .fire = {.until_ms = until_ms, .max = 256}};
    (void)fixture_apply(f, 1, &c);
}

/* ---- asking */

static inline size_t effects_of(const struct fixture *f, enum effect_kind kind)
{
    size_t n = 0;
    for (size_t i = 0; i < f->count; i++) {
        n += f->effects[i].kind == kind;
    }
    return n;
}

/* The n-th effect of a kind; there must be one. */
static inline const struct effect *effect_at(const struct fixture *f,
                                             enum effect_kind kind, size_t n)
{
    for (size_t i = 0; i < f->count; i++) {
        if (f->effects[i].kind == kind && n-- == 0) {
            return &f->effects[i];
        }
    }
    cr_assert_fail("no such effect");
    return NULL;
}

static inline uint64_t dropped_of(const struct fixture *f, int counter)
{
    uint64_t n = 0;
    for (size_t i = 0; i < f->count; i++) {
        if (f->effects[i].kind == EFFECT_DROPPED &&
            f->effects[i].seq == (uint64_t)counter) {
            n += f->effects[i].n;
        }
    }
    return n;
}

static inline struct machine_session session_of(const struct fixture *f,
                                                const char *client)
{
    struct machine_session s = {0};
    (void)machine_session_get(f->m[0], bytes_str(client), &s);
    return s;
}

#endif
