#include "admin/http/monitoring/checks/letter_reasons.h"

#include "base/mem.h"
#include "broker/replica/backlog.h"

#include <assert.h>

#define READS_PER_UPDATE 4U

struct letter_counts letter_tallies_add(struct letter_tallies *out,
                                        const struct letter_tallies *known,
                                        const struct lane *lane)
{
    assert(out->count < LETTER_LISTS_MAX);
    const struct letter_tally fresh = {.lane = (uint32_t)lane->row.key,
                                       .position = lane->front,
                                       .removed = lane->back - lane->count};
    struct letter_tally t = fresh;
    for (size_t i = 0; i < known->count; i++) {
        if (known->v[i].lane == fresh.lane) {
            t = known->v[i];
        }
    }
    const struct letter_counts counts = t.counts;
    /* A pass always finishes, so that steady trimming cannot starve it. */
    if (!t.unread && t.removed != fresh.removed &&
        counts.ended + counts.unconfirmed > 0) {
        t = fresh;
        t.counts = counts;
    }
    t.unread = t.unread || t.position != lane->back;
    out->v[out->count++] = t;
    return counts;
}

struct reading {
    struct job job;
    struct letter_reasons *reasons;
    struct letter_tally tally; /* a copy of the one whose turn it is */
    unsigned reads;
};

static bool count_letter(void *ctx, const struct lane_item *item)
{
    struct letter_tally *t = &((struct reading *)ctx)->tally;
    struct letter letter;
    if (letter_decode(&letter, t->lane, item)) {
        t->pass.ended += letter.reason == LETTER_NO_CONSUMER;
        t->pass.observed += letter.reason == LETTER_NO_CONSUMER &&
                            bytes_equal_str(letter.error, LETTER_ONLY_OBSERVED);
        t->pass.unconfirmed += letter.reason == LETTER_UNCONFIRMED;
        if (letter.reason == LETTER_NO_CONSUMER && t->pass.ended == 1) {
            t->pass.ended_ms = letter.dead_ms;
            t->pass.begins_left_behind =
                t->pass.read == 0 && letter_is_left_behind(&item->record);
        }
        t->pass.read++;
    }
    return true;
}

static void on_listed(void *ctx, int status, bool more, uint32_t next)
{
    struct reading *reading = ctx;
    struct letter_tally *t = &reading->tally;
    if (status == 0) {
        t->position = next;
        t->unread = more;
        if (!more || t->pass.ended > t->counts.ended) {
            t->counts.ended = t->pass.ended;
            t->counts.observed = t->pass.observed;
            t->counts.ended_ms = t->pass.ended_ms;
            t->counts.begins_left_behind = t->pass.begins_left_behind;
        }
        if (!more || t->pass.unconfirmed > t->counts.unconfirmed) {
            t->counts.unconfirmed = t->pass.unconfirmed;
        }
    }
    job_back(&reading->job);
}

static void read_run(void *owner, struct job *j)
{
    struct reading *reading = (struct reading *)j;
    const struct lane_listing listing = {.lane = reading->tally.lane,
                                         .from = reading->tally.position,
                                         .item = count_letter,
                                         .done = on_listed,
                                         .ctx = reading};
    replica_list_lane(owner, &listing);
}

static bool turn_to_unread(struct letter_reasons *r)
{
    for (size_t i = 0; i < r->tallies.count; i++) {
        r->turn = (r->turn + 1) % r->tallies.count;
        if (r->tallies.v[r->turn].unread) {
            return true;
        }
    }
    return false;
}

static void read_done(struct request *q, struct job *j)
{
    struct reading *reading = (struct reading *)j;
    struct letter_reasons *r = reading->reasons;
    r->tallies.v[r->turn] = reading->tally;
    r->reading = !j->http->stopping && ++reading->reads < READS_PER_UPDATE &&
                 turn_to_unread(r);
    if (r->reading) {
        reading->tally = r->tallies.v[r->turn];
        job_cluster_on(j->http, NULL, j, read_run, read_done);
    }
}

void letter_reasons_update(struct letter_reasons *r, struct http *h,
                           const struct letter_tallies *tallies)
{
    assert(!r->reading);
    r->tallies = *tallies;
    r->reading = !h->stopping && turn_to_unread(r);
    if (r->reading) {
        struct reading *reading = mem_zalloc(1, sizeof *reading);
        reading->reasons = r;
        reading->tally = r->tallies.v[r->turn];
        job_cluster_on(h, NULL, &reading->job, read_run, read_done);
    }
}
