/* Random policies, purges, and moves of jobs that no leader would choose. */
#ifndef TESTS_BROKER_STATE_RANDOM_GROUPS_H
#define TESTS_BROKER_STATE_RANDOM_GROUPS_H

#include "broker/mqtt/levels.h"
#include "broker/state/backlog/set_aside.h"
#include "tests/broker/state/random_world.h"

static inline struct bytes random_policy(void)
{
    static const char *const texts[] = {
        "",
        "strategy=hash_topic ordered=true ack_timeout_s=3",
        "strategy=sticky grace_s=5",
        "strategy=local max_messages=4 overflow=drop_oldest",
        "strategy=hash_clientid declared=true max_age_s=20",
        "strategy=least_inflight max_deliveries=2 dead_letter=p/a",
        "max_deliveries=1 ack_timeout_s=1 dead_letter=s/a",
        ("on_reject=retry retry_min_s=4 rate_messages=1 max_inflight=5 "
         "history=true"),
        "max_age_s=9 on_max_age=dead_letter paused=true history=true",
        "declared=true fair=true max_inflight_per_key=1 ack_timeout_s=2",
        "declared=true ordered=true ack_timeout_s=1 retry_min_s=3",
        "durable=true",
        "durable=true linger_s=4",
        "declared=true allow_qos0=true"};
    static const size_t counts[] = {7,  7,  7,  9,  11, 11,
                                    13, 13, 13, 13, 14}; /* by level */
    _Static_assert(sizeof counts / sizeof *counts == MACHINE_LEVEL_MAX + 1,
                   "each level has its count");
    return bytes_str(texts[below(counts[w->f->at.level])]);
}

static inline void random_set_aside(struct bytes group)
{
    const struct group *g = groups_named(machine_groups(w->f->m[0]), group);
    if (w->f->at.level < 4 || g == NULL || group_head_count(g) == 0) {
        return;
    }
    const struct ordered *set =
        g->deferred.count > 0 ? &g->deferred : &g->waiting;
    const struct group_entry *e = ordered_nth(set, below(set->count));
    const struct aside_item item = {
        .entry = e->row.key, .lane = (enum aside_lane)below(ASIDE_LANES)};
    struct buf list = {0};
    aside_item_encode(&list, &item);
    put(1, &(struct command){.type = COMMAND_SET_ASIDE,
                             .set_aside = buf_bytes(&list)});
    buf_close(&list);
}

static inline void random_purge(const char *group)
{
    const char *const names[COMMAND_PURGE_KINDS] = {"c0", "p/a", group, group};
    const struct holder_id tenants[] = {{HOLDER_USER, bytes_str("user")},
                                        {HOLDER_TENANT, bytes_str("t")},
                                        {HOLDER_GROUP, bytes_str(group)}};
    size_t kind = below(COMMAND_PURGE_KINDS);
    put(1, &(struct command){.type = COMMAND_PURGE,
                             .purge = {(enum command_purge_kind)kind,
                                       tenants[below(3)],
                                       bytes_str(names[kind])}});
}

static inline void random_end_group(const char *const groups[3])
{
    if (w->f->at.level < QUEUE_LIFE_LEVEL) {
        return;
    }
    struct command c = {.type = COMMAND_END_GROUP};
    c.end_group.group = bytes_str(groups[below(3)]);
    c.end_group.successor = bytes_str(below(3) == 0 ? "" : groups[below(3)]);
    c.end_group.discards = below(2) == 0;
    c.end_group.undeclares = w->f->at.level >= UNDECLARE_LEVEL && below(2) == 0;
    put(1, &c);
}

static struct job_options any_job_options(void)
{
    bool claims = w->f->at.level >= JOB_CLAIMS_LEVEL;
    if (w->f->at.level < JOB_REQUEST_LEVEL || below(claims ? 2 : 4) != 0) {
        return (struct job_options){0};
    }
    struct job_options jobs = {.concurrency = (uint16_t)below(4),
                               .properties = true};
    jobs.claim = claims ? below(3) : 0;
    return jobs;
}

#endif
