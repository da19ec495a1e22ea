/* The leader's side of backlogs: which lanes to read, and the commands that
 * follow from what was read. Nothing here changes replicated state. */
#include "broker/state/backlog/backlog_plan.h"

#include "base/error.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/mqtt/levels.h"
#include "broker/state/backlog/backlog_refill.h"
#include "broker/state/backlog/backlog_side.h"
#include "broker/state/backlog/held_plan.h"
#include "broker/state/backlog/letter_shares.h"
#include "broker/state/backlog/stream_copy.h"
#include "broker/state/ground/store/lane_sweeps.h"
#include "broker/state/model/held_topics.h"
#include "broker/state/model/moves.h"
#include "broker/state/model/side_lanes.h"
#include "broker/state/model/streams_private.h"
#include "broker/state/routing/letter_flood.h"
#include "broker/state/routing/letters_private.h"
#include "broker/state/routing/refused_letters.h"
#include "broker/state/routing/route.h"
#include "broker/state/stalls/stalls.h"

/* Limits of one round. */
#define ROUND_LANES   1024u
#define ROUND_LOOKS   8192u
#define SHELVE_QUEUES 1000u
/* Requests for single letters of one list; the other lanes keep their share. */
#define ROUND_LETTERS (ROUND_LANES / 4)
/* A lane is looked at for expired records at most and at least this often. */
#define TRIM_MIN_MS 1000u
#define TRIM_MAX_MS 60000u
/* The first look is this short, because most find nothing to do. */
#define TRIM_PROBE    16u
#define GROUP_SCAN_MS 1000u
/* A lane that waits to move is looked at again after this time. */
#define SIDE_WAIT_MS 250U
/* In bytes. A dead letter's error text is read too, but is not in its size. */
#define TRIM_READ_MIN (64U << 10)

/* ---- planning */

/* What the head lacks of its size, once it is at most half full. */
static struct head_size room_of(struct head_size head, struct head_size size)
{
    if (head.count > size.count / 2 || head.bytes > size.bytes / 2) {
        return (struct head_size){0};
    }
    return (struct head_size){size.count - head.count, size.bytes - head.bytes};
}

/* What a sink cannot write now does not count, up to the look-ahead size. */
static struct head_size sink_room(const struct machine *m,
                                  const struct group *g, struct head_size head,
                                  struct head_size size)
{
    struct head_size max = backlog_group_lookahead_size(m, g);
    head.count -= min_u64(head.count, g->sink_held);
    head.bytes -= min_u64(head.bytes, g->sink_held_bytes);
    max.count -= min_u64(max.count, g->sink_held);
    max.bytes -= min_u64(max.bytes, g->sink_held_bytes);
    if (max.count == 0 || max.bytes == 0) {
        return (struct head_size){0};
    }
    return room_of(head, (struct head_size){min_u64(size.count, max.count),
                                            min_u64(size.bytes, max.bytes)});
}

struct head_size backlog_group_room(const struct machine *m,
                                    const struct group *g)
{
    struct head_size head = backlog_group_head(m, g);
    struct head_size size = backlog_group_refill_size(m, g);
    if (g->policy.sink && g->sink_held > 0) {
        return sink_room(m, g, head, size);
    }
    /* SHELVE counts these jobs of an idle group, and would undo the refill. */
    if (group_is_consumed(g)) {
        head.count -= g->supplied;
        head.bytes -= g->supplied_bytes;
    }
    if (backlog_group_is_starved(m, g) && head.count < size.count &&
        head.bytes < size.bytes) {
        return (struct head_size){size.count - head.count,
                                  size.bytes - head.bytes};
    }
    return room_of(head, size);
}

static struct head_size head_room(const struct machine *m,
                                  const struct lane *lane)
{
    if (lane->kind == LANE_GROUP) {
        return backlog_group_room(m, groups_get(m->groups, lane->owner));
    }
    if (lane->topic_key != 0) {
        return held_plan_room(m, lane);
    }
    const struct session *s = session_by_id(m, lane->owner);
    if (lane->kind != LANE_SESSION || !session_served(m, s)) {
        return (struct head_size){0};
    }
    return room_of(backlog_session_head(m, s), backlog_refill_size(m));
}

/* The part of the oldest request that is still in the lane; may be empty. */
static void plan_request(const struct lane *lane, struct lane_range *range)
{
    const struct lane_request *request = &lane->requests[0];
    uint32_t gone = lane->front - request->from;
    if (request->from - lane->front < lane_span(lane)) {
        gone = 0;
    }
    gone = (uint32_t)min_u64(gone, request->span);
    range->from = request->from + gone;
    range->span = request->span - gone;
    range->purpose = lane->kind == LANE_NAMED ? REFILL_REQUEST : REFILL_SEARCH;
    if (range->span > 0 && lane->kind != LANE_NAMED) {
        /* Salvage may have shortened the lane. */
        range->span = (uint32_t)min_u64(range->span, lane->back - range->from);
        range->span = request->id != 0 ? range->span : 0;
    }
}

/* Can the request at `index` be in one round with all those before it? */
static bool joins_round(const struct lane *lane, uint32_t index)
{
    const struct lane_request *request = &lane->requests[index];
    for (uint32_t i = 0; i < index; i++) {
        if (lane->requests[i].from == request->from) {
            return false;
        }
    }
    return request->span == 1 && request->replay == lane->requests[0].replay &&
           request->from - lane->front < lane_span(lane);
}

/* Each id of a COMMAND_LETTERS is a request, and gets a run of its own. Adds at
 * most `max` ranges after that of the oldest request, and returns how many. */
static uint32_t plan_more_letters(const struct lane *lane,
                                  struct lane_range range, uint32_t max,
                                  struct lane_read *read)
{
    uint64_t end =
        min_u64(lane->request_count, min_u64(ROUND_LETTERS, max + 1));
    uint32_t next = 1;
    if (range.purpose != REFILL_REQUEST || !joins_round(lane, 0)) {
        return 0;
    }
    for (; next < end && joins_round(lane, next); next++) {
        range.from = lane->requests[next].from;
        lane_read_add(read, &range);
    }
    return next - 1;
}

/* No consumer paces the move from a main lane to key lanes, so it yields to
 * checkpoints. It also needs space, because a shared message is copied. */
static bool waits_to_move(const struct machine *m, const struct lane *lane)
{
    return moves_wait(m, lane) ||
           (lane->kind == LANE_GROUP &&
            (m->nodes_are_busy || backlog_disk_is_full(m)) &&
            side_lane_count(groups_get(m->groups, lane->owner), true) > 0);
}

/* False if the lane's owner needs none of its records now. */
static bool plan_refill(const struct machine *m, struct lane *lane,
                        uint64_t now_ms, struct lane_range *range)
{
    if (waits_to_move(m, lane)) {
        return false;
    }
    if (lane->kind == LANE_SIDE) {
        return backlog_side_plan(m, lane, now_ms, range);
    }
    struct head_size room = head_room(m, lane);
    /* The head of an idle queue is tiny, but these jobs do not stay there. */
    const struct head_size usual = backlog_refill_size(m);
    if (room.count > 0 && room.count < usual.count / 2 && lane->cancels) {
        range->span = (uint32_t)min_u64(range->span, usual.count);
        range->max_bytes = usual.bytes;
        range->purpose = REFILL_CANCELLED;
    } else if (room.count > 0) {
        bool fits = lane->count < room.count && lane->bytes < room.bytes &&
                    !held_key_is_incoming(lane->topic_key);
        range->span = (uint32_t)min_u64(range->span, room.count);
        range->max_bytes = room.bytes;
        range->purpose = fits ? REFILL_CATCH_UP : REFILL_HEAD;
    }
    return room.count > 0;
}

static uint64_t excess_bytes(const struct machine *m, const struct lane *lane)
{
    if (letters_are_bounded_by_login(m, lane)) {
        return 0; /* letter_shares_plan() removes it */
    }
    return lane->kind == LANE_STREAM ? stream_excess_bytes(m, lane)
                                     : letters_excess_bytes(m, lane);
}

static uint64_t cutoff_ms(const struct machine *m, const struct lane *lane,
                          uint64_t now_ms)
{
    if (m->clock.frozen) {
        return 0;
    }
    uint64_t ms = lane->kind == LANE_STREAM
                      ? stream_cutoff_ms(m, lane, now_ms)
                      : letters_cutoff_ms(m, lane, now_ms);
    /* A confirmed outage adds to the age of the records before it. */
    const struct calendar calendar = m->clock.calendar;
    return calendar_event_time(calendar, calendar_date(calendar, ms));
}

/* Trimming recurs under steady traffic, so it reads little more than it
 * deletes, and leaves the rest of a round to the other lanes. */
static void narrow_to_excess(const struct machine *m, const struct lane *lane,
                             uint64_t excess, struct lane_range *range)
{
    if (letter_flood_of(m, lane).lead_bytes > 0) {
        return; /* it must also read the letters that it spares */
    }
    uint64_t count = excess / (lane->bytes / lane->count + 1) + TRIM_PROBE;
    if (lane->kind == LANE_NAMED) {
        count += lane_span(lane) - lane->count; /* deleted and replayed ones */
        uint64_t bytes =
            max_u64(excess + count * LANE_RECORD_BYTES, TRIM_READ_MIN);
        range->max_bytes = min_u64(range->max_bytes, bytes);
    }
    /* Letters may be smaller than their mean, if the last round fell short. */
    if (lane->kind != LANE_NAMED || !lane->trimming) {
        range->span = (uint32_t)min_u64(range->span, count);
    }
}

/* False if the lane needs nothing now. */
static bool plan_lane(struct machine *m, struct lane *lane, uint64_t now_ms,
                      struct lane_range *range)
{
    *range = (struct lane_range){.lane = (uint32_t)lane->row.key,
                                 .from = lane->front,
                                 .span = lane_span(lane),
                                 .max_bytes = LANE_READ_BYTES,
                                 .purpose = REFILL_TRIM};
    /* Requests and refills take turns, so that neither holds up the other. */
    bool request_first = lane->request_count > 0 && !lane->searched;
    lane->searched = false;
    if (!request_first && plan_refill(m, lane, now_ms, range)) {
        return true;
    }
    if (lane->request_count > 0) {
        /* Letters that wait for their replay must not be trimmed meanwhile. */
        if (lane->kind == LANE_NAMED && moves_wait(m, lane)) {
            return false;
        }
        lane->searched = true;
        plan_request(lane, range);
        return true;
    }
    if (letters_are_bounded_by_login(m, lane) &&
        letter_shares_plan(m, lane, range)) {
        return true;
    }
    uint64_t excess = excess_bytes(m, lane);
    if (excess > 0) {
        narrow_to_excess(m, lane, excess, range);
    }
    if (lane->kind == LANE_ORPHAN || excess > 0) {
        return true;
    }
    if (!lane->trimming) {
        range->span = (uint32_t)min_u64(range->span, TRIM_PROBE);
        range->max_bytes = 1;
    }
    return lane->trim_due && lane->timed > 0;
}

/* Whether its records could add to fan-outs that take too much memory. On a
 * full disk no fan-out ends, and a group must go on to free space. */
static bool waits_for_fanouts(const struct machine *m, const struct lane *lane)
{
    if (lane_is_of_group(lane)) {
        return backlog_holds_group(m, groups_get(m->groups, lane->owner)) &&
               !backlog_disk_is_full(m);
    }
    return lane->request_count > 0 && lane->requests[0].replay &&
           backlog_fanouts_are_full(m, FANOUT_OF_DELAYED);
}

static bool backs_off(const struct machine *m, enum command_type type,
                      uint64_t now_ms)
{
    return now_ms < stall_resume_ms(m, (struct stall_key){STALL_COMMAND, type});
}

/* True if the lane is stalled, and its timer will wake it. */
static bool postpone(const struct machine *m, struct lane *lane,
                     uint64_t now_ms)
{
    uint64_t resume_ms =
        stall_resume_ms(m, (struct stall_key){STALL_LANE, lane->row.key});
    if (now_ms < resume_ms) {
        lane_trim_at(lane, resume_ms);
    }
    return now_ms < resume_ms;
}

void backlog_set_busy(struct machine *m, bool busy)
{
    m->nodes_are_busy = busy;
}

static struct lane_read *plan_lanes(struct machine *m, uint64_t now_ms)
{
    struct lane_read *read = NULL;
    uint32_t records = 0;
    size_t looks = 0;
    letters_review_space(m, now_ms);
    streams_review_space(m);
    /* A look may wake further lanes, which join the end of the list. */
    struct list *awake = lanes_awake(m->lanes, now_ms);
    for (struct list *it = awake->next; it != awake; it = it->next) {
        struct lane *lane = container_of(it, struct lane, work);
        struct lane_range range;
        if (records == ROUND_RECORDS || ++looks > ROUND_LOOKS ||
            (read != NULL && read->count == ROUND_LANES)) {
            break;
        }
        /* A discarded lane wakes as an orphan. */
        if (lane_discarded_by(lane) != NULL || postpone(m, lane, now_ms)) {
            it = it->prev;
            list_remove(&lane->work);
            continue;
        }
        if (waits_for_fanouts(m, lane)) {
            continue;
        }
        bool stays_awake =
            lane_is_of_group(lane) && backlog_side_notice(m, lane, now_ms);
        if (!plan_lane(m, lane, now_ms, &range)) {
            bool waits = waits_to_move(m, lane);
            /* Such lanes can be so many that they would use up the looks. */
            if (waits && (lane->kind == LANE_SIDE || looks > ROUND_LOOKS / 2)) {
                lane_trim_at(lane, now_ms + SIDE_WAIT_MS);
                waits = false;
            }
            if (!stays_awake && !waits) {
                it = it->prev;
                list_remove(&lane->work);
            }
            continue;
        }
        range.span = (uint32_t)min_u64(range.span, ROUND_RECORDS - records);
        records += range.span;
        read = read != NULL ? read : lane_read_begin(m->lanes);
        lane_read_add(read, &range);
        uint64_t room =
            min_u64(ROUND_RECORDS - records, ROUND_LANES - read->count);
        records += plan_more_letters(lane, range, (uint32_t)room, read);
    }
    /* An empty read brings the caller back, for the other lanes or a sweep. */
    if (read == NULL && (looks > ROUND_LOOKS || side_lanes_can_sweep(m))) {
        read = lane_read_begin(m->lanes);
    }
    return read;
}

struct lane_read *backlog_plan(struct machine *m, uint64_t now_ms)
{
    struct lane_read *read = NULL;
    if (backs_off(m, COMMAND_REFILL, now_ms)) {
        return NULL;
    }
    if (stream_copy_takes_round(m)) {
        stream_copy_plan(m, now_ms, true, &read);
    }
    if (read == NULL) {
        read = plan_lanes(m, now_ms);
        stream_copy_plan(m, now_ms, read != NULL, &read);
    }
    return read;
}

/* ---- building REFILL */

struct shelf_use {
    struct shelf_receipt receipt;
    struct bytes value; /* empty unless a record needs the message */
};

struct building {
    struct machine *m;
    struct buf runs;
    struct machine_judge *judge;
    struct buf wanted, allowed; /* see struct letter_answers */
    struct buf copies;
    struct u64map shelves; /* struct shelf_use by id */
    size_t bytes;          /* of the command so far */

    /* The current run. */
    struct lane *lane;
    uint64_t now_ms;
    struct refill_run run;
    size_t run_offset; /* in `runs` */
    bool with_values;
    uint64_t bytes_left;   /* of messages; one may exceed it */
    uint64_t evicted;      /* REFILL_TRIM: see stream_lane_evicted_bytes() */
    bool evicts;           /* REFILL_TRIM: the run is sent as REFILL_EVICT */
    uint64_t cutoff_ms;    /* REFILL_TRIM: a record with this time goes too */
    bool only_left_behind; /* REFILL_TRIM: see struct letter_ageing */
    bool met_live;         /* REFILL_TRIM: it stopped at a record that stays */
    bool rotates;          /* REFILL_TRIM: live records move to the end */
    bool only_cancelled;   /* REFILL_HEAD: it was planned as REFILL_CANCELLED */
    uint64_t live_ms;      /* the time of that record */
    struct letter_flood flood;
};

static bool is_too_old(const struct building *b, const struct lane_item *item)
{
    return item->record.time_ms != 0 && item->record.time_ms <= b->cutoff_ms &&
           (!b->only_left_behind || letter_is_left_behind(&item->record));
}

static bool is_trimmed(const struct building *b, const struct lane_item *item)
{
    return b->bytes_left > 0 || is_too_old(b, item);
}

/* Evicted records get a run of their own, so that apply can count them. False
 * if this record belongs to the next run. */
static bool joins_trim(struct building *b, const struct lane_item *item)
{
    bool is_evicted = b->bytes_left <= b->evicted && !is_too_old(b, item);
    b->evicts = b->run.count == 0 ? is_evicted : b->evicts;
    return b->evicts == is_evicted;
}

static void use_shelf(struct building *b, const struct lane_item *item,
                      struct shelf_use *use)
{
    struct bytes value = item->shelf_value;
    if (use == NULL) {
        use = mem_zalloc(1, sizeof *use);
        use->receipt = (struct shelf_receipt){
            .id = item->record.shelf,
            .refs = item->shelf_refs,
            .length = (uint32_t)value.len,
            .tag_bytes = lane_tag_bytes(&item->record.message),
            .crc = hash_crc32c(0, value.p, value.len)};
        (void)u64map_put(&b->shelves, use->receipt.id, use);
    }
    if (b->with_values) {
        use->value = value;
    }
}

/* Does the run stop at this job, because it is not due? */
static bool is_not_due(struct building *b, const struct lane_item *item)
{
    struct lane *lane = b->lane;
    struct lane_job job;
    if (b->run.action != REFILL_HEAD || lane->kind != LANE_SIDE ||
        !lane_job_decode(&job, lane, item->record.note)) {
        return false;
    }
    lane->side->front_due_ms = job.due_ms;
    lane->side->draining =
        side_lane_is_due(lane, job.due_ms, b->now_ms + SIDE_LOOKAHEAD_MS);
    return !lane->side->draining;
}

/* Does the run stop at this job, because its set is not cancelled? */
static bool ends_cancelled(struct building *b, const struct lane_item *item)
{
    if (b->run.action != REFILL_HEAD || b->lane->kind != LANE_GROUP) {
        return false;
    }
    uint64_t id = item->receipt.marks.set;
    const struct job_set *set = id != 0 ? job_sets_get(&b->m->sets, id) : NULL;
    b->lane->cancels = set != NULL && set->is_cancelled;
    return b->only_cancelled && !b->lane->cancels;
}

/* False if this round may ask for no more authorizations. */
static bool prepare_replay(struct building *b, const struct lane_item *item)
{
    struct letter letter;
    if (letter_decode(&letter, b->run.lane, item) &&
        letter.publisher.client_id.len > 0 &&
        refused_letter_obstacle(&letter) == TICKET_CAUSES &&
        !refused_letter_is_too_large(b->m, &letter)) {
        const struct machine_late late = {
            .id = item->record.id,
            .client_id = letter.publisher.client_id,
            .username = letter.publisher.username,
            .peer = letter.publisher.peer,
            .listener = letter.publisher.listener,
            .was_denied = letter.reason == LETTER_NOT_AUTHORIZED,
            .external_login = letter.publisher.external_login,
            .message = letter.message};
        bool allowed = false;
        if (!machine_judge_ask(b->judge, &late, &allowed)) {
            return false;
        }
        if (allowed) {
            buf_add_uvarint(&b->allowed, late.id);
        }
    }
    machine_note_wanted(b->m, item->record.id, item->record.message.topic,
                        &b->wanted);
    return true;
}

static bool add_record(void *ctx, const struct lane_item *item)
{
    struct building *b = ctx;
    if (b->run.action == REFILL_TRIM && !is_trimmed(b, item)) {
        b->met_live = true;
        b->live_ms = item->record.time_ms;
        return false;
    }
    if (b->run.action == REFILL_TRIM ? !joins_trim(b, item)
                                     : b->bytes_left == 0) {
        return false;
    }
    if (is_not_due(b, item) || ends_cancelled(b, item)) {
        return false;
    }
    if (b->run.action == REFILL_SEARCH &&
        !refill_is_sought(b->lane, &item->record, &b->lane->requests[0])) {
        return true;
    }
    if (b->run.action == REFILL_PRUNE &&
        !letter_shares_prunes(b->m, item->receipt.position)) {
        return true;
    }
    struct shelf_use *use = u64map_get(&b->shelves, item->record.shelf);
    bool moves = b->run.action == REFILL_TRIM &&
                 item->record.time_ms > b->cutoff_ms &&
                 (b->rotates || letter_flood_spares(&b->flood, item));
    struct bytes value =
        b->with_values || moves ? item->value : (struct bytes){0};
    size_t bytes = value.len + sizeof item->receipt;
    if (b->with_values && (use == NULL || use->value.len == 0)) {
        bytes += item->shelf_value.len;
    }
    /* A large message travels alone, so that the entry fits into the log. */
    if (b->bytes > 0 && b->bytes + bytes > moves_round_bytes(b->m)) {
        return false;
    }
    if (b->run.action == REFILL_REQUEST && b->with_values &&
        !prepare_replay(b, item)) {
        return false;
    }
    if (b->with_values && held_key_is_incoming(b->lane->topic_key) &&
        machine_route_is_subscribed(b->m, item->record.message.topic)) {
        buf_add_uvarint(&b->wanted, item->record.id);
    }
    if (item->record.shelf != 0) {
        use_shelf(b, item, use);
    }
    refill_put_record(&b->runs, &item->receipt, value);
    b->bytes += bytes;
    b->bytes_left -= moves ? 0 : min_u64(b->bytes_left, item->receipt.size);
    b->run.count++;
    return true;
}

static void begin_run(struct building *b, const struct machine *m,
                      struct lane *lane, const struct lane_range *range,
                      uint64_t now_ms)
{
    b->lane = lane;
    b->now_ms = now_ms;
    b->rotates = range->purpose == REFILL_ROTATE;
    b->run = (struct refill_run){
        .lane = range->lane,
        .action = b->rotates ? REFILL_TRIM : (enum refill_action)range->purpose,
        .from = range->from};
    b->only_cancelled = range->purpose == REFILL_CANCELLED;
    b->run.action = b->only_cancelled ? REFILL_HEAD : b->run.action;
    b->run_offset = b->runs.len;
    refill_put_run(&b->runs, &b->run);
    b->met_live = false;
    b->evicts = false;
    b->evicted =
        lane->kind == LANE_STREAM ? stream_lane_evicted_bytes(m, lane) : 0;
    b->flood = letter_flood_of(m, lane);
    b->with_values = true;
    b->bytes_left = range->max_bytes;
    if (lane->kind == LANE_ORPHAN) {
        b->run.action = REFILL_TRIM;
        b->with_values = false;
        b->bytes_left = UINT64_MAX;
    } else if (b->run.action == REFILL_TRIM) {
        b->with_values = false;
        b->bytes_left = b->rotates ? UINT64_MAX : excess_bytes(m, lane);
        b->cutoff_ms = cutoff_ms(m, lane, now_ms);
        b->only_left_behind = lane->kind == LANE_NAMED &&
                              letters_ageing(m, lane).only_left_behind;
    } else if (b->run.action == REFILL_PRUNE) {
        b->with_values = false;
        b->bytes_left = UINT64_MAX;
    } else if (b->run.action == REFILL_REQUEST) {
        b->with_values = lane->requests[0].replay;
        b->bytes_left = UINT64_MAX;
    } else if (b->run.action == REFILL_SEARCH) {
        b->bytes_left = 1; /* it ends after the job */
    }
}

/* Writes the run's header again, now with its size, or drops the run. */
static void complete_run(struct building *b, bool keep)
{
    size_t end = b->runs.len;
    b->runs.len = b->run_offset;
    if (keep) {
        struct refill_run run = b->run;
        run.action = b->evicts ? REFILL_EVICT : run.action;
        refill_put_run(&b->runs, &run);
        b->runs.len = end;
    }
}

/* Decides when the lane is looked at again. */
static void end_run(const struct building *b, struct lane *lane,
                    uint64_t now_ms)
{
    if (b->run.action == REFILL_TRIM) {
        lane->trimming = !b->met_live && b->run.span > 0;
    }
    if (b->met_live) {
        uint64_t wait = b->live_ms <= b->cutoff_ms ? TRIM_MAX_MS
                                                   : b->live_ms - b->cutoff_ms;
        wait = wait < TRIM_MIN_MS ? TRIM_MIN_MS : min_u64(wait, TRIM_MAX_MS);
        lane->trim_due = false;
        lane_trim_at(lane, now_ms + wait);
    }
    if (b->run.span > 0) {
        list_remove(&lane->work); /* the other lanes come first next time */
        lane_wake(lane);
    }
}

static void encode_refill(const struct building *b, uint64_t epoch,
                          struct buf *out)
{
    struct buf shelves = {0};
    size_t cursor = 0;
    uint64_t id = 0;
    struct shelf_use *use = NULL;
    while ((use = u64map_next(&b->shelves, &cursor, &id)) != NULL) {
        refill_put_shelf(&shelves, &use->receipt, use->value);
        mem_free(use);
    }
    const struct command c = {.type = COMMAND_REFILL,
                              .refill = {.epoch = epoch,
                                         .shelves = buf_bytes(&shelves),
                                         .runs = buf_bytes(&b->runs),
                                         .wanted = buf_bytes(&b->wanted),
                                         .allowed = buf_bytes(&b->allowed),
                                         .copies = buf_bytes(&b->copies)}};
    if (b->runs.len > 0 || b->copies.len > 0 || side_lanes_can_sweep(b->m)) {
        command_encode(out, &c);
    }
    buf_close(&shelves);
}

int backlog_propose(struct machine *m, const struct lane_read *read,
                    uint64_t now_ms, struct machine_judge *judge,
                    struct buf *out)
{
    if (read->status != 0 || read->epoch != lanes_epoch(m->lanes)) {
        return read->status;
    }
    struct building b = {.m = m, .judge = judge};
    const struct lane *cut = NULL; /* its later requests must wait too */
    int rc = 0;
    for (size_t i = 0; i < read->count && rc == 0; i++) {
        const struct lane_range *range = &read->ranges[i];
        struct lane *lane = lanes_get(m->lanes, range->lane);
        if (range->purpose == REFILL_COPY || lane == cut ||
            (lane->kind == LANE_ORPHAN && range->from != lane->front)) {
            continue;
        }
        if (range->purpose == REFILL_INDEX) {
            rc = letter_shares_index(m, read, range);
            continue;
        }
        begin_run(&b, m, lane, range, now_ms);
        rc = lane_read_walk(read, range, add_record, &b, &b.run.span);
        complete_run(&b, b.run.span > 0 || range->span == 0);
        if (range->purpose == REFILL_REQUEST && b.run.span < range->span) {
            cut = lane;
        }
        stream_copy_mark(m, read, range, b.run.count, &b.copies);
        end_run(&b, lane, now_ms);
    }
    rc = rc != 0 ? rc : stream_copy_propose(m, read, b.bytes, &b.copies);
    if (rc != 0) {
        buf_clear(&b.runs);
        buf_clear(&b.copies);
    }
    encode_refill(&b, read->epoch, out);
    u64map_close(&b.shelves);
    buf_close(&b.runs);
    buf_close(&b.wanted);
    buf_close(&b.allowed);
    buf_close(&b.copies);
    return rc;
}

/* ---- building SHELVE */

/* Each item is a session id, or 0 and a group's name. */
static size_t list_sessions(struct machine *m, struct buf *queues)
{
    size_t entries = 0;
    size_t looks = 0;
    LIST_FOREACH_SAFE (it, &m->idle_queues) {
        struct durable *d = container_of(it, struct durable, queue.idle);
        if (entries >= SHELVE_QUEUES || ++looks > ROUND_LOOKS) {
            break;
        }
        if (queue_shelvable(d->session) == NULL) {
            list_remove(it);
            continue;
        }
        buf_add_uvarint(queues, d->session->row.key);
        entries += d->queue.waiting;
    }
    return entries;
}

static void list_groups(struct machine *m, struct buf *queues)
{
    size_t cursor = 0;
    size_t entries = 0;
    struct buf name = {0};
    const struct group *g = NULL;
    while (entries < SHELVE_QUEUES &&
           (g = groups_next(m->groups, &cursor)) != NULL) {
        if (backlog_group_shelvable(m, g) != NULL) {
            buf_clear(&name);
            groups_full(&name, g);
            buf_add_uvarint(queues, 0);
            buf_add_blob(queues, buf_bytes(&name));
            entries += g->waiting.count;
        }
    }
    buf_close(&name);
}

void backlog_propose_shelve(struct machine *m, uint64_t now_ms, struct buf *out)
{
    if (!backs_off(m, COMMAND_SET_ASIDE, now_ms) &&
        !backs_off(m, COMMAND_SHELVE_BLOCKED, now_ms) &&
        backlog_side_propose(m, now_ms, out)) {
        return;
    }
    if (backs_off(m, COMMAND_SHELVE, now_ms) || !backlog_wants_shelving(m) ||
        backlog_disk_is_full(m)) {
        return;
    }
    struct buf queues = {0};
    if (list_sessions(m, &queues) == 0 && now_ms >= m->group_scan_ms) {
        list_groups(m, &queues);
        m->group_scan_ms = queues.len > 0 ? 0 : now_ms + GROUP_SCAN_MS;
    }
    if (queues.len > 0) {
        const struct command c = {.type = COMMAND_SHELVE,
                                  .shelve = {.queues = buf_bytes(&queues)}};
        command_encode(out, &c);
    }
    buf_close(&queues);
}
