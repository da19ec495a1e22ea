/* GET /history: what happened to timers and jobs, the oldest record first. */
#include "broker/replica/history.h"
#include "admin/http/core/context.h"
#include "admin/http/core/list_reply.h"
#include "admin/http/dispatch/visible.h"
#include "admin/http/messages/handlers.h"
#include "admin/http/messages/msgid.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/time/calendar.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/step_tag.h"
#include "broker/mqtt/topic.h"
#include "broker/state/ground/delayed.h"
#include "broker/state/history/history_json.h"
#include "broker/state/model/history.h"

#include <inttypes.h>

/* A search that has not ended by then answers with a cursor. */
#define SEARCH_MS          1000U
#define BUSY_RETRY_MS      20U
#define RESPONSE_BYTES_MAX (8U << 20)

/* The parameters that are compared with a field. The index can look for the
 * first three. */
enum condition { MSGID, DELAYED_ID, DEDUP_ID, TOPIC, GROUP, OUTCOME, COUNT };
static const char *const parameters[COUNT] = {"msgid", "delayed_id", "dedup_id",
                                              "topic", "group",      "outcome"};

/* The history, or the records of steps. */
struct source {
    struct history_search search;
    struct query_job *query;
    /* The matches of the last slice: their ts, cursor and JSON. */
    struct buf found;
    size_t merged; /* bytes of those */
    uint64_t count;
    bool has_begun;
    bool more;    /* records follow at the search's cursor */
    bool is_past; /* a record is later than to_ms */
};
enum { HISTORY, STEPS, SOURCES };

struct query_job {
    struct job job;
    struct source sources[SOURCES];
    struct source *reading;
    bool with_steps;
    bool shows_settled;       /* as every node of the cluster does */
    struct buf wanted[COUNT]; /* empty: any */
    uint64_t id;              /* of wanted[MSGID] */
    struct buf owner;         /* from a delayed_id of the form OWNER/NAME */
    uint64_t from_ms, to_ms;
    uint64_t limit;
    uint64_t until_ms; /* boot time */

    struct buf rows; /* as in a source */
    struct buf json; /* scratch */
    uint64_t count;
    int status;
};

static void query_drop(struct job *j)
{
    struct query_job *s = (struct query_job *)j;
    for (size_t i = 0; i < COUNT; i++) {
        buf_close(&s->wanted[i]);
    }
    for (size_t i = 0; i < SOURCES; i++) {
        buf_close(&s->sources[i].found);
    }
    buf_close(&s->owner);
    buf_close(&s->rows);
    buf_close(&s->json);
}

/* ---- on the cluster thread */

/* The job of a fired timer has no owner. */
static bool has_owner(const struct history_record *r, struct bytes owner)
{
    return r->of_step ? bytes_equal(r->owner, step_tag_cut_owner(owner))
                      : !r->of_timer || bytes_equal(r->owner, owner);
}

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
               (s->owner.len == 0 || has_owner(r, buf_bytes(&s->owner)));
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
    if (r->is_copy && s->wanted[DELAYED_ID].len == 0) {
        return false; /* the original matches too */
    }
    for (enum condition c = MSGID; c < COUNT; c++) {
        if (s->wanted[c].len > 0 && !satisfies(s, c, r)) {
            return false;
        }
    }
    return scope_has_topic(s->job.request->scope, r->topic);
}

/* Below TIMEOUT_GUARDS_LEVEL, a settlement is stored as a cancellation. */
static struct history_record as_shown(const struct history_record *stored)
{
    struct history_record shown = *stored;
    if (shown.outcome == HISTORY_CANCELLED &&
        bytes_equal_str(shown.reason, HISTORY_REASON_STEP)) {
        shown.outcome = HISTORY_SETTLED;
    }
    return shown;
}

static bool add_record(struct history_search *search, uint64_t ts,
                       const struct history_record *stored)
{
    struct source *from = container_of(search, struct source, search);
    struct query_job *s = from->query;
    const struct history_record shown =
        s->shows_settled ? as_shown(stored) : *stored;
    const struct history_record *record = &shown;
    /* Dates rise again only beyond the calendar's last step back. */
    uint64_t date_ms = calendar_shift(record->ended_ms, record->skew_ms);
    from->is_past = date_ms > s->to_ms && date_ms > calendar_current().peak_ms;
    if (date_ms > s->to_ms || date_ms < search->from_ms ||
        !matches(s, record)) {
        return !from->is_past;
    }
    /* One more than the page takes shows that there is a next page. */
    if (s->count + from->count > s->limit) {
        return false;
    }
    buf_clear(&s->json);
    history_json_render(&s->json, record);
    buf_add_u64(&from->found, ts);
    buf_add_u64(&from->found, search->cursor);
    buf_add_blob(&from->found, buf_bytes(&s->json));
    from->count++;
    return true;
}

static void slice_done(struct history_search *search, int status, bool more)
{
    struct source *from = container_of(search, struct source, search);
    from->query->status = status;
    from->has_begun = true;
    from->more = status != 0 || (more && !from->is_past);
    job_back(&from->query->job);
}

static void query_run(void *owner, struct job *j)
{
    replica_search_history(owner, &((struct query_job *)j)->reading->search);
}

/* ---- merging the sources */

struct match {
    uint64_t ts, cursor;
    struct bytes json;
};

static struct match read_match(struct reader *in)
{
    struct match m = {.ts = reader_u64(in)};
    m.cursor = reader_u64(in);
    m.json = reader_blob(in);
    return m;
}

static struct reader unmerged(const struct source *from)
{
    struct reader in = reader_of(buf_bytes(&from->found));
    (void)reader_bytes(&in, from->merged);
    return in;
}

/* The source must have one. */
static struct match first_match(const struct source *from)
{
    struct reader in = unmerged(from);
    return read_match(&in);
}

/* NULL if no source has a match. */
static struct source *oldest(struct query_job *s)
{
    struct source *history = &s->sources[HISTORY];
    struct source *steps = &s->sources[STEPS];
    if (steps->count == 0) {
        return history->count > 0 ? history : NULL;
    }
    return history->count > 0 &&
                   first_match(history).ts <= first_match(steps).ts
               ? history
               : steps;
}

/* A source whose next match is not known yet, or NULL. */
static struct source *unread(struct query_job *s)
{
    for (size_t i = 0; i < SOURCES; i++) {
        if (s->sources[i].count == 0 && s->sources[i].more) {
            return &s->sources[i];
        }
    }
    return NULL;
}

/* Moves matches to the page while their order is certain. Returns the source to
 * read next, or NULL if the page is complete. */
static struct source *merge(struct query_job *s)
{
    while (unread(s) == NULL && oldest(s) != NULL && s->count < s->limit &&
           s->rows.len < RESPONSE_BYTES_MAX) {
        struct source *from = oldest(s);
        struct reader in = unmerged(from);
        const uint8_t *start = in.p;
        (void)read_match(&in);
        buf_add(&s->rows, start, (size_t)(in.p - start));
        from->merged += (size_t)(in.p - start);
        s->count++;
        if (--from->count == 0) {
            buf_clear(&from->found);
            from->merged = 0;
        }
    }
    return s->count == s->limit && oldest(s) != NULL ? NULL : unread(s);
}

/* ---- the response */

static json_t *next_row(struct request *q, struct job *j, struct reader *in)
{
    const struct match m = read_match(in);
    json_t *row =
        json_loadb((const char *)m.json.p, m.json.len, JSON_ALLOW_NUL, NULL);
    json_object_set_new(row, "ts", json_uint(m.ts));
    return row;
}

static uint64_t cursor_of(const struct source *from)
{
    return from->count > 0 ? first_match(from).cursor : from->search.cursor;
}

/* With steps, it is that of each source, one after the other. */
static json_t *cursor_json(const struct query_job *s)
{
    uint64_t first = cursor_of(&s->sources[HISTORY]);
    return s->with_steps ? json_sprintf("%016" PRIX64 "%016" PRIX64, first,
                                        cursor_of(&s->sources[STEPS]))
                         : json_id(first);
}

static void reply(struct request *q, struct query_job *s)
{
    bool more = unread(s) != NULL || oldest(s) != NULL;
    json_t *meta =
        json_pack("{s:I,s:b}", "limit", (json_int_t)s->limit, "hasnext", more);
    if (more) {
        json_object_set_new(meta, "cursor", cursor_json(s));
    }
    list_reply(q, &s->job, meta, buf_bytes(&s->rows), next_row);
}

static void query_done(struct request *q, struct job *j);

static void query_again(struct request *q, struct job *j)
{
    job_cluster_on(q->http, q, j, query_run, query_done);
}

static void query_done(struct request *q, struct job *j)
{
    struct query_job *s = (struct query_job *)j;
    if (s->status != 0) {
        job_pause(j, BUSY_RETRY_MS, query_again); /* until the deadline */
        return;
    }
    s->reading = merge(s);
    /* Each source gets a slice, or a slow search would never advance. */
    if (s->reading != NULL &&
        (!s->reading->has_begun || clock_boot_ms() < s->until_ms)) {
        query_again(q, j);
    } else {
        reply(q, s);
    }
}

/* ---- the request; these functions return false after answering 400 */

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
        return msgid_parse(q, text, &s->id);
    }
    return condition != TOPIC || request_wants_filter(q, text, "BAD_REQUEST");
}

static bool parse_cursor(struct request *q, struct query_job *s)
{
    struct bytes text = query_get(&q->query, "cursor");
    struct reader in = reader_of(text);
    bool valid = text.len == 0;
    if (!valid && s->with_steps) {
        valid = text.len == (size_t)SOURCES * HISTORY_ID_DIGITS;
        for (size_t i = 0; valid && i < SOURCES; i++) {
            valid = text_hex(reader_bytes(&in, HISTORY_ID_DIGITS),
                             &s->sources[i].search.cursor);
        }
    } else if (!valid) {
        valid = text_hex(text, &s->sources[HISTORY].search.cursor);
    }
    if (!valid) {
        request_bad_cursor(q, text);
    }
    return valid;
}

/* The index has no ids of steps. */
static uint64_t key_of(const struct query_job *s, bool of_steps)
{
    if (s->wanted[MSGID].len > 0 && !of_steps) {
        return history_id_key(s->id);
    }
    enum condition c = s->wanted[DELAYED_ID].len > 0 ? DELAYED_ID : DEDUP_ID;
    return s->wanted[c].len > 0 ? history_text_key(buf_bytes(&s->wanted[c]))
                                : 0;
}

/* A search for failures must not miss a payment. Other searches do, because
 * programs take a job with a time-out's name to mean that it has fired. */
static bool wants_steps(const struct request *q)
{
    static const enum history_outcome failures[] = {
        HISTORY_DEAD_LETTER, HISTORY_DROPPED, HISTORY_TIMED_OUT,
        HISTORY_REJECTED, HISTORY_RETURNED};
    const struct bytes asked = query_get(&q->query, "with_steps");
    if (asked.len > 0) {
        return bytes_equal_str(asked, "true");
    }
    const struct bytes outcome = query_get(&q->query, "outcome");
    bool is_failure = false;
    for (size_t i = 0; i < sizeof failures / sizeof *failures; i++) {
        is_failure |=
            bytes_equal_str(outcome, history_outcome_name(failures[i]));
    }
    return is_failure;
}

static bool parse_query(struct request *q, struct query_job *s)
{
    struct page page;
    s->with_steps = wants_steps(q);
    s->shows_settled = q->http->status.level >= TIMEOUT_GUARDS_LEVEL;
    if (!request_page(q, &page) || !parse_cursor(q, s)) {
        return false;
    }
    s->limit = page.limit;
    s->from_ms = request_time(q, "from", 0);
    s->to_ms = request_time(q, "to", UINT64_MAX);
    if (s->from_ms > s->to_ms) {
        request_error(q, 400, "BAD_REQUEST", "from is later than to");
        return false;
    }
    for (enum condition c = MSGID; c < COUNT; c++) {
        if (!parse_condition(q, c, s)) {
            return false;
        }
    }
    return true;
}

void api_history_search(struct request *q)
{
    struct query_job *s = mem_zalloc(1, sizeof *s);
    if (!parse_query(q, s)) {
        query_drop(&s->job);
        mem_free(s);
        return;
    }
    for (size_t i = 0; i < SOURCES; i++) {
        struct source *from = &s->sources[i];
        from->query = s;
        from->more = i == HISTORY || s->with_steps;
        from->search = (struct history_search){.of_steps = i == STEPS,
                                               .key = key_of(s, i == STEPS),
                                               .from_ms = s->from_ms,
                                               .cursor = from->search.cursor,
                                               .record = add_record,
                                               .done = slice_done};
    }
    s->job.drop = query_drop;
    s->reading = &s->sources[HISTORY];
    s->until_ms = clock_boot_ms() + SEARCH_MS;
    query_again(q, &s->job);
}
