/* POST /sinks/{name}/test: checks from this node that a destination accepts a
 * stored sink, or the definition in the body. */
#include "admin/http/core/node_names.h"
#include "admin/http/core/refusal.h"
#include "admin/http/sinks/draft.h"
#include "admin/http/sinks/handlers.h"
#include "base/clock.h"
#include "base/mem.h"
#include "broker/sinks/probe.h"

#define TESTS_MAX  8u /* at one time */
#define TIMEOUT_MS 8000u
#define POLL_MS    10u

struct test_call {
    struct job job;
    struct sink_probe *probe;
    uint64_t deadline_ms; /* boot time */
};

static void test_drop(struct job *j)
{
    sink_probe_stop(((struct test_call *)j)->probe);
    j->http->sink_tests--;
}

static void reply(struct request *q, const char *error)
{
    request_reply(
        q, 200,
        json_pack("{s:b,s:o,s:o}", "ok", error == NULL, "error",
                  error == NULL ? json_null() : json_bytes(bytes_str(error)),
                  "node", node_name_json(q->http, http_self(q->http))));
}

static void poll_probe(struct request *q, struct job *j)
{
    const struct test_call *t = (const struct test_call *)j;
    const char *error = NULL;
    if (sink_probe_finished(t->probe, &error)) {
        reply(q, error);
    } else if (clock_boot_ms() >= t->deadline_ms) {
        char *text = mem_printf("the destination did not respond within %u s",
                                TIMEOUT_MS / 1000);
        reply(q, text);
        mem_free(text);
    } else {
        job_pause(j, POLL_MS, poll_probe);
    }
}

static void start(struct request *q, const struct sink_record *record)
{
    if (q->http->sink_tests == TESTS_MAX) {
        request_refuse(q, REASON_SERVER_BUSY,
                       "%u sink tests are running on this node; retry later",
                       TESTS_MAX);
        return;
    }
    struct test_call *t = mem_zalloc(1, sizeof *t);
    t->job = (struct job){
        .http = q->http, .request = q, .drop = test_drop, .bounded = true};
    t->probe = sink_probe_start(request_parameter(q, 0), record->options);
    t->deadline_ms = clock_boot_ms() + TIMEOUT_MS;
    q->http->sink_tests++;
    request_hurry(q, TIMEOUT_MS + REQUEST_TIMEOUT_MS);
    job_pause(&t->job, POLL_MS, poll_probe);
}

static void test(struct request *q, struct job *j)
{
    if (q->body == NULL ||
        (json_is_object(q->body) && json_object_size(q->body) == 0)) {
        const struct sink_sample *stored = sink_samples_require(q, j);
        if (stored != NULL) {
            start(q, &stored->record);
        }
        return;
    }
    struct sink_record record;
    struct buf value = {0};
    if (sink_draft_read(q, sink_samples_find(j, request_parameter(q, 0)),
                        &value, &record)) {
        start(q, &record);
    }
    buf_close(&value);
}

void api_sinks_test(struct request *q)
{
    sink_samples_read(q->http, q, test);
}
