#include "base/clock.h"
#include "base/counter.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/mqtt/step.h"
#include "broker/mqtt/timeout_state.h"
#include "broker/replica/internal.h"
#include "broker/replica/pressure.h"
#include "broker/replica/tenants.h"
#include "broker/state/commands/revoke.h"
#include "broker/state/model/bridges.h"
#include "broker/state/model/clock.h"

#include <assert.h>

static struct replica_proposal *proposal_building(struct replica *r)
{
    if (r->proposals.building == NULL) {
        r->proposals.building = mem_zalloc(1, sizeof(*r->proposals.building));
    }
    return r->proposals.building;
}

static void proposal_free(struct replica_proposal *p)
{
    buf_close(&p->commands);
    mem_free(p->parts);
    mem_free(p);
}

static void proposal_enqueue(struct replica *r)
{
    struct replica_proposal *p = r->proposals.building;
    if (p == NULL) {
        return;
    }
    r->proposals.building = NULL;
    p->next = NULL;
    if (r->proposals.queue_last != NULL) {
        r->proposals.queue_last->next = p;
    } else {
        r->proposals.queue_first = p;
    }
    r->proposals.queue_last = p;
}

void replica_propose_part(struct replica *r, enum replica_part_kind kind,
                          struct bytes commands, uint32_t count, void *owner,
                          replica_done_fn *done)
{
    struct replica_proposal *p = proposal_building(r);
    if (p->count > 0 &&
        (p->commands.len + commands.len > REPLICA_PROPOSAL_BYTES ||
         p->count + count > REPLICA_PROPOSAL_COMMANDS)) {
        proposal_enqueue(r);
        p = proposal_building(r);
    }
    buf_add(&p->commands, commands.p, commands.len);
    p->count += count;
    p->parts =
        mem_grow(p->parts, &p->part_cap, p->part_count + 1, sizeof(*p->parts));
    p->parts[p->part_count++] = (struct replica_part){
        .kind = kind, .count = count, .owner = owner, .done = done};
}

/* Explains why replica_refuses_publish() is true, if a step is the cause. */
static uint8_t step_refusal_of(const struct replica *r)
{
    return machine_clock(r->machine)->frozen ? STEP_FROZEN : STEP_OK;
}

static void add_cause_text(struct exchange_batch *b, size_t i, const char *text)
{
    b->results[i].cause = (uint32_t)b->causes.len + 1;
    buf_add(&b->causes, text, strlen(text) + 1);
}

static void add_cause(struct exchange_batch *b, size_t i,
                      const struct quota_refusal *refusal)
{
    char *text = quota_refusal_text(refusal);
    add_cause_text(b, i, text);
    mem_free(text);
}

static bool shortage_refuses(struct replica *r, struct exchange_batch *b,
                             size_t i, const struct command_publish *p)
{
    if (!replica_refuses_publish(r, p)) {
        return false;
    }
    const char *text = replica_shortage_text(r);
    if (text != NULL && step_refusal_of(r) == STEP_OK) {
        add_cause_text(b, i, text);
    }
    return true;
}

static bool tenant_refuses(struct replica *r, struct exchange_batch *b,
                           size_t i, const struct command_publish *p)
{
    const struct quota_refusal *refusal = replica_tenant_refuses_publish(r, p);
    if (refusal != NULL) {
        add_cause(b, i, refusal);
    }
    return refusal != NULL;
}

static bool is_carried(const struct exchange_batch *b, size_t i)
{
    return b->waiters != NULL && b->waiters[i].is_carried;
}

/* Disk or memory is short: publishers are refused, and not kept waiting. `rest`
 * gets the other commands; returns how many. */
static uint32_t refuse_publishes(struct replica *r, struct exchange_batch *b,
                                 struct buf *rest)
{
    struct reader reader = reader_of(buf_bytes(&b->commands));
    struct command c;
    uint32_t kept = 0;
    b->results = mem_zalloc(b->count, sizeof(*b->results));
    for (uint32_t i = 0; i < b->count; i++) {
        const uint8_t *start = reader.p;
        int rc = command_next(&reader, &c);
        assert(rc == 1);
        if (command_publishes(&c) &&
            replica_answers_duplicate(r, &c.publish,
                                      &b->results[i].timeout_state)) {
            b->results[i].duplicate = true;
            b->results[i].unlogged = true;
        } else if (command_publishes(&c) && !is_carried(b, i) &&
                   (shortage_refuses(r, b, i, &c.publish) ||
                    tenant_refuses(r, b, i, &c.publish))) {
            b->results[i].unlogged = true;
            b->results[i].reason = REASON_QUOTA_EXCEEDED;
            b->results[i].refusal = step_refusal_of(r);
            replica_postpone_timeout(r, &c.publish);
        } else {
            buf_add(rest, start, (size_t)(reader.p - start));
            kept++;
        }
    }
    return kept;
}

static void note_stored_incoming(const struct replica *r,
                                 struct exchange_batch *b)
{
    b->none_stored =
        b->bridged && bridge_incoming_totals(r->machine).messages == 0;
}

static void take_batch_when_full(struct replica *r, struct exchange_batch *b)
{
    struct buf rest = {0};
    uint32_t kept = refuse_publishes(r, b, &rest);
    if (kept > 0) {
        replica_propose_part(r, REPLICA_PART_BATCH, buf_bytes(&rest), kept, b,
                             NULL);
    } else {
        b->status = 0;
        note_stored_incoming(r, b);
        replica_post(r, b->worker, &b->item);
    }
    buf_close(&rest);
}

void replica_take_batch(struct replica *r, struct exchange_batch *b)
{
    if (b->incarnation != 0 && b->incarnation != r->incarnation) {
        /* Of clients that are being closed: what they sent before is lost. */
        b->status = ERR_UNKNOWN;
        replica_post(r, b->worker, &b->item);
        return;
    }
    if (cluster_refusal(r->cluster) != CLUSTER_ACCEPTS ||
        machine_clock(r->machine)->frozen ||
        (b->stores && replica_tenants_are_tight(r, b->commands.len))) {
        take_batch_when_full(r, b);
        return;
    }
    replica_propose_part(r, REPLICA_PART_BATCH, buf_bytes(&b->commands),
                         b->count, b, NULL);
    struct replica_proposal *p = r->proposals.building;
    if (b->held_ms > 0 && p->paused_at_ms == 0) {
        p->paused_at_ms = b->sent_ms - b->held_ms;
    }
}

/* OPEN and CLOSED of a transient client need no log on a cluster of one, once
 * its incarnation is open: before, they wait for it with what is logged. They
 * may overtake commands of the same client that wait for the disk: those stand
 * for themselves (nothing in them refers to a transient session's state). An
 * OPEN that respects owners overtakes no OPEN, which may be another user's. */
static bool command_is_volatile(struct replica *r, struct bytes command)
{
    if (!r->alone || r->incarnation == 0) {
        return false;
    }
    struct reader reader = reader_of(command);
    struct command c;
    if (command_next(&reader, &c) != 1 || machine_needs_log(r->machine, &c)) {
        return false;
    }
    return c.type != COMMAND_OPEN ||
           !(c.open.same_user || c.open.respects_owner) ||
           *replica_opens_in_flight(r, c.open.client_id) == 0;
}

/* On a cluster of one sessions that are not in the log count here, since they
 * cannot where it is applied. */
static bool is_beyond_limit(struct replica *r, struct bytes command)
{
    struct reader reader = reader_of(command);
    struct command c;
    return r->alone && command_next(&reader, &c) == 1 &&
           c.type == COMMAND_OPEN &&
           machine_is_full(r->machine, c.open.client_id);
}

static bool is_refused_open(const struct replica *r, struct bytes command)
{
    struct reader reader = reader_of(command);
    struct command c;
    return command_next(&reader, &c) == 1 && c.type == COMMAND_OPEN &&
           replica_refuses_open(r, &c.open);
}

/* Takes `cause`, which may be NULL. */
static void refuse(struct replica *r, uint64_t conn, uint8_t reason,
                   char *cause)
{
    struct exchange_close *x = mem_zalloc(1, sizeof(*x));
    x->item.type = EXCHANGE_CLOSE;
    x->conn = conn;
    x->reason = reason;
    x->cause = cause;
    replica_post(r, EXCHANGE_CONN_WORKER(conn), &x->item);
}

void replica_refuse(struct replica *r, uint64_t conn, uint8_t reason)
{
    refuse(r, conn, reason, NULL);
}

static const struct quota_refusal *tenant_refusal_of(struct replica *r,
                                                     struct bytes command)
{
    struct reader reader = reader_of(command);
    struct command c;
    return quota_applies(machine_quotas(r->machine)) &&
                   command_next(&reader, &c) == 1 && c.type == COMMAND_OPEN
               ? replica_tenant_refuses_open(r, &c.open)
               : NULL;
}

static void propose_command(struct replica *r, struct bytes command)
{
    struct buf judged = {0};
    if (replica_judge_open(r, command, &judged)) {
        command = buf_bytes(&judged);
    }
    struct reader reader = reader_of(command);
    struct command c;
    unsigned *in_flight = NULL;
    if (r->alone && command_next(&reader, &c) == 1 && c.type == COMMAND_OPEN) {
        in_flight = replica_opens_in_flight(r, c.open.client_id);
        ++*in_flight;
    }
    replica_propose_part(r, REPLICA_PART_COMMAND, command, 1, in_flight, NULL);
    buf_close(&judged);
}

/* A client that was here while this node was out of touch: has it been
 * connected anew since? What is left of it here goes. */
static bool has_moved(const struct replica *r, struct bytes client_id,
                      uint64_t since_ms)
{
    struct machine_session s;
    return machine_session_get(r->machine, client_id, &s) &&
           (s.durable || (s.online && s.connected_ms > since_ms));
}

/* What depends on whether the node is, or was, out of touch; true if there is
 * nothing more to do. */
static bool take_apart(struct replica *r, const struct exchange_command *x)
{
    uint64_t since_ms = replica_guest_gone(r, x->conn);
    if (!x->again && !x->guest) {
        return since_ms != 0; /* its end, and nobody else knew of it */
    }
    struct reader reader = reader_of(buf_bytes(&x->command));
    struct command c;
    int rc = command_next(&reader, &c);
    assert(rc == 1 && c.type == COMMAND_OPEN);
    (void)rc;
    if (x->guest) {
        replica_guest_comes(r, x->conn, &c.open);
        return true;
    }
    if (has_moved(r, c.open.client_id, since_ms)) {
        replica_refuse(r, x->conn, REASON_SESSION_TAKEN_OVER);
        return true;
    }
    return false;
}

static void apply_or_propose(struct replica *r,
                             const struct exchange_command *c)
{
    struct bytes command = buf_bytes(&c->command);
    const struct quota_refusal *refusal = tenant_refusal_of(r, command);
    if (refusal != NULL) {
        refuse(r, c->conn, REASON_QUOTA_EXCEEDED, quota_refusal_text(refusal));
    } else if (command_is_volatile(r, command)) {
        struct machine_result result;
        (void)replica_apply_volatile(r, command, &result, 1);
    } else if (is_beyond_limit(r, command)) {
        counter_add(COUNTER_CLIENT_REFUSED_LIMIT, 1);
        replica_refuse(r, c->conn, REASON_QUOTA_EXCEEDED);
    } else if (is_refused_open(r, command)) {
        refuse(r, c->conn, REASON_QUOTA_EXCEEDED,
               mem_strdup(replica_shortage_text(r)));
    } else {
        propose_command(r, command);
    }
}

void replica_take_command(struct replica *r, struct exchange_command *c)
{
    replica_owner_downgrade(r, c);
    struct bytes command = buf_bytes(&c->command);
    replica_note_reconnect(r, command);
    c->guest = c->guest && !replica_has_quorum(r);
    if (!c->guest && replica_bans_open(r, command)) {
        counter_add(COUNTER_CLIENT_REFUSED_BANNED, 1);
        replica_refuse(r, c->conn,
                       c->again ? REASON_ADMINISTRATIVE_ACTION : REASON_BANNED);
    } else if (take_apart(r, c)) {
        /* done */
    } else if (replica_owner_is_bridge(r, c)) {
        refuse(r, c->conn, REASON_NOT_AUTHORIZED,
               mem_strdup("the client identifier belongs to a bridge; use "
                          "another one"));
    } else if (replica_owner_takes(r, c)) {
        return;
    } else {
        apply_or_propose(r, c);
    }
    exchange_free(&c->item);
}

int replica_apply_volatile(struct replica *r, struct bytes batch,
                           struct machine_result *results, size_t max)
{
    struct machine_at at = {.index = cluster_applied(r->cluster),
                            .stamp_ms = replica_now_ms(r),
                            .node = r->self,
                            .incarnation = r->incarnation};
    int n = machine_apply_volatile(r->machine, &at, batch, results, max);
    if (n < 0) {
        fatal("replica", "a command of this node cannot be decoded: %s",
              error_text(n));
    }
    return n;
}

static bool needs_wanted(const struct replica *r,
                         const struct command_publish *p)
{
    return r->alone && command_needs_subscriber(p);
}

static bool answers_at_once(struct replica *r, const struct command_publish *p,
                            struct machine_result *out)
{
    if (replica_answers_duplicate(r, p, &out->timeout_state)) {
        out->duplicate = true;
        return true;
    }
    out->reason = REASON_QUOTA_EXCEEDED;
    if (replica_refuses_publish(r, p)) {
        out->refusal = step_refusal_of(r);
        out->shortage =
            out->refusal == STEP_OK ? replica_shortage_text(r) : NULL;
        return true;
    }
    out->quota = replica_tenant_refuses_publish(r, p);
    return out->quota != NULL;
}

void replica_submit(struct replica *r, struct bytes command,
                    replica_done_fn *done, void *ctx)
{
    struct reader reader = reader_of(command);
    struct command c;
    bool valid = command_next(&reader, &c) == 1;
    struct machine_result early = {0};
    if (done != NULL && valid && command_publishes(&c) &&
        answers_at_once(r, &c.publish, &early)) {
        if (!early.duplicate) {
            replica_postpone_timeout(r, &c.publish);
        }
        done(ctx, 0, &early);
        return;
    }
    struct buf changed = {0};
    if (valid && command_publishes(&c) &&
        (c.type == COMMAND_STEP || needs_wanted(r, &c.publish)) &&
        machine_is_subscribed(r->machine, &c.publish)) {
        c.publish.step.subscribed = true;
        c.publish.wanted = needs_wanted(r, &c.publish);
        command_encode(&changed, &c);
        command = buf_bytes(&changed);
    }
    replica_propose_part(r, REPLICA_PART_SUBMIT, command, 1, ctx, done);
    buf_close(&changed);
}

void replica_propose_claims(struct replica *r)
{
    if (r->claim_count > 0 && r->incarnation != 0) {
        const struct command c = {
            .type = COMMAND_ACK,
            .ack = {buf_bytes(&r->claims), r->claim_count}};
        struct buf out = {0};
        command_encode(&out, &c);
        replica_submit(r, buf_bytes(&out), NULL, NULL);
        buf_close(&out);
    }
    buf_clear(&r->claims);
    r->claim_count = 0;
}

void replica_propose_flush(struct replica *r)
{
    proposal_enqueue(r);
    while (r->proposals.queue_first != NULL) {
        struct replica_proposal *p = r->proposals.queue_first;
        int rc = cluster_propose(r->cluster, buf_bytes(&p->commands),
                                 (uint64_t)(uintptr_t)p);
        if (rc == ERR_FULL || rc == ERR_CLOSED) {
            /* Admission, or no open incarnation: waits for a later turn. The
             * workers bound what gathers here. */
            counter_add(COUNTER_CLUSTER_HELD, 1);
            return;
        }
        r->proposals.queue_first = p->next;
        if (r->proposals.queue_first == NULL) {
            r->proposals.queue_last = NULL;
        }
        list_push_back(&r->proposals.flying, &p->link);
        if (rc != 0) {
            log_error("replica", "a proposal of %zu bytes was refused: %s",
                      p->commands.len, error_text(rc));
            replica_proposal_lost(r, p);
            continue;
        }
        /* The cluster copied it. */
        buf_close(&p->commands);
    }
}

/* gcc would build a compound literal on the stack, and stall on its copy. */
void replica_copy_result(struct exchange_result *to,
                         const struct machine_result *result)
{
    *to = (struct exchange_result){0};
    to->reason = result->reason;
    to->routed = result->routed;
    to->only_unretained = result->only_unretained;
    to->missed = result->missed;
    to->ignored = result->ignored;
    to->refusal = result->refusal;
    to->timeout_state = result->timeout_state;
    to->duplicate = result->duplicate;
    to->fanout_bytes = result->fanout_bytes;
    to->id = result->id;
}

/* The API does not wait for a fan-out: the message is safe, and matched. */
static void submit_applied(const struct replica_part *part,
                           const struct machine_result *first)
{
    struct machine_result result = *first;
    machine_result_resolve(&result, result.fanout_bytes != 0, false);
    part->done(part->owner, 0, &result);
}

static void batch_applied(struct replica *r, struct exchange_batch *b,
                          const struct machine_result *results, size_t n,
                          uint64_t index)
{
    b->status = 0;
    b->index = index;
    if (b->results == NULL) {
        b->results = mem_zalloc(b->count, sizeof(*b->results));
    }
    size_t at = 0;
    for (size_t i = 0; i < b->count; i++) {
        if (b->results[i].unlogged) {
            continue;
        }
        assert(at < n);
        replica_copy_result(&b->results[i], &results[at]);
        if (results[at].quota != NULL) {
            add_cause(b, i, results[at].quota);
        } else if (results[at].shortage != NULL) {
            add_cause_text(b, i, results[at].shortage);
        } else if (results[at].reason_count != 0) {
            b->results[i].has_counts = true;
            b->results[i].cause = (uint32_t)b->causes.len + 1;
            buf_add(&b->causes, results[at].reasons, results[at].reason_count);
        }
        if (results[at].fanout_bytes != 0) {
            replica_fanouts_await(r, b, i, &results[at]);
        }
        at++;
    }
    assert(at == n);
    note_stored_incoming(r, b);
    replica_answer_batch(r, b);
}

static void command_ended(const struct replica_part *part)
{
    unsigned *in_flight = part->owner;
    if (in_flight != NULL) {
        --*in_flight;
    }
}

static void count_ignored(const struct machine_result *results, size_t count)
{
    uint64_t ignored = 0;
    for (size_t i = 0; i < count; i++) {
        ignored += results[i].ignored;
    }
    counter_add(COUNTER_CLUSTER_COMMANDS_IGNORED, ignored);
}

void replica_proposal_applied(struct replica *r, struct replica_proposal *p,
                              uint64_t index, size_t results)
{
    assert(results == p->count);
    count_ignored(r->proposals.results, results);
    list_remove(&p->link);
    size_t at = 0;
    for (size_t i = 0; i < p->part_count; i++) {
        struct replica_part *part = &p->parts[i];
        const struct machine_result *first = r->proposals.results + at;
        switch (part->kind) {
        case REPLICA_PART_BATCH:
            batch_applied(r, part->owner, first, part->count, index);
            break;
        case REPLICA_PART_COMMAND:
            command_ended(part);
            break;
        case REPLICA_PART_SUBSCRIBE:
            replica_catch_up_finish(r);
            replica_subscribe_applied(r, part->owner, index, first,
                                      part->count);
            break;
        case REPLICA_PART_SUBMIT:
            if (part->done != NULL) {
                submit_applied(part, first);
            }
            break;
        case REPLICA_PART_DUTY:
            --*(unsigned *)part->owner;
            break;
        }
        at += part->count;
    }
    proposal_free(p);
}

void replica_proposal_lost(struct replica *r, struct replica_proposal *p)
{
    list_remove(&p->link);
    for (size_t i = 0; i < p->part_count; i++) {
        struct replica_part *part = &p->parts[i];
        struct exchange_batch *b = part->owner;
        switch (part->kind) {
        case REPLICA_PART_BATCH:
            b->status = ERR_UNKNOWN;
            replica_post(r, b->worker, &b->item);
            break;
        case REPLICA_PART_COMMAND:
            command_ended(part);
            break;
        case REPLICA_PART_SUBSCRIBE:
            replica_subscribe_lost(r, part->owner);
            break;
        case REPLICA_PART_SUBMIT:
            if (part->done != NULL) {
                part->done(part->owner, ERR_UNKNOWN, NULL);
            }
            break;
        case REPLICA_PART_DUTY:
            --*(unsigned *)part->owner;
            break;
        }
    }
    proposal_free(p);
}

void replica_proposals_drop(struct replica *r)
{
    if (r->proposals.building != NULL) {
        list_push_back(&r->proposals.flying, &r->proposals.building->link);
        r->proposals.building = NULL;
    }
    for (struct replica_proposal *p = r->proposals.queue_first; p != NULL;
         p = p->next) {
        list_push_back(&r->proposals.flying, &p->link);
    }
    r->proposals.queue_first = NULL;
    r->proposals.queue_last = NULL;
    while (!list_empty(&r->proposals.flying)) {
        replica_proposal_lost(r, container_of(r->proposals.flying.next,
                                              struct replica_proposal, link));
    }
    replica_fanouts_drop(r);
}

bool replica_proposals_pending(const struct replica *r)
{
    return r->proposals.building != NULL || r->proposals.queue_first != NULL ||
           !list_empty(&r->proposals.flying);
}

uint64_t replica_paused_wait_ms(const struct replica *r)
{
    uint64_t now_ms = clock_boot_ms();
    uint64_t oldest_ms = now_ms;
    LIST_FOREACH_LINK (it, &r->proposals.flying) {
        const struct replica_proposal *p =
            container_of(it, struct replica_proposal, link);
        if (p->paused_at_ms != 0) {
            oldest_ms = min_u64(oldest_ms, p->paused_at_ms);
        }
    }
    return now_ms - oldest_ms;
}
