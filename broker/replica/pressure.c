#include "broker/replica/pressure.h"

#include "base/budget.h"
#include "base/clock.h"
#include "base/counter.h"
#include "base/saturating.h"
#include "broker/mqtt/job_request.h"
#include "broker/mqtt/step.h"
#include "broker/mqtt/timeout_state.h"
#include "broker/replica/internal.h"
#include "broker/state/backlog/space_forecast.h"
#include "broker/state/commands/payment_grace.h"
#include "broker/state/model/clock.h"
#include "broker/state/timeouts/repeats.h"
#include "broker/state/timeouts/timeout_names.h"

/* A node postpones each time-out about once in this time. Refusals are
 * answered at once, so nothing else would pace those commands. */
#define POSTPONE_INTERVAL_MS 1000U

/* NULL if none is pending. */
static struct replica_proposal *newest_proposal(struct replica_proposals *all)
{
    if (all->building != NULL) {
        return all->building;
    }
    if (all->queue_last != NULL || list_empty(&all->flying)) {
        return all->queue_last;
    }
    return container_of(all->flying.prev, struct replica_proposal, link);
}

static bool has_budget(const struct replica *r, enum disk_class kind)
{
    return disk_budget_spare(cluster_disk_budget(r->cluster), kind) > 0;
}

bool replica_holds_timeouts(const struct replica *r)
{
    return !has_budget(r, DISK_TIMEOUT);
}

bool replica_holds_named_timeouts(const struct replica *r)
{
    return r->names_wait_ms != 0 && replica_now_ms(r) < r->names_wait_ms;
}

static bool disks_refuse_payments(const struct replica *r)
{
    return cluster_refusal(r->cluster) == CLUSTER_REFUSES_DISK &&
           (cluster_full(r->cluster) || !has_budget(r, DISK_PAYMENT));
}

/* Full disks have no room for the move, and hold all named time-outs. */
static void postpone(struct replica *r, const struct timeout_name *name)
{
    struct delayed_view timeout;
    struct command move;
    if (name->name.len > 0 && replica_has_quorum(r) &&
        !machine_clock(r->machine)->frozen && !disks_refuse_payments(r) &&
        timeout_name_find(r->machine, name, &timeout) &&
        payment_grace_plan(r->machine, &timeout, replica_now_ms(r), &move) &&
        u64map_put(&r->grace.postponed, timeout.id, r) == NULL) {
        struct buf out = {0};
        command_encode(&out, &move);
        replica_submit(r, buf_bytes(&out), NULL, NULL);
        buf_close(&out);
    }
}

void replica_postpone_timeout(struct replica *r,
                              const struct command_publish *refused)
{
    const struct timeout_name name = timeout_name_of_step(refused);
    postpone(r, &name);
}

void replica_take_unread(struct replica *r, struct exchange_unread *x)
{
    struct reader in = reader_of(buf_bytes(&x->texts));
    struct timeout_name name = {.has_mount = true};
    name.owner.name = reader_blob(&in);
    name.mount = reader_blob(&in);
    name.name = reader_blob(&in);
    postpone(r, &name);
    exchange_free(&x->item);
}

static void grace_step(struct replica *r)
{
    if (r->grace.postponed.count > 0 && clock_boot_ms() >= r->grace.next_ms) {
        r->grace.next_ms = clock_boot_ms() + POSTPONE_INTERVAL_MS;
        u64map_close(&r->grace.postponed);
    }
}

void replica_shortage_step(struct replica *r)
{
    grace_step(r);
    if (cluster_refusal(r->cluster) == CLUSTER_ACCEPTS) {
        r->shortage = (struct shortage_ledger){0};
        return;
    }
    if (disks_refuse_payments(r)) {
        r->names_wait_ms = replica_now_ms(r) + PAYMENT_GRACE_MS;
    }
    struct replica_proposal *newest = newest_proposal(&r->proposals);
    if (newest != NULL) {
        newest->drawn_bytes += r->shortage.newly_drawn;
    }
    r->shortage.newly_drawn = 0;
}

void replica_shortage_applied(struct replica *r, struct bytes batch)
{
    if (!r->shortage.results.is_open) {
        return;
    }
    struct reader reader = reader_of(batch);
    struct command c;
    while (command_next(&reader, &c) == 1) {
        if (c.type == COMMAND_STEP && c.publish.step.cancel.len > 0 &&
            !command_step_completes_job(&c.publish.step)) {
            shortage_note_payment(&r->shortage, result_footprint_of_payment(
                                                    r->machine, &c.publish));
        }
    }
}

static uint64_t unapplied_bytes(const struct replica *r)
{
    const struct replica_proposals *all = &r->proposals;
    uint64_t bytes = r->shortage.newly_drawn +
                     (all->building != NULL ? all->building->drawn_bytes : 0);
    for (const struct replica_proposal *p = all->queue_first; p != NULL;
         p = p->next) {
        bytes += p->drawn_bytes;
    }
    for (struct list *l = all->flying.next; l != &all->flying; l = l->next) {
        bytes += container_of(l, struct replica_proposal, link)->drawn_bytes;
    }
    return bytes;
}

/* Only while the cluster refuses messages. */
static struct shortage_facts gather_facts(const struct replica *r)
{
    struct cluster_status status;
    cluster_status(r->cluster, &status);
    bool is_tight = budget_is_tight();
    bool is_full = status.refusal == CLUSTER_REFUSES_DISK;
    return (struct shortage_facts){.lacks_disk = is_full,
                                   .lacks_memory = !is_full || is_tight,
                                   .nodes = max_u64(status.member_count, 1),
                                   .disk = cluster_disk_budget(r->cluster),
                                   .stored = space_stored_bytes(r->machine),
                                   .resident = space_resident_bytes(r->machine),
                                   .is_local = is_tight,
                                   .memory_used = budget_used(),
                                   .memory_limit = budget_limit(),
                                   .unapplied = unapplied_bytes(r)};
}

static bool clears_retained(const struct replica *r,
                            const struct command_publish *publish)
{
    const struct message_parts *m = &publish->message;
    return m->retain && m->payload.len == 0 && !publish->delayed &&
           retained_get(machine_retained(r->machine), m->topic) != NULL;
}

static bool cancels_timeout(const struct command_publish *publish)
{
    return publish->delayed_id.len > 0 && publish->message.payload.len == 0;
}

static bool draws_on_reserve(struct replica *r,
                             const struct command_publish *publish)
{
    const struct command_step *step = &publish->step;
    struct shortage_message message = {
        .kind = message_class_of(step->cancel.len > 0,
                                 command_step_completes_job(step)),
        .size = message_parts_size(&publish->message)};
    if (message.kind == CLASS_ORDINARY) {
        return false; /* a flood of them must be cheap to refuse */
    }
    struct result_footprint result;
    if (command_step_completes_job(step)) {
        result = result_footprint_of(r->machine, publish);
        message.result = &result;
    }
    const struct shortage_facts facts = gather_facts(r);
    return shortage_admits_message(&r->shortage, &facts, &message);
}

bool replica_answers_duplicate(const struct replica *r,
                               const struct command_publish *publish,
                               uint8_t *timeout_state)
{
    if (cluster_refusal(r->cluster) == CLUSTER_ACCEPTS ||
        !machine_is_duplicate(r->machine, publish, replica_now_ms(r))) {
        return false;
    }
    counter_add(COUNTER_DEDUP_DUPLICATES, 1);
    *timeout_state =
        (uint8_t)timeout_repeat_note(r->machine, publish, replica_now_ms(r));
    return true;
}

/* The operator has yet to reconcile the state, so it only takes cancellations.
 */
static bool is_frozen_out(const struct replica *r,
                          const struct command_publish *p)
{
    bool cancels = cancels_timeout(p) && !command_step_is_set(&p->step);
    return machine_clock(r->machine)->frozen && !cancels &&
           !clears_retained(r, p) && !machine_is_repeat(r->machine, p);
}

bool replica_refuses_publish(struct replica *r,
                             const struct command_publish *publish)
{
    enum cluster_refusal refusal = cluster_refusal(r->cluster);
    if (is_frozen_out(r, publish)) {
        counter_add(COUNTER_MESSAGES_DROPPED, 1);
        return true;
    }
    /* A refused repeat of a QoS 2 message would free its packet id for the
     * client but not for the machine, which would drop the next message with
     * that id. */
    if (refusal == CLUSTER_ACCEPTS || machine_is_repeat(r->machine, publish)) {
        return false;
    }
    if (!cluster_full(r->cluster) &&
        (clears_retained(r, publish) || cancels_timeout(publish) ||
         draws_on_reserve(r, publish))) {
        return false;
    }
    counter_add(COUNTER_MESSAGES_DROPPED, 1);
    counter_add(refusal == CLUSTER_REFUSES_DISK ? COUNTER_DROPPED_STORAGE_FULL
                                                : COUNTER_DROPPED_MEMORY_FULL,
                1);
    return true;
}

static bool creates_session(const struct replica *r,
                            const struct command_open *open)
{
    struct machine_session s;
    return open->expiry_s != 0 &&
           !(machine_session_get(r->machine, open->client_id, &s) && s.durable);
}

bool replica_refuses_open(const struct replica *r,
                          const struct command_open *open)
{
    enum cluster_refusal refusal = cluster_refusal(r->cluster);
    if (refusal == CLUSTER_ACCEPTS) {
        return false;
    }
    bool lacks_disk = refusal == CLUSTER_REFUSES_DISK;
    bool refuses = (lacks_disk && cluster_full(r->cluster)) ||
                   (creates_session(r, open) &&
                    !(lacks_disk && has_budget(r, DISK_PAYMENT)));
    if (refuses) {
        counter_add(lacks_disk ? COUNTER_CLIENT_REFUSED_LIMIT
                               : COUNTER_CLIENT_REFUSED_MEMORY,
                    1);
    }
    return refuses;
}

const char *replica_shortage_text(const struct replica *r)
{
    switch (cluster_refusal(r->cluster)) {
    case CLUSTER_REFUSES_DISK:
        return "the disks are full; see the alarm disk_full";
    case CLUSTER_REFUSES_MEMORY:
        return "a node is at its memory limit; see the alarm memory_full";
    case CLUSTER_ACCEPTS:
        break;
    }
    return NULL;
}
