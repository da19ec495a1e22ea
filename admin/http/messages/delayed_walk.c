/* Which delayed messages a request means. */
#include "admin/http/messages/delayed.h"

#include "admin/http/core/dates.h"
#include "admin/http/core/node_names.h"
#include "admin/http/dispatch/visible.h"
#include "admin/http/walk/search.h"
#include "admin/http/walk/slice.h"
#include "base/clock.h"
#include "broker/mqtt/topic.h"
#include "broker/state/ground/delayed_timeline.h"

/* Left of a request's time for the last slice and the answer. */
#define LATE_MS 2000u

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
        .scope = q->scope,
        .client_id = query_get(&q->query, "clientid"),
        .username = query_get(&q->query, "username"),
        .name = query_get(&q->query, "delayed_id"),
        .name_part = query_get(&q->query, "like_delayed_id"),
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

static bool reads_messages(const struct delayed_filter *f)
{
    return f->topic.p != NULL || f->client_id.p != NULL ||
           f->username.p != NULL || f->name.p != NULL || f->scope != NULL ||
           f->name_part.len > 0;
}

bool delayed_filter_any(const struct delayed_filter *f)
{
    return reads_messages(f) || f->from_ms != 0 || f->to_ms != UINT64_MAX;
}

static bool fits(const struct delayed_filter *f, const struct delayed_view *v)
{
    return (f->client_id.p == NULL ||
            bytes_equal(f->client_id, v->client_id)) &&
           (f->username.p == NULL || bytes_equal(f->username, v->username)) &&
           (f->name.p == NULL || bytes_equal(f->name, v->name) ||
            bytes_equal(f->name, delayed_short_name(v->name))) &&
           search_finds(f->name_part, delayed_short_name(v->name)) &&
           scope_has_topic(f->scope, v->message.topic) &&
           (f->topic.p == NULL || topic_matches(f->topic, v->message.topic));
}

/* The fields that the filter names exactly. */
static struct delayed_fields exact_fields(const struct delayed_filter *f)
{
    return (struct delayed_fields){
        .topic = topic_name_valid(f->topic) ? f->topic : (struct bytes){0},
        .name = delayed_short_name(f->name),
        .client_id = f->client_id,
        .username = f->username};
}

/* The steps return false if the slice must end. A message that exists cannot be
 * read while a snapshot is being installed; the next slice then tries again. */

static bool offer(struct delayed_walk *w, const struct delayed *all,
                  uint64_t id)
{
    struct delayed_view v;
    if (!delayed_get(all, id, &v)) {
        return false;
    }
    w->after = (struct pair){.high = v.due_ms, .low = id};
    if (!fits(&w->filter, &v)) {
        return true;
    }
    if (w->skip > 0) {
        w->skip--;
        return true;
    }
    return w->visit(w->ctx, &v);
}

static bool step_by_id(struct delayed_walk *w, struct delayed *all)
{
    uint64_t id = w->after.low;
    enum delayed_search result =
        delayed_ids_search(delayed_ids(all), w->pattern, &id);
    if (result == DELAYED_SEARCH_FOUND) {
        return offer(w, all, id);
    }
    w->after.low = id;
    w->more = result == DELAYED_SEARCH_PAUSED;
    return w->more;
}

static void collect(struct delayed_walk *w, struct pair found)
{
    size_t at = w->few_count++;
    for (; at > 0 && pair_before(w->few[at - 1], found); at--) {
        w->few[at] = w->few[at - 1];
    }
    w->few[at] = found;
}

static bool step_collecting(struct delayed_walk *w, struct delayed *all)
{
    uint64_t id = w->collected_id;
    enum delayed_search result =
        delayed_ids_search(delayed_ids(all), w->pattern, &id);
    struct delayed_view v;
    if (result == DELAYED_SEARCH_ENDED) {
        w->mode = WALK_FEW;
    } else if (w->few_count == DELAYED_WALK_FEW) {
        w->mode = WALK_TIMELINE;
    } else if (result == DELAYED_SEARCH_FOUND) {
        if (!delayed_get(all, id, &v)) {
            return false;
        }
        collect(w, (struct pair){v.due_ms, id});
    }
    w->collected_id = id;
    return true;
}

static struct pair next_by_due(struct delayed_walk *w,
                               const struct delayed *all)
{
    if (w->mode == WALK_TIMELINE) {
        return delayed_timeline_next(all, w->after);
    }
    for (; w->few_count > 0; w->few_count--) {
        struct pair next = w->few[w->few_count - 1];
        struct pair before = {next.high, next.low - 1};
        bool unmoved = !pair_before(next, delayed_timeline_next(all, before));
        if (unmoved && pair_before(w->after, next)) {
            return next;
        }
    }
    return PAIR_LAST;
}

static bool step_by_due(struct delayed_walk *w, struct delayed *all)
{
    struct pair next = next_by_due(w, all);
    if (!pair_before(next, PAIR_LAST) || next.high > w->filter.to_ms) {
        w->more = false;
        return false;
    }
    if (delayed_ids_matches(delayed_ids(all), w->pattern, next.low)) {
        return offer(w, all, next.low);
    }
    w->after = next;
    return true;
}

static uint64_t skip_unread(struct delayed_walk *w, struct delayed *all)
{
    if (w->mode == WALK_BY_ID) {
        return delayed_ids_skip(delayed_ids(all), &w->after.low, w->skip);
    }
    return delayed_timeline_skip(all, &w->after, w->filter.to_ms, w->skip);
}

static bool step(struct delayed_walk *w, struct delayed *all)
{
    if (w->skip > 0 && !reads_messages(&w->filter)) {
        uint64_t passed = skip_unread(w, all);
        w->skip -= passed;
        if (passed > 0) {
            return true;
        }
    }
    if (w->mode == WALK_BY_ID) {
        return step_by_id(w, all);
    }
    return w->mode == WALK_COLLECTING ? step_collecting(w, all)
                                      : step_by_due(w, all);
}

void delayed_walk_init(struct delayed_walk *w, const struct delayed_filter *f)
{
    *w = (struct delayed_walk){.filter = *f, .more = true};
    if (f->by_due) {
        bool selective = f->name.p != NULL || topic_name_valid(f->topic);
        w->mode = selective ? WALK_COLLECTING : WALK_TIMELINE;
    }
    if (f->cursor.set) {
        w->after = f->cursor.after;
    } else if (f->from_ms > 0) {
        w->after = (struct pair){.high = f->from_ms - 1, .low = UINT64_MAX};
    }
}

void delayed_walk_on(struct delayed_walk *w, struct delayed *all)
{
    if (w->pattern.mask == 0) {
        const struct delayed_fields fields = exact_fields(&w->filter);
        w->pattern = delayed_ids_pattern(delayed_ids(all), &fields);
    }
    struct time_slice slice = time_slice_begin();
    while (step(w, all) && !time_slice_is_over(slice)) {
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
