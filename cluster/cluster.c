#include "base/clock.h"
#include "base/counter.h"
#include "base/error.h"
#include "base/log.h"
#include "base/thread.h"
#include "cluster/core/time.h"
#include "cluster/internal.h"

#include <assert.h>
#include <event2/event.h>
#include <unistd.h>

#define APPLY_BUDGET_US 5000u
/* How soon a change of the membership reaches the links. */
#define MEMBERS_LOOK_MS 20u
/* Commands wait so long although others could commit them: their disks are full
 * too. */
#define STANDSTILL_MS 1000u

void cluster_enter(struct cluster *c)
{
    assert(c->owner == 0 || c->owner == thread_self());
    if (!c->in_turn) {
        c->in_turn = true;
        core_turn(c->core, clock_boot_ms(), clock_wall_ms());
    }
}

void cluster_enter_now(struct cluster *c)
{
    c->in_turn = false;
    cluster_enter(c);
}

struct event_base *cluster_base(struct cluster *c)
{
    return c->base;
}

/* ---- the loop */

/* Appends the listed nodes that are not members. They may have the
 * cluster that this node is to join, or wrongly one of their own. */
static void add_listed(const struct cluster *c, struct cluster_status *status)
{
    uint64_t members = 0;
    for (size_t i = 0; i < status->member_count; i++) {
        members |= CLUSTER_NODE_BIT(status->members[i].id);
    }
    for (size_t i = 0; i < c->listed_n; i++) {
        if ((members & CLUSTER_NODE_BIT(c->listed[i].id)) == 0) {
            status->members[status->member_count++] = c->listed[i];
        }
    }
}

static void look_at_members(struct cluster *c, uint64_t now_ms)
{
    if (now_ms < c->members_ms + MEMBERS_LOOK_MS) {
        return;
    }
    c->members_ms = now_ms;
    struct cluster_status status;
    core_status(c->core, &status);
    c->sole = status.member_count == 1;
    log_writer_level(c->writer, status.level);
    add_listed(c, &status);
    links_members(c->links, status.members, status.member_count);
    if (links_used_fallback(c->links)) {
        core_relocate(c->core);
    }
}

static bool apply_slices(struct cluster *c)
{
    uint64_t end_us = clock_mono_us() + APPLY_BUDGET_US;
    while (core_apply(c->core, 1)) {
        cluster_round_step(c);
        if (clock_mono_us() >= end_us) {
            return true;
        }
    }
    return false;
}

/* Without proposals under way nothing stands still. */
static void note_progress(struct cluster *c, uint64_t now_ms)
{
    uint64_t applied = core_applied(c->core);
    if (applied != c->applied || core_pending(c->core) == 0) {
        c->applied = applied;
        c->applied_ms = now_ms;
    }
}

static void publish(struct cluster *c)
{
    atomic_store_explicit(&c->lease, core_lease_until(c->core),
                          memory_order_release);
    atomic_store_explicit(&c->time_offset, core_time_offset(c->core),
                          memory_order_release);
}

/* What the core cannot count, being pure. */
static void count(struct cluster *c)
{
    bool leads = core_role(c->core) == CLUSTER_LEADER;
    if (leads && !c->led) {
        counter_add(COUNTER_CLUSTER_ELECTIONS, 1);
    }
    c->led = leads;
    bool leased =
        atomic_load_explicit(&c->lease, memory_order_relaxed) > clock_boot_ms();
    if (c->leased && !leased) {
        counter_add(COUNTER_CLUSTER_LEASE_LOST, 1);
        log_warning("cluster", "lease lost: this node stops acknowledging "
                               "messages until it reaches the leader again");
    }
    c->leased = leased;
}

/* Says once that this node's clock is wrong, or all others' are. */
static void check_clock(struct cluster *c)
{
    int64_t ahead_ms = core_clock_ahead(c->core);
    uint64_t off_ms = (uint64_t)(ahead_ms < 0 ? -ahead_ms : ahead_ms);
    if (!c->clock_apart && off_ms > TIME_APART_MS) {
        c->clock_apart = true;
        log_warning("cluster",
                    "the clocks disagree: this node's clock is %llu.%03u s %s "
                    "the cluster time, which is used for delayed messages and "
                    "expiry; check NTP",
                    (unsigned long long)(off_ms / 1000),
                    (unsigned)(off_ms % 1000),
                    ahead_ms < 0 ? "behind" : "ahead of");
    } else if (c->clock_apart && off_ms < TIME_APART_MS / 2) {
        c->clock_apart = false;
        log_info("cluster", "this node's clock agrees with the cluster again");
    }
}

static void hand_over(struct cluster *c)
{
    uint64_t others = core_live(c->core) & ~CLUSTER_NODE_BIT(c->self.id);
    if (!c->stop || !c->graceful || c->transferring || others == 0 ||
        core_role(c->core) != CLUSTER_LEADER) {
        return;
    }
    /* Refused while a change runs: then asked again in the next turn. */
    c->transferring = core_transfer(c->core, 0) == 0;
}

/* The part of a turn behind the events; returns whether work is left. */
static bool end_turn(struct cluster *c)
{
    cluster_enter_now(c); /* own commands are stamped now */
    uint64_t now_ms = clock_mono_ms();
    links_tick(c->links, now_ms);
    snapshots_tick(c->snapshots, now_ms);
    requests_expire(c->requests, now_ms);
    cluster_faults_step(c);
    cluster_install_step(c);
    if (clock_boot_ms() >= c->timeout_ms) {
        core_timeout(c->core);
    }
    if (core_role(c->core) != CLUSTER_LEADER) {
        cluster_round_step(c); /* the disk works while entries are applied */
    }
    bool more = apply_slices(c);
    note_progress(c, now_ms);
    bool held = c->pressure.verdict.hold;
    cluster_pressure_step(c, now_ms);
    more |= held != c->pressure.verdict.hold; /* for the next core_apply() */
    more |= cluster_deliver_to_self(c);
    hand_over(c);
    look_at_members(c, now_ms);
    cluster_round_step(c);
    links_flush(c->links);
    publish(c);
    count(c);
    check_clock(c);
    c->timeout_ms = core_next_timeout(c->core);
    c->in_turn = false;
    return more;
}

static bool may_leave(struct cluster *c)
{
    if (!c->stop) {
        return false;
    }
    uint64_t others = core_live(c->core) & ~CLUSTER_NODE_BIT(c->self.id);
    /* Only its successor can take a leader's lease back. */
    bool is_replaced = c->transferring ? core_follows(c->core)
                                       : core_role(c->core) != CLUSTER_LEADER;
    return !c->graceful || others == 0 || is_replaced ||
           clock_boot_ms() >= c->stop_ms;
}

static uint64_t earlier(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static void arm_timer(struct cluster *c)
{
    uint64_t due = earlier(links_next(c->links), snapshots_next(c->snapshots));
    due = earlier(due, requests_next(c->requests));
    uint64_t now = clock_mono_ms();
    uint64_t wait = due <= now ? 0 : due - now;
    now = clock_boot_ms();
    wait = earlier(wait, c->timeout_ms <= now ? 0 : c->timeout_ms - now);
    if (c->stop) {
        wait = earlier(wait, c->stop_ms <= now ? 0 : c->stop_ms - now);
    }
    wait = earlier(wait, cluster_round_wait_ms(c));
    wait = earlier(wait, 60000); /* fits time_t */
    struct timeval tv = clock_timeval(wait);
    if (event_add(c->timer, &tv) != 0) {
        fatal("cluster", "cannot arm a timer");
    }
}

void cluster_run(struct cluster *c, bool (*before_sleep)(void *ctx),
                 void (*after_sleep)(void *ctx), void *ctx)
{
    c->owner = thread_self();
    for (;;) {
        bool busy = end_turn(c);
        if (may_leave(c)) {
            break;
        }
        arm_timer(c);
        busy |= before_sleep != NULL && before_sleep(ctx);
        /* A link that failed, or before_sleep, may have caused a write. */
        if (c->round.due_us == 0) {
            log_writer_flush(c->writer);
        }
        busy = busy || cluster_round_sleep(c) || !inbox_sleep(c->inbox) ||
               (cluster_round_awaits_log(c) && !inbox_sleep(c->log_inbox));
        /* before_sleep may have begun a turn: what the sleep ends with belongs
         * to another, with a time of its own. */
        c->in_turn = false;
        int rc = event_base_loop(c->base,
                                 EVLOOP_ONCE | (busy ? EVLOOP_NONBLOCK : 0));
        if (rc < 0) {
            fatal("cluster", "the event loop failed");
        }
        inbox_awake(c->log_inbox);
        (void)inbox_drain(c->log_inbox);
        inbox_awake(c->inbox);
        (void)inbox_drain(c->inbox);
        if (after_sleep != NULL) {
            after_sleep(ctx);
        }
    }
    /* Nobody renews it from here on. */
    atomic_store_explicit(&c->lease, 0, memory_order_release);
    if (c->graceful) {
        core_return_lease(c->core);
        links_flush(c->links);
    }
    c->owner = 0;
}

void cluster_stop(struct cluster *c, bool graceful)
{
    cluster_enter(c);
    c->stop = true;
    c->graceful = graceful;
    c->stop_ms = clock_boot_ms() + 2 * (uint64_t)c->election_ms;
}

/* ---- commands */

void cluster_set_tls(struct cluster *c, struct channel_context *tls)
{
    links_set_tls(c->links, tls);
    snapshots_set_tls(c->snapshots, tls);
    if (c->gate != NULL) {
        gate_set_tls(c->gate, tls);
    }
}

void cluster_set_secrets(struct cluster *c, const struct hello_secrets *secrets)
{
    hello_set_secrets(&c->self, secrets);
}

int cluster_propose(struct cluster *c, struct bytes payload, uint64_t cookie)
{
    cluster_enter(c);
    int rc = core_propose(c->core, payload, cookie);
    if (rc == 0) {
        counter_add(COUNTER_CLUSTER_PROPOSED, 1);
    }
    return rc;
}

void cluster_barrier(struct cluster *c, uint64_t index, uint64_t cookie)
{
    cluster_enter(c);
    core_barrier(c->core, index, cookie);
}

void cluster_published(struct cluster *c, uint64_t index)
{
    cluster_enter(c);
    core_published(c->core, index);
}

void cluster_concerns(struct cluster *c, uint64_t nodes)
{
    core_concerns(c->core, nodes);
}

void cluster_want_prompt(struct cluster *c)
{
    cluster_enter(c);
    core_want_prompt(c->core);
}

void cluster_read(struct cluster *c, struct cluster_read *r)
{
    cluster_enter(c);
    core_read(c->core, r);
}

void cluster_unreachable(struct cluster *c, uint64_t node)
{
    cluster_enter(c);
    core_unreachable(c->core, node);
}

void cluster_position(struct cluster *c, struct buf *out)
{
    cluster_enter(c);
    core_position(c->core, out);
}

void cluster_checkpointed(struct cluster *c, struct bytes position)
{
    cluster_enter(c);
    cluster_measure_state(c, c->state);
    cluster_measure_pinned(c);
    core_checkpointed(c->core, position, c->pressure.usage.state.used);
    snapshots_checkpointed(c->snapshots, core_position_index(position));
}

int cluster_member_add(struct cluster *c, uint64_t id, const char *address)
{
    cluster_enter(c);
    return core_member_add(c->core, id, address);
}

int cluster_member_move(struct cluster *c, uint64_t id, const char *address)
{
    cluster_enter(c);
    return core_member_move(c->core, id, address);
}

int cluster_member_set_voter(struct cluster *c, uint64_t id, bool voter)
{
    cluster_enter(c);
    return core_member_set_voter(c->core, id, voter);
}

int cluster_member_remove(struct cluster *c, uint64_t id)
{
    cluster_enter(c);
    return core_member_remove(c->core, id);
}

int cluster_transfer(struct cluster *c, uint64_t id)
{
    cluster_enter(c);
    return core_transfer(c->core, id);
}

int cluster_export(struct cluster *c, int fd)
{
    cluster_enter(c);
    bool last_copy = core_fault(c->core) == CLUSTER_DATA_DELETED &&
                     !core_can_be_repaired(c->core);
    if (core_lease_until(c->core) <= clock_boot_ms() && !last_copy) {
        (void)close(fd); /* unused */
        return ERR_CLOSED;
    }
    if (c->pressure.usage.state_full) {
        (void)close(fd); /* unused */
        return ERR_NOSPACE;
    }
    return snapshots_export(c->snapshots, fd, core_applied(c->core));
}

void cluster_request(struct cluster *c, uint64_t node, struct bytes body,
                     uint64_t cookie, unsigned timeout_ms)
{
    cluster_enter(c);
    bool self = node == c->self.id;
    bool sendable = (self || (links_up(c->links, node) &&
                              !core_is_foreign(c->core, node))) &&
                    body.len <= CLUSTER_ENTRY_BYTES_MAX;
    uint64_t number = requests_add(c->requests, node, cookie,
                                   clock_mono_ms() + timeout_ms, sendable);
    if (number == 0) {
        return; /* fails at the end of the turn */
    }
    if (self) {
        wire_encode_numbered(&c->to_self, WIRE_REQUEST, number, body);
    } else {
        links_send_numbered(c->links, node, WIRE_REQUEST, number, body);
    }
}

void cluster_answer(struct cluster *c, uint64_t node, uint64_t request_id,
                    struct bytes body)
{
    cluster_enter(c);
    if (body.len > CLUSTER_ENTRY_BYTES_MAX) {
        log_error("cluster", "dropped an oversized RPC response bytes=%zu",
                  body.len);
    } else if (node == c->self.id) {
        wire_encode_numbered(&c->to_self, WIRE_ANSWER, request_id, body);
    } else {
        links_send_numbered(c->links, node, WIRE_ANSWER, request_id, body);
    }
}

/* ---- reading */

void cluster_status(const struct cluster *c, struct cluster_status *out)
{
    core_status(c->core, out);
    cluster_pressure_status(c, out);
    out->verified_ms = c->verified_ms;
    out->progress.snapshot_bytes = snapshots_received_bytes(c->snapshots);
    /* A snapshot comes from a leader, and can crowd out its heartbeats. */
    if (snapshots_receiving(c->snapshots)) {
        out->progress.leader_silence_ms = 0;
    }
}

bool cluster_full(const struct cluster *c)
{
    bool stands = clock_mono_ms() >= c->applied_ms + STANDSTILL_MS;
    return log_writer_full(c->writer) && (c->sole || stands);
}

bool cluster_peek(const struct cluster *c, uint64_t index, struct bytes *out,
                  uint64_t *proposer)
{
    return core_peek(c->core, index, out, proposer);
}

uint64_t cluster_applied(const struct cluster *c)
{
    return core_applied(c->core);
}

uint64_t cluster_live(const struct cluster *c)
{
    return core_live(c->core);
}

bool cluster_is_leader(const struct cluster *c)
{
    return core_role(c->core) == CLUSTER_LEADER && !cluster_has_successor(c);
}

bool cluster_has_successor(const struct cluster *c)
{
    return core_successor(c->core) != 0;
}

bool cluster_alone(const struct cluster *c)
{
    return c->alone;
}

bool cluster_streaming(const struct cluster *c)
{
    const struct cluster_pressure *p = &c->pressure;
    bool urgent = p->behind || p->memory_low || p->verdict.wait ||
                  p->verdict.hold;
    return !urgent && snapshots_sending(c->snapshots) &&
           !snapshots_waiting(c->snapshots) &&
           !core_checkpoint_overdue(c->core);
}

const _Atomic uint64_t *cluster_lease(const struct cluster *c)
{
    return &c->lease;
}

bool cluster_clocks(const struct cluster *c, struct cluster_clocks *out)
{
    return core_clocks(c->core, out);
}

const _Atomic int64_t *cluster_time_offset(const struct cluster *c)
{
    return &c->time_offset;
}

/* ---- any thread */

struct dialer_hello cluster_mesh_hello(struct cluster *c)
{
    return hello_for_dialer(&c->mesh_origin);
}
