/* Which delayed messages a request means. */
#include "admin/http/messages/delayed.h"

#include "admin/http/core/dates.h"
#include "admin/http/core/node_names.h"
#include "base/clock.h"
#include "base/log.h"
#include "broker/mqtt/topic.h"

/* Left of a request's time for the last slice and the answer. */
#define LATE_MS 2000u

bool delayed_duration(struct request *q, const char *field, uint64_t *out_ms)
{
    char error[UNITS_ERROR_SIZE];
    char number[24];
    const json_t *value = json_object_get(q->body, field);
    (void)snprintf(number, sizeof number, "%lld",
                   (long long)json_integer_value(value));
    struct bytes text = json_is_integer(value) ? bytes_str(number)
                                               : json_get_bytes(q->body, field);
    if (units_parse_duration(text, UNITS_SECOND_MS, out_ms, error) != 0) {
        request_error(q, 400, "BAD_REQUEST", "invalid duration in %s: %s",
                      field, error);
        return false;
    }
    if (*out_ms > TOPIC_DELAY_MAX_MS) {
        request_error(q, 400, "BAD_REQUEST",
                      "%s is %s; the limit is %llu seconds", field,
                      LOG_TEXT(text.p, text.len),
                      (unsigned long long)(TOPIC_DELAY_MAX_MS / 1000));
        return false;
    }
    return true;
}

/* "<due time>-<id>-<skip>", hexadecimal. */
static bool parse_cursor(struct bytes text, struct delayed_cursor *out)
{
    uint64_t *const numbers[] = {&out->after.high, &out->after.low, &out->skip};
    if (text.p == NULL) {
        return true;
    }
    out->set = true;
    for (int i = 0; i < 3; i++) {
        const uint8_t *end =
            text.len == 0 ? NULL : memchr(text.p, '-', text.len);
        size_t len = end == NULL ? text.len : (size_t)(end - text.p);
        if (!text_hex(bytes_of(text.p, len), numbers[i]) ||
            (end == NULL) != (i == 2)) {
            return false;
        }
        text = end == NULL ? text : bytes_of(end + 1, text.len - len - 1);
    }
    return true;
}

json_t *delayed_cursor_json(struct pair after, uint64_t skip)
{
    return json_sprintf("%llx-%llx-%llx", (unsigned long long)after.high,
                        (unsigned long long)after.low,
                        (unsigned long long)skip);
}

bool delayed_late(const struct request *q)
{
    return clock_boot_ms() + LATE_MS >= q->deadline_ms;
}

bool delayed_filter_parse(struct request *q, struct delayed_filter *out)
{
    struct bytes sort = query_get(&q->query, "sort");
    *out = (struct delayed_filter){
        .topic = query_get(&q->query, "topic"),
        .client_id = query_get(&q->query, "clientid"),
        .username = query_get(&q->query, "username"),
        .name = query_get(&q->query, "delayed_id"),
        .from_ms = deadline_of_date(request_time(q, "due_from", 0)),
        .to_ms = deadline_of_date(request_time(q, "due_to", UINT64_MAX)),
    };
    struct bytes cursor = query_get(&q->query, "cursor");
    if (out->topic.p != NULL &&
        !request_wants_filter(q, out->topic, "BAD_REQUEST")) {
        return false;
    }
    if (!parse_cursor(cursor, &out->cursor)) {
        request_bad_cursor(q, cursor);
        return false;
    }
    /* A range is a piece of the time line: nothing else is looked at. */
    out->by_due =
        sort.p != NULL || out->from_ms != 0 || out->to_ms != UINT64_MAX;
    return true;
}

bool delayed_filter_any(const struct delayed_filter *f)
{
    return f->topic.p != NULL || f->client_id.p != NULL ||
           f->username.p != NULL || f->name.p != NULL || f->from_ms != 0 ||
           f->to_ms != UINT64_MAX;
}

static bool fits(const struct delayed_filter *f, const struct delayed_view *v)
{
    return (f->client_id.p == NULL ||
            bytes_equal(f->client_id, v->client_id)) &&
           (f->username.p == NULL || bytes_equal(f->username, v->username)) &&
           (f->name.p == NULL || bytes_equal(f->name, v->name)) &&
           (f->topic.p == NULL || topic_matches(f->topic, v->message.topic));
}

static bool look_at(void *ctx, const struct delayed_view *v)
{
    struct delayed_walk *w = ctx;
    if (w->budget == 0) {
        w->more = true;
        return false;
    }
    w->budget--;
    w->after = (struct pair){.high = v->due_ms, .low = v->id};
    w->more = fits(&w->filter, v) && !w->visit(w->ctx, v);
    return !w->more;
}

void delayed_walk_init(struct delayed_walk *w, const struct delayed_filter *f)
{
    *w = (struct delayed_walk){.filter = *f, .more = true};
    if (f->cursor.set) {
        w->after = f->cursor.after;
    } else if (f->from_ms > 0) {
        w->after = (struct pair){.high = f->from_ms - 1, .low = UINT64_MAX};
    }
}

void delayed_walk_on(struct delayed_walk *w, const struct delayed *all)
{
    const struct delayed_filter *f = &w->filter;
    w->budget = HTTP_SLICE;
    w->more = false;
    if (f->by_due) {
        delayed_timeline(all, w->after, f->to_ms, look_at, w);
    } else {
        delayed_list(all, w->after.low, look_at, w);
    }
}

bool delayed_take_id(struct request *q, uint64_t *id)
{
    if (node_by_name(q->http, request_parameter(q, 0)) == 0) {
        request_error(
            q, 400, "INVALID_NODE",
            "node \"%s\" not found; use the node field of the message",
            PARAMETER_TEXT(q, 0));
        return false;
    }
    if (!text_hex(request_parameter(q, 1), id)) {
        request_error(
            q, 400, "MESSAGE_ID_SCHEMA_ERROR",
            "invalid message id \"%s\": expected 1 to 16 hexadecimal digits",
            PARAMETER_TEXT(q, 1));
        return false;
    }
    return true;
}

void delayed_not_found(struct request *q)
{
    request_error(
        q, 404, "MESSAGE_ID_NOT_FOUND",
        "delayed message \"%s\" not found; it may already be published",
        PARAMETER_TEXT(q, 1));
}
