/* The scene's machine and its disk; scene.c makes the commands. */
#include "tests/fuzz/scene.h"

#include "base/error.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/ground/store/lane_stubs.h"
#include "broker/state/model/backlog.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/streams.h"
#include "broker/state/model/tenants.h"
#include "tests/fuzz/damage.h"
#include "tests/support/silent_events.h"
#include "tests/support/state_invariants.h"

#include <assert.h>

#define COUNT(array) (sizeof(array) / sizeof *(array))

/* ---- the machine */

static void on_deliver(void *ctx, const struct machine_delivery *d)
{
    assert(d->seq > 0 && (d->qos == 1 || d->qos == 2) && d->message != NULL);
}

static struct machine *empty_machine(void)
{
    state_allow_forgery(true);
    static struct machine_events events;
    events = silent_events;
    events.deliver = on_deliver;
    return machine_create(
        &(struct machine_options){.self = 1, .events = &events});
}

/* Session b and a declared group get lanes that share a large message. */
static void add_backlogs(struct machine *m, struct machine_at *at)
{
    static const uint8_t large[LANE_SHARE_MIN];
    const struct command commands[] = {
        {.type = COMMAND_SETTING,
         .setting = {bytes_str("queue_head_max"), bytes_str("1")}},
        {.type = COMMAND_SETTING,
         .setting = {bytes_str(SHARE_SETTING "/h/t/u"),
                     bytes_str("declared=true")}},
        {.type = COMMAND_PUBLISH,
         .publish = {.expiry_s = 9,
                     .message = {.topic = bytes_str("t/u"),
                                 .payload = bytes_of(large, sizeof large),
                                 .qos = 1}}}};
    struct buf batch = {0};
    for (size_t i = 0; i < COUNT(commands) + 2; i++) {
        command_encode(&batch, &commands[i < 2 ? i : 2]);
    }
    at->index++;
    at->level = 2;
    int n = machine_apply(m, at, buf_bytes(&batch), NULL, 0);
    assert(n > 0);
    buf_close(&batch);
}

/* Level 3, with the credit used up and a fan-out pending. */
static void add_fanout(struct machine *m, struct machine_at *at)
{
    const struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.expiry_s = 9,
                    .message = {.topic = bytes_str("t/u"), .qos = 1}}};
    struct buf batch = {0};
    command_encode(&batch, &c);
    at->index++;
    at->level = 3;
    machine_level_raised(m, at);
    fanouts_credit_charge(m->fanouts, at->stamp_ms, 0, FANOUT_CREDIT_MAX);
    struct message *msg = message_create(&c.publish.message);
    struct body *body = body_add(m->bodies, machine_new_id(m), msg);
    (void)fanouts_add(m->fanouts, &(struct fanout){.body = body});
    body_unref(m->bodies, body);
    message_unref(msg);
    at->index++;
    int n = machine_apply(m, at, buf_bytes(&batch), NULL, 0); /* behind it */
    assert(n == 1 && fanouts_count(m->fanouts) == 2);
    buf_close(&batch);
}

/* Rows with the values of level 3: a numbered job, reported windows, a key. */
static void add_jobs(struct machine *m, struct machine_at *at)
{
    static const struct scene_step steps[] = {
        {COMMAND_ACK, 40, 0x0c}, /* a: PACE for its membership */
        {COMMAND_ACK, 40, 0x2c}, /* and for its session */
        {COMMAND_PASS, 4, 0x01}, /* a job for $share/g/t */
        {COMMAND_PASS, 4, 0x01},
        {COMMAND_STEP, 12, 0x01}, /* a deduplication key */
    };
    struct buf batch = {0};
    for (size_t i = 0; i < COUNT(steps); i++) {
        buf_clear(&batch);
        at->node = scene_command(m, steps[i], &batch);
        at->index++;
        int n = machine_apply(m, at, buf_bytes(&batch), NULL, 0);
        assert(n == 1);
    }
    buf_close(&batch);
    const struct session *a = session_by_name(m, bytes_str("a"));
    assert(a->durable->queue.pace_serial != 0 && a->durable->queue.outside > 0);
}

static void apply_all(struct machine *m, struct machine_at *at,
                      const struct command *commands, size_t count)
{
    struct buf batch = {0};
    for (size_t i = 0; i < count; i++) {
        command_encode(&batch, &commands[i]);
    }
    at->index++;
    int n = machine_apply(m, at, buf_bytes(&batch), NULL, 0);
    assert(n == (int)count);
    buf_close(&batch);
}

/* An ordered group with three jobs of one key in its head. */
static void add_hot_key(struct machine *m, struct machine_at *at)
{
    const struct command job = {
        .type = COMMAND_PUBLISH,
        .publish = {.expiry_s = 9,
                    .message = {.topic = bytes_str("key"), .qos = 1}}};
    const struct command fill[] = {
        {.type = COMMAND_SETTING,
         .setting = {bytes_str("queue_head_max"), bytes_str("3")}},
        {.type = COMMAND_SETTING,
         .setting = {bytes_str(SHARE_SETTING "/k/key"),
                     bytes_str("declared=true ordered=true "
                               "strategy=hash_topic")}},
        job,
        job,
        job,
        {.type = COMMAND_SETTING,
         .setting = {bytes_str("queue_head_max"), bytes_str("1")}}};
    apply_all(m, at, fill, COUNT(fill));
}

/* At level 3, that key gets a lane, in which a search is pending. */
static void add_side_lane(struct machine *m, struct machine_at *at)
{
    const struct bytes name = bytes_str("$share/k/key");
    const struct group *g = groups_named(machine_groups(m), name);
    const struct group_entry *last = ordered_last(&g->waiting);
    const struct command move[] = {
        {.type = COMMAND_SHELVE_BLOCKED,
         .shelve_blocked = {name, groups_message_key(g, last->body->message,
                                                     last->publisher)}},
        {.type = COMMAND_JOBS,
         .jobs = {name, COMMAND_JOBS_DELETE, last->row.key}}};
    apply_all(m, at, move, COUNT(move));
    assert(g->sides != NULL && group_next_lane(g, NULL)->request_count == 1);
}

/* A stream with two messages, a reader that is behind, and one that seeks. */
static void add_stream(struct machine *m, struct machine_at *at)
{
    static const struct scene_step steps[] = {
        {COMMAND_SEEK, 0, 0x01},
        {COMMAND_PUBLISH, 0, 0x01},
        {COMMAND_PUBLISH, 4, 0x00},
        {COMMAND_SUBSCRIBE, 20, 0xc1}, /* a: $stream/s from the earliest */
        {COMMAND_SUBSCRIBE, 26, 0x01}, /* c: the shared one, from a time */
    };
    struct buf batch = {0};
    for (size_t i = 0; i < COUNT(steps); i++) {
        buf_clear(&batch);
        at->node = scene_command(m, steps[i], &batch);
        at->index++;
        int n = machine_apply(m, at, buf_bytes(&batch), NULL, 0);
        assert(n == 1);
    }
    buf_close(&batch);
    struct stream_info s;
    bool found = stream_find(m, bytes_str("s"), &s);
    assert(found && s.messages > 0 && s.readers == 2);
}

/* At level 4, a tenant with a pending and an ended name. */
static void add_tenant(struct machine *m, struct machine_at *at)
{
    struct buf value = {0};
    tenant_encode(&value, &(struct tenant){.shared_names = true,
                                           .member_count = 2,
                                           .members[1].name = bytes_str("u")});
    struct command commands[3];
    commands[0] = (struct command){
        .type = COMMAND_SETTING,
        .setting = {bytes_str(TENANT_SETTING "t"), buf_bytes(&value)}};
    for (size_t i = 0; i < 2; i++) {
        commands[1 + i] = (struct command){
            .type = COMMAND_PUBLISH,
            .publish = {.delayed = true,
                        .delay = i * 9000,
                        .delayed_id = bytes_str(i == 0 ? "ended" : "pending"),
                        .username = bytes_str("u"),
                        .naming = {.has_mount = true, .mount_len = 2},
                        .message = {.topic = bytes_str("m/close"),
                                    .payload = bytes_str("x")}}};
    }
    at->level = 4;
    apply_all(m, at, commands, COUNT(commands));
    buf_close(&value);
}

/* At level 4, a job in that lane may get a late answer. */
static void add_stub(struct machine *m)
{
    struct lane *lane = group_next_lane(
        groups_named(machine_groups(m), bytes_str("$share/k/key")), NULL);
    const uint64_t session = 1;
    assert(lane != NULL && lane->request_count == 1);
    lane_stub_add(lane, lane->back - 1, lane->requests[0].id, &session, 1);
}

struct machine *scene_create(struct machine_at *at)
{
    static const struct scene_step past[] = {
        {COMMAND_SETTING, 0, 1}, /* groups take back what is not answered */
        {COMMAND_OPEN, 0, 0x04}, /* a: durable */
        {COMMAND_OPEN, 1, 0x3d}, /* b: the same on node 2, with a will */
        {COMMAND_OPEN, 2, 0x00}, /* c: transient */
        {COMMAND_SUBSCRIBE, 0, 0x0a}, /* a: t/# */
        {COMMAND_SUBSCRIBE, 1, 0x01}, /* b too */
        {COMMAND_SUBSCRIBE, 4, 0x01}, /* a: $share/g/t */
        {COMMAND_SUBSCRIBE, 6, 0x02}, /* c too */
        {COMMAND_INTEREST, 2, 0x01},
        {COMMAND_CLOSED, 1, 0x00},
        {COMMAND_PUBLISH, 0, 0x45},  /* retained */
        {COMMAND_PUBLISH, 16, 0x02}, /* waits for PUBREL */
        {COMMAND_PUBLISH, 0, 0x01},  /* waits in the group */
        {COMMAND_PUBLISH, 0, 0x19},  /* delayed */
        {COMMAND_OPEN, 3, 0x00},
        {COMMAND_OPEN, 3, 0x24}, /* d is being taken over */
    };
    struct machine *m = empty_machine();
    *at = (struct machine_at){.index = 1, .stamp_ms = 1000, .incarnation = 1};
    machine_node_up(m, at, 1, 1);
    machine_node_up(m, at, 2, 1);
    struct buf batch = {0};
    for (size_t i = 0; i < COUNT(past); i++) {
        buf_clear(&batch);
        at->node = scene_command(m, past[i], &batch);
        at->index++;
        struct machine_result result;
        int n = machine_apply(m, at, buf_bytes(&batch), &result, 1);
        assert(n == 1 && !result.ignored);
    }
    buf_close(&batch);
    add_backlogs(m, at);
    add_hot_key(m, at);
    add_fanout(m, at);
    add_jobs(m, at);
    add_side_lane(m, at);
    add_stream(m, at);
    add_tenant(m, at);
    add_stub(m);
    return m;
}

static void count_struck(void *ctx, const struct row *row)
{
    unsigned *count = ctx;
    *count += row->table == ROW_GROUP_ENTRY &&
              container_of(row, const struct group_entry, row)->strikes > 0;
}

/* A set of three, whose second job waits in the row of its topic while the
 * first one is on disk. */
static void add_job_set(struct machine *m, struct machine_at *at)
{
    const struct command job = {
        .type = COMMAND_PUBLISH,
        .publish = {.expiry_s = UINT32_MAX,
                    .message = {.topic = bytes_str("latest/head"), .qos = 1}}};
    struct command commands[] = {
        {.type = COMMAND_SETTING,
         .setting = {bytes_str(SHARE_SETTING "/l/latest/#"),
                     bytes_str("declared=true latest_only=true")}},
        job,
        {.type = COMMAND_STEP,
         .publish = {.delayed = true,
                     .delay = 9000,
                     .delayed_id = bytes_str("set"),
                     .expiry_s = UINT32_MAX,
                     .step.set = {.action = JOB_SET_OPEN, .number = 3},
                     .message = {.topic = bytes_str("q"),
                                 .payload = bytes_str("x"),
                                 .qos = 1}}},
        job,
        job};
    for (uint32_t i = 0; i < 2; i++) {
        struct command *add = &commands[3 + i];
        add->type = COMMAND_STEP;
        add->publish.message.topic = bytes_str("latest/lane");
        add->publish.step.set =
            (struct job_set_request){JOB_SET_ADD, i, bytes_str("set")};
    }
    apply_all(m, at, commands, COUNT(commands));
}

void scene_upgrade(struct machine *m, struct machine_at *at)
{
    static const struct scene_step steps[] = {
        {COMMAND_SETTING, 0, 12},  /* groups have no limit of attempts */
        {COMMAND_CLOSED, 2, 0x00}, /* c leaves the jobs to a */
        {COMMAND_CLOSED, 0, 0x00}, {COMMAND_OPEN, 0, 0x04},
        {COMMAND_CLOSED, 0, 0x00}, {COMMAND_OPEN, 0, 0x04},
        {COMMAND_CLOSED, 0, 0x00}, {COMMAND_OPEN, 0, 0x04},
    };
    at->level = MACHINE_LEVEL_MAX;
    at->index++;
    machine_level_raised(m, at);
    struct buf batch = {0};
    for (size_t i = 0; i < COUNT(steps); i++) {
        buf_clear(&batch);
        at->node = scene_command(m, steps[i], &batch);
        at->index++;
        int n = machine_apply(m, at, buf_bytes(&batch), NULL, 0);
        assert(n == 1);
    }
    buf_close(&batch);
    unsigned struck = 0;
    groups_rows(machine_groups(m), count_struck, &struck);
    assert(struck > 0);
    add_job_set(m, at);
}

static bool on_subscription(void *ctx, const struct machine_subscription *s)
{
    assert(s->qos <= 2 && s->retain_handling <= 2 && s->full.len > 0);
    return true;
}

static bool on_queued(void *ctx, const struct machine_queued *q)
{
    uint64_t *count = ctx;
    assert(q->seq > 0 && (q->qos == 1 || q->qos == 2) && q->message != NULL);
    (*count)++;
    return true;
}

static bool on_session(void *ctx, const struct machine_session *s)
{
    uint64_t count = 0;
    const struct session *inner = session_by_id(ctx, s->id);
    assert(s->durable || inner->node != 0); /* KICK counts on it */
    if (inner->pending != NULL) {           /* and CLOSED on this */
        struct reader r = reader_of(buf_bytes(&inner->pending->command));
        struct command c;
        int status = command_next(&r, &c);
        assert(status == 1 && c.type == COMMAND_OPEN);
    }
    machine_subscriptions_list(ctx, s->id, on_subscription, NULL);
    machine_queue_list(ctx, s->id, 0, on_queued, &count);
    assert(count <= s->queued + s->inflight);
    return true;
}

void scene_inspect(struct machine *m)
{
    machine_announce(m);
    machine_sessions_list(m, 0, on_session, m);
}

/* ---- the disk */

static bool is_before(const struct scene_row *r, const struct table_write *w)
{
    return r->table != w->table ? r->table < w->table : r->key < w->key;
}

void scene_write(struct tables_view *disk, const struct table_write *w)
{
    disk->rows =
        mem_grow(disk->rows, &disk->cap, disk->n + 1, sizeof *disk->rows);
    size_t i = disk->n;
    while (i > 0 && !is_before(&disk->rows[i - 1], w)) {
        i--;
    }
    struct scene_row *r = &disk->rows[i];
    if (i < disk->n && r->table == w->table && r->key == w->key) {
        buf_close(&r->value);
        memmove(r, r + 1, (--disk->n - i) * sizeof *r);
    }
    if (!w->remove) {
        memmove(r + 1, r, (disk->n++ - i) * sizeof *r);
        *r = (struct scene_row){.table = w->table, .key = w->key};
        buf_add(&r->value, w->value.p, w->value.len);
        damage_fit(&r->value);
    }
}

void scene_checkpoint(struct tables_view *disk, struct machine *m)
{
    struct rows *rows = machine_rows(m);
    bool frozen = rows_freeze(rows);
    assert(frozen);
    (void)rows_encode_slice(rows, SIZE_MAX);
    size_t n = 0;
    const struct table_write *writes = rows_frozen_writes(rows, &n);
    for (size_t i = 0; i < n; i++) {
        struct table_write w = writes[i];
        for (uint64_t k = 0; k <= w.further; k++, w.key++) {
            scene_write(disk, &w);
        }
    }
    rows_frozen_done(rows);
}

/* A session that says it has millions of messages is believed, and gets more
 * memory for them than a fuzzer may take. */
static bool has_long_queue(const struct machine *m)
{
    LIST_FOREACH_LINK (it, &m->sessions.all) {
        const struct session *s = container_of(it, struct session, all);
        if (s->durable != NULL && s->durable->queue.next > 1u << 17) {
            return true;
        }
    }
    return false;
}

int tables_view_foreach(struct tables_view *v, uint8_t table,
                        int (*fn)(void *ctx, uint64_t key, struct bytes value),
                        void *ctx)
{
    return table == ROW_ENTRY && has_long_queue(v->loading)
               ? ERR_CORRUPT
               : tables_view_scan(v, table, 0, fn, ctx);
}

int tables_view_scan(struct tables_view *v, uint8_t table, uint64_t from_key,
                     int (*fn)(void *ctx, uint64_t key, struct bytes value),
                     void *ctx)
{
    int rc = 0;
    for (size_t i = 0; i < v->n && rc == 0; i++) {
        if (v->rows[i].table == table && v->rows[i].key >= from_key) {
            rc = fn(ctx, v->rows[i].key, buf_bytes(&v->rows[i].value));
        }
    }
    return rc;
}

int tables_view_get(struct tables_view *v, uint8_t table, uint64_t key,
                    struct bytes *out)
{
    for (size_t i = 0; i < v->n; i++) {
        if (v->rows[i].table == table && v->rows[i].key == key) {
            *out = buf_bytes(&v->rows[i].value);
            return 0;
        }
    }
    return ERR_NOTFOUND;
}

struct machine *scene_load(struct tables_view *disk)
{
    char error[256] = "";
    struct machine *m = empty_machine();
    disk->loading = m;
    int rc = machine_load(m, disk, error);
    if (rc != 0) {
        assert((rc == ERR_CORRUPT || rc == ERR_VERSION) && error[0] != '\0');
        machine_destroy(m);
        return NULL;
    }
    return m;
}

void scene_close(struct tables_view *disk)
{
    for (size_t i = 0; i < disk->n; i++) {
        buf_close(&disk->rows[i].value);
    }
    mem_free(disk->rows);
}
