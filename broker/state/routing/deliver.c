#include "broker/state/routing/deliver.h"

#include "base/counter.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/report/mistake.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/share_defaults.h"
#include "broker/mqtt/share_rate.h"
#include "broker/state/ground/groups/handover.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/model/admission.h"
#include "broker/state/model/identities.h"
#include "broker/state/model/stream_readers.h"
#include "broker/state/model/streams_private.h"
#include "broker/state/routing/letters_private.h"

struct message *routing_copy_at_qos(const struct message *msg, uint8_t qos)
{
    struct message_parts parts = message_parts_of(msg);
    parts.qos = qos;
    return message_create(&parts);
}

struct body *routing_body(struct routing *r)
{
    if (r->body == NULL) {
        r->body = body_add(r->m->bodies, r->id, r->msg);
    }
    return r->body;
}

void routing_close(struct routing *r)
{
    if (r->upgraded != NULL) {
        body_unref(r->m->bodies, r->upgraded);
    }
    if (r->body != NULL) {
        body_unref(r->m->bodies, r->body);
    }
}

static bool is_accepted(const struct routing *r)
{
    return r->admission == BACKLOG_ACCEPTED;
}

static enum message_class unrefusable_class(const struct routing *r)
{
    return is_accepted(r) ? CLASS_ACCEPTED : CLASS_BEST_EFFORT;
}

bool deliver_skips_best_effort(const struct routing *r, const struct group *g)
{
    return admission_of_group(r->m, g, unrefusable_class(r)) == ADMIT_SKIP;
}

/* Each copy may displace another, however much of the budget is used. A full
 * queue would otherwise grow under steady load. */
static void allow_drop(struct machine *m)
{
    if (machine_level(m) >= FANOUT_LEVEL) {
        m->expire_budget++;
        groups_allow_drop(m->groups);
    }
}

bool deliver_applies(const struct routing *r, const struct subscription *sub)
{
    /* [MQTT-3.8.3-3] */
    bool own = sub->no_local && r->msg->origin == sub->session->row.key;
    return !own && !sub->session->ended && sub->row.key < r->id;
}

/* One copy per session: at the highest QoS of what matches [MQTT-3.3.4-2],
 * with all its identifiers [MQTT-3.3.4-4]. */
void deliver_to_session(struct routing *r, size_t count)
{
    struct machine *m = r->m;
    struct session *s = m->hits[0]->session;
    uint8_t granted = 0;
    bool as_published = false;
    size_t ids = 0;
    for (size_t at = 0; at < count; at++) {
        const struct subscription *sub = m->hits[at];
        if (!deliver_applies(r, sub)) {
            continue;
        }
        granted = sub->qos > granted ? sub->qos : granted;
        as_published |= sub->retain_as_published;
        if (sub->subscription_id == 0) {
            continue;
        }
        if (ids == m->subscription_ids_cap) {
            m->subscription_ids =
                mem_grow(m->subscription_ids, &m->subscription_ids_cap, ids + 1,
                         sizeof *m->subscription_ids);
        }
        m->subscription_ids[ids++] = sub->subscription_id;
    }
    if (granted == 0) {
        return; /* the owner's node serves it, while there is one */
    }
    const struct queue_new n = {
        .body = routing_body(r),
        .qos = r->msg->qos < granted ? r->msg->qos : granted,
        .retain = as_published && r->msg->retain,
        .subscription_ids = m->subscription_ids,
        .subscription_id_count = ids,
        .accepted = (is_accepted(r) && session_online(m, s)) ||
                    s->row.key == r->promised,
    };
    allow_drop(m);
    bool queued = queue_append(m, s, &n) || machine_level(m) < LANES_LEVEL;
    r->matched |= queued;
    r->missed |= !queued;
}

/* A sink stores QoS 0 messages too, as QoS 1. Their publishers cannot be
 * refused, so a full disk drops them. */
static void route_qos0_to_sink(struct routing *r, struct group *g,
                               const struct group_origin *origin)
{
    struct machine *m = r->m;
    if (deliver_skips_best_effort(r, g)) {
        g->counts.dropped[GROUP_DROP_FULL]++;
        machine_group_dropped(m, g, COUNTER_DELIVERY_DROPPED_BACKLOG_FULL, 1);
        return;
    }
    if (r->upgraded == NULL) {
        struct message_parts parts = message_parts_of(r->msg);
        uint8_t tags[IDENTITY_PUBLISHER_MAX];
        parts.qos = 1;
        identities_copy(m, &parts, r->id, tags);
        struct message *msg = message_create(&parts);
        r->upgraded = body_add(m->bodies, machine_new_id(m), msg);
        message_unref(msg);
    }
    r->matched |= backlog_enqueue_group(m, g, r->upgraded, origin,
                                        r->admission) == BACKLOG_QUEUED;
}

/* With more readers, one of them is assumed to read the topic. */
#define READERS_CHECKED_MAX 16U

static bool is_read(const struct group *stream, struct bytes topic)
{
    const struct ordered *readers = &stream->stream.readers;
    for (size_t i = 0; i < readers->count; i++) {
        const struct group *reader = ordered_nth(readers, i);
        struct bytes topics = reader->stream.filter.topics;
        if (i == READERS_CHECKED_MAX || topics.len == 0 ||
            topic_matches(topics, topic)) {
            return true;
        }
    }
    return false;
}

/* Refusing it would keep it from the other receivers, and an MQTT 3.1.1 client
 * would repeat it for ever. So it becomes a dead letter of the stream. */
static void keep_oversized(const struct routing *r, const struct group *stream,
                           const struct group_origin *origin)
{
    struct letter letter = {
        .reason = LETTER_REJECTED,
        .error = bytes_str("the message is too large for the stream; raise its "
                           "max_bytes, and replay this dead letter"),
        .origin = *origin,
        .body = r->id,
        .message = message_parts_of(r->msg)};
    struct buf name = {0};
    letter.message.qos = r->msg->qos > 0 ? r->msg->qos : 1;
    groups_full(&name, stream);
    letters_keep(r->m, buf_bytes(&name), &letter);
    buf_close(&name);
    machine_group_dropped(r->m, stream, COUNTER_DELIVERY_DROPPED_TOO_LARGE, 1);
    stream_missed(r->m, stream, &letter.message);
}

/* A full disk drops a QoS 0 message, whose publisher cannot be refused. */
static void route_to_stream(struct routing *r, struct group *g,
                            const struct group_origin *origin)
{
    struct machine *m = r->m;
    if (stream_is_named_by(g->filter)) {
        return; /* only the state machine writes to a built-in stream */
    }
    const struct message_parts parts = message_parts_of(r->msg);
    bool fits = parts.qos > 0 || !deliver_skips_best_effort(r, g);
    if (fits && !stream_can_hold(m, g, message_size(r->msg))) {
        keep_oversized(r, g, origin);
        r->streamed = true;
        r->matched = r->matched || is_read(g, parts.topic);
        return;
    }
    if (fits && stream_append(m, g, r->id, &parts, origin) != 0) {
        /* A stream only records. Its readers are the subscribers. */
        r->streamed = machine_level(m) >= STREAM_GAPS_LEVEL;
        r->matched = r->matched || !r->streamed || is_read(g, parts.topic);
        return;
    }
    stream_missed(m, g, &parts);
    r->missed |= parts.qos > 0;
    machine_group_dropped(m, g, COUNTER_DELIVERY_DROPPED_BACKLOG_FULL, 1);
}

bool deliver_is_durable(const struct routing *r, const struct group *g)
{
    return g->durable ||
           (r->awaited && share_is_default(&g->policy, SHARE_LINGER) &&
            (!group_is_abandoned(g) || group_is_expiring(g)));
}

/* Could a member get a message now? It must not overtake a backlog, unless the
 * member gets none of that. */
static bool has_live_member(const struct machine *m, const struct group *g)
{
    bool has_backlog = g->waiting.count > 0 || g->lane != NULL;
    bool found = false;
    LIST_FOREACH_LINK (it, &g->members) {
        const struct group_member *gm =
            container_of(it, const struct group_member, link);
        if ((m->live >> gm->node & 1) == 0 || gm->leaving || gm->held) {
            continue;
        }
        if (!has_backlog || !group_member_is_barred(gm)) {
            return !has_backlog;
        }
        found = true;
    }
    return found;
}

/* A delayed message at QoS 0 is stored only if it cannot be sent now. */
static bool qos0_must_wait(const struct routing *r, const struct group *g)
{
    return r->awaited && machine_level(r->m) >= AWAITED_TIMERS_LEVEL &&
           deliver_is_durable(r, g) &&
           admission_of_cluster(r->m, unrefusable_class(r)) == ADMIT_STORE &&
           (groups_gate_is_paused(g) || !has_live_member(r->m, g));
}

static void report_unlimited(struct machine *m, const struct group *g)
{
    if (g->durable && share_limits_deliveries(&g->policy) &&
        m->opt.events->mistake != NULL) {
        struct buf name = {0};
        groups_full(&name, g);
        m->opt.events->mistake(m->opt.ctx, MISTAKE_QOS0_UNLIMITED,
                               buf_bytes(&name));
        buf_close(&name);
    }
}

static void route_group(struct routing *r, struct group *g,
                        const struct group_origin *origin)
{
    struct machine *m = r->m;
    /* No publisher could repeat a message that was accepted earlier, so it
     * waits for its acknowledgement in a transient group as well. */
    bool stores = deliver_is_durable(r, g);
    bool queues = stores || (is_accepted(r) && g->member_count > g->leaving);
    struct message *msg = stores ? r->msg : routing_plain(r);
    if (!queues && group_is_vacant(g)) {
        return; /* for ordinary messages, the group has ended */
    }
    bool is_leftover = group_is_leftover(g);
    if (msg->qos > 0 ? queues : qos0_must_wait(r, g)) {
        bool has_reserve =
            (r->in_reserve && admission_group_has_reserve(m, g)) ||
            (r->awaited && admission_reserves_awaited(m, g));
        bool promised = g->row.key == r->promised ||
                        (has_reserve && !groups_drops_newest(g, r->msg));
        enum backlog_admission admission =
            promised ? BACKLOG_PROMISED : r->admission;
        /* Other receivers may have the message, so it is too late to refuse. */
        if (admission == BACKLOG_NEW &&
            machine_level(m) >= ADMITTED_JOB_LEVEL) {
            admission = BACKLOG_ADMITTED;
        }
        enum backlog_outcome outcome =
            backlog_enqueue_group(m, g, routing_body(r), origin, admission);
        r->matched |= outcome == BACKLOG_QUEUED;
        r->missed |= outcome != BACKLOG_QUEUED && !is_leftover;
        if (outcome == BACKLOG_REJECTED) {
            r->reason = REASON_QUOTA_EXCEEDED;
        }
        return;
    }
    if (is_leftover && !r->awaited) {
        return; /* at QoS 0, the group has ended */
    }
    struct group_member *gm =
        groups_pick(m->groups, g, msg, origin, m->live, hash_u64(r->id));
    if (gm == NULL) {
        machine_dropped(m, COUNTER_SHARED_NO_MEMBER, 1);
        if (r->awaited) {
            handover_note_gap(g);
        }
        if (g->policy.declared) {
            machine_group_dropped(m, g, COUNTER_SHARED_QOS0_MISSED, 1);
        }
        return;
    }
    r->matched = true;
    report_unlimited(m, g);
    if (machine_concern(m, gm->node)) {
        m->opt.events->group_deliver(m->opt.ctx, gm, 0, msg, false);
    }
}

void deliver_to_group(struct routing *r, struct group *g,
                      const struct group_origin *origin)
{
    if (PLANTED(timeout_skips_paused) && origin->due_ms != 0 &&
        g->policy.paused) {
        return;
    }
    if (deliver_is_durable(r, g)) {
        allow_drop(r->m);
    }
    if (g->policy.stream) {
        route_to_stream(r, g, origin);
    } else if (g->policy.sink && r->msg->qos == 0) {
        route_qos0_to_sink(r, g, origin);
    } else {
        route_group(r, g, origin);
    }
}

bool deliver_queues(const struct routing *r, size_t count)
{
    bool queues = false;
    for (size_t at = 0; at < count; at++) {
        queues |= r->m->hits[at]->qos > 0 && deliver_applies(r, r->m->hits[at]);
    }
    return queues;
}

enum deliver_outlook deliver_session_outlook(struct routing *r, size_t count)
{
    struct machine *m = r->m;
    if (!deliver_queues(r, count)) {
        return DELIVER_NOT_QUEUED;
    }
    struct session *s = m->hits[0]->session;
    const struct queue_new n = {.body = routing_body(r)};
    return queue_make_room(m, s, &n) &&
                   ((r->in_reserve && admission_session_has_reserve(m, s)) ||
                    admission_place_session(m, s, &n) != BACKLOG_DROP)
               ? DELIVER_QUEUED
               : DELIVER_NO_ROOM;
}

enum deliver_outlook deliver_group_outlook(const struct routing *r,
                                           const struct group *g)
{
    if (g == NULL || !deliver_is_durable(r, g) || group_is_leftover(g)) {
        return DELIVER_NOT_QUEUED;
    }
    bool fits = r->in_reserve && admission_group_has_reserve(r->m, g)
                    ? !groups_drops_newest(g, r->msg)
                    : admission_has_room(r->m, g, r->msg);
    return fits ? DELIVER_QUEUED : DELIVER_NO_ROOM;
}
