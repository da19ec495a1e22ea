/* END_GROUP: an operator deletes a group, or moves its jobs to another one. */
#include "broker/state/commands/end_group.h"

#include "broker/mqtt/levels.h"
#include "broker/state/commands/drain.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/commands/settings.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/admission.h"
#include "broker/state/model/side_lanes.h"
#include "broker/state/routing/incoming_letters.h"

struct arrivals {
    const struct fanouts *fanouts;
    uint64_t group;
    uint64_t before; /* only messages with lower ids count */
    bool found;
};

static void find_arrival(void *ctx, const struct row *row)
{
    struct arrivals *a = ctx;
    const struct fanout *f = fanouts_get(a->fanouts, row->key);
    if (f == NULL || row->key >= a->before) {
        return;
    }
    for (uint32_t i = f->group_next; i < f->group_count; i++) {
        a->found |= f->groups[i] == a->group;
    }
}

/* Would the end lose accepted jobs that a fan-out has yet to bring? While
 * fan-outs advance, a recent one counts as published after the end. */
static bool awaits_jobs(const struct machine *m, const struct group *g,
                        const struct group *successor, bool discards)
{
    struct arrivals a = {.fanouts = m->fanouts,
                         .group = g->row.key,
                         .before = successor != NULL ? successor->row.key : 0};
    if (!discards && admission_stops_fanouts(m)) {
        a.before = UINT64_MAX;
    }
    fanouts_rows(m->fanouts, find_arrival, &a);
    return a.found;
}

enum handover_refusal end_group_check(const struct machine *m,
                                      const struct command_end_group *c)
{
    const struct group *g = groups_named(m->groups, c->group);
    const struct group *successor = groups_named(m->groups, c->successor);
    bool undeclares = c->undeclares && machine_level(m) >= UNDECLARE_LEVEL;
    enum handover_refusal refusal =
        c->successor.len > 0 ? handover_check_move(g, successor, undeclares)
                             : handover_check_end(g, undeclares);
    return refusal == HANDOVER_ALLOWED &&
                   awaits_jobs(m, g, successor, c->discards)
               ? HANDOVER_AWAITS_JOBS
               : refusal;
}

void machine_do_end_group(struct machine *m, const struct command_end_group *c,
                          struct machine_result *result)
{
    struct group *g = groups_named(m->groups, c->group);
    const struct group *successor = groups_named(m->groups, c->successor);
    result->reason = (uint8_t)end_group_check(m, c);
    if (result->reason != HANDOVER_ALLOWED) {
        return;
    }
    if (c->discards && successor == NULL) {
        /* Whole lanes can go without being read. This may free the group. */
        (void)machine_drain_group(m, g, 0);
        g = groups_named(m->groups, c->group);
    }
    if (g == NULL) {
        return;
    }
    handover_begin(g, successor, c->discards);
    incoming_letters_note_end(m, g);
    (void)groups_retry_all(m->groups, g, MACHINE_SLICE_MAX);
    (void)side_lanes_release(g);
    if (g->policy.declared) {
        machine_undeclare_group(m, c->group);
    } else {
        groups_settle(m->groups, g);
    }
}
