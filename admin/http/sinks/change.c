/* Creates, changes, pauses, resumes and deletes sinks. Each change reads the
 * stored sink first, so the leader makes them one after the other. */
#include "admin/http/core/definition.h"
#include "admin/http/core/routes_barrier.h"
#include "admin/http/dispatch/dispatch.h"
#include "admin/http/sinks/draft.h"
#include "admin/http/sinks/handlers.h"
#include "broker/sinks/definition.h"
#include "broker/state/model/presence_sinks.h"

static void committed(struct request *q, struct job *j)
{
    if (!definition_is_stored(q, j, "sinks")) {
        return;
    }
    if (q->method == HTTP_PUT) {
        routes_barrier_wait(q, sinks_reply_one);
    } else {
        sinks_reply_one(q);
    }
}

/* A NULL record deletes the sink. */
static void store(struct request *q, const struct sink_record *record)
{
    struct buf encoded = {0};
    sink_propose_record(&encoded, request_parameter(q, 0), record);
    definition_submit(q, buf_bytes(&encoded), committed);
    buf_close(&encoded);
}

/* Calls the handler in the request's state with the stored sinks. */
static void read_sinks(struct request *q)
{
    sink_samples_read(q->http, q, *(job_done_fn **)q->state);
}

static void begin(struct request *q, job_done_fn *handler)
{
    if (request_is_on_leader(q)) {
        *(job_done_fn **)request_state(q, sizeof handler, NULL) = handler;
        turn_take(q, read_sinks);
    }
}

/* ---- PUT */

/* Answers the request if a new sink cannot have this filter. */
static bool admits_filter(struct request *q, const struct sink_samples *all,
                          struct bytes filter)
{
    if (presence_filter_is_void(filter)) {
        request_error(q, 400, "BAD_REQUEST",
                      "filter \"%s\" " PRESENCE_VOID_FILTER,
                      BYTES_TEXT(filter));
        return false;
    }
    if (!presence_filter_matches(filter)) {
        return true;
    }
    size_t count = 0;
    for (size_t i = 0; i < all->count; i++) {
        count += presence_filter_matches(all->v[i].record.filter);
    }
    if (count >= PRESENCE_SINKS_MAX) {
        request_error(q, 409, "CONFLICT",
                      "at most %u sinks can receive presence events; delete "
                      "one first",
                      PRESENCE_SINKS_MAX);
        return false;
    }
    return true;
}

static bool changes_where(const json_t *body, const struct sink_sample *stored)
{
    struct bytes text = stored->record.options;
    json_t *old = json_loadb((const char *)text.p, text.len, 0, NULL);
    const json_t *where = json_object_get(body, "where");
    bool changes = json_array_size(where) > 0 &&
                   !json_equal(where, json_object_get(old, "where"));
    json_decref(old);
    return changes;
}

/* Each can be intended, but loses messages if it is not. */
static void warn_of_losses(struct request *q, const struct sink_sample *stored)
{
    const char *body = json_string_value(json_object_get(q->body, "body"));
    if (body != NULL && strstr(body, " ${published_ms}") != NULL &&
        bytes_equal_str(json_get_bytes(q->body, "escaping"), "influxdb")) {
        request_warn(q, "InfluxDB keeps one point of a series for each "
                        "timestamp, so ${published_ms} loses messages of the "
                        "same millisecond; use ${published_ns}");
    }
    if (stored != NULL && stored->backlog > 0 &&
        changes_where(q->body, stored)) {
        request_warn(q,
                     "the new where also applies to the backlog (%llu "
                     "messages); the sink discards those that do not match",
                     (unsigned long long)stored->backlog);
    }
}

/* The destination's settings, which include the secrets. */
static bool same_settings(const struct sink_record *a,
                          const struct sink_record *b)
{
    char error[SINK_ERROR_SIZE];
    struct sink_definition x;
    struct sink_definition y;
    (void)sink_definition_load(&x, a->options, error);
    (void)sink_definition_load(&y, b->options, error);
    bool same = json_equal(x.settings, y.settings) != 0;
    sink_definition_close(&x);
    sink_definition_close(&y);
    return same;
}

static void preview(struct request *q, const struct sink_record *record,
                    const struct sink_sample *stored)
{
    bool changed = stored != NULL && !same_settings(record, &stored->record);
    definition_preview(q, sink_definition_show(record, false),
                       json_pack("{s:b}", "settings_changed", changed));
}

static void put(struct request *q, struct job *j)
{
    const struct sink_sample *stored =
        sink_samples_find(j, request_parameter(q, 0));
    struct sink_record record;
    struct buf value = {0};
    if (!sink_draft_read(q, stored, &value, &record)) {
        /* answered */
    } else if (stored == NULL &&
               ((struct sink_samples *)j)->count >= SINKS_MAX) {
        request_error(q, 409, "CONFLICT",
                      "a cluster can have at most %u sinks; delete one first",
                      SINKS_MAX);
    } else if (stored != NULL &&
               !bytes_equal(stored->record.filter, record.filter)) {
        request_error(q, 409, "CONFLICT",
                      "the filter of sink \"%s\" is \"%s\" and cannot change, "
                      "because its backlog belongs to it; create a second "
                      "sink, and delete this one when its backlog is empty",
                      stored->name, BYTES_TEXT(stored->record.filter));
    } else if (stored != NULL ||
               admits_filter(q, (struct sink_samples *)j, record.filter)) {
        warn_of_losses(q, stored);
        if (definition_is_dry_run(q)) {
            preview(q, &record, stored);
        } else {
            store(q, &record);
        }
    }
    buf_close(&value);
}

void api_sinks_put(struct request *q)
{
    begin(q, put);
}

/* ---- pause, resume and DELETE */

static void set_paused(struct request *q, const struct job *j, bool paused)
{
    const struct sink_sample *stored = sink_samples_require(q, j);
    if (stored != NULL) {
        struct sink_record record = stored->record;
        record.paused = paused;
        store(q, &record);
    }
}

static void pause_sink(struct request *q, struct job *j)
{
    set_paused(q, j, true);
}

static void resume_sink(struct request *q, struct job *j)
{
    set_paused(q, j, false);
}

static void delete_sink(struct request *q, struct job *j)
{
    const struct sink_sample *stored = sink_samples_require(q, j);
    if (stored == NULL) {
        return;
    }
    if (stored->record.from_file) {
        request_warn(q, "this sink came from a configuration file; remove its "
                        "lines there, or a reload creates it again");
    }
    store(q, NULL);
}

void api_sinks_pause(struct request *q)
{
    begin(q, pause_sink);
}

void api_sinks_resume(struct request *q)
{
    begin(q, resume_sink);
}

void api_sinks_delete(struct request *q)
{
    begin(q, delete_sink);
}
