/* Decides whether a message goes to a queue's head, to its lane, or nowhere.
 * Every decision follows from replicated numbers only. */
#include "broker/state/ground/store/lane_stubs.h"
#include "broker/state/model/backlog_private.h"

#include "base/counter.h"
#include "base/error.h"
#include "base/mem.h"
#include "broker/state/ground/ended.h"
#include "broker/state/ground/groups/failures.h"
#include "broker/state/ground/groups/incidents.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/history.h"
#include "broker/state/model/side_lanes.h"
#include "broker/state/model/streams_private.h"
#include "broker/state/quota/disk.h"

/* The sizes of one head, from an idle cluster to one under memory pressure. */
static const struct head_size large_head = {UINT64_MAX, 16u << 20};
static const struct head_size refill_head = {4096, 4u << 20};
static const struct head_size small_head = {512, 512u << 10};
static const struct head_size minimal_head = {16, 16u << 10};

/* Percentages of queue_disk_max. From the first, queues that no client reads
 * stop at SHORT_BACKLOG messages; from the second, they take nothing. The rest
 * is reserved for connected sessions and declared groups. */
#define DISK_SHARE_LONG  70u
#define DISK_SHARE_SHORT 85u
#define SHORT_BACKLOG    1000u
/* See backlog_blocks_result(). */
#define DISK_SHARE_RESULTS 110U
#define DISK_SHARE_TIMERS  105U

#define SCALE_STEP 5u

/* The journal of the write buffers is a few times their size. Only
 * queue_disk_scale accounts for it. */
#define BUFFER_DISK_DIVISOR 32u

/* The default of max_queued_messages before machine level 2. */
#define OLD_QUEUE_MAX 1000u

#define NOTE_QOS_MASK 3u
#define NOTE_RETAIN   4u

struct lanes *machine_lanes(struct machine *m)
{
    return m->lanes;
}

/* ---- memory */

static uint64_t memory_max(const struct machine *m)
{
    uint64_t max = m->limits.queue_memory_max;
    return max != 0 ? max : BACKLOG_MEMORY_DEFAULT;
}

static uint64_t memory_used(const struct machine *m)
{
    uint64_t lanes =
        machine_level(m) >= GROUP_KEYS_LEVEL ? lanes_side_count(m->lanes) : 0;
    return bodies_queued_bytes(m->bodies) + lanes * LANE_SIDE_BYTES +
           lane_stubs_count(m->lanes) * LANE_STUB_BYTES +
           groups_error_bytes(m->groups);
}

uint64_t backlog_key_lanes_max(const struct machine *m)
{
    return memory_max(m) / 4 / LANE_SIDE_BYTES;
}

static bool memory_is_ample(const struct machine *m)
{
    return memory_used(m) <= memory_max(m) / 2;
}

bool backlog_wants_shelving(const struct machine *m)
{
    return machine_level(m) >= 2 && memory_used(m) > memory_max(m) / 8 * 5;
}

uint64_t backlog_fanouts_max(const struct machine *m, enum fanout_source source)
{
    static const unsigned divisors[FANOUT_SOURCES] = {
        [FANOUT_OF_PUBLISHER] = 8,
        [FANOUT_OF_DELAYED] = 16,
        [FANOUT_OF_WILL_OR_LETTER] = 4};
    return memory_max(m) / divisors[source];
}

bool backlog_fanouts_are_full(const struct machine *m,
                              enum fanout_source source)
{
    return fanouts_bytes(m->fanouts, source) > backlog_fanouts_max(m, source);
}

bool backlog_holds_group(const struct machine *m, const struct group *g)
{
    return g->policy.dead_letter.len > 0 &&
           backlog_fanouts_are_full(m, FANOUT_OF_WILL_OR_LETTER) &&
           fanouts_precede(m->fanouts, 0, g->policy.dead_letter);
}

static bool reads_from_disk(const struct session *s)
{
    LIST_FOREACH_LINK (it, &s->memberships) {
        const struct group_member *member =
            container_of(it, const struct group_member, session_link);
        if (group_next_lane(member->group, NULL) != NULL) {
            return true;
        }
    }
    return s->durable->queue.lane != NULL;
}

bool backlog_reserves_will(const struct machine *m, const struct session *s)
{
    return backlog_disk_is_full(m) &&
           fanouts_bytes(m->fanouts, FANOUT_OF_WILL_OR_LETTER) <=
               memory_max(m) / 8 * 3 &&
           reads_from_disk(s);
}

void backlog_review_limits(struct machine *m)
{
    uint64_t bytes = memory_max(m) / 8 * 3;
    uint64_t disk = m->limits.queue_disk_max / BUFFER_DISK_DIVISOR;
    lanes_set_buffer_limit(m->lanes, disk != 0 && disk < bytes ? disk : bytes);
}

static struct head_size capped(const struct machine *m, struct head_size size)
{
    uint64_t max = m->limits.queue_head_max;
    max = max != 0 ? max : BACKLOG_HEAD_DEFAULT;
    size.count = size.count < max ? size.count : max;
    return size;
}

static struct head_size tight_size(const struct machine *m)
{
    return memory_used(m) <= memory_max(m) ? small_head : minimal_head;
}

/* The size up to which new messages go straight to a head. */
static struct head_size append_size(const struct machine *m, bool served)
{
    if (!served && memory_used(m) > memory_max(m) / 4) {
        return (struct head_size){0};
    }
    return capped(m, memory_is_ample(m) ? large_head : tight_size(m));
}

struct head_size backlog_refill_size(const struct machine *m)
{
    return capped(m, memory_is_ample(m) ? refill_head : tight_size(m));
}

/* A consumer or a sink takes its jobs. */
static bool is_consumed(const struct group *g)
{
    return groups_is_served(g) && !groups_gate_is_paused(g);
}

bool backlog_group_is_starved(const struct machine *m, const struct group *g)
{
    if (group_head_count(g) == 0 || groups_gate_is_closed(g)) {
        return false;
    }
    if (g->ready.count > 0 && groups_keys_are_blocked(g)) {
        return true;
    }
    /* The second case covers sticky groups, and members that wait for probes.
     */
    return (g->ready.count > 0 && g->policy.strategy != SHARE_STICKY) ||
           (machine_level(m) >= 3 && g->online > 0 && g->waiting.count == 0);
}

/* A fair group sorts its whole backlog by key, to find the keys that wait. */
static bool is_fair(const struct group *g)
{
    return g->policy.fair && g->keys != NULL;
}

/* A group always keeps a head, because max_age_s and drop_oldest work on it. */
struct head_size backlog_group_base_size(const struct machine *m,
                                         const struct group *g)
{
    /* What a sink is writing stays in the head until it is confirmed. */
    if (g->policy.sink && is_consumed(g) && memory_is_ample(m)) {
        return capped(m, large_head);
    }
    if (is_consumed(g) || group_is_abandoned(g) || g->policy.max_age_s != 0 ||
        g->policy.overflow == SHARE_DROP_OLDEST || is_fair(g)) {
        return backlog_refill_size(m);
    }
    return capped(m, minimal_head);
}

struct head_size backlog_group_lookahead_size(const struct machine *m,
                                              const struct group *g)
{
    return memory_used(m) <= memory_max(m) ? capped(m, large_head)
                                           : backlog_group_base_size(m, g);
}

struct head_size backlog_group_refill_size(const struct machine *m,
                                           const struct group *g)
{
    return backlog_group_is_starved(m, g) || (is_fair(g) && memory_is_ample(m))
               ? backlog_group_lookahead_size(m, g)
               : backlog_group_base_size(m, g);
}

bool backlog_group_has_more(const struct group *g)
{
    return g->lane != NULL || g->sides != NULL || group_unread(g) > 0;
}

struct head_size backlog_group_own_head(const struct group *g)
{
    return (struct head_size){group_head_count(g) - g->supplied,
                              g->waiting_bytes - g->supplied_bytes};
}

static bool exceeds_half(struct head_size head, struct head_size size)
{
    return head.count > size.count / 2 || head.bytes > size.bytes / 2;
}

bool backlog_group_is_crowded(const struct machine *m, const struct group *g)
{
    const struct head_size retries = {g->deferred.count, g->deferred_bytes};
    if (!g->policy.ordered &&
        exceeds_half(retries, backlog_group_lookahead_size(m, g))) {
        return true;
    }
    return g->keys != NULL &&
           (is_fair(g) ||
            (backlog_group_has_more(g) && backlog_group_is_starved(m, g))) &&
           exceeds_half(backlog_group_own_head(g),
                        backlog_group_refill_size(m, g));
}

bool backlog_group_is_overfull(const struct machine *m, const struct group *g)
{
    struct head_size size = capped(m, large_head);
    struct head_size head = backlog_group_own_head(g);
    return head.count / 2 >= size.count || head.bytes / 2 >= size.bytes;
}

struct head_size backlog_session_head(const struct machine *m,
                                      const struct session *s)
{
    const struct queue *q = &s->durable->queue;
    struct head_size head = {q->waiting, q->waiting_bytes};
    if (memory_used(m) > memory_max(m)) {
        /* Large windows of many clients must not exceed the bound either. */
        head.count += q->inflight / 2;
        head.bytes +=
            q->inflight_bytes > small_head.bytes ? q->inflight_bytes : 0;
    }
    return head;
}

struct head_size backlog_group_head(const struct machine *m,
                                    const struct group *g)
{
    struct head_size head = {group_head_count(g), g->waiting_bytes};
    /* The same for many members. One that hangs does not stop the others. */
    if (memory_used(m) > memory_max(m) &&
        g->assigned_bytes > memory_max(m) / 2 + GROUP_MEMBER_WINDOW_BYTES) {
        head.bytes += g->assigned_bytes;
    }
    return head;
}

static bool has_room(struct head_size head, struct head_size max)
{
    return head.count < max.count && head.bytes < max.bytes;
}

/* ---- disk */

static uint64_t scale_in_range(uint64_t scale)
{
    scale = scale > BACKLOG_SCALE_MIN ? scale : BACKLOG_SCALE_MIN;
    return scale < BACKLOG_SCALE_MAX ? scale : BACKLOG_SCALE_MAX;
}

uint64_t backlog_page_bytes(const struct machine *m, uint64_t estimated_bytes)
{
    uint64_t scale = machine_level(m) >= 3 ? m->limits.queue_disk_scale : 0;
    return estimated_bytes * scale_in_range(scale) / 100;
}

uint16_t backlog_scale_of(const struct machine *m, struct lanes_footprint f)
{
    if (f.estimated_bytes == 0 ||
        f.page_bytes < m->limits.queue_disk_max / 10) {
        return 0;
    }
    uint64_t percent = f.page_bytes * 100 / f.estimated_bytes;
    return (uint16_t)scale_in_range((percent + SCALE_STEP - 1) / SCALE_STEP *
                                    SCALE_STEP);
}

static uint64_t disk_used(const struct machine *m)
{
    return backlog_page_bytes(m, lanes_totals(m->lanes)->disk_bytes);
}

static bool disk_is_at(const struct machine *m, unsigned percent)
{
    uint64_t max = m->limits.queue_disk_max;
    return max != 0 && disk_used(m) >= max / 100 * percent;
}

bool backlog_disk_is_full(const struct machine *m)
{
    return disk_is_at(m, 100);
}

bool backlog_is_full_for_results(const struct machine *m)
{
    return disk_is_at(m, DISK_SHARE_RESULTS);
}

bool backlog_offers_reserve(const struct machine *m)
{
    return disk_is_at(m, DISK_SHARE_LONG) && !backlog_is_full_for_results(m);
}

bool backlog_is_full_for_timers(const struct machine *m)
{
    return disk_is_at(m, DISK_SHARE_TIMERS);
}

bool backlog_blocks_fanouts(const struct machine *m)
{
    if (fanouts_have_result(m->fanouts)) {
        return backlog_is_full_for_results(m);
    }
    bool has_timer = machine_level(m) >= 4 &&
                     fanouts_bytes(m->fanouts, FANOUT_OF_DELAYED) > 0;
    return has_timer ? backlog_is_full_for_timers(m) : backlog_disk_is_full(m);
}

void backlog_status(const struct machine *m, struct backlog_status *out)
{
    const struct lanes_totals *totals = lanes_totals(m->lanes);
    const struct ended_usage ended = ended_usage(m->ended, m->at.stamp_ms);
    *out = (struct backlog_status){.memory_bytes = memory_used(m),
                                   .memory_max = memory_max(m),
                                   .disk_bytes = disk_used(m),
                                   .disk_max = m->limits.queue_disk_max,
                                   .disk_messages = totals->queued,
                                   .lanes = totals->lanes,
                                   .key_lanes = lanes_side_count(m->lanes),
                                   .key_lanes_max = backlog_key_lanes_max(m),
                                   .fanouts = fanouts_count(m->fanouts),
                                   .ended_names = ended.names,
                                   .ended_max = ended.limit,
                                   .ended_horizon_s = ended.horizon_ms / 1000,
                                   .dedup_keys = dedup_count(m->dedup),
                                   .dedup_max = machine_dedup_max(m)};
}

/* ---- the decision */

struct queue_view {
    struct quota_backlog quota;
    struct head_size head;
    struct head_size stored; /* the positions and bytes of its lanes */
    bool has_lane;           /* new messages must follow others on disk */
    bool served;             /* a client reads it */
    bool reserved;           /* it may use all of queue_disk_max */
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
    return (struct quota_backlog){s->charge.holder, s->durable->queue.lane,
                                  NULL};
}

static struct quota_backlog quota_of_group(const struct group *g)
{
    return (struct quota_backlog){g->charge.holder, g->lane, g};
}

static struct queue_view view_session(const struct machine *m,
                                      const struct session *s)
{
    bool online = session_online(m, s);
    const struct lane *lane = s->durable->queue.lane;
    struct head_size stored = {0};
    add_stored(&stored, lane);
    return (struct queue_view){.quota = quota_of_session(s),
                               .head = backlog_session_head(m, s),
                               .stored = stored,
                               .has_lane = lane != NULL,
                               .served = online,
                               .reserved = online,
                               .bounded = s->queue_bytes_max == 0};
}

/* At a bound, its publishers are refused. Offline members do not count, so that
 * an abandoned session cannot block a topic. */
static bool is_served_queue(const struct group *g)
{
    return g->policy.queue && g->durable && g->online > 0 &&
           g->policy.overflow == SHARE_REJECT;
}

static bool may_fill_disk(const struct group *g)
{
    return g->policy.declared || is_served_queue(g);
}

/* It assumes that a message has a hot key, if the group has one. */
static struct queue_view view_group(const struct machine *m,
                                    const struct group *g)
{
    const struct share_policy *p = &g->policy;
    const struct lane_sums sides = lane_sides_sums(g->sides);
    struct head_size stored = {sides.span, sides.bytes};
    add_stored(&stored, g->lane);
    bool has_lane = g->lane != NULL || side_lane_count(g, true) > 0;
    return (struct queue_view){.quota = quota_of_group(g),
                               .head = backlog_group_head(m, g),
                               .stored = stored,
                               .has_lane = has_lane,
                               .served = is_consumed(g),
                               .reserved = may_fill_disk(g),
                               .bounded = !p->declared && p->max_bytes == 0};
}

static bool needs_lane(const struct machine *m, const struct queue_view *q)
{
    return q->has_lane || !has_room(q->head, append_size(m, q->served));
}

static enum backlog_route route(const struct machine *m,
                                const struct queue_view *q, size_t size,
                                bool accepted)
{
    if (machine_level(m) < 2) {
        return BACKLOG_TO_HEAD;
    }
    uint64_t count = q->head.count + q->stored.count;
    uint64_t bytes = q->head.bytes + q->stored.bytes;
    uint64_t max = m->limits.backlog_bytes_max;
    max = max != 0 ? max : BACKLOG_BYTES_DEFAULT;
    if (count >= LANE_COUNT_MAX ||
        (q->bounded && !accepted && count > 0 && bytes + size > max)) {
        return BACKLOG_DROP;
    }
    if (!needs_lane(m, q)) {
        return BACKLOG_TO_HEAD;
    }
    unsigned share = count > SHORT_BACKLOG ? DISK_SHARE_LONG : DISK_SHARE_SHORT;
    bool misses = !q->reserved && !accepted &&
                  quota_disk_is_short(m->quotas, q->quota, share, true);
    return misses ? BACKLOG_DROP : BACKLOG_TO_LANE;
}

void backlog_append(struct machine *m, struct lane *lane,
                    const struct lane_record *record)
{
    if (lanes_totals(m->lanes)->pinned_bytes > memory_max(m) / 8) {
        lane_unpin(lane);
    }
    lane_append(lane, record);
    if (lane->kind != LANE_STREAM) {
        machine_counted(m, COUNTER_BACKLOG_WRITTEN);
    }
}

static struct lane_record record_of(const struct machine *m,
                                    const struct body *body)
{
    return (struct lane_record){.id = body->row.key,
                                .time_ms = body->message->expires_ms,
                                .note = buf_bytes(&m->note),
                                .message = message_parts_of(body->message)};
}

/* ---- sessions */

bool backlog_count_limit_applies(const struct machine *m,
                                 const struct session *s)
{
    uint64_t enabled_ms = lanes_enabled_ms(m->lanes);
    return s->queue_max != 0 &&
           (s->queue_max != OLD_QUEUE_MAX ||
            s->connected_ms >=
                calendar_event_date(m->clock.calendar, enabled_ms));
}

enum backlog_route backlog_route_session(const struct machine *m,
                                         const struct session *s,
                                         const struct queue_new *n)
{
    /* A group's window bounds its entries. Retained messages are in memory
     * anyway, and are queued only when nothing else waits. */
    if (n->group_entry != 0 || n->replayed) {
        return BACKLOG_TO_HEAD;
    }
    const struct queue_view q = view_session(m, s);
    return route(m, &q, message_size(n->body->message), n->accepted);
}

bool backlog_blocks_session(const struct machine *m, const struct session *s)
{
    const struct queue_view q = view_session(m, s);
    return q.reserved && needs_lane(m, &q) &&
           quota_disk_is_full(m->quotas, q.quota, 100, true);
}

bool backlog_session_has_reserve(const struct machine *m,
                                 const struct session *s)
{
    return !quota_disk_is_full(m->quotas, quota_of_session(s),
                               DISK_SHARE_RESULTS, false);
}

struct lane *backlog_session_lane(struct machine *m, struct session *s)
{
    struct lane **slot = &s->durable->queue.lane;
    if (*slot == NULL) {
        lane_set_holder(lanes_open(m->lanes, LANE_SESSION, s->row.key, slot),
                        s->charge.holder);
    }
    return *slot;
}

struct lane_record backlog_session_record(struct machine *m,
                                          const struct queue_new *n)
{
    buf_clear(&m->note);
    buf_add_u8(&m->note, (uint8_t)(n->qos | (n->retain ? NOTE_RETAIN : 0)));
    for (size_t i = 0; i < n->subscription_id_count && i < UINT16_MAX; i++) {
        buf_add_uvarint(&m->note, n->subscription_ids[i]);
    }
    return record_of(m, n->body);
}

uint8_t backlog_record_qos(const struct lane_record *record)
{
    return record->note.len > 0 ? record->note.p[0] & NOTE_QOS_MASK : 0;
}

bool backlog_session_note(struct machine *m, struct bytes note,
                          struct queue_new *out)
{
    struct reader r = reader_of(note);
    uint8_t flags = reader_u8(&r);
    size_t ids = 0;
    for (; !r.failed && reader_left(&r) > 0; ids++) {
        m->subscription_ids =
            mem_grow(m->subscription_ids, &m->subscription_ids_cap, ids + 1,
                     sizeof *m->subscription_ids);
        m->subscription_ids[ids] = (uint32_t)reader_uvarint(&r);
    }
    *out = (struct queue_new){.qos = flags & NOTE_QOS_MASK,
                              .retain = (flags & NOTE_RETAIN) != 0,
                              .subscription_ids = m->subscription_ids,
                              .subscription_id_count = ids};
    return !r.failed && (out->qos == 1 || out->qos == 2);
}

void backlog_append_session(struct machine *m, struct session *s,
                            const struct queue_new *n)
{
    const struct lane_record record = backlog_session_record(m, n);
    struct lane *lane = backlog_session_lane(m, s);
    backlog_append(m, lane, &record);
    if (s->node != 0) {
        lane_wake(lane);
    }
}

void backlog_note_idle(struct machine *m, struct session *s)
{
    struct queue *q = &s->durable->queue;
    if (s->node == 0 && q->waiting > 0 && list_empty(&q->idle)) {
        list_push_back(&m->idle_queues, &q->idle);
    }
}

const struct lane *backlog_of_session(const struct machine *m, uint64_t session)
{
    const struct session *s = session_by_id(m, session);
    return s != NULL && s->durable != NULL ? s->durable->queue.lane : NULL;
}

/* ---- groups */

struct lane *backlog_group_lane(struct machine *m, struct group *g)
{
    if (g->lane == NULL) {
        lane_set_holder(lanes_open(m->lanes, LANE_GROUP, g->row.key, &g->lane),
                        g->charge.holder);
    }
    return g->lane;
}

struct lane_record backlog_group_record(struct machine *m,
                                        const struct body *body,
                                        const struct group_origin *origin)
{
    buf_clear(&m->note);
    unsigned has_due = origin->due_ms != 0 ? BACKLOG_NOTE_HAS_DUE : 0;
    buf_add_u8(&m->note, (uint8_t)(origin->node | has_due));
    buf_add_u32(&m->note, origin->publisher);
    if (origin->due_ms != 0) {
        buf_add_uvarint(&m->note, origin->due_ms);
    }
    return record_of(m, body);
}

static bool is_full_at(const struct machine *m, const struct group *g,
                       unsigned percent)
{
    return quota_disk_is_full(m->quotas, quota_of_group(g), percent, false);
}

bool backlog_group_has_reserve(const struct machine *m, const struct group *g)
{
    return !is_full_at(m, g, DISK_SHARE_RESULTS);
}

bool backlog_group_may_shelve(const struct machine *m, const struct group *g)
{
    return may_fill_disk(g) ? !disk_is_at(m, 100)
                            : !quota_disk_is_short(m->quotas, quota_of_group(g),
                                                   DISK_SHARE_LONG, false);
}

enum backlog_fit backlog_group_fit(const struct machine *m,
                                   const struct group *g, size_t size)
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

bool backlog_group_has_room(const struct machine *m, const struct group *g,
                            const struct message *msg)
{
    const struct queue_view q = view_group(m, g);
    return route(m, &q, message_size(msg), false) != BACKLOG_DROP &&
           !groups_drops_newest(g, msg);
}

bool backlog_group_refuses(const struct machine *m, const struct group *g,
                           const struct message *msg)
{
    if (!is_served_queue(g) || g->policy.declared) {
        return false;
    }
    const struct queue_view q = view_group(m, g);
    if (route(m, &q, message_size(msg), false) != BACKLOG_DROP) {
        return false;
    }
    groups_incident_note(g, GROUP_INCIDENT_REFUSED);
    return true;
}

static bool needs_reserved_lane(const struct machine *m, const struct group *g)
{
    const struct queue_view q = view_group(m, g);
    return g->durable && !g->policy.stream && q.reserved && needs_lane(m, &q);
}

static bool blocks_at(const struct machine *m, const struct group *g,
                      unsigned percent)
{
    /* Its dead letters would pass the bounds of the queues that get them. */
    bool has_letters =
        machine_level(m) >= 3 && g->durable && g->policy.dead_letter.len > 0;
    return is_full_at(m, g, percent) &&
           (g->policy.stream || has_letters || needs_reserved_lane(m, g) ||
            (may_fill_disk(g) &&
             quota_disk_limits_letters(m->quotas, g, percent))) &&
           quota_disk_is_full(m->quotas, quota_of_group(g), percent, true);
}

bool backlog_blocks_group(const struct machine *m, const struct group *g)
{
    return blocks_at(m, g, 100);
}

bool backlog_blocks_payment(const struct machine *m, const struct group *g)
{
    return blocks_at(m, g, DISK_SHARE_RESULTS);
}

bool backlog_blocks_result(const struct machine *m, const struct group *g)
{
    return blocks_at(m, g,
                     needs_reserved_lane(m, g) ? 100 : DISK_SHARE_RESULTS);
}

bool backlog_blocks_timer(const struct machine *m, const struct group *g)
{
    const struct queue_view q = view_group(m, g);
    /* Offline members may never return, but a group without any ends. */
    bool awaited = q.reserved || groups_is_served(g) || g->member_count == 0;
    return (awaited && !g->policy.stream && needs_lane(m, &q) &&
            is_full_at(m, g, 100)) ||
           blocks_at(m, g, DISK_SHARE_TIMERS);
}

static enum backlog_outcome enqueue_group(struct machine *m, struct group *g,
                                          struct body *body,
                                          const struct group_origin *origin,
                                          enum backlog_admission admission)
{
    struct queue_view q = view_group(m, g);
    const struct message *msg = body->message;
    /* The main lane may hold older jobs of a hot key, so it comes first. */
    struct lane *key_lane =
        g->lane == NULL ? side_lane_of_message(g, msg, origin) : NULL;
    q.has_lane = g->lane != NULL || key_lane != NULL;
    uint64_t id = machine_new_id(m);
    bool promised = admission == BACKLOG_PROMISED;
    bool accepted = promised || (admission == BACKLOG_ACCEPTED &&
                                 (groups_is_served(g) || q.reserved));
    accepted |= admission == BACKLOG_ADMITTED && is_served_queue(g);
    enum backlog_route to = route(m, &q, message_size(msg), accepted);
    bool rejects = g->policy.overflow == SHARE_REJECT;
    if (to == BACKLOG_DROP || (group_is_vacant(g) && rejects && !accepted &&
                               groups_drops_newest(g, msg))) {
        groups_incident_note(g, GROUP_INCIDENT_MISSED);
        g->counts.dropped[GROUP_DROP_FULL]++;
        machine_group_dropped(m, g, COUNTER_DELIVERY_DROPPED_BACKLOG_FULL, 1);
        history_note_drop(m, g, body, GROUP_DROP_FULL);
        return BACKLOG_MISSED;
    }
    to = backlog_holds_group(m, g) ? BACKLOG_TO_LANE : to;
    bool passes =
        promised || (rejects && (accepted || admission == BACKLOG_ADMITTED));
    if (passes && to == BACKLOG_TO_HEAD) {
        groups_add(m->groups, g, id, body, origin);
        groups_settle(m->groups, g);
        return BACKLOG_QUEUED;
    }
    if (to == BACKLOG_TO_HEAD) {
        return groups_enqueue(m->groups, g, id, body, origin) == 0
                   ? BACKLOG_QUEUED
                   : BACKLOG_REJECTED;
    }
    if (!passes && groups_drops_newest(g, msg)) {
        g->counts.dropped[GROUP_DROP_FULL]++;
        machine_group_dropped(m, g, COUNTER_DELIVERY_DROPPED_QUEUE_FULL, 1);
        history_note_drop(m, g, body, GROUP_DROP_FULL);
        return rejects ? BACKLOG_REJECTED : BACKLOG_QUEUED;
    }
    if (key_lane != NULL) {
        side_lane_append(m, key_lane, body,
                         &(struct lane_job){.origin = *origin, .id = id});
    } else {
        const struct lane_record record = backlog_group_record(m, body, origin);
        backlog_append(m, backlog_group_lane(m, g), &record);
    }
    groups_settle(m->groups, g);
    return BACKLOG_QUEUED;
}

enum backlog_outcome backlog_enqueue_group(struct machine *m, struct group *g,
                                           struct body *body,
                                           const struct group_origin *origin,
                                           enum backlog_admission admission)
{
    enum backlog_outcome outcome = enqueue_group(m, g, body, origin, admission);
    g->counts.received += outcome == BACKLOG_QUEUED;
    /* A hint for the leader, so that the jobs need not pass the main lane. */
    if (is_fair(g) && g->lane == NULL && m->crowded_group == 0 &&
        m->at.stamp_ms >= g->side_scan_ms && backlog_group_is_crowded(m, g)) {
        m->crowded_group = g->row.key;
    }
    return outcome;
}
