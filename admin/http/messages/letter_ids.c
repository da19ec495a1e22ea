#include "admin/http/messages/letter_ids.h"

#include "admin/http/core/context.h"
#include "admin/http/dispatch/visible.h"
#include "base/mem.h"
#include "broker/replica/backlog.h"
#include "broker/state/routing/letters.h"

#include <assert.h>
#include <stdlib.h>

#define BUSY_RETRY_MS 20U

struct search {
    struct job job;
    struct bytes name;
    const struct tenant *scope; /* only for a list that tenants share */
    void (*then)(struct request *q);
    uint64_t ids[LANE_REQUESTS_MAX]; /* in rising order */
    size_t count;
    size_t found;        /* the first ids exist */
    size_t found_before; /* when the current read began */
    bool missing;        /* ids[found] does not exist */
    int status;          /* of the last read */
};

/* ---- on the cluster thread */

static bool is_visible(const struct search *s, const struct lane_item *item)
{
    struct letter letter;
    return s->scope == NULL ||
           (letter_decode(&letter, (uint32_t)(s->ids[0] >> 32), item) &&
            scope_has_topic(s->scope, letter.message.topic));
}

static bool on_record(void *ctx, const struct lane_item *item)
{
    struct search *s = ctx;
    s->found += item->receipt.position == (uint32_t)s->ids[s->found] &&
                is_visible(s, item);
    return s->found < s->count;
}

/* A read begins at the next id, so it finds at least that one if it exists. */
static void on_read(void *ctx, int status, bool more, uint32_t next)
{
    struct search *s = ctx;
    s->status = status;
    s->missing = status == 0 && s->found == s->found_before;
    job_back(&s->job);
}

static bool spans(const struct lane *lane, uint64_t id)
{
    return lane != NULL && id >> 32 == lane->row.key &&
           (uint32_t)id - lane->front < lane_span(lane);
}

static void search_run(void *owner, struct job *j)
{
    struct search *s = (struct search *)j;
    const struct lane *lane =
        lanes_find(machine_lanes(replica_machine(owner)), s->name);
    s->status = 0;
    for (size_t i = s->found; i < s->count; i++) {
        if (!spans(lane, s->ids[i])) {
            s->found = i;
            s->missing = true;
            job_back(j);
            return;
        }
    }
    assert(lane != NULL);
    if (s->scope == NULL && lane->count == lane_span(lane)) { /* no holes */
        s->found = s->count;
        job_back(j);
        return;
    }
    const struct lane_listing listing = {.lane = (uint32_t)lane->row.key,
                                         .from = (uint32_t)s->ids[s->found],
                                         .item = on_record,
                                         .done = on_read,
                                         .ctx = s};
    s->found_before = s->found;
    replica_list_lane(owner, &listing);
}

/* ---- on the admin thread */

static void search_done(struct request *q, struct job *j);

static void search_on(struct request *q, struct job *j)
{
    job_cluster_on(q->http, q, j, search_run, search_done);
}

static void search_done(struct request *q, struct job *j)
{
    const struct search *s = (const struct search *)j;
    if (s->missing) {
        request_error(q, 404, "NOT_FOUND",
                      "\"%s\" has no dead letter %016llx, so nothing was "
                      "changed; it may have been replayed, deleted or expired",
                      BYTES_TEXT(s->name),
                      (unsigned long long)s->ids[s->found]);
    } else if (s->found == s->count) {
        s->then(q);
    } else if (s->status != 0) {
        job_pause(j, BUSY_RETRY_MS, search_on); /* until the deadline */
    } else {
        search_on(q, j);
    }
}

static int compare_ids(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a;
    uint64_t y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

void letter_ids_require(struct request *q, struct bytes name, struct bytes ids,
                        void (*then)(struct request *q))
{
    struct search *s = mem_zalloc(1, sizeof *s);
    struct reader in = reader_of(ids);
    s->name = name;
    s->scope = letters_are_groupless(name) ? q->scope : NULL;
    s->then = then;
    s->count = ids.len / sizeof *s->ids;
    assert(s->count > 0 && s->count <= LANE_REQUESTS_MAX);
    for (size_t i = 0; i < s->count; i++) {
        s->ids[i] = reader_u64(&in);
    }
    qsort(s->ids, s->count, sizeof *s->ids, compare_ids);
    search_on(q, &s->job);
}
