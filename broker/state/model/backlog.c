/* The sizes of heads, and the records of lanes. All of it follows from
 * replicated numbers only. */
#include "broker/mqtt/levels.h"
#include "broker/state/ground/store/lane_stubs.h"
#include "broker/state/model/backlog_private.h"

#include "base/counter.h"
#include "base/error.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/state/ground/ended/ended.h"
#include "broker/state/ground/groups/failures.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/settings.h"
#include "broker/state/model/streams_private.h"
#include "broker/state/quota/disk.h"

/* The sizes of one head, from an idle cluster to one under memory pressure. The
 * first two apply while all heads use up to half of queue_memory_max, the third
 * up to all of it, and the last beyond. */
static const struct head_size large_head = {UINT64_MAX, 16u << 20};
static const struct head_size refill_head = {4096, 4u << 20};
static const struct head_size small_head = {512, 512u << 10};
static const struct head_size minimal_head = {16, 16u << 10};

#define SCALE_STEP 5u

/* The journal of the write buffers is a few times their size. Only
 * queue_disk_scale accounts for it. */
#define BUFFER_DISK_DIVISOR 32u
/* The tags of steps may take this part of queue_disk_max in addition. */
#define TAGS_DISK_DIVISOR 8U

/* The default of max_queued_messages before machine level 2. */
#define OLD_QUEUE_MAX 1000u

#define NOTE_QOS_MASK 3u
#define NOTE_RETAIN   4u

struct lanes *machine_lanes(struct machine *m)
{
    return m->lanes;
}

/* ---- memory */

uint64_t backlog_memory_max(const struct machine *m)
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

uint64_t backlog_memory_bytes(const struct machine *m)
{
    return memory_used(m);
}

uint64_t backlog_key_lanes_max(const struct machine *m)
{
    return backlog_memory_max(m) / 4 / LANE_SIDE_BYTES;
}

static bool memory_is_ample(const struct machine *m)
{
    return memory_used(m) <= backlog_memory_max(m) / 2;
}

bool backlog_wants_shelving(const struct machine *m)
{
    return memory_used(m) > backlog_memory_max(m) / 8 * 5;
}

uint64_t backlog_fanouts_max(const struct machine *m, enum fanout_source source)
{
    static const unsigned divisors[FANOUT_SOURCES] = {
        [FANOUT_OF_PUBLISHER] = 8,
        [FANOUT_OF_DELAYED] = 16,
        [FANOUT_OF_WILL_OR_LETTER] = 4};
    return backlog_memory_max(m) / divisors[source];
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
               backlog_memory_max(m) / 8 * 3 &&
           reads_from_disk(s);
}

void backlog_review_limits(struct machine *m)
{
    uint64_t bytes = backlog_memory_max(m) / 8 * 3;
    uint64_t disk = m->limits.queue_disk_max / BUFFER_DISK_DIVISOR;
    lanes_set_buffer_limit(m->lanes, disk != 0 && disk < bytes ? disk : bytes);
    uint64_t max = settings_disk_bound(m);
    lanes_set_tag_limit(m->lanes,
                        m->limits.disks_are_full ? 0 : max / TAGS_DISK_DIVISOR);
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
    return memory_used(m) <= backlog_memory_max(m) ? small_head : minimal_head;
}

/* The size up to which new messages go straight to a head. Backlogs that no
 * client reads go to disk first, which leaves the memory to the others. */
static struct head_size append_size(const struct machine *m, bool served)
{
    if (!served && memory_used(m) > backlog_memory_max(m) / 4) {
        return (struct head_size){0};
    }
    return capped(m, memory_is_ample(m) ? large_head : tight_size(m));
}

struct head_size backlog_refill_size(const struct machine *m)
{
    return capped(m, memory_is_ample(m) ? refill_head : tight_size(m));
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
           (machine_level(m) >= SIDE_LANES_LEVEL && g->online > 0 &&
            g->waiting.count == 0);
}

/* A group always keeps a head, because max_age_s and drop_oldest work on it. */
struct head_size backlog_group_base_size(const struct machine *m,
                                         const struct group *g)
{
    /* What a sink is writing stays in the head until it is confirmed. */
    if (g->policy.sink && group_is_consumed(g) && memory_is_ample(m)) {
        return capped(m, large_head);
    }
    if (group_is_consumed(g) || group_is_abandoned(g) ||
        g->policy.max_age_s != 0 || g->policy.overflow == SHARE_DROP_OLDEST ||
        group_is_fair(g)) {
        return backlog_refill_size(m);
    }
    return capped(m, minimal_head);
}

struct head_size backlog_group_lookahead_size(const struct machine *m,
                                              const struct group *g)
{
    return memory_used(m) <= backlog_memory_max(m)
               ? capped(m, large_head)
               : backlog_group_base_size(m, g);
}

struct head_size backlog_group_refill_size(const struct machine *m,
                                           const struct group *g)
{
    return backlog_group_is_starved(m, g) ||
                   (group_is_fair(g) && memory_is_ample(m))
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
           (group_is_fair(g) ||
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
    if (memory_used(m) > backlog_memory_max(m)) {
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
    if (memory_used(m) > backlog_memory_max(m) &&
        g->assigned_bytes >
            backlog_memory_max(m) / 2 + GROUP_MEMBER_WINDOW_BYTES) {
        head.bytes += g->assigned_bytes;
    }
    return head;
}

bool backlog_head_has_room(const struct machine *m, struct head_size head,
                           bool served)
{
    const struct head_size max = append_size(m, served);
    return head.count < max.count && head.bytes < max.bytes;
}

/* ---- disk */

static uint64_t scale_in_range(uint64_t scale)
{
    scale = scale > BACKLOG_SCALE_MIN ? scale : BACKLOG_SCALE_MIN;
    return scale < BACKLOG_SCALE_MAX ? scale : BACKLOG_SCALE_MAX;
}

bool backlog_disks_are_full(const struct machine *m)
{
    return machine_level(m) >= FULL_DISKS_LEVEL && m->limits.disks_are_full;
}

uint64_t backlog_page_bytes(const struct machine *m, uint64_t estimated_bytes)
{
    uint64_t scale =
        machine_level(m) >= DISK_REPORTS_LEVEL ? m->limits.queue_disk_scale : 0;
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

uint64_t backlog_disk_max(const struct machine *m)
{
    return m->limits.queue_disk_max;
}

bool backlog_disk_is_full(const struct machine *m)
{
    return quota_disk_is_at(m->quotas, 100);
}

void backlog_status(const struct machine *m, struct backlog_status *out)
{
    const struct lanes_totals *totals = lanes_totals(m->lanes);
    const struct ended_usage ended = ended_usage(m->ended, m->at.stamp_ms);
    *out = (struct backlog_status){.memory_bytes = memory_used(m),
                                   .memory_max = backlog_memory_max(m),
                                   .disk_bytes = quota_disk_use(m->quotas),
                                   .disk_max = m->limits.queue_disk_max,
                                   .disk_messages = totals->queued,
                                   .lanes = totals->lanes,
                                   .key_lanes = lanes_side_count(m->lanes),
                                   .key_lanes_max = backlog_key_lanes_max(m),
                                   .fanouts = fanouts_count(m->fanouts),
                                   .ended_names = ended.names,
                                   .ended_max = ended.basic_limit,
                                   .ended_capacity = ended.limit,
                                   .ended_horizon_s = ended.horizon_ms / 1000,
                                   .dedup_keys = dedup_count(m->dedup),
                                   .dedup_max = machine_dedup_max(m)};
}

/* ---- lanes */

void backlog_append(struct machine *m, struct lane *lane,
                    const struct lane_record *record)
{
    if (lanes_totals(m->lanes)->pinned_bytes > backlog_memory_max(m) / 8) {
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
    struct lane_record record = record_of(m, body);
    record.marks = origin->marks;
    return record;
}
