/* How a message that takes the log finds its receivers, and whether the durable
 * ones are served at once or by a fan-out. */
#include "broker/state/routing/route.h"

#include "base/counter.h"
#include "base/mem.h"
#include "base/planted.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/model/admission.h"
#include "broker/state/model/identities.h"
#include "broker/state/quota/disk.h"
#include "broker/state/routing/deliver.h"
#include "broker/state/routing/leftovers.h"
#include "broker/state/routing/letters_private.h"
#include "broker/state/routing/receivers.h"
#include "broker/state/routing/retain.h"
#include "broker/state/routing/set_queue.h"

#include <stdlib.h>

/* Sessions of a fan-out that are checked against their tenant's bound. */
#define FANOUT_SESSIONS_CHECKED 64U

struct message *machine_restamp(const struct machine *m,
                                const struct message *msg, uint32_t expiry_s)
{
    struct message_parts parts = message_parts_of(msg);
    parts.published_ms = m->at.stamp_ms;
    parts.expires_ms = machine_expires(m, expiry_s);
    return message_create(&parts);
}

/* ---- groups */

static int id_compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a;
    uint64_t y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

static size_t groups_collect(struct machine *m, bool with_resting)
{
    size_t n = 0;
    for (size_t i = 0; i < m->matches.count; i++) {
        const struct filter *f = filter_node_value(m->matches.nodes[i]);
        if (n + f->group_count > m->group_ids_cap) {
            m->group_ids = mem_grow(m->group_ids, &m->group_ids_cap,
                                    n + f->group_count, sizeof *m->group_ids);
        }
        for (uint32_t k = with_resting ? 0 : f->resting_count;
             k < f->group_count; k++) {
            m->group_ids[n] = f->groups[k];
            n += !presence_owns_group(m, f->groups[k]);
        }
    }
    if (n > 1) {
        qsort(m->group_ids, n, sizeof *m->group_ids, id_compare);
    }
    return n;
}

size_t machine_route_match(struct machine *m, struct bytes topic)
{
    filter_index_match(m->subs.index, topic, &m->matches);
    return groups_collect(m, true);
}

/* The same in every life of the log: it need not know the publisher's session
 * (a transient one on a cluster of one). */
static struct group_origin origin_of(const struct routing *r,
                                     struct bytes publisher)
{
    const struct machine *m = r->m;
    uint64_t origin = r->msg->origin;
    const struct session *s =
        (origin & MACHINE_VOLATILE_BIT) != 0 ? NULL : session_by_id(m, origin);
    struct bytes id = publisher;
    if (id.len == 0 && s != NULL) {
        id = session_text(s, SESSION_CLIENT_ID);
    }
    if (id.len == 0) {
        id = bytes_of((const uint8_t *)&r->msg->origin, sizeof origin);
    }
    return (struct group_origin){.node = m->at.node,
                                 .publisher = (uint32_t)machine_identity(id)};
}

/* The live nodes that have a transient subscriber for the message. */
static uint64_t interested_nodes(const struct machine *m)
{
    uint64_t nodes = 0;
    for (size_t i = 0; i < m->matches.count; i++) {
        const struct filter *f = filter_node_value(m->matches.nodes[i]);
        nodes |= f->nodes;
    }
    return nodes & m->live;
}

/* ---- at once, or as a fan-out */

/* m->matches and the first `groups` of m->group_ids are the message's. */
struct plan {
    const struct route_context *context;
    size_t groups;
    uint64_t publisher; /* as in struct fanout */
    uint64_t receivers; /* the durable ones; 0 below level 3 */
    bool deferred;      /* they are left to a fan-out */
    struct message *job; /* see routing.plain; a reference, or NULL */
};

static struct group *planned_group(const struct machine *m,
                                   const struct plan *plan, size_t i)
{
    struct group *g = groups_get(m->groups, m->group_ids[i]);
    bool skipped = m->group_ids[i] == plan->context->skip_group ||
                   (plan->context->streamed && g != NULL && g->policy.stream) ||
                   (plan->context->is_request && g != NULL &&
                    group_is_leftover(g));
    return skipped ? NULL : g;
}

/* Returns whether they can be served at once. */
static bool count_receivers(struct plan *plan, const struct routing *r)
{
    const struct machine *m = r->m;
    plan->receivers = r->plain == NULL ? receivers_count(m) : 0;
    for (size_t i = 0; i < plan->groups; i++) {
        const struct group *g = planned_group(m, plan, i);
        plan->receivers += g != NULL && deliver_is_durable(r, g);
    }
    return plan->receivers <= MACHINE_RECEIVERS_FREE ||
           (plan->receivers <= m->receiver_budget &&
            fanouts_credit_covers(m->fanouts, m->at.stamp_ms, plan->receivers));
}

static bool becomes_job(const struct plan *plan, const struct routing *r)
{
    bool may = plan->context->is_job && r->msg->qos == 0 &&
               machine_level(r->m) >= BROKER_JOBS_LEVEL;
    for (size_t i = 0; may && i < plan->groups; i++) {
        const struct group *g = planned_group(r->m, plan, i);
        if (g != NULL && deliver_is_durable(r, g)) {
            return true;
        }
    }
    return false;
}

/* Only replicated state counts: transient groups differ on a replay. */
static void plan_init(struct plan *plan, struct routing *r,
                      const struct route_context *context)
{
    struct machine *m = r->m;
    r->awaited =
        machine_level(m) >= AWAITED_TIMERS_LEVEL &&
        (context->delayed || context->due_ms != 0 || context->conditional);
    struct bytes topic = message_topic(r->msg);
    filter_index_rematch(m->subs.index, topic, &m->matches);
    *plan = (struct plan){.context = context,
                          .groups = groups_collect(m, r->awaited),
                          .publisher = r->msg->origin};
    if (becomes_job(plan, r)) {
        r->plain = r->msg;
        r->msg = plan->job = routing_copy_at_qos(r->plain, 1);
    }
    if (machine_level(m) < FANOUT_LEVEL || r->msg->qos == 0) {
        return;
    }
    if (plan->publisher == 0) {
        /* A dead letter's publisher is its group. */
        plan->publisher = context->skip_group != 0
                              ? context->skip_group
                              : machine_identity(context->publisher);
    }
    bool affordable = count_receivers(plan, r);
    if (!affordable && !r->awaited && !context->is_request &&
        leftovers_shed(m, plan->groups, plan->receivers)) {
        plan->groups = groups_collect(m, false);
        affordable = count_receivers(plan, r);
    }
    plan->deferred =
        plan->receivers > 0 && !PLANTED(fan_out_at_once) &&
        (!affordable || fanouts_precede(m->fanouts, plan->publisher, topic));
}

/* Pays for a message that was served or refused at once. */
static void charge(struct machine *m, const struct plan *plan, uint64_t on_disk)
{
    if (!plan->deferred && plan->receivers > MACHINE_RECEIVERS_FREE) {
        m->receiver_budget -= plan->receivers;
        on_disk = on_disk < plan->receivers ? on_disk : plan->receivers;
        fanouts_credit_charge(m->fanouts, m->at.stamp_ms,
                              plan->receivers - on_disk, on_disk);
    }
}

static void route_sessions(struct routing *r)
{
    struct receivers receivers = receivers_begin(r->m, 0);
    while (!receivers_done(&receivers)) {
        deliver_to_session(r, receivers_next(&receivers));
    }
}

/* The durable groups of a deferred message stay at the front of m->group_ids;
 * returns their number. */
static uint32_t route_groups(struct routing *r, const struct plan *plan,
                             const struct group_origin *origin)
{
    struct machine *m = r->m;
    uint32_t deferred = 0;
    for (size_t i = 0; i < plan->groups; i++) {
        struct group *g = planned_group(m, plan, i);
        if (g != NULL && plan->context->set != 0 && g->row.key == r->promised) {
            struct group_origin marked = *origin; /* no fan-out stores marks */
            marked.marks.set = plan->context->set;
            deliver_to_group(r, g, &marked);
        } else if (g != NULL && plan->deferred && deliver_is_durable(r, g)) {
            m->group_ids[deferred++] = g->row.key;
        } else if (g != NULL) {
            deliver_to_group(r, g, origin);
        }
    }
    return deferred;
}

static bool reaches_sink_or_stream(const struct machine *m,
                                   const struct plan *plan)
{
    for (size_t i = 0; i < plan->groups; i++) {
        const struct group *g = planned_group(m, plan, i);
        if (g != NULL && (g->policy.sink || g->policy.stream)) {
            return true;
        }
    }
    return false;
}

/* Replaces the message by a copy that names its publisher and its date, if a
 * sink needs that. Returns the copy, which the caller releases, or NULL. */
static struct message *add_publisher(struct routing *r, const struct plan *plan)
{
    const struct route_context *context = plan->context;
    bool adds_names = context->adds_publisher && context->publisher.len > 0 &&
                      machine_level(r->m) >= SINK_PUBLISHER_LEVEL;
    if ((!adds_names && r->m->clock.calendar.skew_ms == 0) ||
        !reaches_sink_or_stream(r->m, plan)) {
        return NULL;
    }
    uint8_t named[IDENTITY_PUBLISHER_MAX];
    uint8_t dated[IDENTITY_PUBLISHER_MAX];
    struct message_parts parts = message_parts_of(r->msg);
    if (adds_names) {
        struct bytes tags = identity_all_tags(parts.publisher);
        struct bytes names = message_publisher_encode(
            bytes_put(named, tags), context->publisher, context->username);
        parts.publisher = bytes_of(named, tags.len + names.len);
    }
    identities_date(r->m, &parts, dated);
    r->msg = message_create(&parts);
    return r->msg;
}

static bool uses_reserve(const struct plan *plan)
{
    return plan->context->completes_job || plan->context->settles;
}

/* A node can have subscribers that the state does not know of: their SUBSCRIBE
 * is later in the log, or their node is down. Only those on the proposer's node
 * count for the result. The API reports a fan-out as matched. */
static bool is_reported_unmatched_elsewhere(const struct routing *r,
                                            const struct plan *plan)
{
    return plan->context->is_request && !r->matched && !r->streamed &&
           !plan->deferred && !machine_is_self(r->m, r->m->at.node) &&
           machine_level(r->m) >= UNMATCHED_REQUEST_LEVEL;
}

static struct route_result route(struct routing *r, const struct plan *plan)
{
    struct machine *m = r->m;
    uint64_t on_disk = lanes_totals(m->lanes)->queued;
    struct fanout rest = {.publisher = plan->publisher,
                          .promised = r->promised,
                          .session_next =
                              r->plain != NULL ? FANOUT_NO_SESSIONS : 0};
    bool is_unretained = !retain_route(r, plan->context);
    uint64_t interested = interested_nodes(m);
    m->concerned |= r->msg->retain ? UINT64_MAX : interested;
    r->matched = interested != 0;
    if (routing_plain(r)->qos > 0 && !plan->deferred) {
        route_sessions(r);
    }
    if (plan->groups > 0) {
        rest.origin = origin_of(r, plan->context->publisher);
        rest.origin.due_ms =
            machine_level(m) >= JOB_DUE_LEVEL ? plan->context->due_ms : 0;
        rest.group_count = route_groups(r, plan, &rest.origin);
    } else if (machine_level(m) >= LETTER_DUE_LEVEL) {
        rest.origin.due_ms = plan->context->due_ms; /* for its dead letter */
    }
    uint64_t now_on_disk = lanes_totals(m->lanes)->queued;
    charge(m, plan, now_on_disk > on_disk ? now_on_disk - on_disk : 0);
    bool local =
        !is_reported_unmatched_elsewhere(r, plan) &&
        m->opt.events->publish(m->opt.ctx, routing_plain(r), m->at.index);
    bool received = r->matched || r->streamed || local;
    struct route_result result = {.reason = r->reason,
                                  .routed = true,
                                  .missed = r->missed,
                                  .received = received};
    if (r->reason == REASON_SUCCESS && is_unretained) {
        result.reason = REASON_QUOTA_EXCEEDED;
        result.only_unretained = true;
    } else if (r->reason == REASON_SUCCESS && !received) {
        result.reason = REASON_NO_MATCHING_SUBSCRIBERS;
    }
    if (plan->deferred) {
        rest.body = routing_body(r);
        rest.groups = m->group_ids;
        rest.flags =
            (r->admission == BACKLOG_ACCEPTED ? FANOUT_ACCEPTED : 0u) |
            (plan->context->delayed ? FANOUT_DELAYED : 0u) |
            (r->awaited ? FANOUT_AWAITED : 0u) |
            (uses_reserve(plan) ? FANOUT_RESULT : 0u) |
            (plan->context->streamed ? FANOUT_STREAMED : 0u) |
            (plan->context->keep_unmatched && !r->matched ? FANOUT_LETTER : 0u);
        result.fanout_bytes =
            (uint32_t)fanout_bytes(fanouts_add(m->fanouts, &rest));
        machine_counted(m, COUNTER_FANOUTS_CREATED);
    }
    routing_close(r);
    return result;
}

/* After route(). A replay that only streams took is kept anew, with that fact.
 * Returns whether the message was kept. */
static bool keep_unmatched(const struct routing *r, const struct plan *plan,
                           const struct message *msg)
{
    if (!plan->context->keep_unmatched || r->matched || plan->deferred ||
        (plan->context->replay && !r->streamed)) {
        return false;
    }
    letters_keep_unmatched(r->m, r->id, msg, r->streamed, plan->context->login,
                           plan->context->due_ms);
    return true;
}

static enum backlog_admission accepted(const struct machine *m)
{
    return machine_level(m) >= LANES_LEVEL ? BACKLOG_ACCEPTED : BACKLOG_NEW;
}

bool machine_route(struct machine *m, struct message *msg, uint64_t id,
                   struct route_context context)
{
    struct routing r = {.m = m, .msg = msg, .id = id, .admission = accepted(m)};
    struct plan plan;
    plan_init(&plan, &r, &context);
    struct message *copy = add_publisher(&r, &plan);
    (void)route(&r, &plan);
    message_unref(copy);
    message_unref(plan.job);
    return keep_unmatched(&r, &plan, msg) || r.matched || r.streamed ||
           plan.deferred;
}

bool machine_route_fits(struct machine *m, const struct message *msg)
{
    size_t groups = machine_route_match(m, message_topic(msg));
    for (size_t i = 0; i < groups; i++) {
        const struct group *g = groups_get(m->groups, m->group_ids[i]);
        if (g != NULL && g->durable && !group_is_leftover(g) &&
            admission_fit(m, g, message_size(msg)) != BACKLOG_FITS) {
            return false;
        }
    }
    return true;
}

/* Like fits_fanout_reserve(). It leaves half of backlog_reserves_will(). */
static bool fits_will_reserve(const struct machine *m, uint64_t session,
                              struct bytes topic)
{
    uint64_t max = backlog_fanouts_max(m, FANOUT_OF_WILL_OR_LETTER) / 4 * 5;
    uint64_t used = fanouts_bytes(m->fanouts, FANOUT_OF_WILL_OR_LETTER);
    return quota_is_shared(m->quotas) &&
           fanouts_bytes_ahead(m->fanouts, session, topic) <
               quota_left(max, used);
}

bool machine_blocks_will(struct machine *m, uint64_t session,
                         struct bytes topic)
{
    if (!backlog_fanouts_are_full(m, FANOUT_OF_WILL_OR_LETTER) ||
        !topic_name_valid(topic) || fits_will_reserve(m, session, topic)) {
        return false;
    }
    filter_index_match(m->subs.index, topic, &m->matches);
    uint64_t receivers = receivers_count(m);
    size_t groups = groups_collect(m, false);
    for (size_t i = 0; i < groups; i++) {
        const struct group *g = groups_get(m->groups, m->group_ids[i]);
        receivers += g != NULL && g->durable;
    }
    return receivers > MACHINE_RECEIVERS_FREE ||
           fanouts_precede(m->fanouts, session, topic);
}

bool machine_route_is_subscribed(struct machine *m, struct bytes topic)
{
    size_t groups = machine_route_match(m, topic);
    for (size_t i = 0; i < groups; i++) {
        const struct group *g = groups_get(m->groups, m->group_ids[i]);
        if (g != NULL && !g->durable && g->online > 0) {
            return true;
        }
    }
    return interested_nodes(m) != 0 ||
           (m->opt.is_wanted != NULL && m->opt.is_wanted(m->opt.ctx, topic));
}

/* ---- a message whose publisher waits for the result */

static enum message_class class_of(const struct plan *plan)
{
    return message_class_of(plan->context->settles,
                            plan->context->completes_job);
}

static bool session_needs_full_disk(const struct routing *r,
                                    const struct plan *plan, size_t count)
{
    const struct session *s = r->m->hits[0]->session;
    return deliver_queues(r, count) &&
           admission_of_session(r->m, s, class_of(plan)) == ADMIT_REFUSE;
}

/* Beyond its first sessions, a fan-out looks at those that were found full. */
static bool reaches_full_session(struct routing *r, const struct plan *plan)
{
    const uint64_t *ids = fanouts_full_sessions(r->m->fanouts);
    bool full = false;
    for (size_t i = 0; i < FANOUT_FULL_SESSIONS && ids[i] != 0 && !full; i++) {
        struct receivers receivers = receivers_begin(r->m, ids[i]);
        full = !receivers_done(&receivers) &&
               session_needs_full_disk(r, plan, receivers_next(&receivers));
    }
    return full;
}

/* Would a queue need a lane although the disk, or its share, is full? For a
 * fan-out on a full disk that is assumed, because looking is unbounded work. A
 * step that completes a job frees the disk, so it has a higher bound. */
static bool needs_full_disk(struct routing *r, const struct plan *plan)
{
    struct machine *m = r->m;
    if (!quota_disk_is_tight(m->quotas)) {
        return false;
    }
    bool is_full = backlog_disk_is_full(m);
    uint64_t looks = is_full ? 0 : FANOUT_SESSIONS_CHECKED;
    bool needs =
        plan->deferred &&
        (is_full ? admission_of_cluster(m, class_of(plan)) == ADMIT_REFUSE
                 : r->plain == NULL && reaches_full_session(r, plan));
    struct receivers receivers =
        receivers_begin(m, r->plain != NULL ? FANOUT_NO_SESSIONS : 0);
    while (!needs && !receivers_done(&receivers) &&
           (!plan->deferred || looks-- > 0)) {
        needs = session_needs_full_disk(r, plan, receivers_next(&receivers));
    }
    for (size_t i = 0; i < plan->groups && !needs; i++) {
        const struct group *g = planned_group(m, plan, i);
        needs = g != NULL &&
                admission_of_group(m, g, class_of(plan)) == ADMIT_REFUSE;
    }
    return needs;
}

/* A shared cluster has half as much again for fan-outs. A publisher or a topic
 * may hold as much as is left, so a flood leaves that reserve to the others. */
static bool fits_fanout_reserve(const struct routing *r,
                                const struct plan *plan)
{
    const struct machine *m = r->m;
    uint64_t max = backlog_fanouts_max(m, FANOUT_OF_PUBLISHER) / 2 * 3;
    return quota_is_shared(m->quotas) &&
           fanouts_bytes_ahead(m->fanouts, plan->publisher,
                               message_topic(r->msg)) <
               quota_left(max, fanouts_bytes(m->fanouts, FANOUT_OF_PUBLISHER));
}

/* Fan-outs that wait for the disk never free their share of memory. One result
 * may then exceed the share, because that makes them advance. */
static bool exceeds_fanout_share(const struct machine *m,
                                 const struct plan *plan)
{
    return plan->deferred && backlog_fanouts_are_full(m, FANOUT_OF_PUBLISHER) &&
           !(uses_reserve(plan) && admission_stops_fanouts(m));
}

/* Must the message be refused as a whole? Counted if so. From level 2 on, a
 * full group or disk always demands that: a publisher that repeats the message
 * must not double it for the other receivers. */
static bool meets_limit(struct routing *r, const struct plan *plan, bool whole)
{
    struct machine *m = r->m;
    const struct message *msg = r->msg;
    bool queued = machine_level(m) >= LANES_LEVEL && msg->qos > 0;
    if (queued && needs_full_disk(r, plan)) {
        machine_dropped(m, COUNTER_DROPPED_STORAGE_FULL, 1);
        return true;
    }
    if (exceeds_fanout_share(m, plan) && !fits_fanout_reserve(r, plan)) {
        machine_dropped(m, COUNTER_DROPPED_QUOTA, 1);
        machine_counted(m, COUNTER_FANOUTS_REFUSED);
        return true;
    }
    if (whole && retain_refuses(r, plan->context)) {
        return true;
    }
    bool met = false;
    size_t n = whole || queued ? plan->groups : 0;
    for (size_t i = 0; i < n && !met; i++) {
        struct group *g = groups_get(m->groups, m->group_ids[i]);
        met =
            g != NULL && admission_of_limits(m, g, msg, whole) == ADMIT_REFUSE;
        r->refuser = met ? g->row.key : 0;
    }
    if (met) {
        machine_dropped(m, COUNTER_DROPPED_QUOTA, 1);
    }
    return met;
}

/* A bridge stores no message for a group whose policy is to drop it. */
static bool waits_for_room(const struct machine *m, const struct plan *plan,
                           const struct group *g)
{
    return g->policy.overflow == SHARE_REJECT || !plan->context->can_wait ||
           machine_level(m) < BRIDGE_OVERFLOW_LEVEL;
}

/* Promises a step's message to the first queue that has room. False, and
 * counted, if only full queues match. For a fan-out, the search is paid from
 * the entry's budget, and finds nothing when that ends. */
static bool promise_queue(struct routing *r, const struct plan *plan)
{
    struct machine *m = r->m;
    struct receivers receivers = receivers_begin(m, 0);
    uint64_t full = 0;
    uint64_t looks = 0;
    bool full_online = false;
    for (size_t i = 0; i < plan->groups && r->promised == 0; i++) {
        const struct group *g = planned_group(m, plan, i);
        enum deliver_outlook outlook = deliver_group_outlook(r, g);
        r->promised = outlook == DELIVER_QUEUED ? g->row.key : 0;
        full += outlook == DELIVER_NO_ROOM && waits_for_room(m, plan, g);
    }
    while (r->promised == 0 && !receivers_done(&receivers)) {
        if (plan->deferred && ++looks > MACHINE_RECEIVERS_FREE) {
            if (m->receiver_budget == 0) {
                break;
            }
            m->receiver_budget--;
        }
        enum deliver_outlook outlook =
            deliver_session_outlook(r, receivers_next(&receivers));
        r->promised =
            outlook == DELIVER_QUEUED ? m->hits[0]->session->row.key : 0;
        full += outlook == DELIVER_NO_ROOM;
        full_online |= outlook == DELIVER_NO_ROOM &&
                       session_online(m, m->hits[0]->session);
    }
    /* The connected subscriber may be a full session itself. */
    bool reaches_one =
        r->promised != 0 || (plan->context->needs_no_queue && !full_online);
    if (!reaches_one && (full > 0 || !receivers_done(&receivers))) {
        machine_dropped(m, COUNTER_DROPPED_QUOTA, 1);
        return false;
    }
    return true;
}

/* The same for job-required, for which sessions do not count. */
static bool promise_group(struct routing *r, const struct plan *plan,
                          struct route_result *refusal)
{
    refusal->lacks_group = true;
    for (size_t i = 0; i < plan->groups; i++) {
        const struct group *g = planned_group(r->m, plan, i);
        enum deliver_outlook outlook = deliver_group_outlook(r, g);
        if (outlook == DELIVER_NOT_QUEUED ||
            (g->policy.stream && g->stream.readers.count == 0)) {
            continue;
        }
        refusal->lacks_group = false;
        if (outlook == DELIVER_QUEUED) {
            r->promised = g->row.key;
            return true;
        }
    }
    if (!refusal->lacks_group) {
        machine_dropped(r->m, COUNTER_DROPPED_QUOTA, 1);
    }
    return false;
}

/* It accepts even a message that is too large to wait. */
static bool has_idle_consumer(const struct machine *m, const struct plan *plan)
{
    for (size_t i = 0; i < plan->groups; i++) {
        const struct group *g = planned_group(m, plan, i);
        if (g != NULL && g->durable && g->ready.count > 0 &&
            group_waiting(g) == 0 && groups_gate_admits(m->groups, g)) {
            return true;
        }
    }
    return false;
}

/* The full queue without workers for which a bridge has stored the message, or
 * 0. It still refused messages at that time, or no other queue has room. */
static uint64_t owed_queue(const struct routing *r, const struct plan *plan,
                           bool another_has_room)
{
    uint64_t stored_ms = plan->context->stored_ms;
    uint64_t first = 0;
    for (size_t i = 0; stored_ms != 0 && i < plan->groups; i++) {
        const struct group *g = planned_group(r->m, plan, i);
        if (deliver_group_outlook(r, g) != DELIVER_NO_ROOM ||
            g->policy.overflow != SHARE_REJECT || !group_awaits_worker(g)) {
            continue;
        }
        if (group_keeps_refusing(g, stored_ms)) {
            return g->row.key;
        }
        first = first != 0 ? first : g->row.key;
    }
    return another_has_room ? 0 : first;
}

/* Like promise_queue(), for a message that its bridge can store. A stored one
 * has been acknowledged, so it must not pass the queue that it waits for. */
static bool finds_room(struct routing *r, const struct plan *plan)
{
    bool is_taken = has_idle_consumer(r->m, plan);
    if (!is_taken && !promise_queue(r, plan)) {
        return false;
    }
    r->promised = owed_queue(r, plan, is_taken || r->promised != 0);
    return true;
}

struct route_result machine_route_new(struct machine *m, struct message *msg,
                                      uint64_t id,
                                      const struct route_context *context,
                                      bool whole)
{
    struct routing r = {.m = m, .msg = msg, .id = id};
    r.in_reserve = context->settles && admission_offers_reserve(m);
    struct plan plan;
    plan_init(&plan, &r, context);
    struct message *copy = add_publisher(&r, &plan);
    struct route_result result = {.reason = REASON_QUOTA_EXCEEDED};
    if (meets_limit(&r, &plan, whole) ||
        (context->set != 0 &&
         !set_queue_promise(&r, context->set, plan.groups, &result)) ||
        (context->needs_group && !promise_group(&r, &plan, &result)) ||
        (context->step && !promise_queue(&r, &plan)) ||
        (context->can_wait && !finds_room(&r, &plan))) {
        result.refuser = r.refuser;
        result.retained_full = r.retained_full;
        charge(m, &plan, 0);
        routing_close(&r);
    } else {
        result = route(&r, &plan);
        (void)keep_unmatched(&r, &plan, msg);
    }
    message_unref(copy);
    message_unref(plan.job);
    return result;
}

uint8_t machine_route_group(struct machine *m, struct message *msg, uint64_t id,
                            struct group *g)
{
    struct routing r = {.m = m, .msg = msg, .id = id, .admission = accepted(m)};
    const struct group_origin origin = origin_of(&r, (struct bytes){0});
    deliver_to_group(&r, g, &origin);
    routing_close(&r);
    return r.reason;
}
