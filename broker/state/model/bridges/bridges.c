#include "broker/state/model/bridges.h"

#include "base/hash.h"
#include "broker/mqtt/bridge_names.h"
#include "broker/mqtt/id_set.h"
#include "broker/mqtt/levels.h"
#include "broker/state/model/held_topics.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/queue_ring.h"
#include "broker/state/model/settings.h"

#include <inttypes.h>
#include <stdio.h>

#define FLAG_ABSENT    1U
#define FLAG_REFUSED   2U
#define LETTERS_PREFIX "$share/$bridge."

/* ---- records */

void bridge_filter_encode(struct buf *out, const struct bridge_filter *f)
{
    buf_add_u8(out, f->is_remote);
    buf_add_blob(out, f->text);
    buf_add_uvarint(out, f->mark);
}

bool bridge_filter_next(struct reader *list, struct bridge_filter *out)
{
    out->is_remote = reader_u8(list) != 0;
    out->text = reader_blob(list);
    out->mark = reader_uvarint(list);
    return !list->failed;
}

bool bridge_filter_find(struct bytes list, struct bridge_filter *f)
{
    struct bridge_filter next;
    for (struct reader r = reader_of(list); bridge_filter_next(&r, &next);) {
        if (next.is_remote == f->is_remote && bytes_equal(next.text, f->text)) {
            f->mark = next.mark;
            return true;
        }
    }
    return false;
}

struct bytes bridge_setting_name(char out[BRIDGE_SETTING_SIZE],
                                 struct bytes local_id)
{
    (void)snprintf(out, BRIDGE_SETTING_SIZE, BRIDGE_SETTING "%016" PRIx64,
                   hash_stable(0, local_id.p, local_id.len));
    return bytes_str(out);
}

void bridge_record_encode(struct buf *out, const struct bridge_record *record)
{
    buf_add_u8(out, (uint8_t)((record->absent ? FLAG_ABSENT : 0) |
                              (record->refused ? FLAG_REFUSED : 0)));
    buf_add_blob(out, record->local_id);
    buf_add_blob(out, record->name);
    buf_add_blob(out, record->state_topic);
    buf_add_blob(out, record->filters);
    buf_add_blob(out, record->deletions);
    buf_add_blob(out, record->destinations);
    buf_add_uvarint(out, record->session);
    if (record->queued.len > 0) {
        buf_add_blob(out, record->queued);
    }
}

/* A later version may append fields. */
static bool decode(struct bridge_record *out, struct bytes value)
{
    struct reader r = reader_of(value);
    unsigned flags = reader_u8(&r);
    out->absent = (flags & FLAG_ABSENT) != 0;
    out->refused = (flags & FLAG_REFUSED) != 0;
    out->local_id = reader_blob(&r);
    out->name = reader_blob(&r);
    out->state_topic = reader_blob(&r);
    out->filters = reader_blob(&r);
    out->deletions = reader_blob(&r);
    out->destinations =
        reader_left(&r) > 0 ? reader_blob(&r) : (struct bytes){0};
    bool is_valid = !r.failed;
    out->session = reader_left(&r) > 0 ? reader_uvarint(&r) : 0;
    out->queued = reader_left(&r) > 0 ? reader_blob(&r) : (struct bytes){0};
    return is_valid;
}

bool bridge_find(const struct machine *m, struct bytes local_id,
                 struct bridge_record *out)
{
    char name[BRIDGE_SETTING_SIZE];
    if (decode(out, machine_setting(m, bridge_setting_name(name, local_id))) &&
        bytes_equal(out->local_id, local_id)) {
        return true;
    }
    *out = (struct bridge_record){0};
    return false;
}

struct visit {
    bridge_visit_fn *fn;
    void *ctx;
};

static bool visit_setting(void *ctx, struct bytes name, struct bytes value)
{
    const struct visit *v = ctx;
    struct bridge_record record;
    if (decode(&record, value)) {
        v->fn(v->ctx, &record);
    }
    return true;
}

void bridge_each(const struct machine *m, bridge_visit_fn *fn, void *ctx)
{
    machine_settings_list(m, bytes_str(BRIDGE_SETTING), visit_setting,
                          &(struct visit){fn, ctx});
}

/* This runs for every delivery, so the cheapest test comes first. */
bool bridge_has_session(const struct session *s)
{
    return s->text_len[SESSION_USERNAME] == sizeof BRIDGE_USERNAME - 1 &&
           bytes_equal_str(session_text(s, SESSION_USERNAME), BRIDGE_USERNAME);
}

bool bridge_is_cut_off(const struct machine *m, const struct session *s)
{
    struct bridge_record record;
    return bridge_has_session(s) && machine_level(m) >= BRIDGE_LEVEL &&
           bridge_find(m, session_text(s, SESSION_CLIENT_ID), &record) &&
           (record.absent || record.refused);
}

/* ---- dead letters */

void bridge_letters_name(struct buf *out, struct bytes bridge)
{
    buf_add_str(out, LETTERS_PREFIX);
    for (size_t i = 0; i < bridge.len; i++) {
        buf_add_u8(out, strchr("/+#", bridge.p[i]) != NULL ? '_' : bridge.p[i]);
    }
    buf_add_str(out, "/#");
}

bool bridge_owns_letters(const struct machine *m, struct bytes list)
{
    const size_t prefix = sizeof LETTERS_PREFIX - 1;
    return machine_level(m) >= BRIDGE_LEVEL && list.len > prefix &&
           memcmp(list.p, LETTERS_PREFIX, prefix) == 0;
}

/* ---- the session */

struct bridge_backlog bridge_backlog_of(const struct machine *m,
                                        uint64_t session)
{
    const struct session *s = session_by_id(m, session);
    if (s == NULL || s->durable == NULL) {
        return (struct bridge_backlog){0};
    }
    const struct queue *q = &s->durable->queue;
    return (struct bridge_backlog){
        .messages = q->inflight + queue_waiting(q) + held_count(q),
        .bytes = q->inflight_bytes + q->waiting_bytes + held_bytes(q) +
                 (q->lane != NULL ? q->lane->bytes : 0),
        .waiting = queue_waiting(q),
        .held_topics = q->held != NULL ? q->held->by_key.count : 0,
        .held_messages = held_count(q),
        .has_lanes = held_topics_have_room(m, s)};
}

void bridge_add_in_flight(const struct machine *m, uint64_t session,
                          struct id_set *ids)
{
    const struct session *s = session_by_id(m, session);
    if (s == NULL || s->durable == NULL) {
        return;
    }
    const struct queue *q = &s->durable->queue;
    for (uint64_t seq = ring_seek(q, 0); seq <= q->handed;
         seq = ring_seek(q, seq + 1)) {
        if (entry_at(q, seq) != NULL) {
            id_set_add(ids, command_delivery_id(seq));
        }
    }
}

uint64_t bridge_position(const struct machine *m)
{
    return m->last_id;
}

/* ---- stored incoming messages */

void bridge_incoming_id(struct buf *out, struct bytes local_id)
{
    struct bytes prefix = bridge_incoming_prefix();
    buf_add(out, prefix.p, prefix.len);
    buf_add(out, local_id.p, local_id.len);
}

struct session *bridge_incoming_session(const struct machine *m,
                                        struct bytes local_id)
{
    struct buf id = {0};
    bridge_incoming_id(&id, local_id);
    struct session *s = session_by_name(m, buf_bytes(&id));
    buf_close(&id);
    return s != NULL && s->durable != NULL ? s : NULL;
}

struct bytes bridge_of_incoming(const struct session *s)
{
    struct reader id = reader_of(session_text(s, SESSION_CLIENT_ID));
    (void)reader_bytes(&id, bridge_incoming_prefix().len);
    return reader_bytes(&id, reader_left(&id));
}

struct bridge_incoming bridge_incoming_of(const struct machine *m,
                                          struct bytes local_id)
{
    const struct session *s = bridge_incoming_session(m, local_id);
    if (s == NULL) {
        return (struct bridge_incoming){0};
    }
    const struct queue *q = &s->durable->queue;
    struct bridge_incoming in = {.client_id =
                                     session_text(s, SESSION_CLIENT_ID),
                                 .messages = held_count(q),
                                 .bytes = held_bytes(q),
                                 .expired = q->dropped};
    if (q->held != NULL) {
        const struct held_topic *oldest = held_topic_at(s, q->held->oldest.key);
        in.topics = q->held->by_key.count;
        in.refused_ms = oldest != NULL ? oldest->refused_ms : 0;
        in.topic = buf_bytes(&q->held->oldest.topic);
        in.payload_len = q->held->oldest.payload_len;
    }
    return in;
}

struct summing {
    const struct machine *m;
    struct bridge_incoming_totals totals;
};

static void add_incoming(void *ctx, const struct bridge_record *record)
{
    struct summing *sum = ctx;
    const struct bridge_incoming in =
        bridge_incoming_of(sum->m, record->local_id);
    sum->totals.sessions += in.client_id.len > 0;
    sum->totals.messages += in.messages;
}

struct bridge_incoming_totals bridge_incoming_totals(const struct machine *m)
{
    struct summing sum = {.m = m};
    bridge_each(m, add_incoming, &sum);
    return sum.totals;
}
