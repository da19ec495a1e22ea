#include "broker/state/model/tickets.h"

#include "broker/mqtt/levels.h"
#include "broker/state/ground/store/lane_sweeps.h"
#include "broker/state/model/machine_internal.h"

#include <assert.h>
#include <string.h>

/* TICKETS_MAX if there is none. */
static size_t index_of(const struct machine *m, uint64_t ticket)
{
    size_t i = ticket == 0 ? TICKETS_MAX : 0;
    while (i < TICKETS_MAX && m->tickets[i].id != ticket) {
        i++;
    }
    return i;
}

uint64_t ticket_issue(struct machine *m)
{
    assert(machine_level(m) >= REQUEST_TICKETS_LEVEL);
    struct ticket *oldest = &m->tickets[0];
    for (size_t i = 1; i < TICKETS_MAX; i++) {
        oldest = m->tickets[i].id < oldest->id ? &m->tickets[i] : oldest;
    }
    *oldest = (struct ticket){.id = machine_new_id(m)};
    return oldest->id;
}

void ticket_count(struct machine *m, uint64_t ticket)
{
    size_t i = index_of(m, ticket);
    if (i < TICKETS_MAX) {
        m->tickets[i].done++;
    }
}

void ticket_count_left(struct machine *m, uint64_t ticket,
                       enum ticket_cause cause)
{
    size_t i = index_of(m, ticket);
    if (i < TICKETS_MAX) {
        m->tickets[i].left[cause]++;
    }
}

void ticket_mark_full(struct machine *m, uint64_t ticket)
{
    size_t i = index_of(m, ticket);
    if (i < TICKETS_MAX) {
        m->tickets[i].full = true;
    }
}

/* A request that was loaded from a row has no ticket, and may be this one. */
static bool has_request(const struct lane *lane, uint64_t ticket)
{
    for (uint32_t i = 0; lane != NULL && i < lane->request_count; i++) {
        const struct lane_request *request = &lane->requests[i];
        bool spent = lane->kind != LANE_NAMED && request->id == 0;
        if (!spent && (request->ticket == ticket || request->ticket == 0)) {
            return true;
        }
    }
    return false;
}

static bool is_searching(const struct machine *m, const struct group *g,
                         uint64_t ticket)
{
    const struct lane_sweep *s = NULL;
    while ((s = lane_sweeps_next_search(m->lanes, g->row.key, s)) != NULL) {
        if (s->search.ticket == ticket || s->search.ticket == 0) {
            return true;
        }
    }
    /* A search without a sweep is in the first slice. */
    const struct lane *lane = lane_sides_next(g->sides, NULL);
    for (size_t n = 0; n < LANE_SWEEP_SLICE && lane != NULL; n++) {
        if (has_request(lane, ticket)) {
            return true;
        }
        lane = lane_sides_next(g->sides, lane);
    }
    return has_request(g->lane, ticket);
}

struct ticket_outcome ticket_outcome(const struct machine *m, struct bytes name,
                                     uint64_t ticket)
{
    struct ticket_outcome outcome = {
        .pending = has_request(lanes_find(m->lanes, name), ticket)};
    const struct group *g = groups_named(m->groups, name);
    outcome.pending |= g != NULL && is_searching(m, g, ticket);
    size_t i = index_of(m, ticket);
    if (i < TICKETS_MAX) {
        outcome.known = true;
        outcome.done = m->tickets[i].done;
        memcpy(outcome.left, m->tickets[i].left, sizeof outcome.left);
        outcome.full = m->tickets[i].full;
    }
    return outcome;
}
