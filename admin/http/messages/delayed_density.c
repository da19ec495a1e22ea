/* GET /mqtt/delayed/density: how many messages are due when, however many there
 * are. */
#include "admin/http/messages/delayed.h"

#include "admin/http/core/dates.h"
#include "admin/http/messages/handlers.h"
#include "base/mem.h"

#include <assert.h>

#define SPANS_DEFAULT 100u
#define SPANS_MAX     1000u

struct density_job {
    struct job job;
    uint64_t from_ms, width_ms;
    uint64_t count, total, next_ms, last_ms, now_ms;
    uint64_t counts[SPANS_MAX];
};

static void density_run(void *owner, struct job *j)
{
    struct density_job *d = (struct density_job *)j;
    const struct delayed *all = machine_delayed(replica_machine(owner));
    d->now_ms = replica_date_ms(owner);
    d->total = delayed_count(all);
    d->next_ms = d->total == 0 ? 0 : delayed_next(all);
    d->last_ms = d->total == 0 ? 0 : delayed_last(all);
    delayed_density(all, deadline_of_date(d->from_ms), d->width_ms, d->counts,
                    d->count);
}

static void density_done(struct request *q, struct job *j)
{
    const struct density_job *d = (struct density_job *)j;
    json_t *counts = json_array();
    for (size_t i = 0; i < d->count; i++) {
        json_array_append_new(counts, json_uint(d->counts[i]));
    }
    json_t *o = json_object();
    json_object_set_new(o, "from", json_uint(d->from_ms));
    json_object_set_new(o, "width", json_uint(d->width_ms));
    json_object_set_new(o, "counts", counts);
    json_object_set_new(o, "total", json_uint(d->total));
    json_object_set_new(o, "now", json_uint(d->now_ms));
    json_object_set_new(o, "next_expected_at", json_deadline(d->next_ms));
    json_object_set_new(o, "last_expected_at", json_deadline(d->last_ms));
    request_reply(q, 200, o);
}

void api_delayed_density(struct request *q)
{
    uint64_t from_ms = request_time(q, "due_from", 0);
    uint64_t to_ms = request_time(q, "due_to", 0);
    uint64_t spans = SPANS_DEFAULT;
    if (query_has(&q->query, "spans")) {
        (void)text_number(query_get(&q->query, "spans"), &spans);
    }
    assert(spans > 0 && spans <= SPANS_MAX); /* validated */
    if (!query_has(&q->query, "due_from") || to_ms <= from_ms) {
        request_error(q, 400, "BAD_REQUEST",
                      "due_from and due_to are required, and due_to must be "
                      "later than due_from");
        return;
    }
    struct density_job *d = mem_zalloc(1, sizeof *d);
    d->from_ms = from_ms;
    d->width_ms = (to_ms - from_ms + spans - 1) / spans;
    d->count = spans;
    job_cluster(q->http, q, &d->job, density_run, density_done);
}
