/* Which delayed messages a request means. */
#include "admin/http/messages/delayed.h"

#include "admin/http/core/node_names.h"
#include "base/clock.h"
#include "broker/mqtt/topic.h"

/* Left of a request's time for the last slice and the answer. */
#define LATE_MS 2000u

bool delayed_time(struct request *q, struct bytes text, uint64_t *unix_ms)
{
    uint64_t seconds = 0;
    /* A plus that nobody encoded arrives as a space. */
    if (text.len == 0 || (text.p[0] != '+' && text.p[0] != ' ')) {
        return text_time(text, unix_ms);
    }
    if (!text_number(bytes_of(text.p + 1, text.len - 1), &seconds) ||
        seconds > TOPIC_DELAY_MAX_MS / 1000) {
        return false;
    }
    *unix_ms = replica_now_ms(q->http->replica) + seconds * 1000;
    return true;
}

static bool parse_time(struct request *q, const char *name, uint64_t *out)
{
    struct bytes text = query_get(&q->query, name);
    return text.p == NULL || delayed_time(q, text, out);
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
        .to_ms = UINT64_MAX,
    };
    const char *wrong = NULL;
    if (out->topic.p != NULL && !topic_filter_valid(out->topic)) {
        wrong = "topic is no valid filter";
    } else if (sort.p != NULL && !bytes_equal_str(sort, "due")) {
        wrong = "sort can be due";
    } else if (!parse_cursor(query_get(&q->query, "cursor"), &out->cursor)) {
        wrong = "cursor is none of an answer's";
    } else if (!parse_time(q, "due_from", &out->from_ms) ||
               !parse_time(q, "due_to", &out->to_ms)) {
        wrong = "times must be RFC 3339, UNIX milliseconds or +SECONDS";
    }
    if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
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
           f->username.p != NULL || f->from_ms != 0 || f->to_ms != UINT64_MAX;
}

static bool fits(const struct delayed_filter *f, const struct delayed_view *v)
{
    return (f->client_id.p == NULL ||
            bytes_equal(f->client_id, v->client_id)) &&
           (f->username.p == NULL || bytes_equal(f->username, v->username)) &&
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
        request_error(q, 400, "INVALID_NODE", "there is no such node");
        return false;
    }
    if (!text_hex(request_parameter(q, 1), id)) {
        request_error(q, 400, "MESSAGE_ID_SCHEMA_ERROR",
                      "a message id has 1 to 16 hexadecimal digits");
        return false;
    }
    return true;
}

void delayed_not_found(struct request *q)
{
    request_error(q, 404, "MESSAGE_ID_NOT_FOUND",
                  "there is no such message, or it was published");
}
