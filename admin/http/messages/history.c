/* GET /history: what happened to timers and jobs, the oldest record first. */
#include "broker/replica/history.h"
#include "admin/http/core/context.h"
#include "admin/http/messages/handlers.h"
#include "base/clock.h"
#include "base/mem.h"
#include "broker/mqtt/topic.h"
#include "broker/state/model/history.h"

#include <ctype.h>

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
    struct buf wanted[COUNT]; /* as a record would hold it; empty: any */
    uint64_t to_ms;
    uint64_t limit;
    uint64_t until_ms; /* boot time */

    struct buf rows;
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
    buf_close(&s->rows);
}

/* ---- on the cluster thread */

static bool satisfies(enum condition condition, struct bytes wanted,
                      const struct history_field *field)
{
    bool is_named = bytes_equal_str(field->name, parameters[condition]);
    if (condition == MSGID) {
        return (is_named || bytes_equal_str(field->name, "timer_id") ||
                bytes_equal_str(field->name, "replaces")) &&
               bytes_equal(history_field_key(field), wanted);
    }
    return is_named && (condition == TOPIC ? topic_matches(wanted, field->value)
                                           : bytes_equal(field->value, wanted));
}

static bool has_field(struct bytes json, enum condition condition,
                      struct bytes wanted)
{
    struct reader r = reader_of(json);
    struct history_field field;
    while (history_field_next(&r, &field)) {
        if (satisfies(condition, wanted, &field)) {
            return true;
        }
        if (condition <= DEDUP_ID && history_field_key(&field).len == 0) {
            break;
        }
    }
    return false;
}

static bool matches(const struct query_job *s, struct bytes json)
{
    for (enum condition c = MSGID; c < COUNT; c++) {
        if (s->wanted[c].len > 0 &&
            !has_field(json, c, buf_bytes(&s->wanted[c]))) {
            return false;
        }
    }
    return true;
}

static bool add_record(struct history_search *search, uint64_t ts,
                       struct bytes json)
{
    struct query_job *s = container_of(search, struct query_job, search);
    s->is_past = ts / 1000 > s->to_ms;
    if (s->is_past || ts / 1000 < search->from_ms || !matches(s, json)) {
        return !s->is_past;
    }
    s->is_full = s->count == s->limit || s->rows.len >= RESPONSE_BYTES_MAX;
    if (!s->is_full) {
        buf_add_u64(&s->rows, ts);
        buf_add_blob(&s->rows, json);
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
    while (reader_left(in) > 0) {
        uint64_t ts = reader_u64(in);
        struct bytes json = reader_blob(in);
        json_t *row =
            json_loadb((const char *)json.p, json.len, JSON_ALLOW_NUL, NULL);
        if (row != NULL) { /* salvaging may have left a placeholder */
            json_object_set_new(row, "ts", json_uint(ts));
            return row;
        }
    }
    return NULL;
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

/* A sink's message id ends with the msgid that the API shows elsewhere. */
static bool parse_msgid(struct request *q, struct bytes text, struct buf *out)
{
    bool valid = text.len == HISTORY_ID_DIGITS ||
                 text.len == (size_t)2 * HISTORY_ID_DIGITS;
    for (size_t i = 0; valid && i < text.len; i++) {
        valid = isxdigit(text.p[i]) != 0;
        if (text.len - i <= HISTORY_ID_DIGITS) {
            buf_add_u8(out, (uint8_t)tolower(text.p[i]));
        }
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
                            struct buf *out)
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
    if (condition == MSGID) {
        return parse_msgid(q, text, out);
    }
    history_escape(out, text);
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
        if (!parse_condition(q, c, &s->wanted[c])) {
            return false;
        }
        if (c <= DEDUP_ID && s->search.key.len == 0) {
            s->search.key = buf_bytes(&s->wanted[c]);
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
