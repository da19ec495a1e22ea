/* Random policies, commands of operators, long waits, and moves of jobs that no
 * leader would choose. */
#ifndef TESTS_BROKER_STATE_RANDOM_GROUPS_H
#define TESTS_BROKER_STATE_RANDOM_GROUPS_H

#include "broker/mqtt/levels.h"
#include "broker/state/backlog/set_aside.h"
#include "broker/state/ground/groups/linger.h"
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
        "declared=true allow_qos0=true",
        "durable=false",
        "durable=false max_deliveries=0 retry_min_s=0",
        "linger_s=0",
        "retry_min_s=0 dead_letter_max_age_s=30",
        "declared=true latest_only=true ack_timeout_s=2 max_deliveries=2"};
    static const size_t counts[] = {7,  7,  7,  9,  11, 11,
                                    13, 13, 13, 13, 19}; /* by level */
    _Static_assert(sizeof counts / sizeof *counts == MACHINE_LEVEL_MAX + 1,
                   "each level has its count");
    return bytes_str(texts[below(counts[w->f->at.level])]);
}

static inline void random_setting(void)
{
    static const char *const names[] = {"shared_group", "shared_group/g",
                                        "shared_group/h/s/a",
                                        "shared_group/$queue/s/+"};
    const struct command cmd = {.type = COMMAND_SETTING,
                                .setting = {.name = bytes_str(names[below(4)]),
                                            .value = random_policy()}};
    put(1 + below(2), &cmd);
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

/* The jobs that purges with bounds have dropped. */
static struct {
    uint64_t by_limit, by_id;
} bounded_drains;

/* It must keep to its limit, also with jobs on disk. */
static inline void random_bounded_drain(struct bytes group)
{
    flush();
    const struct groups *groups = machine_groups(w->f->m[0]);
    const struct group *g = groups_named(groups, group);
    if (g == NULL) {
        return;
    }
    struct command c = {.type = COMMAND_DRAIN, .drain.group = group};
    c.drain.max = (uint32_t)(1 + below(4));
    c.drain.limit = below(group_depth(g) + 2);
    if (c.drain.limit == 0 || below(2) == 0) {
        c.drain.last_id = ((w->f->at.index - below(40)) << 16U) | UINT16_MAX;
    }
    uint64_t before = g->counts.dropped[GROUP_DROP_DRAINED];
    put(1, &c);
    flush();
    g = groups_named(groups, group);
    if (g == NULL) {
        return;
    }
    uint64_t dropped = g->counts.dropped[GROUP_DROP_DRAINED] - before;
    cr_assert(c.drain.limit == 0 || dropped <= c.drain.limit);
    if (c.drain.last_id != 0) {
        cr_assert_leq(dropped, c.drain.max);
        bounded_drains.by_id += dropped;
    } else {
        bounded_drains.by_limit += dropped;
    }
}

static inline void random_operator(void)
{
    static const char *const names[] = {"$share/g/s/#", "$share/h/s/a",
                                        "$queue/s/+"};
    const struct command pass = {
        .type = COMMAND_PASS,
        .pass = {.group = bytes_str(names[below(3)]),
                 .message = {.topic = bytes_str("s/a"),
                             .payload = bytes_str("x"),
                             .published_ms = w->f->at.stamp_ms - below(15000),
                             .qos = (uint8_t)(1 + below(2))}}};
    const struct command drain = {.type = COMMAND_DRAIN,
                                  .drain = {.group = bytes_str(names[below(3)]),
                                            .max = (uint32_t)below(3)}};
    put(1 + below(2), below(2) == 0 ? &pass : &drain);
    put_as_sent(pass);
    if (w->f->at.level < 3) {
        return;
    }
    const struct command jobs = {
        .type = COMMAND_JOBS,
        .jobs = {bytes_str(names[below(3)]),
                 (enum command_jobs_action)below(COMMAND_JOBS_ACTIONS),
                 ((w->f->at.index - below(8)) << 16) + below(4)}};
    const struct command shelve = {.type = COMMAND_SHELVE_BLOCKED,
                                   .shelve_blocked.group =
                                       bytes_str(names[below(3)])};
    put(1 + below(2), below(2) == 0 ? &jobs : &shelve);
    random_set_aside(bytes_str(names[below(3)]));
    for (size_t i = 0; i < 3 && w->f->at.level >= BOUNDED_DRAIN_LEVEL; i++) {
        random_bounded_drain(bytes_str(names[i]));
    }
    random_end_group(names);
    random_purge(names[below(3)]);
}

/* A member subscribes again, which can change its group's durability. */
static inline void random_member_qos(const char *name)
{
    flush();
    const struct group *g =
        groups_named(machine_groups(w->f->m[0]), bytes_str(name));
    const struct conn *c = any_open();
    if (g == NULL || c == NULL ||
        groups_member_find(g->groups, g, c->session) == NULL) {
        return;
    }
    struct buf list = {0};
    command_filter_put(&list, &(struct command_filter){
                                  .full = bytes_str(name),
                                  .qos = (uint8_t)(below(2) * (1 + below(2)))});
    put(c->node, &(struct command){.type = COMMAND_SUBSCRIBE,
                                   .subscribe = {.session = c->session,
                                                 .conn = number_of(c),
                                                 .filters = buf_bytes(&list),
                                                 .count = 1}});
    buf_close(&list);
}

/* Passes the end of a group, the week of a queue, or the age of letters. */
static inline void random_long_wait(void)
{
    static const uint64_t hours[] = {1, 1, 168, 336};
    flush();
    w->f->at.stamp_ms += hours[below(4)] * 3600000;
    put(1, &(struct command){.type = COMMAND_EXPIRE,
                             .expire.max = 1 + (uint32_t)below(30)});
}

static inline void random_group_life(void)
{
    if (w->f->at.level < SHARED_QUEUES_LEVEL) {
        return;
    }
    if (below(8) == 0) {
        random_member_qos(below(2) == 0 ? "$share/g/s/#" : "$share/h/s/a");
    }
    if (below(150) == 0) {
        random_long_wait();
    }
}

/* No session or policy is left, and a day has passed. */
static inline void expect_only_awaited_groups(struct machine *m)
{
    size_t cursor = 0;
    const struct group *g = NULL;
    while ((g = groups_next(machine_groups(m), &cursor)) != NULL) {
        bool has_jobs = group_unfinished(g) > 0;
        bool waits =
            g->policy.lasting && g->life.had_worker && group_is_vacant(g);
        cr_assert(has_jobs || waits || g->policy.stream, "%.*s remains",
                  (int)g->name.len, (const char *)g->name.p);
    }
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
