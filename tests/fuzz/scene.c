#include "broker/state/commands/backlog_plan.h"
#include "tests/fuzz/scene.h"

#include "base/error.h"
#include "broker/state/commands/sink_hold.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/backlog.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/sinks.h"
#include "broker/state/model/streams.h"
#include "tests/broker/state/import_sample.h"
#include "tests/fuzz/damage.h"
#include "tests/support/silent_events.h"

#include <assert.h>

#define COUNT(array)   (sizeof(array) / sizeof *(array))
#define PICK(texts, n) bytes_str((texts)[(n) % COUNT(texts)])

/* ---- commands */

static const char *const clients[] = {"a", "b", "c", "d"};
static const char *const topics[] = {"t", "t/u", "q", "dead"};
static const char *const filters[] = {
    "t/#",        "$share/g/t", "$queue/q",          "+",
    "$share/g/#", "$stream/s",  "$share/g/$stream/s"};
static const char *const settings[] = {
    SHARE_SETTING,      SHARE_SETTING "/g", SHARE_SETTING "/g/t",
    "delayed_max",      "retained_max",     "retained_bytes_max",
    "shared_queue_max", "clients_max",      "queue_head_max",
    "queue_memory_max", "queue_disk_max",   "backlog_bytes_max",
    "dedup_max",        "dedup_window"};
static const char *const values[] = {
    "",
    "ack_timeout_s=2 dead_letter=dead max_deliveries=2",
    "declared=true max_age_s=3 strategy=random",
    "grace_s=2 strategy=sticky",
    "key=k ordered=true strategy=hash_topic",
    "ordered=true strategy=hash_clientid",
    "max_messages=1 overflow=drop_oldest strategy=local",
    "max_bytes=9 overflow=drop_newest strategy=least_inflight",
    "2",
    "declared=true on_reject=retry retry_min_s=2 rate_messages=2",
    "declared=true max_age_s=2 on_max_age=dead_letter paused=true history=true",
    "max_inflight=1 on_reject=retry ordered=true strategy=hash_topic"};

/* What a step is about. */
struct cue {
    struct bytes client;
    struct machine_session session; /* zeros: it has none */
    unsigned which;
    uint8_t how;
    struct buf list; /* that the command points to */
};

static bool bit(const struct cue *c, unsigned n)
{
    return (c->how >> n & 1) != 0;
}

/* Either end of a stream, or a time up to two seconds ago. */
static uint64_t offset_of(const struct machine *m, const struct cue *c)
{
    return bit(c, 6) ? bit(c, 7) : (m->at.stamp_ms - c->how * 8U) * 1000;
}

static uint8_t qos_of(const struct cue *c)
{
    return (uint8_t)((c->how & 3u) % 3);
}

static struct command_open open_of(const struct cue *c)
{
    return (struct command_open){.client_id = c->client,
                                 .conn = c->session.conn + 1,
                                 .expiry_s = bit(c, 2) ? 9 : 0,
                                 .clean_start = bit(c, 6),
                                 .receive_max = 1 + c->which,
                                 .queue_max = bit(c, 7) ? 2 : 0,
                                 .version = 5,
                                 .will = {.present = bit(c, 3),
                                          .qos = qos_of(c),
                                          .delay_s = bit(c, 4) ? 3 : 0,
                                          .expiry_s = UINT32_MAX,
                                          .topic = PICK(topics, c->which)}};
}

static struct command_publish publish_of(const struct cue *c)
{
    return (struct command_publish){
        .session = c->session.id,
        .conn = c->session.conn,
        .packet_id = (uint16_t)(qos_of(c) == 2 ? c->which : 0),
        .delayed = bit(c, 3),
        .delay = 2000,
        .delayed_id = bytes_str(bit(c, 4) ? "name" : ""),
        .every_s = bit(c, 5),
        .expiry_s = bit(c, 6) ? 3 : UINT32_MAX,
        .client_id = c->client,
        .message = {.qos = qos_of(c),
                    .retain = bit(c, 2),
                    .topic = PICK(topics, c->which),
                    .properties = bytes_of("\x26\0\1k\0\1v", 7),
                    .payload = bytes_str(bit(c, 7) ? "" : "payload")}};
}

static struct command_subscribe subscribe_of(const struct machine *m,
                                             struct cue *c)
{
    const struct command_filter f = {.full = PICK(filters, c->which),
                                     .qos = qos_of(c),
                                     .no_local = bit(c, 2),
                                     .subscription_id = c->how >> 3,
                                     .offset = offset_of(m, c)};
    command_filter_put(&c->list, &f);
    return (struct command_subscribe){.session = c->session.id,
                                      .conn = c->session.conn,
                                      .client_id = c->client,
                                      .filters = buf_bytes(&c->list),
                                      .count = 1};
}

static void note_oldest_entry(void *ctx, const struct row *row)
{
    uint64_t *oldest = ctx;
    if (row->table == ROW_GROUP_ENTRY && row->key < *oldest) {
        *oldest = row->key;
    }
}

/* The session's first membership; NULL if it has none. */
static const struct group_member *member_of(const struct machine *m,
                                            const struct cue *c)
{
    const struct session *s = session_by_id(m, c->session.id);
    return s == NULL || list_empty(&s->memberships)
               ? NULL
               : container_of(s->memberships.next, struct group_member,
                              session_link);
}

static struct command_ack report_of(const struct machine *m, struct cue *c)
{
    const struct group_member *gm = member_of(m, c);
    struct command_report report = {.kind = (enum report_kind)(c->how & 3u),
                                    .session = c->session.id,
                                    .conn = c->session.conn,
                                    .serial = m->at.index - (c->how >> 6),
                                    .window = c->which & 3u,
                                    .limit = c->which & 7u,
                                    .allowance = c->which,
                                    .stalled = bit(c, 4),
                                    .excused = bit(c, 4)};
    if (gm != NULL && !bit(c, 5)) {
        report.member = gm->row.key;
        report.epoch = gm->returns + 1;
    }
    if (gm != NULL && gm->assigned > 0) {
        const struct group_entry *e =
            container_of(gm->entries.next, struct group_entry, link);
        report.job = e->row.key;
        report.number = e->number - (c->how >> 6);
    }
    command_report_put(&c->list, &report);
    return (struct command_ack){.ranges = buf_bytes(&c->list), .count = 1};
}

static struct command_closed closed_of(const struct machine *m, struct cue *c)
{
    const struct group_member *gm = member_of(m, c);
    if (gm != NULL && bit(c, 4)) {
        const struct command_sent sent = {gm->row.key,
                                          gm->last_number - (c->how >> 6)};
        command_sent_put(&c->list, &sent);
    }
    return (struct command_closed){.session = c->session.id,
                                   .conn = c->session.conn,
                                   .discard_will = bit(c, 0),
                                   .expiry_set = bit(c, 1),
                                   .unsent_from = c->which,
                                   .excused = bit(c, 2),
                                   .sent_known = bit(c, 3),
                                   .sent = buf_bytes(&c->list)};
}

static struct command_ack ack_of(struct machine *m, struct cue *c)
{
    if (bit(c, 2) && bit(c, 3)) {
        return report_of(m, c);
    }
    struct command_ack_range r = {.kind = (enum command_ack_kind)(
                                      (c->how & 15u) % (COMMAND_ACK_LAST + 1)),
                                  .session = c->session.id,
                                  .first = c->which,
                                  .count = 1u + (c->how >> 3)};
    if (command_ack_is_group(r.kind)) {
        r.count = c->session.id;
        r.first = UINT64_MAX;
        groups_rows(machine_groups(m), note_oldest_entry, &r.first);
    }
    command_ack_put(&c->list, &r);
    return (struct command_ack){.ranges = buf_bytes(&c->list), .count = 1};
}

static uint64_t first_delayed(struct machine *m)
{
    struct delayed_view v;
    return delayed_first(machine_delayed(m), UINT64_MAX, &v) ? v.id : 0;
}

/* What a leader would propose that has all records in memory. */
static struct command_refill refill_of(struct machine *m, struct cue *c)
{
    struct lane_read *read = backlog_plan(m, m->at.stamp_ms);
    struct command planned = {0};
    if (read != NULL) {
        (void)backlog_propose(m, read, m->at.stamp_ms, &c->list);
        lane_read_end(read);
    }
    struct reader r = reader_of(buf_bytes(&c->list));
    (void)command_next(&r, &planned);
    return planned.refill;
}

static struct command_letters letters_of(struct machine *m, struct cue *c)
{
    struct bytes name =
        bit(c, 2) ? bytes_str("$delayed") : PICK(filters, c->which);
    const struct lane *lane = lanes_find(machine_lanes(m), name);
    if (lane != NULL) {
        buf_add_u64(&c->list, lane_key(lane, lane->front + (c->how >> 5)));
    }
    return (struct command_letters){name, bit(c, 0), bit(c, 1),
                                    buf_bytes(&c->list)};
}

/* The oldest job in memory, or an id near the newest, which may be on disk. */
static struct command_jobs jobs_of(struct machine *m, const struct cue *c)
{
    struct command_jobs jobs = {
        .group = PICK(filters, c->which),
        .action = (enum command_jobs_action)(c->how % COMMAND_JOBS_ACTIONS),
        .id = m->last_id - (c->how >> 5)};
    if (bit(c, 4)) {
        groups_rows(machine_groups(m), note_oldest_entry, &jobs.id);
    }
    return jobs;
}

static struct command_shelve_blocked shelve_blocked_of(struct machine *m,
                                                       const struct cue *c)
{
    struct command_shelve_blocked shelve = {.group = PICK(filters, c->which)};
    const struct group *g = groups_named(machine_groups(m), shelve.group);
    const struct group_entry *e = g != NULL ? ordered_last(&g->waiting) : NULL;
    if (e != NULL) {
        shelve.key = groups_message_key(g, e->body->message, e->publisher);
    }
    return shelve;
}

/* Its job is the oldest one in memory, or has an id near the newest. */
static struct command_publish step_of(struct machine *m, const struct cue *c)
{
    struct command_publish p = publish_of(c);
    p.message.qos = p.message.qos > 0 ? p.message.qos : 1;
    if ((c->which & 4) != 0) {
        p.step.job = jobs_of(m, c).id;
    }
    if (p.step.job == 0 || (c->which & 8) != 0) {
        p.step.digest.high = 1 + c->how % 5;
        p.step.cancel = bytes_str((c->which & 16) != 0 ? "name" : "");
        p.step.subscribed = (c->which & 32) != 0;
    }
    return p;
}

/* Moves a reader; or else changes, creates or deletes the stream. */
static void stream_step(const struct machine *m, struct cue *c,
                        struct command *out)
{
    const struct stream_record record = {bytes_str("t/#"),
                                         STREAM_RETENTION_MIN_MS, 1024};
    out->seek = (struct command_seek){PICK(filters, c->which), offset_of(m, c)};
    if (bit(c, 0)) {
        stream_propose_record(&c->list, bytes_str("s"),
                              bit(c, 1) ? NULL : &record);
        struct reader r = reader_of(buf_bytes(&c->list));
        (void)command_next(&r, out);
    }
}

static bool list_entry(void *list, const struct group_entry *e)
{
    buf_add_uvarint(list, e->row.key);
    return false;
}

/* Creates or deletes the sink, or finishes its first entry. */
static void sink_step(struct machine *m, struct cue *c, struct command *out)
{
    const struct group *g = sink_group(m, bytes_str("s"));
    if (g == NULL) {
        const char *filter = bit(c, 2) ? "$events/#" : "#";
        sink_record_encode(&c->list,
                           &(struct sink_record){.filter = bytes_str(filter)});
    }
    if (g == NULL || bit(c, 1)) {
        out->type = COMMAND_SETTING;
        out->setting = (struct command_setting){bytes_str(SINK_SETTING "s"),
                                                buf_bytes(&c->list)};
        return;
    }
    sink_entries(g, 0, list_entry, &c->list);
    out->sink = (struct command_sink){.error = c->client};
    *(bit(c, 0)   ? &out->sink.rejected
      : bit(c, 2) ? &out->sink.filtered
                  : &out->sink.delivered) = buf_bytes(&c->list);
}

/* Moves the sink's first entry, or those that follow it, to a side lane. */
static struct command_sink_hold sink_hold_of(struct machine *m, struct cue *c)
{
    const struct group *g = sink_group(m, bytes_str("s"));
    const struct group_entry *e =
        g != NULL ? ordered_at(&g->waiting, ordered_first()) : NULL;
    uint64_t id = e != NULL ? e->row.key : c->which;
    if (bit(c, 0)) {
        buf_add_uvarint(&c->list, id);
        return (struct command_sink_hold){.blockers = buf_bytes(&c->list)};
    }
    sink_retry_encode(&c->list, &(struct sink_retry){id, c->how * 10U, c->how});
    return (struct command_sink_hold){.retries = buf_bytes(&c->list)};
}

static void command_fill(struct machine *m, struct cue *c, struct command *out)
{
    const struct machine_session *s = &c->session;
    struct bytes filter = PICK(filters, c->which);
    switch (out->type) {
    case COMMAND_OPEN:
        out->open = open_of(c);
        break;
    case COMMAND_CLOSED:
        out->closed = closed_of(m, c);
        break;
    case COMMAND_SUBSCRIBE:
        out->subscribe = subscribe_of(m, c);
        break;
    case COMMAND_UNSUBSCRIBE:
        buf_add_blob(&c->list, filter);
        out->unsubscribe = (struct command_unsubscribe){s->id, s->conn,
                                                        buf_bytes(&c->list), 1};
        break;
    case COMMAND_INTEREST:
        buf_add_u8(&c->list, bit(c, 0));
        buf_add_blob(&c->list, filter);
        out->interest = (struct command_interest){buf_bytes(&c->list), 1};
        break;
    case COMMAND_PUBLISH:
        out->publish = publish_of(c);
        break;
    case COMMAND_RELEASE:
        out->release =
            (struct command_release){s->id, s->conn, (uint16_t)c->which};
        break;
    case COMMAND_ACK:
        out->ack = ack_of(m, c);
        break;
    case COMMAND_FIRE:
        out->fire =
            (struct command_fire){.until_ms = c->how * 1000u, .max = c->which};
        break;
    case COMMAND_CANCEL:
        out->cancel.id = first_delayed(m);
        break;
    case COMMAND_EXPIRE:
        out->expire = (struct command_expire){.max = c->which};
        break;
    case COMMAND_SETTLE:
        out->settle = (struct command_settle){
            .node = s->node, .incarnation = c->how, .max = c->which};
        break;
    case COMMAND_REPLAY:
        out->replay_max = c->which;
        break;
    case COMMAND_KICK:
        out->kick = (struct command_kick){c->client, bit(c, 0)};
        break;
    case COMMAND_SETTING:
        out->setting = (struct command_setting){PICK(settings, c->which),
                                                PICK(values, c->how)};
        break;
    case COMMAND_MOVE:
        out->move = (struct command_move){first_delayed(m), c->how * 1000u};
        break;
    case COMMAND_DRAIN:
        out->drain = (struct command_drain){filter, c->how};
        break;
    case COMMAND_PASS:
        out->pass = (struct command_pass){filter, publish_of(c).message};
        break;
    case COMMAND_REFILL:
        out->refill = refill_of(m, c);
        break;
    case COMMAND_SHELVE:
        buf_add_uvarint(&c->list, bit(c, 0) ? s->id : 0);
        buf_add_blob(&c->list, filter);
        out->shelve.queues = buf_bytes(&c->list);
        break;
    case COMMAND_LETTERS:
        out->letters = letters_of(m, c);
        break;
    case COMMAND_IMPORT:
        import_sample(&c->list, c->how, c->client, filter);
        out->import = buf_bytes(&c->list);
        break;
    case COMMAND_SINK:
        sink_step(m, c, out);
        break;
    case COMMAND_SINK_HOLD:
        out->sink_hold = sink_hold_of(m, c);
        break;
    case COMMAND_REVOKE:
        out->revoke = (struct command_revoke){
            .api = bit(c, 0),
            .owner = publish_of(c).username,
            .setting = bytes_str(bit(c, 1) ? "account" : "")};
        break;
    case COMMAND_FANOUT:
        out->fanout_max = c->how;
        break;
    case COMMAND_JOBS:
        out->jobs = jobs_of(m, c);
        break;
    case COMMAND_SHELVE_BLOCKED:
        out->shelve_blocked = shelve_blocked_of(m, c);
        break;
    case COMMAND_STEP:
        out->publish = step_of(m, c);
        break;
    case COMMAND_SEEK:
        stream_step(m, c, out);
        break;
    }
}

uint64_t scene_command(struct machine *m, struct scene_step step,
                       struct buf *out)
{
    struct cue c = {.client = PICK(clients, step.who),
                    .which = step.who >> 2,
                    .how = step.how};
    (void)machine_session_get(m, c.client, &c.session);
    bool known = step.type >= COMMAND_OPEN && step.type <= COMMAND_LAST;
    struct command command = {.type = known ? (enum command_type)step.type
                                            : COMMAND_PUBLISH};
    command_fill(m, &c, &command);
    command_encode(out, &command);
    buf_close(&c.list);
    bool second = step.type == COMMAND_OPEN ? bit(&c, 5) : c.session.node == 2;
    return second ? 2 : 1;
}

/* ---- the machine */

static void on_deliver(void *ctx, const struct machine_delivery *d)
{
    assert(d->seq > 0 && (d->qos == 1 || d->qos == 2) && d->message != NULL);
}

static struct machine *empty_machine(void)
{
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
    assert(g->sides != NULL && g->sides->request_count == 1);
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
    return m;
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
