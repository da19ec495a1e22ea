/* GET /history: what happened to timers and jobs, the oldest record first. */
#include "broker/replica/history.h"
#include "admin/http/core/context.h"
#include "admin/http/dispatch/visible.h"
#include "admin/http/messages/handlers.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/time/calendar.h"
#include "broker/mqtt/topic.h"
#include "broker/state/ground/delayed.h"
#include "broker/state/history/history_json.h"
#include "broker/state/model/history.h"

/* A search that has not ended by then answers with a cursor. */
#define SEARCH_MS          1000U
#define BUSY_RETRY_MS      20U
#define RESPONSE_BYTES_MAX (8U << 20)

/* The parameters that are compared with a field. The index can look for the
 * first three. */
enum condition { MSGID, DELAYED_ID, DEDUP_ID, TOPIC, GROUP, OUTCOME, COUNT };
static const char *const parameters[COUNT] = {"msgid", "delayed_id", "dedup_id",
                                              "topic", "group",      "outcome"};

struct query_job {
    struct job job;
    struct history_search search;
    struct buf wanted[COUNT]; /* empty: any */
    uint64_t id;              /* of wanted[MSGID] */
    struct buf owner;         /* from a delayed_id of the form OWNER/NAME */
    uint64_t to_ms;
    uint64_t limit;
    uint64_t until_ms; /* boot time */

    struct buf rows;
    struct buf json; /* scratch */
    uint64_t count;
    int status;
    bool more;
    bool is_full; /* another record matches */
    bool is_past; /* a record is later than to_ms */
};

static void query_drop(struct job *j)
{
    struct query_job *s = (struct query_job *)j;
    for (size_t i = 0; i < COUNT; i++) {
        buf_close(&s->wanted[i]);
    }
    buf_close(&s->owner);
    buf_close(&s->rows);
    buf_close(&s->json);
}

/* ---- on the cluster thread */

/* A record does not have a field that is 0 or empty. */
static bool satisfies(const struct query_job *s, enum condition condition,
                      const struct history_record *r)
{
    struct bytes wanted = buf_bytes(&s->wanted[condition]);
    switch (condition) {
    case MSGID:
        return s->id != 0 &&
               (r->message_id == s->id || r->shown_id.number == s->id ||
                r->original_id.number == s->id || r->timer_id == s->id ||
                r->replaces == s->id);
    case DELAYED_ID:
        return bytes_equal(r->name, wanted) &&
               (s->owner.len == 0 || !r->of_timer ||
                bytes_equal(r->owner, buf_bytes(&s->owner)));
    case DEDUP_ID:
        return bytes_equal(r->dedup_id, wanted);
    case TOPIC:
        return topic_matches(wanted, r->topic);
    case GROUP:
        return bytes_equal(r->group, wanted);
    case OUTCOME:
        return bytes_equal_str(wanted, history_outcome_name(r->outcome));
    case COUNT:
        break;
    }
    return false;
}

static bool matches(const struct query_job *s, const struct history_record *r)
{
    for (enum condition c = MSGID; c < COUNT; c++) {
        if (s->wanted[c].len > 0 && !satisfies(s, c, r)) {
            return false;
        }
    }
    return scope_has_topic(s->job.request->scope, r->topic);
}

static bool add_record(struct history_search *search, uint64_t ts,
                       const struct history_record *record)
{
    struct query_job *s = container_of(search, struct query_job, search);
    /* Dates rise again only beyond the calendar's last step back. */
    uint64_t date_ms = calendar_shift(record->ended_ms, record->skew_ms);
    s->is_past = date_ms > s->to_ms && date_ms > calendar_current().peak_ms;
    if (date_ms > s->to_ms || date_ms < search->from_ms ||
        !matches(s, record)) {
        return !s->is_past;
    }
    s->is_full = s->count == s->limit || s->rows.len >= RESPONSE_BYTES_MAX;
    if (!s->is_full) {
        buf_clear(&s->json);
        history_json_render(&s->json, record);
        buf_add_u64(&s->rows, ts);
        buf_add_blob(&s->rows, buf_bytes(&s->json));
        s->count++;
    }
    return !s->is_full;
}

static void slice_done(struct history_search *search, int status, bool more)
{
    struct query_job *s = container_of(search, struct query_job, search);
    s->status = status;
    s->more = more && !s->is_past;
    job_back(&s->job);
}

static void query_run(void *owner, struct job *j)
{
    replica_search_history(owner, &((struct query_job *)j)->search);
}

/* ---- the response */

static json_t *next_row(void *in)
{
    if (reader_left(in) == 0) {
        return NULL;
    }
    uint64_t ts = reader_u64(in);
    struct bytes json = reader_blob(in);
    json_t *row =
        json_loadb((const char *)json.p, json.len, JSON_ALLOW_NUL, NULL);
    json_object_set_new(row, "ts", json_uint(ts));
    return row;
}

static void reply(struct request *q, const struct query_job *s)
{
    struct reader in = reader_of(buf_bytes(&s->rows));
    json_t *meta = json_pack("{s:I,s:b}", "limit", (json_int_t)s->limit,
                             "hasnext", s->more);
    if (s->more) {
        json_object_set_new(meta, "cursor", json_id(s->search.cursor));
    }
    request_rows(q, meta, next_row, &in);
}

static void query_done(struct request *q, struct job *j);

static void query_again(struct request *q, struct job *j)
{
    job_cluster_on(q->http, q, j, query_run, query_done);
}

static void query_done(struct request *q, struct job *j)
{
    const struct query_job *s = (const struct query_job *)j;
    if (s->status != 0) {
        job_pause(j, BUSY_RETRY_MS, query_again); /* until the deadline */
    } else if (s->more && !s->is_full && clock_boot_ms() < s->until_ms) {
        query_again(q, j);
    } else {
        reply(q, s);
    }
}

/* ---- the request; these functions return false after answering 400 */

/* The second half of a sink's message id is unique in the cluster. */
static bool parse_msgid(struct request *q, struct bytes text, uint64_t *id)
{
    bool valid = text.len == HISTORY_ID_DIGITS ||
                 text.len == (size_t)2 * HISTORY_ID_DIGITS;
    for (size_t at = 0; valid && at < text.len; at += HISTORY_ID_DIGITS) {
        valid = text_hex(bytes_of(text.p + at, HISTORY_ID_DIGITS), id);
    }
    if (!valid) {
        request_error(q, 400, "BAD_REQUEST",
                      "invalid msgid \"%s\"; use the 16 or 32 hexadecimal "
                      "digits that the API or a sink shows",
                      BYTES_TEXT(text));
    }
    return valid;
}

static bool parse_condition(struct request *q, enum condition condition,
                            struct query_job *s)
{
    struct bytes text = query_get(&q->query, parameters[condition]);
    if (text.p == NULL) {
        return true;
    }
    if (text.len == 0 || text.len > HISTORY_TEXT_MAX) {
        request_error(q, 400, "BAD_REQUEST", "%s must have 1 to %u bytes",
                      parameters[condition], HISTORY_TEXT_MAX);
        return false;
    }
    struct bytes name = delayed_short_name(text);
    if (condition == DELAYED_ID && name.len > 0 && name.len < text.len) {
        buf_add(&s->owner, text.p, text.len - name.len - 1);
        text = name;
    }
    buf_add(&s->wanted[condition], text.p, text.len);
    if (condition == MSGID) {
        return parse_msgid(q, text, &s->id);
    }
    return condition != TOPIC || request_wants_filter(q, text, "BAD_REQUEST");
}

static bool parse_query(struct request *q, struct query_job *s)
{
    struct page page;
    struct bytes cursor = query_get(&q->query, "cursor");
    if (!request_page(q, &page)) {
        return false;
    }
    if (cursor.len > 0 && !text_hex(cursor, &s->search.cursor)) {
        request_bad_cursor(q, cursor);
        return false;
    }
    s->limit = page.limit;
    s->search.from_ms = request_time(q, "from", 0);
    s->to_ms = request_time(q, "to", UINT64_MAX);
    if (s->search.from_ms > s->to_ms) {
        request_error(q, 400, "BAD_REQUEST", "from is later than to");
        return false;
    }
    for (enum condition c = MSGID; c < COUNT; c++) {
        if (!parse_condition(q, c, s)) {
            return false;
        }
        if (c <= DEDUP_ID && s->search.key == 0 && s->wanted[c].len > 0) {
            s->search.key = c == MSGID
                                ? history_id_key(s->id)
                                : history_text_key(buf_bytes(&s->wanted[c]));
        }
    }
    return true;
}

void api_history_search(struct request *q)
{
    struct query_job s = {.job.drop = query_drop,
                          .search = {.record = add_record, .done = slice_done},
                          .until_ms = clock_boot_ms() + SEARCH_MS};
    if (parse_query(q, &s) &&
        request_has_level(q, HISTORY_LEVEL, "the history")) {
        query_again(q, mem_dup(&s, sizeof s));
    } else {
        query_drop(&s.job);
    }
}
