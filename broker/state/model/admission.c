#include "broker/state/model/admission.h"

#include "base/inlined.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/incidents.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/model/bridges.h"
#include "broker/state/model/held_topics.h"
#include "broker/state/model/side_lanes.h"
#include "broker/state/quota/disk.h"
#include "broker/state/quota/refusals.h"

#include <assert.h>

/* Percentages of the disk bound; see admission.h. */
enum {
    MARK_LEFTOVER = BACKLOG_LEFTOVER_PERCENT,
    MARK_LEFTOVER_SMALL = 50,
    MARK_DORMANT = BACKLOG_DORMANT_PERCENT,
    MARK_DORMANT_AWAITED = 57,
    MARK_LONG = BACKLOG_UNUSED_PERCENT,
    MARK_SHORT = BACKLOG_SKIP_PERCENT,
    MARK_FULL = 100,
    MARK_TIMEOUTS = 105,
    MARK_RESERVE = 110,
};
/* A backlog of up to so many messages may grow until MARK_SHORT. */
#define SHORT_BACKLOG 1000U
/* A backlog counts as full if it could not grow by this fraction. */
#define NEARLY_FULL_DIVISOR 10U

/* The highest mark of each class, and the answer from there on. */
static const struct {
    unsigned mark;
    enum admission when_full;
} classes[] = {
    [CLASS_ORDINARY] = {MARK_FULL, ADMIT_REFUSE},
    [CLASS_RESULT] = {MARK_RESERVE, ADMIT_REFUSE},
    [CLASS_PAYMENT] = {MARK_RESERVE, ADMIT_REFUSE},
    [CLASS_TIMEOUT] = {MARK_TIMEOUTS, ADMIT_WAIT},
    [CLASS_ACCEPTED] = {MARK_FULL, ADMIT_STORE},
    [CLASS_BEST_EFFORT] = {MARK_FULL, ADMIT_SKIP},
};

static enum admission answer(enum message_class kind, bool full)
{
    assert(kind < sizeof classes / sizeof classes[0]);
    return full ? classes[kind].when_full : ADMIT_STORE;
}

static bool has_shares(const struct machine *m)
{
    return machine_level(m) >= DISK_SHARES_LEVEL;
}

/* ---- receivers */

struct queue_view {
    struct quota_backlog quota;
    struct head_size head;
    struct head_size stored; /* the positions and bytes of its lanes */
    bool has_lane;           /* new messages must follow others on disk */
    bool served;             /* a client reads it */
    bool reserved;           /* it may use all of queue_disk_max */
    bool dormant, leftover;  /* see linger.h */
    bool is_choked;          /* its dead letters leave no room for a head */
    bool bounded;            /* backlog_bytes_max applies */
};

static void add_stored(struct head_size *sum, const struct lane *lane)
{
    if (lane != NULL) {
        sum->count += lane_span(lane);
        sum->bytes += lane->bytes;
    }
}

static struct quota_backlog quota_of_session(const struct session *s)
{
    return (struct quota_backlog){.holder = s->charge.holder,
                                  .lane = s->durable->queue.lane};
}

static struct quota_backlog quota_of_group(const struct machine *m,
                                           const struct group *g)
{
    return (struct quota_backlog){.holder = g->charge.holder,
                                  .lane = g->lane,
                                  .group = g,
                                  .has_letters = has_shares(m)};
}

/* One slow client must not stop a topic. An operator has declared a bridge. */
static bool session_may_refuse(const struct machine *m, const struct session *s)
{
    return !has_shares(m) || bridge_has_session(s);
}

INLINED struct queue_view view_session(const struct machine *m,
                                       const struct session *s)
{
    bool online = session_online(m, s) && !bridge_is_cut_off(m, s);
    const struct lane *lane = s->durable->queue.lane;
    struct head_size stored = {0};
    add_stored(&stored, lane);
    return (struct queue_view){.quota = quota_of_session(s),
                               .head = backlog_session_head(m, s),
                               .stored = stored,
                               .has_lane = lane != NULL,
                               .served = online,
                               .reserved = online && session_may_refuse(m, s),
                               .bounded = s->queue_bytes_max == 0};
}

/* At a bound, its publishers are refused. Offline members do not count, so that
 * an abandoned session cannot block a topic. */
static bool is_served_queue(const struct machine *m, const struct group *g)
{
    return g->policy.lasting && g->durable &&
           (g->online > 0 || group_keeps_refusing(g, m->at.stamp_ms)) &&
           g->policy.overflow == SHARE_REJECT;
}

/* An abandoned queue does not block a topic, whatever its policy is. */
static bool never_refuses(const struct machine *m, const struct group *g)
{
    return group_is_leftover(g) ||
           (group_is_unattended(g) && !group_keeps_refusing(g, m->at.stamp_ms));
}

bool admission_group_refuses(const struct machine *m, const struct group *g)
{
    return g->policy.declared || is_served_queue(m, g);
}

bool admission_group_keeps_letters(const struct machine *m,
                                   const struct group *g)
{
    return admission_group_refuses(m, g) ||
           (g->policy.lasting && g->durable &&
            g->policy.overflow == SHARE_REJECT && !group_is_leftover(g));
}

static bool is_full_at(const struct machine *m, const struct group *g,
                       unsigned mark)
{
    return quota_disk_is_full(m->quotas, quota_of_group(m, g), mark, false);
}

/* Each job that such a queue takes into memory could add to its letters. */
static bool is_full_of_letters(const struct machine *m, const struct group *g,
                               unsigned mark)
{
    return has_shares(m) && is_full_at(m, g, mark) &&
           admission_group_keeps_letters(m, g) &&
           quota_disk_limits_letters(m->quotas, quota_of_group(m, g), mark);
}

/* It assumes that a message has a hot key, if the group has one. */
INLINED struct queue_view view_group(const struct machine *m,
                                     const struct group *g)
{
    const struct share_policy *p = &g->policy;
    const struct lane_sums sides = lane_sides_sums(g->sides);
    struct head_size stored = {sides.span, sides.bytes};
    add_stored(&stored, g->lane);
    bool has_lane = g->lane != NULL || side_lane_count(g, true) > 0;
    bool refuses = admission_group_refuses(m, g);
    bool is_choked = !refuses && is_full_of_letters(m, g, MARK_FULL);
    return (struct queue_view){.quota = quota_of_group(m, g),
                               .head = backlog_group_head(m, g),
                               .stored = stored,
                               .has_lane = has_lane,
                               .served = group_is_consumed(g),
                               .reserved = refuses,
                               .is_choked = is_choked,
                               .dormant = group_is_dormant(g, m->at.stamp_ms),
                               .leftover = g->durable && group_is_leftover(g),
                               .bounded = !p->declared && p->max_bytes == 0};
}

static bool needs_lane(const struct machine *m, const struct queue_view *q)
{
    return q->has_lane || q->is_choked ||
           !backlog_head_has_room(m, q->head, q->served);
}

/* May a queue without workers grow? Beyond its mark only a small one does, so
 * that it neither pays for large ones nor displaces dead letters. */
static bool may_grow_unserved(const struct machine *m,
                              const struct quotas *quotas,
                              struct quota_backlog backlog, size_t size,
                              unsigned mark)
{
    return quota_disk_is_ample(quotas, backlog.holder, mark) ||
           (machine_level(m) >= SMALL_QUEUE_LEVEL &&
            quota_disk_is_within_room(quotas, backlog, size,
                                      LETTERS_DISK_SHARE));
}

/* Does a receiver that is long without consumers miss a message on disk? */
static bool gives_way(const struct machine *m, const struct quotas *quotas,
                      const struct queue_view *q, size_t size)
{
    if (q->leftover) {
        return !quota_disk_is_ample(quotas, q->quota.holder, MARK_LEFTOVER) &&
               !quota_disk_is_within_room(quotas, q->quota, size,
                                          MARK_LEFTOVER_SMALL);
    }
    return q->dormant && !has_shares(m) &&
           !may_grow_unserved(m, quotas, q->quota, size, MARK_DORMANT);
}

static uint64_t builtin_max_bytes(const struct machine *m)
{
    uint64_t max = m->limits.backlog_bytes_max;
    if (max != 0) {
        return max;
    }
    return has_shares(m) ? UINT64_MAX : BACKLOG_BYTES_DEFAULT;
}

/* With `more` bytes, could every backlog on disk still grow by its size? Small
 * backlogs together take at most half of what the large ones leave. A tenant's
 * own limit keeps its meaning. */
static bool is_small(const struct quotas *quotas, struct quota_backlog backlog,
                     size_t more)
{
    uint64_t lanes = holdings_total(quotas->holdings, USE_LANES) + 1;
    uint64_t size =
        quota_disk_use_of(quotas, backlog) + more * quotas->page_percent / 100;
    uint64_t room =
        quota_left(quotas->max[QUOTA_BACKLOG], quota_disk_use(quotas));
    struct quotas limits = *quotas;
    limits.max[QUOTA_BACKLOG] = 0;
    return quotas->share < 100 && size < room / lanes &&
           !quota_disk_is_full(&limits, backlog, MARK_SHORT, false);
}

/* For a receiver that refuses no publisher, and a message of `size` bytes. Only
 * earlier levels use `mark`. */
static bool is_past_share(const struct machine *m, const struct quotas *quotas,
                          struct quota_backlog backlog, size_t size,
                          unsigned mark, bool notes)
{
    if (!has_shares(m)) {
        return quota_disk_is_short(quotas, backlog, mark, notes);
    }
    return quota_disk_is_full(quotas, backlog, MARK_SHORT, false) &&
           !is_small(quotas, backlog, size) &&
           quota_disk_is_full(quotas, backlog, MARK_SHORT, notes);
}

static unsigned mark_of_unused(const struct queue_view *q)
{
    return q->head.count + q->stored.count > SHORT_BACKLOG ? MARK_LONG
                                                           : MARK_SHORT;
}

INLINED enum backlog_route route(const struct machine *m,
                                 const struct queue_view *q, size_t size,
                                 bool accepted)
{
    if (machine_level(m) < LANES_LEVEL) {
        return BACKLOG_TO_HEAD;
    }
    uint64_t count = q->head.count + q->stored.count;
    uint64_t bytes = q->head.bytes + q->stored.bytes;
    uint64_t max = builtin_max_bytes(m);
    if (count >= LANE_COUNT_MAX ||
        (q->bounded && !accepted && count > 0 && bytes + size > max)) {
        return BACKLOG_DROP;
    }
    if (!needs_lane(m, q)) {
        return BACKLOG_TO_HEAD;
    }
    if (!accepted && gives_way(m, m->quotas, q, size)) {
        return BACKLOG_DROP;
    }
    bool misses =
        !q->reserved && !accepted &&
        is_past_share(m, m->quotas, q->quota, size, mark_of_unused(q), true);
    return misses ? BACKLOG_DROP : BACKLOG_TO_LANE;
}

/* ---- the cluster */

enum admission admission_of_cluster(const struct machine *m,
                                    enum message_class kind)
{
    return answer(kind, quota_disk_is_at(m->quotas, classes[kind].mark));
}

bool admission_may_hold_timeouts(const struct machine *m)
{
    return quota_disk_is_tight(m->quotas) || backlog_disks_are_full(m);
}

bool admission_stops_fanouts(const struct machine *m)
{
    enum message_class kind = CLASS_ORDINARY;
    if (fanouts_have_result(m->fanouts)) {
        kind = CLASS_RESULT;
    } else if (machine_level(m) >= AWAITED_TIMERS_LEVEL &&
               fanouts_bytes(m->fanouts, FANOUT_OF_DELAYED) > 0) {
        kind = CLASS_TIMEOUT;
    }
    return admission_of_cluster(m, kind) != ADMIT_STORE;
}

bool admission_offers_reserve(const struct machine *m)
{
    if (has_shares(m)) {
        return quota_disk_is_at(m->quotas, MARK_DORMANT);
    }
    return quota_disk_is_at(m->quotas, MARK_LONG) &&
           !quota_disk_is_at(m->quotas, MARK_RESERVE);
}

/* ---- sessions */

bool admission_session_has_reserve(const struct machine *m,
                                   const struct session *s)
{
    return !quota_disk_is_full(m->quotas, quota_of_session(s), MARK_RESERVE,
                               false);
}

enum admission admission_of_session(const struct machine *m,
                                    const struct session *s,
                                    enum message_class kind)
{
    if (kind == CLASS_PAYMENT && admission_session_has_reserve(m, s)) {
        return ADMIT_STORE;
    }
    const struct queue_view q = view_session(m, s);
    bool waits = kind == CLASS_TIMEOUT && backlog_disks_are_full(m);
    bool counts = kind == CLASS_TIMEOUT ? q.served : q.reserved;
    return answer(kind, counts && needs_lane(m, &q) &&
                            (waits || quota_disk_is_full(m->quotas, q.quota,
                                                         MARK_FULL, true)));
}

enum backlog_route admission_place_session(const struct machine *m,
                                           const struct session *s,
                                           const struct queue_new *n)
{
    const struct queue *queue = &s->durable->queue;
    bool is_held = queue->held != NULL && n->group_entry == 0 &&
                   held_topic_of(s, n->body->message) != NULL;
    /* A group's window bounds its entries. Retained messages are in memory
     * anyway, and are queued only when nothing else waits. */
    if (n->group_entry != 0 || (n->replayed && !is_held)) {
        return BACKLOG_TO_HEAD;
    }
    struct queue_view q = view_session(m, s);
    if (is_held) { /* for this topic, the bridge is like an offline session */
        q.stored.count += held_count(queue);
        q.stored.bytes += held_bytes(queue);
        q.quota.held_bytes =
            held_bytes(queue) + held_count(queue) * LANE_RECORD_BYTES;
        q.has_lane = true;
        q.reserved = false;
    }
    return route(m, &q, message_size(n->body->message), n->accepted);
}

bool admission_may_store_incoming(const struct machine *m,
                                  const struct session *s, size_t size)
{
    const struct quotas *q = m->quotas;
    uint64_t max = q->max[QUOTA_BACKLOG];
    uint64_t percent = max != 0 ? (uint64_t)size * q->page_percent / max : 0;
    return percent < MARK_DORMANT_AWAITED &&
           quota_disk_is_ample(q, s->charge.holder,
                               MARK_DORMANT_AWAITED - (unsigned)percent);
}

/* ---- groups: the disk */

/* Would the group be full for a payment even if there were no dead letters? */
static bool is_full_without_letters(const struct machine *m,
                                    const struct group *g)
{
    if (!has_shares(m)) {
        return true;
    }
    struct quotas quotas = *m->quotas;
    if (quotas.max[QUOTA_BACKLOG] != 0) {
        quotas.max[QUOTA_BACKLOG] += quota_disk_use_of_letters(m->quotas);
    }
    struct quota_backlog backlog = quota_of_group(m, g);
    backlog.has_letters = false;
    return quota_disk_is_full(&quotas, backlog, MARK_RESERVE, false);
}

bool admission_group_has_reserve(const struct machine *m, const struct group *g)
{
    return !group_is_dormant(g, m->at.stamp_ms) &&
           !(is_full_at(m, g, MARK_RESERVE) && is_full_without_letters(m, g));
}

bool admission_reserves_awaited(const struct machine *m, const struct group *g)
{
    if (has_shares(m)) {
        return ((g->policy.durable_by_default && group_is_vacant(g)) ||
                group_awaits_worker(g)) &&
               !is_full_at(m, g, MARK_FULL);
    }
    if (g->policy.durable_by_default && group_is_vacant(g)) {
        return !quota_disk_is_short(m->quotas, quota_of_group(m, g), MARK_SHORT,
                                    false);
    }
    return group_awaits_worker(g) &&
           may_grow_unserved(m, m->quotas, quota_of_group(m, g), 0,
                             MARK_DORMANT_AWAITED);
}

bool admission_may_shelve(const struct machine *m, const struct group *g)
{
    return admission_group_refuses(m, g)
               ? !quota_disk_is_at(m->quotas, MARK_FULL)
               : !is_past_share(m, m->quotas, quota_of_group(m, g), 0,
                                MARK_LONG, false);
}

static bool needs_reserved_lane(const struct machine *m, const struct group *g)
{
    const struct queue_view q = view_group(m, g);
    return g->durable && !g->policy.stream && q.reserved && needs_lane(m, &q);
}

/* Its dead letters would pass the bounds of the queues that get them. */
static bool publishes_letters(const struct machine *m, const struct group *g)
{
    return machine_level(m) >= LETTER_FLOW_LEVEL && g->durable &&
           g->policy.dead_letter.len > 0 && !never_refuses(m, g);
}

static bool blocks_at(const struct machine *m, const struct group *g,
                      unsigned mark)
{
    return is_full_at(m, g, mark) &&
           (g->policy.stream || publishes_letters(m, g) ||
            needs_reserved_lane(m, g) ||
            (admission_group_refuses(m, g) &&
             quota_disk_limits_letters(m->quotas, quota_of_group(m, g),
                                       mark))) &&
           quota_disk_is_full(m->quotas, quota_of_group(m, g), mark, true);
}

/* Dead letters cannot be refused. So a group takes no new messages while a
 * group that gets its dead_letter topic is full. */
static bool letter_topic_blocks_at(const struct machine *m,
                                   const struct group *g, unsigned mark)
{
    if (machine_level(m) < UNDELIVERED_LEVEL || !publishes_letters(m, g)) {
        return false;
    }
    struct filter_matches matches = {0};
    filter_index_match(m->subs.index, g->policy.dead_letter, &matches);
    bool full = false;
    for (size_t i = 0; i < matches.count && !full; i++) {
        const struct filter *f = filter_node_value(matches.nodes[i]);
        for (uint32_t k = 0; k < f->group_count && !full; k++) {
            const struct group *to = groups_get(m->groups, f->groups[k]);
            full = to != NULL && !presence_owns_group(m, f->groups[k]) &&
                   blocks_at(m, to, mark);
        }
    }
    filter_matches_close(&matches);
    return full;
}

static bool lacks_lane_for_timeout(const struct machine *m,
                                   const struct group *g)
{
    const struct queue_view q = view_group(m, g);
    /* Offline members may never return, but a group without any soon ends
     * or becomes dormant. */
    bool awaited = q.reserved || groups_is_served(g) ||
                   (g->member_count == 0 && !q.dormant);
    return awaited && !g->policy.stream && needs_lane(m, &q) &&
           (backlog_disks_are_full(m) || is_full_at(m, g, MARK_FULL));
}

/* Each further runaway would take its share of what is left, until nothing is.
 * So the room that two of them leave is only for small backlogs. */
static bool crowds_out_small(const struct machine *m, const struct group *g)
{
    const struct quotas *q = m->quotas;
    const struct quota_backlog backlog = quota_of_group(m, g);
    unsigned rest = 100 - q->share;
    if (!has_shares(m) || !quota_disk_is_at(q, 100 - rest * rest / 100) ||
        quota_disk_is_at(q, MARK_FULL) || backlog.holder == NULL ||
        holdings_total(q->holdings, USE_RECEIVERS) <= 1 ||
        !needs_reserved_lane(m, g) || is_small(q, backlog, 0)) {
        return false;
    }
    uint64_t use = quota_disk_use_of(q, backlog);
    quota_refusals_note(
        q->refusals, holder_id_of(holder_tenant(backlog.holder)), QUOTA_BACKLOG,
        (struct quota_gauge){use, use, QUOTA_OF_BACKLOG}, m->at.stamp_ms);
    return true;
}

static bool blocks(const struct machine *m, const struct group *g,
                   enum message_class kind)
{
    unsigned mark = classes[kind].mark;
    switch (kind) {
    case CLASS_ORDINARY:
        return letter_topic_blocks_at(m, g, mark) || blocks_at(m, g, mark) ||
               crowds_out_small(m, g);
    case CLASS_PAYMENT:
        return letter_topic_blocks_at(m, g, mark) ||
               (is_full_at(m, g, mark) && is_full_without_letters(m, g) &&
                blocks_at(m, g, mark));
    case CLASS_RESULT: /* the reserve is not for a backlog of results */
        return letter_topic_blocks_at(m, g, mark) ||
               blocks_at(m, g, needs_reserved_lane(m, g) ? MARK_FULL : mark);
    case CLASS_TIMEOUT:
        return lacks_lane_for_timeout(m, g) || blocks_at(m, g, mark) ||
               letter_topic_blocks_at(m, g, MARK_RESERVE);
    case CLASS_BEST_EFFORT:
        return blocks_at(m, g, mark);
    case CLASS_ACCEPTED:
        break;
    }
    return false;
}

enum admission admission_of_group(const struct machine *m,
                                  const struct group *g,
                                  enum message_class kind)
{
    return answer(kind, blocks(m, g, kind));
}

/* ---- groups: their own limits */

enum backlog_fit admission_fit(const struct machine *m, const struct group *g,
                               size_t size)
{
    const struct share_policy *p = &g->policy;
    const struct queue_view q = view_group(m, g);
    if (p->max_bytes != 0 && size > p->max_bytes) {
        return BACKLOG_TOO_LARGE;
    }
    bool full =
        (p->max_messages != 0 && group_waiting(g) >= p->max_messages) ||
        (p->max_bytes != 0 && group_waiting_bytes(g) + size > p->max_bytes) ||
        route(m, &q, size, false) == BACKLOG_DROP;
    return full ? BACKLOG_NO_ROOM : BACKLOG_FITS;
}

bool admission_has_room(const struct machine *m, const struct group *g,
                        const struct message *msg)
{
    const struct queue_view q = view_group(m, g);
    return route(m, &q, message_size(msg), false) != BACKLOG_DROP &&
           !groups_drops_newest(g, msg);
}

bool admission_is_nearly_full(const struct machine *m, const struct group *g)
{
    const unsigned mark = MARK_FULL - MARK_FULL / NEARLY_FULL_DIVISOR;
    uint64_t count = group_waiting(g);
    bool has_letters = is_full_of_letters(m, g, mark);
    if (count == 0 || has_letters) {
        return has_letters;
    }
    const struct share_policy *p = &g->policy;
    uint64_t bytes = group_waiting_bytes(g);
    uint64_t more = count / NEARLY_FULL_DIVISOR + 1;
    uint64_t more_bytes = bytes / count * more;
    struct queue_view q = view_group(m, g);
    q.reserved = false;
    q.dormant = false;
    q.leftover = false;
    return (p->max_messages != 0 && count + more > p->max_messages) ||
           (p->max_bytes != 0 && bytes + more_bytes > p->max_bytes) ||
           route(m, &q, more_bytes, false) == BACKLOG_DROP ||
           (needs_lane(m, &q) && is_full_at(m, g, mark));
}

bool admission_nears_share(const struct machine *m, const struct group *g)
{
    return is_full_at(m, g, MARK_SHORT);
}

static bool refuses_at_builtin_bound(const struct machine *m,
                                     const struct group *g,
                                     const struct message *msg)
{
    if (msg->qos == 0 || !is_served_queue(m, g) || g->policy.declared) {
        return false;
    }
    const struct queue_view q = view_group(m, g);
    if (route(m, &q, message_size(msg), false) != BACKLOG_DROP) {
        return false;
    }
    groups_incident_note(g, GROUP_INCIDENT_REFUSED);
    return true;
}

enum admission admission_of_limits(const struct machine *m, struct group *g,
                                   const struct message *msg, bool whole)
{
    bool is_taken = !whole && g->ready.count > 0 && group_waiting(g) == 0 &&
                    groups_gate_admits(m->groups, g);
    bool full =
        (!is_taken && groups_reject(g, msg)) ||
        refuses_at_builtin_bound(m, g, msg) ||
        (g->durable && backlog_holds_group(m, g) && !never_refuses(m, g));
    return answer(CLASS_ORDINARY, full);
}

struct placement admission_place_group(const struct machine *m,
                                       const struct group *g,
                                       const struct message *msg,
                                       enum backlog_admission stage,
                                       bool follows_lane)
{
    struct queue_view q = view_group(m, g);
    q.has_lane = follows_lane;
    bool accepted =
        stage == BACKLOG_PROMISED ||
        (stage == BACKLOG_ACCEPTED && (groups_is_served(g) || q.reserved)) ||
        (stage == BACKLOG_ADMITTED && is_served_queue(m, g));
    enum backlog_route to = route(m, &q, message_size(msg), accepted);
    bool rejects = g->policy.overflow == SHARE_REJECT;
    if (to == BACKLOG_DROP || (group_skips_at_limits(g) && rejects &&
                               !accepted && groups_drops_newest(g, msg))) {
        return (struct placement){.to = BACKLOG_DROP};
    }
    return (struct placement){
        .to = backlog_holds_group(m, g) ? BACKLOG_TO_LANE : to,
        .passes_limits = stage == BACKLOG_PROMISED ||
                         (rejects && (accepted || stage == BACKLOG_ADMITTED))};
}

/* ---- the outlook */

static struct quotas grown_quotas(const struct machine *m)
{
    struct quotas grown = *m->quotas;
    grown.page_percent = backlog_grown(grown.page_percent);
    return grown;
}

static bool skips_at(const struct machine *m, const struct quotas *quotas,
                     const struct queue_view *q, unsigned mark)
{
    return !q->reserved &&
           (is_past_share(m, quotas, q->quota, 0, mark, false) ||
            gives_way(m, quotas, q, 0));
}

/* `soon` is the view that the receiver may have before an operator can act. */
static struct backlog_outlook outlook_of(const struct machine *m,
                                         const struct queue_view *now,
                                         const struct queue_view *soon)
{
    uint64_t bytes = now->head.bytes + now->stored.bytes;
    uint64_t count = now->head.count + now->stored.count;
    struct backlog_outlook out = {
        .bytes = now->head.bytes + quota_disk_use_of(m->quotas, now->quota)};
    struct quotas grown = grown_quotas(m);
    if (now->bounded && backlog_grown(bytes) >= builtin_max_bytes(m)) {
        out.risk = BACKLOG_RISK_OWN;
        out.is_skipped =
            count > 0 && bytes + bytes / count > builtin_max_bytes(m);
    } else if (skips_at(m, &grown, soon, MARK_LONG)) {
        grown.has_limits = false;
        out.risk = skips_at(m, &grown, soon, MARK_LONG) ? BACKLOG_RISK_CLUSTER
                                                        : BACKLOG_RISK_TENANT;
    }
    out.is_skipped |= out.risk != BACKLOG_RISK_NONE && needs_lane(m, now) &&
                      skips_at(m, m->quotas, now, mark_of_unused(now));
    return out;
}

struct backlog_outlook admission_outlook_of_session(const struct machine *m,
                                                    const struct session *s)
{
    const struct queue_view q = view_session(m, s);
    return outlook_of(m, &q, &q);
}

struct backlog_outlook admission_outlook_of_group(const struct machine *m,
                                                  const struct group *g)
{
    if (!g->durable || g->stream.reads || admission_group_refuses(m, g)) {
        return (struct backlog_outlook){0};
    }
    const struct queue_view now = view_group(m, g);
    struct queue_view soon = now;
    soon.dormant = group_is_unattended(g);
    return outlook_of(m, &now, &soon);
}

bool admission_may_have_risks(const struct machine *m)
{
    const struct quotas grown = grown_quotas(m);
    uint64_t bytes =
        lanes_counted_bytes(m->lanes) + bodies_queued_bytes(m->bodies);
    return (grown.has_limits && bytes > 0) ||
           !quota_disk_is_ample_in_cluster(&grown, MARK_LEFTOVER) ||
           backlog_grown(bytes) >= builtin_max_bytes(m);
}

bool admission_may_skip_at(const struct machine *m, uint64_t disk_max)
{
    struct quotas quotas = *m->quotas;
    quotas.max[QUOTA_BACKLOG] = disk_max;
    return has_shares(m) ? quota_disk_may_be_full(&quotas, MARK_SHORT)
                         : quota_disk_is_at(&quotas, MARK_DORMANT);
}
