#include "broker/state/ground/import_record.h"

#include "base/units.h"
#include "broker/mqtt/topic.h"

#include <assert.h>

const char *import_status_name(enum import_status status)
{
    static const char *const names[] = {"done", "present", "in_use", "full",
                                        "invalid"};
    assert(status <= IMPORT_INVALID);
    return names[status];
}

/* ---- validation */

static bool is_string(struct bytes text)
{
    return text.len <= UINT16_MAX && utf8_valid(text);
}

bool import_client_id_valid(struct bytes client_id)
{
    return client_id.len > 0 && is_string(client_id);
}

/* Only well-formed properties that a broker forwards. */
static bool properties_valid(struct bytes list)
{
    struct buf framed = {0};
    struct buf forwarded = {0};
    struct properties decoded;
    buf_add_uvarint(&framed, list.len); /* MQTT's encoding, at these sizes */
    buf_add(&framed, list.p, list.len);
    struct reader r = reader_of(buf_bytes(&framed));
    bool valid = property_decode(&decoded, &r, PACKET_PUBLISH, true) == 0;
    if (valid) {
        message_filter_properties(&forwarded, &decoded);
        valid = forwarded.len == list.len;
    }
    buf_close(&framed);
    buf_close(&forwarded);
    return valid;
}

bool import_message_valid(const struct message_parts *m)
{
    return m->topic.len + m->properties.len + m->payload.len <=
               IMPORT_MESSAGE_MAX &&
           m->qos <= 2 && m->expires_ms <= UNITS_TIME_MAX_MS &&
           topic_name_check(m->topic) == 0 && properties_valid(m->properties);
}

bool import_retained_valid(const struct message_parts *m)
{
    struct topic_publish topic;
    return import_message_valid(m) && m->payload.len > 0 &&
           topic_publish_parse(&topic, m->topic) == 0 &&
           topic.kind == TOPIC_PLAIN;
}

bool import_filter_valid(const struct command_filter *f)
{
    struct topic_filter parsed;
    return f->qos <= 2 && f->subscription_id <= PACKET_REMAINING_MAX &&
           is_string(f->full) && topic_filter_parse(&parsed, f->full) == 0 &&
           parsed.group.len == 0;
}

static bool list_valid(const struct import_record *record)
{
    struct reader r = reader_of(record->list);
    struct import_target target;
    struct command_filter filter;
    size_t count = 0;
    bool valid = record->list.len > 0 && record->list.len <= IMPORT_LIST_MAX;
    while (valid && reader_left(&r) > 0) {
        valid =
            ++count <= IMPORT_ITEMS_MAX &&
            (record->type == IMPORT_QUEUED ? import_target_next(&r, &target)
                                           : command_filter_next(&r, &filter) &&
                                                 import_filter_valid(&filter));
    }
    return valid;
}

/* ---- encoding */

static uint32_t read_u32(struct reader *r)
{
    uint64_t n = reader_uvarint(r);
    r->failed = r->failed || n > UINT32_MAX;
    return (uint32_t)n;
}

void import_target_put(struct buf *out, const struct import_target *t)
{
    buf_add_blob(out, t->client_id);
    buf_add_u8(out, t->qos);
    buf_add_u8(out, t->retain);
    buf_add_uvarint(out, t->subscription_id);
}

bool import_target_next(struct reader *r, struct import_target *out)
{
    out->client_id = reader_blob(r);
    out->qos = reader_u8(r);
    out->retain = reader_u8(r) != 0;
    out->subscription_id = read_u32(r);
    return !r->failed && import_client_id_valid(out->client_id) &&
           (out->qos == 1 || out->qos == 2) &&
           out->subscription_id <= PACKET_REMAINING_MAX;
}

static bool has_message(enum import_type type)
{
    return type == IMPORT_RETAINED || type == IMPORT_QUEUED;
}

void import_record_encode(struct buf *out, const struct import_record *r)
{
    buf_add_u8(out, (uint8_t)r->type);
    if (has_message(r->type)) {
        buf_add_u8(out, r->message.qos);
        buf_add_uvarint(out, r->message.expires_ms);
        buf_add_blob(out, r->message.topic);
        buf_add_blob(out, r->message.properties);
        buf_add_blob(out, r->message.payload);
    } else {
        buf_add_blob(out, r->client_id);
    }
    if (r->type == IMPORT_SESSION) {
        buf_add_blob(out, r->session.username);
        buf_add_uvarint(out, r->session.expiry_s);
        buf_add_uvarint(out, r->session.expires_ms);
        buf_add_uvarint(out, r->session.queue_max);
        buf_add_uvarint(out, r->session.queue_bytes_max);
    } else if (r->type != IMPORT_RETAINED) {
        buf_add_blob(out, r->list);
    }
}

static bool read_session(struct reader *r, struct import_session *out)
{
    out->username = reader_blob(r);
    out->expiry_s = read_u32(r);
    out->expires_ms = reader_uvarint(r);
    out->queue_max = read_u32(r);
    out->queue_bytes_max = reader_uvarint(r);
    return is_string(out->username) && out->expiry_s > 0 &&
           out->expires_ms <= UNITS_TIME_MAX_MS;
}

bool import_record_decode(struct import_record *out, struct bytes encoded)
{
    struct reader r = reader_of(encoded);
    uint8_t type = reader_u8(&r);
    bool valid;
    if (type < IMPORT_RETAINED || type > IMPORT_SUBSCRIPTIONS) {
        return false;
    }
    *out = (struct import_record){.type = type};
    if (has_message(out->type)) {
        out->message.qos = reader_u8(&r);
        out->message.retain = type == IMPORT_RETAINED;
        out->message.expires_ms = reader_uvarint(&r);
        out->message.topic = reader_blob(&r);
        out->message.properties = reader_blob(&r);
        out->message.payload = reader_blob(&r);
        valid = type == IMPORT_RETAINED ? import_retained_valid(&out->message)
                                        : import_message_valid(&out->message);
    } else {
        out->client_id = reader_blob(&r);
        valid = import_client_id_valid(out->client_id);
    }
    if (valid && type == IMPORT_SESSION) {
        valid = read_session(&r, &out->session);
    } else if (valid && type != IMPORT_RETAINED) {
        out->list = reader_blob(&r);
        valid = list_valid(out);
    }
    return valid && reader_done(&r);
}
