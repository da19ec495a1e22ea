#include "broker/state/routing/successor.h"

#include "broker/mqtt/topic.h"
#include "broker/state/ground/groups/handover.h"
#include "broker/state/model/machine_internal.h"

#define JOBS_SAMPLED   8U
#define GROUPS_SAMPLED 64U /* of each filter */

struct search {
    const struct group *group; /* NULL if it has ended */
    struct bytes name, filter;
    const struct group *successor; /* set in the search for a link */
    const struct group *best;
    unsigned best_score;
};

/* 0 if the candidate cannot be the successor. */
static unsigned score_of(const struct search *s, const struct group *candidate)
{
    if (candidate == NULL || !candidate->durable || candidate->policy.sink ||
        candidate->policy.stream) {
        return 0;
    }
    bool has_name = bytes_equal(candidate->name, s->name);
    bool is_newer = s->group != NULL && candidate->row.key > s->group->row.key;
    bool is_served = candidate->online > 0;
    bool is_wanted = candidate->life.had_worker ||
                     (s->group == NULL && candidate->policy.declared);
    if (!is_wanted || (is_newer && !is_served) ||
        (has_name && bytes_equal(candidate->filter, s->filter))) {
        return 0;
    }
    return 1U + (is_newer ? 4U : 0U) + (is_served ? 2U : 0U) + has_name;
}

static void consider(struct search *s, const struct group *candidate)
{
    unsigned score = score_of(s, candidate);
    if (score > s->best_score || (score > 0 && score == s->best_score &&
                                  candidate->row.key > s->best->row.key)) {
        s->best = candidate;
        s->best_score = score;
    }
}

static void consider_link(struct search *s, const struct group *candidate)
{
    const struct group *g = s->group;
    if (candidate == NULL || candidate == g || !candidate->durable ||
        !candidate->policy.queue || !candidate->life.had_worker ||
        candidate->online > 0 || candidate->row.key >= s->successor->row.key ||
        !handover_is_within_tenant(candidate, s->successor) ||
        handover_has_worked_beside(candidate, s->successor)) {
        return;
    }
    /* The difference wraps for an older group, which so comes last. */
    if (s->best == NULL ||
        candidate->row.key - g->row.key < s->best->row.key - g->row.key) {
        s->best = candidate;
    }
}

static void search_topic(struct search *s, const struct machine *m,
                         struct bytes topic)
{
    struct filter_matches matches = {0};
    filter_index_match(m->subs.index, topic, &matches);
    for (size_t i = 0; i < matches.count; i++) {
        const struct filter *f = filter_node_value(matches.nodes[i]);
        for (uint32_t k = 0; k < f->group_count && k < GROUPS_SAMPLED; k++) {
            const struct group *candidate = groups_get(m->groups, f->groups[k]);
            if (s->successor != NULL) {
                consider_link(s, candidate);
            } else {
                consider(s, candidate);
            }
        }
    }
    filter_matches_close(&matches);
}

static const struct group *search_jobs(const struct machine *m,
                                       const struct group *g,
                                       const struct group *successor)
{
    const struct ordered *jobs =
        g->waiting.count > 0 ? &g->waiting : &g->deferred;
    size_t samples = jobs->count < JOBS_SAMPLED ? jobs->count : JOBS_SAMPLED;
    struct search s = {.group = g,
                       .name = g->name,
                       .filter = g->filter,
                       .successor = successor};
    for (size_t n = 0; n < samples && !g->stream.reads; n++) {
        const struct group_entry *job =
            ordered_nth(jobs, n * jobs->count / samples);
        search_topic(&s, m, message_topic(job->body->message));
    }
    return s.best;
}

const struct group *successor_find(const struct machine *m,
                                   const struct group *g)
{
    return search_jobs(m, g, NULL);
}

const struct group *successor_find_link(const struct machine *m,
                                        const struct group *g,
                                        const struct group *successor)
{
    return search_jobs(m, g, successor);
}

const struct group *successor_of_ended(const struct machine *m,
                                       struct bytes subscription,
                                       struct bytes topic)
{
    struct topic_filter parsed;
    if (topic.len == 0 || topic_filter_parse(&parsed, subscription) != 0) {
        return NULL;
    }
    struct search s = {.name = parsed.group, .filter = parsed.filter};
    search_topic(&s, m, topic);
    return s.best;
}
