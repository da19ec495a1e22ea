#include "broker/state/model/history.h"

#include "base/counter.h"
#include "base/mem.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/property.h"
#include "broker/mqtt/step_tag.h"
#include "broker/mqtt/timer_tag.h"
#include "broker/mqtt/topic.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/stream_readers.h"
#include "broker/state/model/streams_private.h"
#include "broker/state/quota/history_budget.h"
#include "broker/state/quota/refusals.h"

#define PENDING_KEEP_BYTES (1U << 20)
#define FLOOD_RECENT_MS    60000U

struct pending_header {
    size_t length; /* of the encoded record, which follows */
    struct history_keys keys;
    uint32_t slot; /* of its tenant, in the budget */
    bool of_step;
};

struct history_recorder {
    uint64_t stream; /* the id of its group; saves a lookup by name */
    bool recording;
    struct buf pending; /* for each record: a header, and its encoding */
    struct buf group;   /* scratch */
    struct buf step_tag;
    struct history_index index, reserve_index, steps_index;
    struct history_budget budget;
    char flooder[QUOTA_LABEL_SIZE];
    uint64_t flooded_ms;
};

struct history_recorder *history_recorder_create(void)
{
    return mem_zalloc(1, sizeof(struct history_recorder));
}

void history_recorder_destroy(struct history_recorder *history)
{
    buf_close(&history->pending);
    buf_close(&history->group);
    buf_close(&history->step_tag);
    history_index_close(&history->steps_index);
    history_index_close(&history->index);
    history_index_close(&history->reserve_index);
    mem_free(history);
}

/* ---- noting */

struct history_budget *history_budget_of(const struct machine *m)
{
    return &m->history->budget;
}

const char *history_flooder(const struct machine *m, uint64_t now_ms)
{
    uint64_t at_ms = m->history->flooded_ms;
    return at_ms != 0 && now_ms < at_ms + FLOOD_RECENT_MS ? m->history->flooder
                                                          : NULL;
}

static uint32_t slot_of(struct machine *m, struct holder_id tenant)
{
    struct history_recorder *history = m->history;
    uint32_t slot = history_budget_slot(tenant.name);
    if (quota_is_shared(m->quotas) && history->flooded_ms != m->at.stamp_ms &&
        history->budget.written_bytes[slot] > stream_history_max_bytes(m)) {
        history->flooded_ms = m->at.stamp_ms;
        (void)quota_label(tenant, history->flooder);
    }
    return slot;
}

static void note(struct machine *m, struct history_record *record,
                 struct holder_id tenant)
{
    struct buf *out = &m->history->pending;
    struct pending_header header = {
        .slot = record->of_step ? 0 : slot_of(m, tenant),
        .of_step = record->of_step};
    size_t start = out->len;
    record->ended_ms = m->at.stamp_ms;
    record->skew_ms = m->clock.calendar.skew_ms;
    buf_add(out, &header, sizeof header);
    history_record_encode(out, record);
    header.length = out->len - start - sizeof header;
    history_keys_of(&header.keys, record);
    memcpy(out->data + start, &header, sizeof header);
}

struct bytes history_tag(const struct machine *m, uint8_t *out,
                         const struct delayed_view *timer)
{
    return machine_level(m) >= HISTORY_LEVEL
               ? timer_tag_encode(out, delayed_short_name(timer->name),
                                  timer->id)
               : (struct bytes){0};
}

struct bytes history_step_tag(struct machine *m,
                              const struct delayed_view *timer)
{
    if (machine_level(m) < STEP_HISTORY_LEVEL || m->limits.no_delayed_history) {
        return (struct bytes){0};
    }
    step_tag_encode(&m->history->step_tag,
                    &(struct step_tag){.id = timer->id,
                                       .name = delayed_short_name(timer->name),
                                       .owner = delayed_owner_of(timer).name});
    return buf_bytes(&m->history->step_tag);
}

void history_note_name(struct machine *m, const struct message_parts *message,
                       struct delayed_owner login,
                       struct history_record *record)
{
    if (!m->history->recording || m->limits.no_delayed_history) {
        return;
    }
    record->of_timer = true;
    record->topic = message->topic;
    history_record_set_properties(record, message->properties);
    note(m, record, m->quotas->tenant_of(m, delayed_owner_id(login)));
}

void history_note_timer(struct machine *m, const struct delayed_view *timer,
                        struct history_record record)
{
    if (timer->name.len == 0) {
        return;
    }
    const struct delayed_owner owner = delayed_owner_of(timer);
    record.timer_id = timer->id;
    record.name = delayed_short_name(timer->name);
    record.owner = owner.name;
    record.published_ms = timer->message.published_ms;
    record.due_ms = timer->due_ms;
    history_note_name(m, &timer->message, owner, &record);
}

static bool names_history(struct bytes filter)
{
    struct stream_filter stream;
    return stream_filter_parse(&stream, filter) &&
           bytes_equal_str(stream.name, STREAM_HISTORY);
}

/* Every record that a reader of the history gets would cause another. */
static bool reads_history(const struct group *g)
{
    return names_history(g->filter);
}

/* So would a record that such a reader has published as a dead letter. A client
 * cannot hide its message by setting the property, because it has an origin. */
static bool is_dead_record(const struct message *msg)
{
    struct reader r = reader_of(message_properties(msg));
    struct property p;
    struct topic_filter group;
    while (msg->origin == 0 && reader_left(&r) > 0 && property_next(&r, &p)) {
        if (p.id == PROPERTY_USER && bytes_equal_str(p.value, LETTER_GROUP)) {
            return topic_filter_parse(&group, p.pair) == 0 &&
                   names_history(group.filter);
        }
    }
    return false;
}

/* Each replay of a stream would repeat the end of a timer's job. */
static bool records_timers(const struct machine *m, const struct group *g)
{
    return !m->limits.no_delayed_history && !stream_is_named_by(g->filter);
}

static bool is_recorded(const struct machine *m, const struct group *g,
                        const struct message *msg)
{
    if (g->policy.history) {
        return m->history->recording && !reads_history(g) &&
               !is_dead_record(msg);
    }
    return msg->has_publisher && m->history->recording &&
           timer_tag_decode(message_publisher(msg)).name.len > 0 &&
           records_timers(m, g);
}

static bool records_step(const struct machine *m, const struct message *msg)
{
    return msg->has_step_tag && m->history->recording &&
           machine_level(m) >= STEP_HISTORY_LEVEL &&
           !m->limits.no_delayed_history;
}

/* The result lasts until the next call. */
static struct bytes name_of(struct machine *m, const struct group *g)
{
    buf_clear(&m->history->group);
    groups_full(&m->history->group, g);
    return buf_bytes(&m->history->group);
}

static void note_in_group(struct machine *m, const struct group *g,
                          struct history_record *record)
{
    note(m, record, holder_id_of(holder_tenant(g->charge.holder)));
}

/* Adds the timer to a record that describes the message. */
static void note_step(struct machine *m, const struct message *msg,
                      struct history_record *record)
{
    const struct step_tag tag = step_tag_decode(message_step_tag(msg));
    record->of_step = true;
    record->timer_id = tag.id;
    record->name = tag.name;
    record->owner = tag.owner;
    note(m, record, (struct holder_id){0});
}

static void describe(struct history_record *record, uint64_t id,
                     const struct message *msg)
{
    const struct timer_tag tag = timer_tag_decode(message_publisher(msg));
    const struct message_identity identity =
        identity_tag_decode(message_publisher(msg));
    record->message_id = id;
    record->shown_id = identity.id;
    record->original_id = identity.original;
    record->timer_id = tag.id;
    record->name = tag.name;
    record->topic = message_topic(msg);
    history_record_set_properties(record, message_properties(msg));
    record->published_ms = msg->published_ms;
}

static void note_job(struct machine *m, const struct group *g,
                     const struct body *body, uint64_t session,
                     struct history_record *record)
{
    const struct message *msg = body->message;
    bool in_history = is_recorded(m, g, msg);
    bool in_steps = records_step(m, msg) && records_timers(m, g);
    if (!in_history && !in_steps) {
        return;
    }
    if (session != 0) {
        record->consumer = consumer_client_id(m, session);
    }
    describe(record, body->row.key, msg);
    record->group = name_of(m, g);
    if (in_history) {
        note_in_group(m, g, record);
    }
    if (in_steps) {
        record->is_copy = in_history;
        note_step(m, msg, record);
    }
}

void history_note_job(struct machine *m, const struct group_entry *e,
                      uint64_t session, struct history_record record)
{
    if (e->group->policy.history && machine_level(m) >= HISTORY_JOB_ID_LEVEL) {
        record.job_id = e->row.key;
    }
    note_job(m, e->group, e->body, session, &record);
}

static struct history_record drop_record(enum group_drop why)
{
    return (struct history_record){.outcome = HISTORY_DROPPED,
                                   .reason = bytes_str(group_drop_name(why))};
}

void history_note_drop(struct machine *m, const struct group *g,
                       const struct body *body, enum group_drop why)
{
    struct history_record record = drop_record(why);
    note_job(m, g, body, 0, &record);
}

void history_note_entry_drop(struct machine *m, const struct group_entry *e,
                             enum group_drop why)
{
    history_note_job(m, e, 0, drop_record(why));
}

void history_note_unmatched(struct machine *m, uint64_t id,
                            const struct message *msg, const char *queue)
{
    struct history_record record = {.outcome = HISTORY_DEAD_LETTER,
                                    .reason = bytes_str("no_subscriber"),
                                    .group = bytes_str(queue)};
    describe(&record, id, msg);
    if (record.name.len > 0 && m->history->recording &&
        !m->limits.no_delayed_history) {
        note(m, &record, (struct holder_id){0});
    } else if (records_step(m, msg)) {
        note_step(m, msg, &record);
    }
}

void history_note_summary(struct machine *m, const struct group *g,
                          uint64_t count, enum group_drop why)
{
    /* Apply cannot read whether any of these jobs came from a timer. */
    bool wanted = g->policy.history
                      ? !reads_history(g)
                      : records_timers(m, g) && history_lane(m) != NULL;
    if (wanted && count > 0 && m->history->recording) {
        struct history_record record = drop_record(why);
        record.count = count;
        record.group = name_of(m, g);
        note_in_group(m, g, &record);
    }
}

size_t history_mark(const struct machine *m)
{
    return m->history->pending.len;
}

void history_rewind(struct machine *m, size_t mark)
{
    m->history->pending.len = mark;
}

/* ---- the stream */

/* NULL unless stream_declare() would return the same group unchanged. */
static struct group *known_stream(const struct machine *m)
{
    struct group *g = groups_get(m->groups, m->history->stream);
    return g != NULL && g->policy.stream && g->policy.tenant.len == 0 ? g
                                                                      : NULL;
}

const struct lane *history_lane(const struct machine *m)
{
    const struct group *g = known_stream(m);
    if (g != NULL) {
        return g->stream.lane;
    }
    struct stream_info stream;
    return stream_find(m, bytes_str(STREAM_HISTORY), &stream) ? stream.lane
                                                              : NULL;
}

bool history_read(const struct lane_record *stored, uint64_t *ts,
                  struct history_record *out)
{
    struct stream_message message;
    bool valid = stream_message_decode(&message, stored) &&
                 message.is_history &&
                 history_record_decode(out, message.message.payload);
    *ts = message.ts;
    return valid;
}

const struct lane *history_reserve_lane(const struct machine *m)
{
    const struct group *g = stream_group(m, bytes_str(STREAM_HISTORY_RESERVE));
    return g != NULL ? g->stream.lane : NULL;
}

const struct lane *history_steps_lane(const struct machine *m)
{
    return lanes_spare(m->lanes);
}

uint64_t history_deleted(const struct machine *m)
{
    struct stream_info stream;
    return stream_find(m, bytes_str(STREAM_HISTORY), &stream) ? stream.first
                                                              : 0;
}

static struct history_index *follow(struct history_index *index,
                                    const struct lane *lane)
{
    history_index_follow(index, (uint32_t)lane->row.key, lane->front);
    return index;
}

struct history_index *history_index_of(struct machine *m,
                                       const struct lane *lane)
{
    struct history_recorder *history = m->history;
    if (lane == history_steps_lane(m)) {
        return follow(&history->steps_index, lane);
    }
    bool is_main = bytes_equal_str(groups_get(m->groups, lane->owner)->name,
                                   STREAM_GROUP_PREFIX STREAM_HISTORY);
    return follow(is_main ? &history->index : &history->reserve_index, lane);
}

static bool is_reserved(struct machine *m, const struct pending_header *header)
{
    if (m->quotas->share == 100) {
        return false;
    }
    rows_touch(m->rows, &m->row);
    return history_budget_admit(
        &m->history->budget, header->slot, header->length + LANE_RECORD_BYTES,
        stream_history_max_bytes(m) / STREAM_RESERVE_DIVISOR, m->quotas->share,
        m->at.stamp_ms);
}

/* `*stream` is the history's group, or NULL if it has not been looked up. */
static void append(struct machine *m, struct group **stream,
                   struct bytes encoded, const struct pending_header *header)
{
    uint64_t ts = stream_append_history(m, stream, encoded);
    if (ts == 0) {
        machine_counted(m, COUNTER_HISTORY_DROPPED);
        return;
    }
    m->history->stream = (*stream)->row.key;
    const struct lane *lane = (*stream)->stream.lane;
    history_index_add(follow(&m->history->index, lane), lane->back - 1,
                      ts / 1000, &header->keys);
    if (is_reserved(m, header)) {
        lane = stream_reserve_history(m, *stream, encoded);
        history_index_add(follow(&m->history->reserve_index, lane),
                          lane->back - 1, ts / 1000, &header->keys);
    }
    machine_counted(m, COUNTER_HISTORY_RECORDED);
}

/* A search merges both streams by `ts`. `stream` is as in append(). */
static void append_step(struct machine *m, const struct group *stream,
                        struct bytes encoded, const struct history_keys *keys)
{
    if (stream == NULL) {
        stream = stream_group(m, bytes_str(STREAM_HISTORY));
    }
    uint64_t ts = stream_append_step(m, encoded,
                                     stream != NULL ? stream->stream.at.ts : 0);
    if (ts == 0) {
        machine_counted(m, COUNTER_HISTORY_STEPS_DROPPED);
        return;
    }
    const struct lane *lane = history_steps_lane(m);
    history_index_add(follow(&m->history->steps_index, lane), lane->back - 1,
                      ts / 1000, keys);
    machine_counted(m, COUNTER_HISTORY_STEPS_RECORDED);
}

/* Appends the records of steps, or the others. Returns how many it skipped. */
static size_t append_all(struct machine *m, struct group **stream,
                         struct bytes records, bool of_steps)
{
    struct pending_header header;
    size_t skipped = 0;
    for (size_t at = 0; at < records.len; at += header.length) {
        memcpy(&header, records.p + at, sizeof header);
        at += sizeof header;
        struct bytes encoded = bytes_of(records.p + at, header.length);
        if (header.of_step != of_steps) {
            skipped++;
        } else if (of_steps) {
            append_step(m, *stream, encoded, &header.keys);
        } else {
            append(m, stream, encoded, &header);
        }
    }
    return skipped;
}

void history_begin_command(struct machine *m)
{
    m->history->recording =
        machine_level(m) >= HISTORY_LEVEL && !m->volatile_apply;
}

bool history_flush(struct machine *m)
{
    struct history_recorder *history = m->history;
    if (history->pending.len == 0) {
        history->recording = false;
        return false;
    }
    /* Serving a reader may end other jobs, and so note further records. */
    struct buf records = history->pending;
    history->pending = (struct buf){0};
    struct group *stream = known_stream(m);
    /* A step publishes before it settles, but its job belongs after that. */
    if (append_all(m, &stream, buf_bytes(&records), false) > 0) {
        (void)append_all(m, &stream, buf_bytes(&records), true);
    }
    if (history->pending.cap == 0 && records.cap <= PENDING_KEEP_BYTES) {
        history->pending = records;
        buf_clear(&history->pending);
    } else {
        buf_close(&records);
    }
    return true;
}
