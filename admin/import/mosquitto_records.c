#include "admin/import/mosquitto_records.h"

#include "base/mem.h"
#include "broker/mqtt/topic.h"

#include <stdlib.h>

/* Arguments for "%.*s". */
#define SHOWN(text)                                                            \
    (int)((text).len < 200 ? (text).len : 200),                                \
        (text).len > 0 ? (const char *)(text).p : ""

struct session {
    bool emitted;
    /* Its queue so far. */
    uint64_t last_message_id;
    size_t round;
    /* Messages that need a remark. */
    size_t qos_0, inbound, in_flight;
};

/* A message in a queue. A message that many queues hold is sent once, so the
 * entries are grouped by message ID. IDs mostly rise within a queue. Where they
 * do not (retained messages), a new round begins, which keeps the order. */
struct entry {
    size_t round;
    const struct mosquitto_message *message;
    struct import_target target;
};

struct run {
    const struct mosquitto_conversion *in;
    const struct mosquitto_db *db;
    struct report *report;
    struct session *sessions; /* indexed like db->clients */
    struct buf properties;    /* of the last converted message */
    size_t expired_messages, expired_sessions;
    bool stopped;
    /* The record whose list is being collected. */
    struct import_record record;
    struct buf list;
    size_t items;
};

static void emit(struct run *run, const struct import_record *record,
                 size_t items)
{
    run->stopped = run->stopped || !run->in->emit(run->in->ctx, record, items);
}

static void flush(struct run *run)
{
    if (run->items > 0) {
        run->record.list = buf_bytes(&run->list);
        emit(run, &run->record, run->items);
    }
    buf_clear(&run->list);
    run->items = 0;
}

static void end_type(struct run *run)
{
    flush(run);
    run->stopped = run->stopped || !run->in->flush(run->in->ctx);
}

/* After an item was appended. The next one may be 64 KiB long. */
static void added(struct run *run)
{
    if (++run->items == IMPORT_ITEMS_MAX ||
        run->list.len > IMPORT_LIST_MAX / 2) {
        flush(run);
    }
}

/* ---- messages */

static bool convert_message(struct run *run, const struct mosquitto_message *m,
                            struct message_parts *out)
{
    struct reader r = reader_of(m->properties);
    struct properties properties = {0};
    buf_clear(&run->properties);
    if (m->properties.len > 0 &&
        (property_decode(&properties, &r, PACKET_PUBLISH, false) != 0 ||
         !reader_done(&r))) {
        return false;
    }
    message_filter_properties(&run->properties, &properties);
    *out = (struct message_parts){.topic = m->topic,
                                  .properties = buf_bytes(&run->properties),
                                  .payload = m->payload,
                                  .qos = m->qos,
                                  .expires_ms = m->expires_ms};
    return import_message_valid(out);
}

static const char *defect_of(const struct mosquitto_message *m)
{
    return m->topic.len + m->properties.len + m->payload.len >
                   IMPORT_MESSAGE_MAX
               ? "it is larger than 15 MiB"
               : "its topic or properties are invalid or reserved in Avocet";
}

static bool has_expired(struct run *run, const struct mosquitto_message *m)
{
    bool expired = m->expires_ms != 0 && m->expires_ms <= run->in->now_ms;
    run->expired_messages += expired;
    return expired;
}

static void convert_retained(struct run *run, uint64_t id)
{
    const struct mosquitto_message *m = mosquitto_db_message(run->db, id);
    struct import_record record = {.type = IMPORT_RETAINED};
    if (m == NULL) {
        report_skip(run->report, "a retained message is missing from the file");
    } else if (has_expired(run, m) || m->payload.len == 0) {
        return;
    } else if (convert_message(run, m, &record.message) &&
               import_retained_valid(&record.message)) {
        emit(run, &record, 1);
    } else {
        report_skip(run->report, "retained message '%.*s': %s", SHOWN(m->topic),
                    defect_of(m));
    }
}

/* ---- sessions */

static void convert_session(struct run *run, size_t index)
{
    const struct mosquitto_client *c = &run->db->clients.items[index];
    uint64_t expires_ms = c->expiry_s == UINT32_MAX ? 0 : c->expires_ms;
    if (c->expiry_s == 0 ||
        (expires_ms != 0 && expires_ms <= run->in->now_ms)) {
        run->expired_sessions++;
        return;
    }
    if (!import_client_id_valid(c->id)) {
        report_skip(run->report, "session '%.*s': invalid client ID",
                    SHOWN(c->id));
        return;
    }
    /* For an anonymous client, Mosquitto 2.0.11 writes the previous client's
     * user name, or stray memory. The name is only informational: the client's
     * next CONNECT replaces it. */
    struct bytes username =
        utf8_valid(c->username) ? c->username : (struct bytes){0};
    const struct import_record record = {.type = IMPORT_SESSION,
                                         .client_id = c->id,
                                         .session = {.username = username,
                                                     .expiry_s = c->expiry_s,
                                                     .expires_ms = expires_ms}};
    run->sessions[index].emitted = true;
    emit(run, &record, 1);
}

/* NULL unless the session was emitted with an outcome up to `worst`. `what` is
 * reported if the file has no such session. */
static struct session *session_of(struct run *run, struct bytes client_id,
                                  const char *what, enum import_status worst)
{
    const struct mosquitto_client *c = mosquitto_db_client(run->db, client_id);
    if (c == NULL) {
        report_skip(run->report,
                    "%s of '%.*s': the file has no session for this client",
                    what, SHOWN(client_id));
        return NULL;
    }
    struct session *s = &run->sessions[c - run->db->clients.items];
    return s->emitted && run->in->sessions[s - run->sessions] <= worst ? s
                                                                       : NULL;
}

static void convert_subscription(struct run *run,
                                 const struct mosquitto_subscription *sub)
{
    if (session_of(run, sub->client_id, "a subscription", IMPORT_PRESENT) ==
        NULL) {
        return;
    }
    if (!import_filter_valid(&sub->filter)) {
        report_skip(run->report,
                    "subscription '%.*s' of '%.*s': it is shared or invalid",
                    SHOWN(sub->filter.full), SHOWN(sub->client_id));
        return;
    }
    if (!bytes_equal(run->record.client_id, sub->client_id)) {
        flush(run);
    }
    run->record = (struct import_record){.type = IMPORT_SUBSCRIPTIONS,
                                         .client_id = sub->client_id};
    command_filter_put(&run->list, &sub->filter);
    added(run);
}

static int compare_subscriptions(const void *left, const void *right)
{
    struct bytes a = ((const struct mosquitto_subscription *)left)->client_id;
    struct bytes b = ((const struct mosquitto_subscription *)right)->client_id;
    return mosquitto_db_compare_ids(a, b);
}

/* The file has them by topic; a record holds those of one client. */
static void convert_subscriptions(struct run *run)
{
    size_t count = run->db->subscriptions.count;
    struct mosquitto_subscription *sorted = mem_zalloc(count, sizeof *sorted);
    for (size_t i = 0; i < count; i++) {
        sorted[i] = run->db->subscriptions.items[i];
    }
    qsort(sorted, count, sizeof *sorted, compare_subscriptions);
    for (size_t i = 0; i < count && !run->stopped; i++) {
        convert_subscription(run, &sorted[i]);
    }
    mem_free(sorted);
}

/* ---- queues */

/* Returns false if the message is not imported. */
static bool plan_entry(struct run *run, const struct mosquitto_queued *q,
                       struct entry *out)
{
    struct session *s =
        session_of(run, q->client_id, "a queued message", IMPORT_DONE);
    const struct mosquitto_message *m =
        mosquitto_db_message(run->db, q->message_id);
    struct message_parts parts;
    if (s == NULL) {
        return false;
    }
    s->inbound += q->inbound;
    s->qos_0 += !q->inbound && q->qos == 0;
    s->in_flight += !q->inbound && q->qos == 2 && (q->sent || q->received);
    if (q->inbound || q->qos == 0 || q->received ||
        (m != NULL && has_expired(run, m))) {
        return false;
    }
    if (m == NULL) {
        report_skip(run->report,
                    "a message queued for '%.*s' is missing from the file",
                    SHOWN(q->client_id));
        return false;
    }
    if (!convert_message(run, m, &parts)) {
        report_skip(run->report, "message '%.*s' queued for '%.*s': %s",
                    SHOWN(m->topic), SHOWN(q->client_id), defect_of(m));
        return false;
    }
    s->round += m->id <= s->last_message_id;
    s->last_message_id = m->id;
    *out = (struct entry){.round = s->round,
                          .message = m,
                          .target = {.client_id = q->client_id,

                                     .qos = q->qos,
                                     .retain = q->retain,
                                     .subscription_id = q->subscription_id}};
    return true;
}

static int compare_entries(const void *left, const void *right)
{
    const struct entry *a = left;
    const struct entry *b = right;
    if (a->round != b->round) {
        return a->round < b->round ? -1 : 1;
    }
    return (a->message->id > b->message->id) -
           (a->message->id < b->message->id);
}

static void convert_queues(struct run *run)
{
    struct entry *entries = mem_zalloc(run->db->queued.count, sizeof *entries);
    size_t count = 0;
    for (size_t i = 0; i < run->db->queued.count; i++) {
        count += plan_entry(run, &run->db->queued.items[i], &entries[count]);
    }
    qsort(entries, count, sizeof *entries, compare_entries);
    for (size_t i = 0; i < count && !run->stopped; i++) {
        if (i == 0 || compare_entries(&entries[i - 1], &entries[i]) != 0) {
            flush(run);
            run->record = (struct import_record){.type = IMPORT_QUEUED};
            (void)convert_message(run, entries[i].message,
                                  &run->record.message);
        }
        import_target_put(&run->list, &entries[i].target);
        added(run);
    }
    mem_free(entries);
}

static void report_session(struct run *run, struct bytes id,
                           const struct session *s)
{
    if (s->qos_0 > 0) {
        report_skip(run->report,
                    "QoS 0 messages queued for '%.*s' (%zu): Avocet queues "
                    "only QoS 1 and 2",
                    SHOWN(id), s->qos_0);
    }
    if (s->inbound > 0) {
        report_skip(run->report,
                    "QoS 2 messages from '%.*s' that were not yet released "
                    "(%zu): let the "
                    "client reconnect to Mosquitto first",
                    SHOWN(id), s->inbound);
    }
    if (s->in_flight > 0) {
        report_note(run->report,
                    "QoS 2 deliveries to '%.*s' were in flight (%zu); their "
                    "packet IDs are not "
                    "kept, so exactly-once delivery is not guaranteed",
                    SHOWN(id), s->in_flight);
    }
    if (s->emitted && id.len > 6 && memcmp(id.p, "local.", 6) == 0) {
        report_note(run->report,
                    "'%.*s' looks like a bridge; unless a bridge here has this "
                    "local_clientid, "
                    "delete its session with 'clients end'",
                    SHOWN(id));
    }
}

bool mosquitto_records(const struct mosquitto_conversion *conversion)
{
    const struct mosquitto_db *db = conversion->db;
    struct run run = {.in = conversion,
                      .db = db,
                      .report = conversion->report,
                      .sessions =
                          mem_zalloc(db->clients.count, sizeof *run.sessions)};
    for (size_t i = 0; i < db->retained.count && !run.stopped; i++) {
        convert_retained(&run, db->retained.items[i]);
    }
    end_type(&run);
    for (size_t i = 0; i < db->clients.count && !run.stopped; i++) {
        convert_session(&run, i);
    }
    end_type(&run);
    convert_queues(&run);
    end_type(&run);
    convert_subscriptions(&run);
    end_type(&run);
    for (size_t i = 0; i < db->clients.count; i++) {
        report_session(&run, db->clients.items[i].id, &run.sessions[i]);
    }
    if (run.expired_messages + run.expired_sessions > 0) {
        report_note(
            run.report,
            "left out because they have expired: %zu messages, %zu sessions",
            run.expired_messages, run.expired_sessions);
    }
    if (!db->stopped) {
        report_note(run.report, "Mosquitto was still running when it wrote "
                                "this file; stop it first, "
                                "or later messages are missing");
    }
    mem_free(run.sessions);
    buf_close(&run.properties);
    buf_close(&run.list);
    return !run.stopped;
}
