/* END_GROUP: an operator deletes a group, or moves its jobs to another one. */
#include "broker/state/commands/drain.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/ground/groups/handover.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/side_lanes.h"

void machine_do_end_group(struct machine *m, const struct command_end_group *c,
                          struct machine_result *result)
{
    struct group *g = groups_named(m->groups, c->group);
    const struct group *successor = groups_named(m->groups, c->successor);
    result->reason =
        (uint8_t)(c->successor.len > 0 ? handover_check_move(g, successor)
                                       : handover_check_end(g));
    if (result->reason != HANDOVER_ALLOWED) {
        return;
    }
    if (c->discards && successor == NULL) {
        /* Whole lanes can go without being read. This may free the group. */
        (void)machine_drain_group(m, g, 0);
        g = groups_named(m->groups, c->group);
    }
    if (g != NULL) {
        handover_begin(g, successor, c->discards);
        (void)groups_retry_all(m->groups, g, MACHINE_SLICE_MAX);
        (void)side_lanes_release(g);
        groups_settle(m->groups, g);
    }
}
