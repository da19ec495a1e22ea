#include "tests/fuzz/scene.h"
#include "broker/state/backlog/backlog_plan.h"

#include "broker/state/backlog/set_aside.h"
#include "broker/state/backlog/sink_hold.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/backlog.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/sinks.h"
#include "broker/state/model/streams.h"
#include "tests/broker/state/import_sample.h"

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
    "dedup_max",        "dedup_window",     "queue_disk_full"};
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
    "max_inflight=1 on_reject=retry ordered=true strategy=hash_topic",
    "max_deliveries=0 retry_min_s=0",
    "durable=false",
    "declared=true latest_only=true on_reject=retry"};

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

/* None, one that has just passed, or one up to three seconds ahead. */
static uint64_t deadline_of(const struct machine *m, const struct cue *c)
{
    return (c->which & 16) != 0 ? m->at.stamp_ms + c->which % 4 * 1000ULL : 0;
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
        .naming = {.once = (c->which & 2) != 0,
                   .refuses_settled = (c->which & 16) != 0,
                   .refuses_rival = (c->which & 32) != 0,
                   .has_mount = (c->which & 1) != 0,
                   .mount_len = (c->which & 5) == 5},
        .expiry_s = bit(c, 6) ? 3 : UINT32_MAX,
        .client_id = c->client,
        .retainer.kind = (c->which & 8) != 0 ? HOLDER_USER : HOLDER_UNKNOWN,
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
                                     .exempt = bit(c, 3),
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
    if (report.kind == REPORT_TIMED_OUT && c->which >= 128) {
        report.kind = REPORT_FAILED;
        report.failure = (struct job_failure){(enum job_action)(c->which % 3),
                                              c->which & 12u, bytes_str("why")};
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
        (void)backlog_propose(m, read, m->at.stamp_ms, NULL, &c->list);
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
    if ((c->which & 60) == 32) {
        p.step.set = (struct job_set_request){
            p.delayed   ? JOB_SET_OPEN
            : bit(c, 7) ? JOB_SET_READ
                        : JOB_SET_ADD,
            c->how & 3u, bytes_str(bit(c, 4) ? "name" : "set")};
        return p;
    }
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
    const struct stream_record record = {
        bytes_str("t/#"), STREAM_RETENTION_MIN_MS, 1024, {0}};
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

static struct bytes set_aside_of(struct machine *m, struct cue *c)
{
    const struct group *g =
        bit(c, 0) ? sink_group(m, bytes_str("s"))
                  : groups_named(machine_groups(m), PICK(filters, c->which));
    const struct group_entry *e = g != NULL ? groups_oldest(g) : NULL;
    const struct aside_item item = {e != NULL ? e->row.key : c->which,
                                    (enum aside_lane)(c->how % ASIDE_LANES),
                                    c->how * 10U, c->how};
    aside_item_encode(&c->list, &item);
    return buf_bytes(&c->list);
}

static struct command_purge purge_of(const struct cue *c)
{
    const struct bytes group = PICK(filters, c->which);
    const struct bytes names[COMMAND_PURGE_KINDS] = {
        c->client, PICK(topics, c->which), group, group};
    const struct holder_id tenants[] = {{HOLDER_USER, bytes_str("")},
                                        {HOLDER_USER, bytes_str("u")},
                                        {HOLDER_TENANT, bytes_str("t")},
                                        {HOLDER_GROUP, group}};
    unsigned kind = c->how % COMMAND_PURGE_KINDS;
    return (struct command_purge){(enum command_purge_kind)kind,
                                  tenants[c->how >> 6], names[kind]};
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
        out->publish.deadline_ms = deadline_of(m, c);
        out->publish.is_job = c->which % 2 == 1;
        if (c->which >= 0xE0 && out->publish.delayed) {
            out->publish.address = PICK(filters, c->how);
            out->publish.username = c->client;
            out->publish.refusal = (struct command_refusal){
                c->which & 15U, bit(c, 4), bytes_str(bit(c, 5) ? "::1" : "")};
        }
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
        out->cancel = (struct command_cancel){first_delayed(m), c->client};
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
        out->move = (struct command_move){first_delayed(m), c->how * 1000u,
                                          (c->which & 1) != 0, c->client};
        break;
    case COMMAND_DRAIN:
        out->drain = (struct command_drain){
            .group = filter,
            .max = c->how,
            .limit = c->which % 4,
            .last_id = (c->which & 4) != 0 ? (uint64_t)c->which << 16U : 0};
        break;
    case COMMAND_PURGE:
        out->purge = purge_of(c);
        break;
    case COMMAND_END_GROUP:
        out->end_group = (struct command_end_group){
            filter, bit(c, 0) ? PICK(filters, c->how / 4) : (struct bytes){0},
            bit(c, 1), bit(c, 2)};
        break;
    case COMMAND_PASS:
        out->pass = (struct command_pass){.group = filter,
                                          .message = publish_of(c).message};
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
            .purges = !bit(c, 0) && bit(c, 2),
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
    case COMMAND_BRIDGE:
        buf_add_u16(&c->list, command_delivery_id(c->which));
        out->bridge = (struct command_bridge){
            (enum command_bridge_action)(c->how % COMMAND_BRIDGE_ACTIONS),
            s->id, s->conn, buf_bytes(&c->list), filter};
        break;
    case COMMAND_SET_ASIDE:
        out->set_aside = set_aside_of(m, c);
        break;
    case COMMAND_STEP:
        out->publish = step_of(m, c);
        break;
    case COMMAND_CLOCK:
        out->clock = (struct command_clock){
            .action = (enum clock_action)(c->which % CLOCK_ACTIONS),
            .skew_ms = ((int64_t)c->how - 128) * 86400000,
            .outage_at_ms = bit(c, 0) ? c->session.disconnected_ms : 0};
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
