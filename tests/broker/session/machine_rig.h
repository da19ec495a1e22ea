/* Connects the worker of harness.h to a real state machine, on a simulated
 * clock. Each proposal is applied MACHINE_RIG_COMMIT_MS later. It serves QoS 1
 * for persistent sessions and durable groups; the router learns no routes. */
#ifndef TESTS_SESSION_MACHINE_RIG_H
#define TESTS_SESSION_MACHINE_RIG_H

#include "broker/mqtt/levels.h"
#include "harness.h"

#include "broker/state/ground/groups/jobs.h"
#include "broker/state/machine/machine.h"

#define MACHINE_RIG_COMMIT_MS 5U
#define MACHINE_RIG_EXPIRE_MS 100U
#define MACHINE_RIG_LOG_MAX   256U

static struct {
    struct machine *machine;
    struct machine_at at;
    struct exchange_deliveries *deliveries; /* of the entry being applied */
    struct exchange_opened *opened;         /* the same */
    struct {
        struct inbox_item *item;
        uint64_t due_ms;
    } log[MACHINE_RIG_LOG_MAX];
    size_t proposed, applied;
} machine_rig;

/* ---- effects */

static struct exchange_delivery *add_delivery(enum exchange_delivery_kind kind,
                                              uint64_t conn, uint64_t session)
{
    if (machine_rig.deliveries == NULL) {
        machine_rig.deliveries = mem_zalloc(1, sizeof(*machine_rig.deliveries));
        machine_rig.deliveries->item.type = EXCHANGE_DELIVERIES;
    }
    struct exchange_delivery *d =
        exchange_deliveries_add(machine_rig.deliveries);
    *d = (struct exchange_delivery){
        .kind = (uint8_t)kind, .conn = conn, .session = session, .qos = 1};
    return d;
}

static void on_opened(void *ctx, const struct machine_opened *o)
{
    machine_rig.opened = mem_zalloc(1, sizeof(*machine_rig.opened));
    *machine_rig.opened = (struct exchange_opened){.item.type = EXCHANGE_OPENED,
                                                   .conn = o->conn,
                                                   .session = o->session,
                                                   .durable = o->durable,
                                                   .expiry_s = o->expiry_s};
}

static void on_deliver(void *ctx, const struct machine_delivery *m)
{
    struct exchange_delivery *d =
        add_delivery(EXCHANGE_DELIVER, m->conn, m->session);
    d->seq = m->seq;
    d->message = message_ref(m->message);
    if (m->job != NULL) {
        d->group = m->job->group->row.key;
        d->job = groups_job_of(m->job);
    }
}

static void on_group_deliver(void *ctx, const struct group_member *m,
                             uint64_t entry, struct message *message, bool dup)
{
    struct exchange_delivery *d =
        add_delivery(EXCHANGE_MEMBER, m->conn, m->session);
    d->seq = entry;
    d->message = message_ref(message);
    d->group = m->group->row.key;
    d->job = groups_job_of(groups_entry(m->group->groups, entry));
}

static void on_group_notice(void *ctx, const struct group_member *m,
                            enum group_notice notice)
{
    static const enum exchange_delivery_kind kinds[] = {
        [GROUP_NOTICE_RECALL] = EXCHANGE_JOB_RECALL,
        [GROUP_NOTICE_POLICY] = EXCHANGE_JOB_POLICY,
        [GROUP_NOTICE_LEFT] = EXCHANGE_JOB_LEFT};
    struct exchange_delivery *d =
        add_delivery(kinds[notice], m->conn, m->session);
    d->group = m->group->row.key;
    d->job = groups_job_terms(m);
}

static bool ignore_publish(void *ctx, struct message *message, uint64_t index)
{
    return false;
}

static void ignore_route(void *ctx, struct bytes filter, uint64_t nodes,
                         bool durable)
{
}

static void ignore_group(void *ctx, const struct group *g,
                         const struct group_member *m, bool joined)
{
}

static void on_dropped(void *ctx, int counter, uint64_t count)
{
    cr_assert_fail("the state machine drops messages (counter %d)", counter);
}

/* ---- the log */

static inline void machine_rig_apply(struct bytes commands)
{
    machine_rig.at.index++;
    machine_rig.at.stamp_ms = rig.host.now_ms;
    int count =
        machine_apply(machine_rig.machine, &machine_rig.at, commands, NULL, 0);
    cr_assert_gt(count, 0);
    if (machine_rig.opened != NULL) {
        session_host_receive(&rig.host, &machine_rig.opened->item);
    }
    if (machine_rig.deliveries != NULL) {
        session_host_receive(&rig.host, &machine_rig.deliveries->item);
    }
    machine_rig.opened = NULL;
    machine_rig.deliveries = NULL;
}

static inline void machine_rig_submit(const struct command *c)
{
    struct buf encoded = {0};
    command_encode(&encoded, c);
    machine_rig_apply(buf_bytes(&encoded));
    buf_close(&encoded);
}

static inline void apply_subscribe(const struct exchange_subscribe *x)
{
    struct buf filters = {0};
    for (uint32_t i = 0; i < x->count; i++) {
        command_filter_put(&filters,
                           &(struct command_filter){.full = x->filters[i].full,
                                                    .qos = x->filters[i].qos});
    }
    machine_rig_submit(
        &(struct command){.type = COMMAND_SUBSCRIBE,
                          .subscribe = {.session = x->session,
                                        .conn = x->conn,
                                        .filters = buf_bytes(&filters),
                                        .count = x->count}});
    buf_close(&filters);
}

static inline void commit(struct inbox_item *item)
{
    if (item->type == EXCHANGE_COMMAND) {
        machine_rig_apply(buf_bytes(
            &container_of(item, struct exchange_command, item)->command));
        exchange_free(item);
        return;
    }
    if (item->type == EXCHANGE_SUBSCRIBE) {
        apply_subscribe(container_of(item, struct exchange_subscribe, item));
    } else {
        cr_assert_eq(item->type, EXCHANGE_BATCH);
        struct exchange_batch *b =
            container_of(item, struct exchange_batch, item);
        machine_rig_apply(buf_bytes(&b->commands));
        b->results = mem_zalloc(b->count, sizeof(*b->results));
    }
    session_host_receive(&rig.host, item);
}

/* Applies the proposals that are due at `until_ms`. True if there was one. */
static inline bool commit_until(uint64_t until_ms)
{
    size_t first = machine_rig.applied;
    while (machine_rig.applied < machine_rig.proposed) {
        size_t slot = machine_rig.applied % MACHINE_RIG_LOG_MAX;
        if (machine_rig.log[slot].due_ms > until_ms) {
            break;
        }
        machine_rig.applied++;
        commit(machine_rig.log[slot].item);
    }
    return machine_rig.applied > first;
}

static inline void propose_expiry(void)
{
    struct buf commands = {0};
    if (machine_propose_expire(machine_rig.machine, rig.host.now_ms, 256, NULL,
                               &commands)) {
        machine_rig_apply(buf_bytes(&commands));
    }
    buf_close(&commands);
}

static inline bool is_due(uint64_t due_ms)
{
    return due_ms != 0 && due_ms <= rig.host.now_ms;
}

static inline uint64_t earlier_ms(uint64_t at_ms, uint64_t due_ms)
{
    return due_ms != 0 && due_ms < at_ms ? due_ms : at_ms;
}

/* Nothing happens before this time, unless a client writes. */
static inline uint64_t machine_rig_next_ms(void)
{
    uint64_t now_ms = rig.host.now_ms;
    uint64_t at_ms =
        now_ms - now_ms % MACHINE_RIG_EXPIRE_MS + MACHINE_RIG_EXPIRE_MS;
    if (machine_rig.applied < machine_rig.proposed) {
        size_t slot = machine_rig.applied % MACHINE_RIG_LOG_MAX;
        at_ms = earlier_ms(at_ms, machine_rig.log[slot].due_ms);
    }
    return earlier_ms(earlier_ms(at_ms, rig.host.jobs_due_ms),
                      rig.host.acks_due_ms);
}

/* Call when the clock has advanced. `has_input`: a client has written, or a
 * command was submitted. Returns true if the worker has run. */
static inline bool machine_rig_step(bool has_input)
{
    bool expires = rig.host.now_ms % MACHINE_RIG_EXPIRE_MS == 0;
    if (expires) {
        propose_expiry();
    }
    if (!commit_until(rig.host.now_ms) && !has_input && !expires &&
        !is_due(rig.host.jobs_due_ms) && !is_due(rig.host.acks_due_ms)) {
        return false;
    }
    rig_turn();
    for (struct inbox_item *it = rig_take(); it != NULL; it = rig_take()) {
        cr_assert_lt(machine_rig.proposed - machine_rig.applied,
                     MACHINE_RIG_LOG_MAX);
        size_t slot = machine_rig.proposed++ % MACHINE_RIG_LOG_MAX;
        machine_rig.log[slot].item = it;
        machine_rig.log[slot].due_ms = rig.host.now_ms + MACHINE_RIG_COMMIT_MS;
    }
    return true;
}

/* The limits are a node's defaults. */
static inline void machine_rig_setup(void)
{
    static const struct machine_events events = {
        .opened = on_opened,
        .deliver = on_deliver,
        .group_deliver = on_group_deliver,
        .group_notice = on_group_notice,
        .publish = ignore_publish,
        .route = ignore_route,
        .group_changed = ignore_group,
        .dropped = on_dropped};
    rig_setup();
    rig.manual = true;
    rig.host.now_ms = 1000000;
    rig.host.level = MACHINE_LEVEL_MAX;
    rig.host.ack_delay_ms = SESSION_ACK_DELAY_MS;
    rig.host.limits.inflight_max = 20;
    rig.host.limits.inflight_adaptive = true;
    rig.host.limits.queued_max = 0;
    memset(&machine_rig, 0, sizeof(machine_rig));
    machine_rig.machine = machine_create(
        &(struct machine_options){.self = SELF_NODE, .events = &events});
    machine_rig.at = (struct machine_at){.index = 1,
                                         .stamp_ms = rig.host.now_ms,
                                         .node = SELF_NODE,
                                         .incarnation = 1,
                                         .level = MACHINE_LEVEL_MAX};
    machine_level_raised(machine_rig.machine, &machine_rig.at);
    machine_rig.at.index++;
    machine_node_up(machine_rig.machine, &machine_rig.at, SELF_NODE, 1);
}

static inline void machine_rig_teardown(void)
{
    (void)commit_until(UINT64_MAX);
    rig_teardown();
    machine_destroy(machine_rig.machine);
}

#endif
