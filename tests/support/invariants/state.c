#include "tests/support/invariants/checks.h"

#include "broker/state/ground/ended/ended.h"
#include "broker/state/ground/groups/internal.h"
#include "broker/state/model/machine_internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define SESSIONS_MEASURED_MAX 16U
#define NUMBERS_PER_OBJECT    8U

static bool forgery_allowed;

void state_allow_forgery(bool allowed)
{
    forgery_allowed = allowed;
}

bool state_is_forged(void)
{
    return forgery_allowed;
}

static const char *idle_consumers_violation(const struct groups *gs)
{
    size_t cursor = 0;
    const struct group *g = NULL;
    while ((g = groups_next(gs, &cursor)) != NULL) {
        CHECK(idle_consumer_violation(g));
    }
    return NULL;
}

const char *groups_violation(struct groups *gs)
{
    CHECK(groups_recount_violation(gs));
    return idle_consumers_violation(gs);
}

const char *state_recount_violation(struct machine *m)
{
    CHECK(groups_recount_violation(m->groups));
    CHECK(counts_violation(m));
    return holdings_violation(m);
}

const char *state_violation(struct machine *m)
{
    CHECK(state_recount_violation(m));
    CHECK(routing_violation(m));
    if (!state_is_forged()) {
        CHECK(timeouts_violation(m->delayed));
        CHECK(lanes_violation(m));
        CHECK(marks_violation(m));
    }
    return idle_consumers_violation(m->groups);
}

/* A queue with one old entry has few entries, but many numbers to visit. */
static size_t queue_spans(const struct machine *m)
{
    size_t span = 0;
    size_t sessions = 0;
    LIST_FOREACH_LINK (it, &m->sessions.all) {
        const struct durable *d =
            container_of(it, struct session, all)->durable;
        span += d != NULL ? d->queue.next - d->queue.first : 0;
        if (++sessions == SESSIONS_MEASURED_MAX) {
            break;
        }
    }
    return span;
}

size_t state_size(const struct machine *m)
{
    return m->subs.routes + m->sessions.count + m->subs.subscriptions +
           m->entries + queue_spans(m) / NUMBERS_PER_OBJECT +
           groups_count(m->groups) + m->groups->members.count +
           m->groups->entries.count + lanes_totals(m->lanes)->lanes +
           bodies_count(m->bodies) + delayed_count(m->delayed) +
           dedup_count(m->dedup) + ended_usage(m->ended, 0).names;
}

void expect_no_violation(const struct machine *m, const char *violation)
{
    if (violation != NULL) {
        /* ctest looks for the first two words. */
        (void)fprintf(stderr,
                      "runtime error: node %" PRIu64 ", index %" PRIu64
                      ", level %" PRIu32 ": broken invariant: %s\n",
                      m->opt.self, m->at.index, m->level, violation);
        abort();
    }
}
