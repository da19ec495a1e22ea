#include "admin/http/messages/letter_filter.h"

#include "admin/http/core/dates.h"
#include "admin/http/dispatch/visible.h"
#include "admin/http/messages/msgid.h"
#include "admin/http/walk/search.h"
#include "broker/mqtt/identity.h"
#include "broker/mqtt/job_request.h"
#include "broker/mqtt/step_tag.h"
#include "broker/mqtt/timer_tag.h"
#include "broker/mqtt/topic.h"
#include "broker/state/ground/delayed.h"

#include <string.h>

/* avocetctl 0.9.0 and its dashboard select the letters that they delete with
 * payload=none, and rely on a name never selecting a payment. */
static bool wants_steps(const struct request *q)
{
    const struct bytes asked = query_get(&q->query, "with_steps");
    return asked.len > 0
               ? bytes_equal_str(asked, "true")
               : !bytes_equal_str(query_get(&q->query, "payload"), "none");
}

bool letter_filter_parse(struct letter_filter *out, struct request *q)
{
    *out = (struct letter_filter){
        .topic = query_get(&q->query, "topic"),
        .reason = query_get(&q->query, "reason"),
        .delayed_id = query_get(&q->query, "delayed_id"),
        .name_part = query_get(&q->query, "like_delayed_id"),
        .with_steps = wants_steps(q),
        .error = query_get(&q->query, "like_error"),
        .scope = q->parameters.count == 0 ? q->scope : NULL,
        .from_ms = event_of_date(request_time(q, "gte_dead_at", 0)),
        .to_ms = event_of_date(request_time(q, "lte_dead_at", UINT64_MAX)),
    };
    out->has_msgid = query_get(&q->query, "msgid").len > 0;
    if (out->has_msgid &&
        !msgid_parse(q, query_get(&q->query, "msgid"), &out->number)) {
        return false;
    }
    if (out->from_ms > out->to_ms) {
        request_error(q, 400, "BAD_REQUEST",
                      "the time range ends before it begins; lte_dead_at must "
                      "not be earlier than gte_dead_at");
        return false;
    }
    return out->topic.len == 0 ||
           request_wants_filter(q, out->topic, "BAD_REQUEST");
}

bool letter_filter_is_empty(const struct letter_filter *f)
{
    return f->topic.len == 0 && f->reason.len == 0 && f->delayed_id.len == 0 &&
           f->error.len == 0 && f->scope == NULL && f->from_ms == 0 &&
           f->to_ms == UINT64_MAX && f->name_part.len == 0 && !f->has_msgid;
}

_Static_assert(JOB_TRACE_MAX <= SEARCH_TEXT_MAX, "a whole trace is searched");

/* The text may be copied from either form of an error with several lines.
 * Frames would match common words, such as "file" or "timeout", and so select
 * unrelated letters for deletion. */
static bool has_error(const struct letter *letter, struct bytes text)
{
    uint8_t line[JOB_ERROR_MAX];
    if (!job_error_is_trace(letter->error)) {
        return search_finds(text, letter->error);
    }
    return search_finds(text, job_error_without_frames(letter->error)) ||
           search_finds(text, job_error_line(line, letter->error));
}

static bool has_name(const struct letter_filter *f, const struct letter *letter)
{
    struct bytes name = timer_tag_decode(letter->message.publisher).name;
    if (name.len == 0 && f->with_steps) {
        name = step_tag_decode(letter->message.step_tag).name;
    }
    return search_finds(f->name_part, name) &&
           (f->delayed_id.len == 0 ||
            bytes_equal(delayed_short_name(f->delayed_id), name));
}

bool letter_filter_matches(const struct letter_filter *f,
                           const struct letter *letter)
{
    return letter->dead_ms >= f->from_ms && letter->dead_ms <= f->to_ms &&
           has_error(letter, f->error) && has_name(f, letter) &&
           scope_has_topic(f->scope, letter->message.topic) &&
           (f->reason.len == 0 ||
            bytes_equal_str(f->reason, letter_reason_name(letter->reason))) &&
           (f->topic.len == 0 ||
            topic_matches(f->topic, letter->message.topic)) &&
           (!f->has_msgid ||
            (f->number != 0 &&
             f->number == identity_number(letter->message.publisher, 0)));
}
