#include "broker/state/routing/successor.h"

#include "broker/state/model/machine_internal.h"

#define JOBS_SAMPLED   8U
#define GROUPS_SAMPLED 64U /* of each filter */

/* 0 if the candidate cannot be the successor. */
static unsigned score_of(const struct group *g, const struct group *candidate)
{
    if (candidate == NULL || candidate == g || !candidate->durable ||
        candidate->online == 0 || !candidate->life.had_worker) {
        return 0;
    }
    return 1U + (candidate->row.key > g->row.key ? 2U : 0U) +
           bytes_equal(candidate->name, g->name);
}

static bool is_better(const struct group *g, const struct group *candidate,
                      const struct group *best)
{
    unsigned score = score_of(g, candidate);
    if (score == 0 || best == NULL) {
        return score > 0;
    }
    return score != score_of(g, best) ? score > score_of(g, best)
                                      : candidate->row.key > best->row.key;
}

const struct group *successor_find(const struct machine *m,
                                   const struct group *g)
{
    const struct ordered *jobs =
        g->waiting.count > 0 ? &g->waiting : &g->deferred;
    size_t samples = jobs->count < JOBS_SAMPLED ? jobs->count : JOBS_SAMPLED;
    const struct group *best = NULL;
    struct filter_matches matches = {0};
    for (size_t n = 0; n < samples && !g->stream.reads; n++) {
        const struct group_entry *job =
            ordered_nth(jobs, n * jobs->count / samples);
        filter_index_match(m->subs.index, message_topic(job->body->message),
                           &matches);
        for (size_t i = 0; i < matches.count; i++) {
            const struct filter *f = filter_node_value(matches.nodes[i]);
            for (uint32_t k = 0; k < f->group_count && k < GROUPS_SAMPLED;
                 k++) {
                const struct group *other = groups_get(m->groups, f->groups[k]);
                best = is_better(g, other, best) ? other : best;
            }
        }
    }
    filter_matches_close(&matches);
    return best;
}
