#include "admin/http/monitoring/traces.h"

#include "broker/mqtt/topic.h"

#define LENGTH_MS   (10u * 60 * 1000) /* when no end is given */
#define SUBJECT_MAX 1024u

static const char *const subject_names[] = {
    [TRACE_CLIENT] = "clientid",
    [TRACE_TOPIC] = "topic",
    [TRACE_ADDRESS] = "ip_address",
};
static const char *const payload_names[] = {
    [TRACE_HIDDEN] = "hidden",
    [TRACE_TEXT] = "text",
    [TRACE_HEX] = "hex",
};

/* Its number; 3 when it is none of the three. */
static int find(const char *const names[3], struct bytes name)
{
    int i = 0;
    while (i < 3 && !bytes_equal_str(name, names[i])) {
        i++;
    }
    return i;
}

static uint64_t number(const json_t *record, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(record, name));
}

void trace_record_read(const json_t *record, struct trace_record *out)
{
    *out = (struct trace_record){
        .by = (enum trace_subject)number(record, "by"),
        .subject = json_get_bytes(record, "subject"),
        .payload = (enum trace_payload)number(record, "payload"),
        .made_ms = number(record, "made"),
        .start_ms = number(record, "start"),
        .end_ms = number(record, "end"),
    };
}

const char *trace_record_take(const json_t *body, uint64_t now_ms,
                              json_t *record)
{
    int by = find(subject_names, json_get_bytes(body, "type"));
    struct bytes form = json_get_bytes(body, "payload_encode");
    int payload = form.p == NULL ? TRACE_HIDDEN : find(payload_names, form);
    if (by == 3 || payload == 3) {
        return "type must be clientid, topic or ip_address, and payload_encode "
               "must be hidden, text or hex";
    }
    struct bytes subject = json_get_bytes(body, subject_names[by]);
    if (subject.len == 0 || subject.len > SUBJECT_MAX ||
        (by == TRACE_TOPIC && !topic_filter_valid(subject))) {
        return "the field that type names (clientid, topic or ip_address) is "
               "missing, longer than 1024 bytes, or not a valid topic filter";
    }
    for (int other = 0; other < 3; other++) {
        if (other != by && json_get_bytes(body, subject_names[other]).len > 0) {
            return "a trace has one condition: give only the field that type "
                   "names (clientid, topic or ip_address)";
        }
    }
    uint64_t start_ms = 0;
    uint64_t end_ms = 0;
    if (!json_get_time(body, "start_at", &start_ms) ||
        !json_get_time(body, "end_at", &end_ms)) {
        return "start_at and end_at must be RFC 3339 or UNIX times";
    }
    start_ms = start_ms == 0 ? now_ms : start_ms;
    end_ms = end_ms == 0 ? start_ms + LENGTH_MS : end_ms;
    if (end_ms <= start_ms || end_ms <= now_ms) {
        return "end_at must be in the future and later than start_at";
    }
    json_object_set_new(record, "by", json_integer(by));
    json_object_set_new(record, "subject", json_bytes(subject));
    json_object_set_new(record, "payload", json_integer(payload));
    json_object_set_new(record, "made", json_uint(now_ms));
    json_object_set_new(record, "start", json_uint(start_ms));
    json_object_set_new(record, "end", json_uint(end_ms));
    return NULL;
}

json_t *trace_record_json(struct bytes name, const json_t *record,
                          uint64_t now_ms)
{
    struct trace_record r;
    trace_record_read(record, &r);
    const char *status = now_ms < r.start_ms ? "waiting"
                         : now_ms < r.end_ms ? "running"
                                             : "stopped";
    json_t *o = json_object();
    json_object_set_new(o, "name", json_bytes(name));
    json_object_set_new(o, "type", json_string(subject_names[r.by]));
    json_object_set_new(o, subject_names[r.by], json_bytes(r.subject));
    json_object_set_new(o, "status", json_string(status));
    json_object_set_new(o, "payload_encode",
                        json_string(payload_names[r.payload]));
    json_object_set_new(o, "payload_limit", json_uint(TRACE_PAYLOAD_MAX));
    json_object_set_new(o, "formatter", json_string("text"));
    json_object_set_new(o, "start_at", json_time(r.start_ms));
    json_object_set_new(o, "end_at", json_time(r.end_ms));
    return o;
}
