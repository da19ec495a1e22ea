#include "broker/state/model/stream_readers.h"

#include "base/counter.h"
#include "base/error.h"
#include "base/planted.h"
#include "base/saturating.h"
#include "broker/mqtt/decimal.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/property.h"
#include "broker/state/ground/groups/stream_job.h"
#include "broker/state/history/history_record.h"
#include "broker/state/model/admission.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/identities.h"
#include "broker/state/model/side_lanes.h"
#include "broker/state/model/streams_private.h"

#include <assert.h>

/* ---- a reader's copy of a message */

static bool is_stream_property(const struct machine *m,
                               const struct property *p)
{
    return p->id == PROPERTY_USER &&
           (bytes_equal_str(p->value, STREAM_PROPERTY_TS) ||
            bytes_equal_str(p->value, STREAM_PROPERTY_SKIPPED) ||
            (machine_level(m) >= STREAM_GAPS_LEVEL &&
             bytes_equal_str(p->value, STREAM_PROPERTY_BOUND)));
}

/* Returns a reference. A group holds no message at QoS 0. */
static struct body *make_copy(struct machine *m,
                              const struct stream_message *message,
                              struct stream_gap skipped)
{
    struct reader r = reader_of(message->message.properties);
    struct property p;
    struct decimal decimal;
    buf_clear(&m->note);
    while (reader_left(&r) > 0 && property_next(&r, &p)) {
        if (!is_stream_property(m, &p)) {
            buf_add(&m->note, p.raw.p, p.raw.len);
        }
    }
    property_put_pair(&m->note, bytes_str(STREAM_PROPERTY_TS),
                      decimal_format(&decimal, message->ts));
    if (skipped.count != 0) {
        property_put_pair(&m->note, bytes_str(STREAM_PROPERTY_SKIPPED),
                          decimal_format(&decimal, skipped.count));
    }
    if (skipped.count != 0 && skipped.bound != BOUND_EXACT) {
        property_put_pair(&m->note, bytes_str(STREAM_PROPERTY_BOUND),
                          bytes_str(count_bound_name(skipped.bound)));
    }
    size_t properties_length = m->note.len;
    struct stream_message rendered = *message;
    stream_message_render(&rendered, &m->note);
    struct message_parts parts = rendered.message;
    parts.properties = bytes_of(m->note.data, properties_length);
    parts.qos = parts.qos > 0 ? parts.qos : 1;
    uint8_t tags[IDENTITY_PUBLISHER_MAX];
    identities_copy(m, &parts, message->id, tags);
    struct message *copy = message_create(&parts);
    struct body *body = body_add(m->bodies, machine_new_id(m), copy);
    message_unref(copy);
    return body;
}

static void add_job(struct machine *m, struct group *g, struct body *body,
                    const struct group_origin *origin)
{
    struct lane *key_lane = side_lane_of_message(g, body->message, origin);
    const struct lane_job job = {.origin = *origin, .id = machine_new_id(m)};
    g->counts.received++;
    if (key_lane != NULL) {
        side_lane_append(m, key_lane, body, &job);
    } else {
        groups_add(m->groups, g, job.id, body, origin);
    }
}

static struct group_position *change_position(struct machine *m,
                                              struct group *g)
{
    rows_touch(m->rows, &g->row);
    return &g->stream.at;
}

static struct stream_gap unreported_gap(const struct group *g)
{
    return (struct stream_gap){g->stream.at.unreported,
                               g->stream.at.unreported_bound};
}

static void set_unreported(struct machine *m, struct group *g,
                           struct stream_gap gap)
{
    struct group_position *at = change_position(m, g);
    at->unreported = gap.count;
    at->unreported_bound = (uint8_t)gap.bound;
}

void stream_reader_add(struct machine *m, struct group *g,
                       const struct stream_message *message)
{
    struct body *body = make_copy(m, message, unreported_gap(g));
    set_unreported(m, g, (struct stream_gap){0});
    add_job(m, g, body, &message->origin);
    body_unref(m->bodies, body);
}

static bool is_own(const struct group *g, const struct stream_message *message)
{
    return g->member_count > 0 &&
           container_of(g->members.next, const struct group_member, link)
                   ->session == message->message.origin;
}

bool stream_reader_omits(const struct group *g,
                         const struct stream_message *message)
{
    struct bytes topics = g->stream.filter.topics;
    return message->ts < g->stream.at.ts ||
           (g->stream.at.no_local && is_own(g, message)) ||
           (topics.len > 0 && !topic_matches(topics, message->message.topic));
}

bool stream_reader_is_open(const struct machine *m, const struct group *g)
{
    /* Its own lane has older jobs, and a key's lane would grow on the disk. */
    return g->lane == NULL && !group_is_abandoned(g) &&
           !backlog_holds_group(m, g) &&
           (g->sides == NULL || admission_may_shelve(m, g));
}

/* ---- appending */

static bool has_room(const struct machine *m, const struct group *g)
{
    struct head_size head = backlog_group_head(m, g);
    struct head_size size = backlog_group_refill_size(m, g);
    return head.count < size.count && head.bytes < size.bytes &&
           stream_reader_is_open(m, g);
}

/* `*shared` is the copy that the readers have in common, once there is one. */
static void offer(struct machine *m, struct group *g,
                  const struct stream_message *message, struct body **shared)
{
    if (stream_reader_omits(g, message)) {
        change_position(m, g)->next++;
        return;
    }
    if (!has_room(m, g)) {
        return;
    }
    change_position(m, g)->next++;
    if (g->stream.at.unreported != 0) {
        stream_reader_add(m, g, message);
    } else {
        *shared = *shared != NULL
                      ? *shared
                      : make_copy(m, message, (struct stream_gap){0});
        add_job(m, g, *shared, &message->origin);
    }
    groups_settle(m->groups, g); /* it is not abandoned, so it stays */
}

static void offer_to_readers(struct machine *m, const struct group *stream,
                             const struct stream_message *message)
{
    const struct ordered *readers = &stream->stream.readers;
    struct body *shared = NULL;
    struct group *g = NULL;
    for (struct ordered_pos at = ordered_first();
         m->stream_budget > 0 && (g = ordered_at(readers, at)) != NULL;
         at = ordered_next(readers, at), m->stream_budget--) {
        if (group_unread(g) == 1 && !g->stream.at.seeking) {
            offer(m, g, message, &shared);
        }
    }
    if (shared != NULL) {
        body_unref(m->bodies, shared);
    }
}

static uint64_t next_ts(const struct machine *m, const struct group *stream)
{
    uint64_t now_us = machine_date(m) * 1000;
    return now_us > stream->stream.at.ts ? now_us : stream->stream.at.ts + 1;
}

/* Sets message->ts. */
static uint64_t append(struct machine *m, struct group *stream,
                       struct stream_message *message)
{
    assert(stream->policy.stream);
    struct lane **slot = &stream->stream.lane;
    if (*slot != NULL && lane_span(*slot) == LANE_COUNT_MAX) {
        return 0;
    }
    struct group_position *at = change_position(m, stream);
    at->ts = next_ts(m, stream);
    at->next++;
    message->ts = at->ts;
    struct lane_record record = stream_message_record(message, &m->note);
    if (machine_level(m) >= CLOCK_LEVEL && m->at.stamp_ms != 0) {
        record.time_ms = m->at.stamp_ms; /* retention counts elapsed time */
    }
    if (*slot == NULL) {
        lane_set_holder(
            lanes_open(m->lanes, LANE_STREAM, stream->row.key, slot),
            stream->charge.holder);
    }
    backlog_append(m, *slot, &record);
    offer_to_readers(m, stream, message);
    return message->ts;
}

uint64_t stream_append(struct machine *m, struct group *stream, uint64_t id,
                       const struct message_parts *message,
                       const struct group_origin *origin)
{
    struct stream_message stored = {
        .id = id, .origin = *origin, .message = *message};
    return append(m, stream, &stored);
}

uint64_t stream_append_history(struct machine *m, struct group **stream,
                               struct bytes record)
{
    if (machine_level(m) < STREAM_LEVEL || m->volatile_apply ||
        backlog_disk_is_full(m)) {
        return 0;
    }
    if (*stream == NULL) {
        *stream = stream_declare(m, bytes_str(STREAM_HISTORY));
    }
    struct stream_message stored = {
        .id = machine_new_id(m),
        .is_history = true,
        .message = {.topic = history_record_topic(record),
                    .payload = record,
                    .qos = 1,
                    .published_ms = m->at.stamp_ms}};
    uint8_t dated[IDENTITY_PUBLISHER_MAX];
    identities_date(m, &stored.message, dated);
    return append(m, *stream, &stored);
}

struct lane *stream_reserve_history(struct machine *m,
                                    const struct group *history,
                                    struct bytes record)
{
    struct group *reserve =
        stream_declare(m, bytes_str(STREAM_HISTORY_RESERVE));
    struct stream_message stored = {
        .id = machine_new_id(m),
        .is_history = true,
        .message = {.topic = history_record_topic(record),
                    .payload = record,
                    .qos = 1,
                    .origin = history->stream.at.next - 1}};
    change_position(m, reserve)->ts = history->stream.at.ts - 1;
    (void)append(m, reserve, &stored);
    return reserve->stream.lane;
}

uint64_t stream_append_step(struct machine *m, struct bytes record,
                            uint64_t after_ts)
{
    if (backlog_disk_is_full(m) || backlog_disks_are_full(m)) {
        return 0;
    }
    const struct lane *lane = lanes_spare(m->lanes);
    struct group *steps =
        lane != NULL ? groups_get(m->groups, lane->owner)
                     : stream_declare(m, bytes_str(STREAM_HISTORY_STEPS));
    struct stream_message stored = {.id = machine_new_id(m),
                                    .is_history = true,
                                    .message = {.payload = record, .qos = 1}};
    change_position(m, steps)->ts = max_u64(steps->stream.at.ts, after_ts);
    uint64_t ts = append(m, steps, &stored);
    lane_set_spare(steps->stream.lane);
    return ts;
}

/* ---- the switch to live delivery */

void stream_reader_catch_up(struct machine *m, struct group *g)
{
    const struct lane *lane = g->stream.source->stream.lane;
    if (lane == NULL || !lane->pinned ||
        group_unread(g) > lane->back - lane->pin) {
        return;
    }
    for (; group_unread(g) > 0 && m->stream_budget > 0 && has_room(m, g);
         m->stream_budget--) {
        uint32_t position = lane->back - (uint32_t)group_unread(g);
        struct lane_record record;
        struct stream_message message;
        if (!lane_record_decode(&record, lane_pinned_value(lane, position)) ||
            !stream_message_decode(&message, &record)) {
            return;
        }
        change_position(m, g)->next++;
        if (!stream_reader_omits(g, &message) && !PLANTED(skip_stream_tail)) {
            stream_reader_add(m, g, &message);
        }
    }
}

bool stream_reader_needs_tail(const struct machine *m, const struct group *g)
{
    return group_unread(g) > 0 && group_unread(g) < LANE_TAIL_COUNT_MAX &&
           has_room(m, g);
}

/* ---- gaps */

/* The reader's next message will tell. */
static void note_gap(struct machine *m, struct group *g, struct stream_gap gap)
{
    struct group_position *at = change_position(m, g);
    at->skipped += gap.count;
    at->unreported += gap.count;
    if (gap.count > 0 && machine_level(m) >= STREAM_GAPS_LEVEL) {
        at->skipped_bound |= (uint8_t)gap.bound;
        at->unreported_bound |= (uint8_t)gap.bound;
    }
}

void stream_reader_skip(struct machine *m, struct group *g,
                        struct stream_gap gap)
{
    if (stream_reader_filters(g)) {
        gap.bound |= BOUND_AT_MOST;
    }
    note_gap(m, g, gap);
    g->counts.dropped[GROUP_DROP_FULL] += gap.count;
    machine_group_dropped(m, g, COUNTER_DELIVERY_DROPPED_OVERTAKEN, gap.count);
}

static void note_missed(struct machine *m, struct group *g, uint64_t ts)
{
    struct group_position *at = change_position(m, g);
    if (at->missed++ == 0) {
        at->first_missed_ts = ts;
    }
    at->last_missed_ts = ts > at->last_missed_ts ? ts : at->last_missed_ts;
    note_gap(m, g, (struct stream_gap){.count = 1});
}

void stream_missed(struct machine *m, const struct group *stream,
                   const struct message_parts *message)
{
    const struct stream_message missed = {.ts = UINT64_MAX,
                                          .message = *message};
    const struct ordered *readers = &stream->stream.readers;
    struct group *g = NULL;
    for (struct ordered_pos at = ordered_first();
         machine_level(m) >= STREAM_GAPS_LEVEL &&
         (g = ordered_at(readers, at)) != NULL;
         at = ordered_next(readers, at)) {
        if (!stream_reader_omits(g, &missed)) {
            note_missed(m, g, next_ts(m, stream));
        }
    }
}

/* ---- positions */

static void remove_lanes(struct group *g)
{
    side_lanes_discard(g);
    if (g->lane != NULL) {
        lane_orphan(g->lane);
    }
}

/* The head's size bounds the work. */
static void remove_waiting(struct machine *m, struct group *g)
{
    struct group_entry *e = NULL;
    remove_lanes(g);
    while ((e = ordered_last(&g->waiting)) != NULL ||
           (e = ordered_last(&g->deferred)) != NULL) {
        groups_remove(m->groups, e);
    }
}

/* Returns how many messages from `offset` on the stream has deleted. */
static struct stream_gap place(struct machine *m, struct group *g,
                               struct group *stream, uint64_t offset)
{
    struct stream_info s = {0};
    groups_reader_connect(g, stream);
    if (stream != NULL) {
        stream_describe(stream, &s);
    }
    bool at_end = offset == STREAM_LATEST || offset > s.last_ts;
    struct group_position *at = change_position(m, g);
    at->next = at_end ? s.next : s.first;
    at->ts = offset;
    at->serial = machine_new_id(m);
    set_unreported(m, g, (struct stream_gap){0});
    at->seeking = offset > STREAM_EARLIEST && at->next < s.next;
    return stream_gap_since(m, &s, offset);
}

void stream_reader_seek(struct machine *m, struct group *g, uint64_t offset)
{
    if (g->stream.reads) {
        remove_waiting(m, g);
    } else if (!groups_reader_begin(m->groups, g)) {
        return;
    }
    struct group *stream = stream_declare(m, g->stream.filter.name);
    stream_reader_skip(m, g, place(m, g, stream, offset));
}

struct sifting {
    uint64_t offset;
    bool keeps_all;       /* from `offset` on, even if the stream has them */
    uint64_t last_copies; /* that were kept */
    uint64_t carried;     /* gaps after `offset` that the kept jobs report */
    struct stream_gap unreported; /* with those of the removed jobs */
    /* The jobs from deleted streams of the same name. */
    struct stream_end end;
    uint64_t earlier, earlier_kept;
    bool has_start; /* one that is not in a back-off is at or before `offset` */
    bool has_end;
};

static void sift(struct machine *m, const struct ordered *jobs,
                 struct sifting *s)
{
    for (size_t i = jobs->count; i > 0; i--) {
        struct group_entry *e = ordered_nth(jobs, i - 1);
        bool is_last = stream_job_is_last_copy(e);
        uint64_t ts = stream_job_number(e, STREAM_PROPERTY_TS);
        uint64_t skipped =
            ts > s->offset ? stream_job_number(e, STREAM_PROPERTY_SKIPPED) : 0;
        if (is_last && ts <= s->end.ts) {
            s->earlier++;
            s->earlier_kept += ts >= s->offset;
            s->has_start |= ts <= s->offset && jobs == &e->group->waiting;
            s->has_end |= ts == s->end.ts;
        }
        if ((is_last || s->keeps_all) && ts >= s->offset) {
            s->last_copies += is_last;
            s->carried += skipped;
        } else {
            s->unreported.count += skipped;
            groups_remove(m->groups, e);
        }
    }
}

/* What the reader lacks of the deleted streams, from the offset on. */
static struct stream_gap earlier_gap(const struct sifting *s)
{
    if (s->offset > s->end.ts ||
        (s->has_end && (s->has_start || s->earlier == s->end.count))) {
        return (struct stream_gap){0};
    }
    return s->has_end ? STREAM_GAP_UNKNOWN
                      : (struct stream_gap){1, BOUND_AT_LEAST};
}

/* The deleted messages from the offset on of which the reader has no copy. */
static struct stream_gap deleted_gap(const struct group *g,
                                     const struct stream_info *stream,
                                     const struct sifting *s)
{
    struct stream_gap gap = stream_trimmed_since(stream, s->offset);
    gap.count = saturating_sub(gap.count, s->last_copies - s->earlier_kept);
    if (gap.count == 0 && gap.bound != BOUND_EXACT) {
        gap = STREAM_GAP_UNKNOWN;
    }
    struct stream_gap earlier = earlier_gap(s);
    gap.count += earlier.count;
    gap.bound |= earlier.bound;
    if (gap.count > 0 &&
        (s->keeps_all || group_inflight(g) > 0 || stream_reader_filters(g))) {
        gap.bound |=
            BOUND_AT_MOST; /* it may have more of them, or want fewer */
    }
    return gap;
}

/* Replaces the pending report with the gap from the offset on. The operator's
 * counters include the pending one already. */
static void report_gap(struct machine *m, struct group *g,
                       struct stream_gap deleted, const struct sifting *s)
{
    struct stream_gap gap = stream_missed_since(&g->stream.at, s->offset);
    gap.count = saturating_sub(gap.count + deleted.count, s->carried);
    gap.bound |= deleted.bound;
    if ((gap.bound & BOUND_AT_LEAST) != 0 && s->unreported.count > gap.count) {
        gap.count = s->unreported.count;
        /* Unless a kept job precedes it, a part may be before the offset. */
        gap.bound |= s->last_copies > 0 ? s->unreported.bound : BOUND_AT_MOST;
    }
    uint64_t added = saturating_sub(gap.count, s->unreported.count);
    deleted.count = added < deleted.count ? added : deleted.count;
    stream_reader_skip(m, g, deleted);
    set_unreported(m, g, gap.count > 0 ? gap : (struct stream_gap){0});
}

void stream_reader_move(struct machine *m, struct group *g, uint64_t offset)
{
    if (machine_level(m) < STREAM_GAPS_LEVEL || offset == STREAM_LATEST) {
        stream_reader_seek(m, g, offset);
        return;
    }
    struct stream_info stream;
    stream_describe(g->stream.source, &stream);
    struct sifting s = {.offset = offset,
                        .unreported = unreported_gap(g),
                        .end = stream_earlier_end(m, stream.name)};
    struct stream_gap gap = place(m, g, g->stream.source, offset);
    /* Apply cannot read the jobs on disk. If they may be last copies they stay,
     * and so do those in memory, which keeps each key in order. */
    bool has_outlived =
        stream.first > 0 || g->row.key < g->stream.source->row.key;
    s.keeps_all = group_next_lane(g, NULL) != NULL &&
                  (offset == STREAM_EARLIEST
                       ? has_outlived
                       : gap.count > 0 || stream_lacks_marks(&stream));
    if (!s.keeps_all) {
        remove_lanes(g);
    }
    sift(m, &g->waiting, &s);
    sift(m, &g->deferred, &s);
    if (s.unreported.count > 0) {
        s.unreported.bound |= g->stream.at.skipped_bound;
    }
    if (offset == STREAM_EARLIEST) {
        set_unreported(m, g, s.unreported);
    } else {
        report_gap(m, g, deleted_gap(g, &stream, &s), &s);
    }
}

void stream_reader_adopt(struct machine *m, struct group *g)
{
    struct stream_filter wanted;
    bool has_position = g->stream.reads && !group_is_abandoned(g);
    if (machine_level(m) >= STREAM_LEVEL && !has_position &&
        !stream_reserves_group(m, g->name) &&
        stream_filter_parse(&wanted, g->filter)) {
        stream_reader_seek(m, g, wanted.offset);
    }
}

void stream_trimmed(struct machine *m, struct group *stream)
{
    struct stream_info s;
    struct group *g = NULL;
    const struct ordered *readers = &stream->stream.readers;
    stream_describe(stream, &s);
    for (struct ordered_pos pos = ordered_first();
         (g = ordered_at(readers, pos)) != NULL;
         pos = ordered_next(readers, pos)) {
        if (g->stream.at.next >= s.first) {
            continue;
        }
        struct group_position *at = change_position(m, g);
        uint64_t passed = group_is_abandoned(g) ? 0 : s.first - at->next;
        uint64_t wanted =
            at->seeking ? stream_deleted_since(&s, at->ts) : passed;
        at->next = s.first;
        struct stream_gap gap = {.count = wanted < passed ? wanted : passed};
        if (at->seeking) {
            gap.bound = stream_gap_since(m, &s, at->ts).bound;
        }
        stream_reader_skip(m, g, gap);
    }
}

void stream_link_readers(struct machine *m, struct group *stream)
{
    struct stream_info s;
    const struct ordered *readers = groups_readers(m->groups);
    stream_describe(stream, &s);
    for (size_t i = 0; i < readers->count; i++) {
        struct group *g = ordered_nth(readers, i);
        if (g->stream.source == NULL &&
            bytes_equal(g->stream.filter.name, s.name)) {
            struct stream_gap unreported = unreported_gap(g);
            (void)place(m, g, stream, STREAM_LATEST);
            if (machine_level(m) >= STREAM_GAPS_LEVEL) {
                set_unreported(m, g, unreported);
            }
        }
    }
}

void streams_repaired(struct machine *m)
{
    const struct ordered *readers = groups_readers(m->groups);
    for (size_t i = 0; i < readers->count; i++) {
        const struct group *g = ordered_nth(readers, i);
        if (g->stream.source != NULL) {
            stream_trimmed(m, g->stream.source);
        }
    }
}

int streams_link(struct machine *m)
{
    const struct ordered *readers = groups_readers(m->groups);
    for (size_t i = 0; i < readers->count; i++) {
        struct group *g = ordered_nth(readers, i);
        struct group *stream = stream_group(m, g->stream.filter.name);
        if (stream == NULL) {
            continue;
        }
        struct stream_info s;
        stream_describe(stream, &s);
        if (m->lacks_rows && g->stream.at.next < s.first) {
            struct group_position *at = change_position(m, g);
            at->skipped += s.first - at->next;
            at->unreported += s.first - at->next;
            at->next = s.first;
            at->seeking = at->seeking && at->next < s.next;
        }
        if (g->stream.at.next < s.first || g->stream.at.next > s.next) {
            return ERR_CORRUPT;
        }
        groups_reader_connect(g, stream);
    }
    return 0;
}
