#include "broker/state/backlog/result_footprint.h"

#include "base/saturating.h"
#include "broker/state/ground/ended/ended.h"
#include "broker/state/model/machine_internal.h"

#include <assert.h>

/* Of a large message: its first record has one, and all others share one. */
#define COPIES_MAX 2U

static uint64_t count_receivers(const struct machine *m, struct bytes topic)
{
    struct filter_matches matches = {0};
    filter_index_match(m->subs.index, topic, &matches);
    uint64_t count = 0;
    for (size_t i = 0; i < matches.count; i++) {
        const struct filter *f = filter_node_value(matches.nodes[i]);
        count += (uint64_t)f->durable + f->group_count;
    }
    filter_matches_close(&matches);
    return count;
}

/* A result without a receiver is stored too, as a dead letter. */
static uint64_t added_bytes(const struct machine *m,
                            const struct command_publish *p)
{
    uint64_t size = message_parts_size(&p->message);
    uint64_t records =
        p->delayed ? 1 : max_u64(count_receivers(m, p->message.topic), 1);
    uint64_t copies =
        size < LANE_SHARE_MIN ? records : min_u64(records, COPIES_MAX);
    return records * LANE_RECORD_BYTES + copies * size +
           (p->message.retain ? LANE_RECORD_BYTES + size : 0) +
           (command_step_has_key(&p->step) ? DEDUP_KEY_BYTES : 0);
}

static bool holds_messages(const struct group *g)
{
    return g != NULL && g->durable &&
           (g->policy.stream || group_unfinished(g) > 0);
}

static bool is_awaited(const struct machine *m, const struct command_publish *p)
{
    if (p->delayed || p->message.retain) {
        return false;
    }
    struct filter_matches matches = {0};
    filter_index_match(m->subs.index, p->message.topic, &matches);
    bool awaited = matches.count > 0;
    for (size_t i = 0; i < matches.count && awaited; i++) {
        const struct filter *f = filter_node_value(matches.nodes[i]);
        awaited = f->durable == 0;
        for (uint32_t k = 0; k < f->group_count && awaited; k++) {
            awaited = !holds_messages(groups_get(m->groups, f->groups[k]));
        }
    }
    filter_matches_close(&matches);
    return awaited;
}

static bool may_outlast(const struct group *other, const struct group *own)
{
    return other != NULL && other->durable &&
           (other->policy.stream ||
            group_unfinished(other) > group_unfinished(own));
}

/* The references to a shared message are counted only on disk. So this assumes
 * that the queue with the longest backlog is the last to finish it. */
static bool is_last_holder(const struct machine *m, const struct group_entry *e)
{
    struct filter_matches matches = {0};
    filter_index_match(m->subs.index, message_topic(e->body->message),
                       &matches);
    bool is_last = true;
    for (size_t i = 0; i < matches.count && is_last; i++) {
        const struct filter *f = filter_node_value(matches.nodes[i]);
        is_last = f->durable == 0;
        for (uint32_t k = 0; k < f->group_count && is_last; k++) {
            is_last =
                !may_outlast(groups_get(m->groups, f->groups[k]), e->group);
        }
    }
    filter_matches_close(&matches);
    return is_last;
}

struct result_footprint result_footprint_of(const struct machine *m,
                                            const struct command_publish *p)
{
    assert(p->step.job != 0);
    struct result_footprint out = {.added = added_bytes(m, p),
                                   .stays_in_memory =
                                       p->delayed || p->message.retain,
                                   .is_awaited = is_awaited(m, p)};
    const struct group_entry *e = groups_entry(m->groups, p->step.job);
    if (e == NULL) {
        return out;
    }
    const struct message_parts job = message_parts_of(e->body->message);
    uint64_t size = message_parts_size(&job);
    out.job = LANE_RECORD_BYTES + size;
    if (!e->group->stream.reads) {
        bool is_own = size < LANE_SHARE_MIN ||
                      count_receivers(m, job.topic) <= COPIES_MAX ||
                      is_last_holder(m, e);
        out.freed = is_own ? out.job : LANE_RECORD_BYTES;
    }
    return out;
}

uint64_t result_footprint_of_payment(const struct machine *m,
                                     const struct command_publish *p)
{
    assert(p->step.cancel.len > 0);
    return added_bytes(m, p) + ENDED_NAME_BYTES;
}
