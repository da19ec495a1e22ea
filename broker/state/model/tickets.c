#include "broker/state/model/tickets.h"

#include "broker/state/model/machine_internal.h"

#include <assert.h>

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
    assert(machine_level(m) >= 3);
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

void ticket_count_denied(struct machine *m, uint64_t ticket)
{
    size_t i = index_of(m, ticket);
    if (i < TICKETS_MAX) {
        m->tickets[i].denied++;
    }
}

void ticket_count_ambiguous(struct machine *m, uint64_t ticket)
{
    size_t i = index_of(m, ticket);
    if (i < TICKETS_MAX) {
        m->tickets[i].ambiguous++;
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

struct ticket_outcome ticket_outcome(const struct machine *m, struct bytes name,
                                     uint64_t ticket)
{
    struct ticket_outcome outcome = {
        .pending = has_request(lanes_find(m->lanes, name), ticket)};
    const struct group *g = groups_named(m->groups, name);
    /* Lanes can be many, and the last ones are searched last. */
    if (g != NULL) {
        outcome.pending |= has_request(g->lane, ticket) ||
                           (g->sides != NULL &&
                            has_request(ordered_last(&g->sides->all), ticket));
    }
    for (const struct lane *lane = g != NULL ? group_next_lane(g, NULL) : NULL;
         lane != NULL && !outcome.pending; lane = group_next_lane(g, lane)) {
        outcome.pending |= has_request(lane, ticket);
    }
    size_t i = index_of(m, ticket);
    if (i < TICKETS_MAX) {
        outcome.known = true;
        outcome.done = m->tickets[i].done;
        outcome.denied = m->tickets[i].denied;
        outcome.ambiguous = m->tickets[i].ambiguous;
        outcome.full = m->tickets[i].full;
    }
    return outcome;
}
