#include "broker/state/routing/successor.h"

#include "broker/state/ground/groups/handover.h"
#include "broker/state/model/machine_internal.h"

#define JOBS_SAMPLED   8U
#define GROUPS_SAMPLED 64U /* of each filter */

static bool is_link(const struct group *candidate,
                    const struct group *successor)
{
    return candidate != NULL && candidate->durable && candidate->policy.queue &&
           candidate->life.had_worker && candidate->online == 0 &&
           candidate->row.key < successor->row.key &&
           handover_is_within_tenant(candidate, successor) &&
           !handover_has_worked_beside(candidate, successor);
}

static bool has_reached_link(const struct machine *m,
                             const struct group_entry *job,
                             const struct group *successor)
{
    struct filter_matches matches = {0};
    filter_index_match(m->subs.index, message_topic(job->body->message),
                       &matches);
    bool found = false;
    for (size_t i = 0; i < matches.count; i++) {
        const struct filter *f = filter_node_value(matches.nodes[i]);
        for (uint32_t k = 0; k < f->group_count && k < GROUPS_SAMPLED; k++) {
            const struct group *candidate = groups_get(m->groups, f->groups[k]);
            found |= candidate != job->group && is_link(candidate, successor);
        }
    }
    filter_matches_close(&matches);
    return found;
}

bool successor_skips_link(const struct machine *m, const struct group *g,
                          const struct group *successor)
{
    const struct ordered *jobs =
        g->waiting.count > 0 ? &g->waiting : &g->deferred;
    size_t samples = jobs->count < JOBS_SAMPLED ? jobs->count : JOBS_SAMPLED;
    for (size_t n = 0; n < samples; n++) {
        if (has_reached_link(m, ordered_nth(jobs, n * jobs->count / samples),
                             successor)) {
            return true;
        }
    }
    return false;
}
