#include "base/saturating.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/share_defaults.h"
#include "broker/mqtt/tenant_name.h"
#include "broker/state/ground/groups/stream_marks.h"
#include "broker/state/model/founding.h"
#include "broker/state/model/streams_private.h"

#include "base/error.h"
#include "broker/state/history/history_json.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/settings.h"
#include "broker/state/model/settings_private.h"
#include "broker/state/model/sinks.h"
#include "broker/state/quota/disk.h"

#include <assert.h>

/* Parts of queue_disk_max: of all streams together, and of the built-in one. */
#define DISK_DIVISOR         2U
#define HISTORY_DISK_DIVISOR 20U
/* Of the history's size. A paid order has two records there, and usually one
 * somewhat larger record among the steps, so both cover about the same days. */
#define STEPS_PERCENT 60U
/* Trimming goes this far below the limit, so that it runs in batches. */
#define TRIM_SLACK_DIVISOR 32U
#define TRIM_SLACK_MAX     (UINT64_C(1) << 20)
/* Retention keeps a lane at half of its positions. */
#define MESSAGES_MAX (LANE_COUNT_MAX / 2)
/* Positions that one step of a search reads. Only salvage leaves holes. */
#define PROBE_SPAN 16U
/* A stored message needs a topic. The history's follows from its payload. */
#define HISTORY_STORED_TOPIC "h"

static bool strip_prefix(struct bytes text, const char *prefix,
                         struct bytes *rest)
{
    struct reader r = reader_of(text);
    struct bytes head = reader_bytes(&r, strlen(prefix));
    *rest = reader_bytes(&r, reader_left(&r));
    return !r.failed && bytes_equal_str(head, prefix);
}

/* A valid name after one of this module's prefixes. */
struct prefixed {
    uint8_t text[sizeof STREAM_GROUP_PREFIX + STREAM_NAME_MAX];
};

static struct bytes add_prefix(struct prefixed *out, const char *prefix,
                               struct bytes name)
{
    size_t len = strlen(prefix) + name.len;
    assert(len <= sizeof out->text);
    (void)bytes_put(bytes_put(out->text, bytes_str(prefix)), name);
    return bytes_of(out->text, len);
}

/* ---- definitions */

static bool filter_valid(struct bytes filter)
{
    return filter.len <= STREAM_FILTER_MAX && sink_filter_valid(filter) &&
           !topic_is_event(filter) && !stream_is_named_by(filter);
}

bool stream_name_of_setting(struct bytes setting, struct bytes *name)
{
    return strip_prefix(setting, STREAM_SETTING, name);
}

bool stream_record_decode(struct stream_record *out, struct bytes value)
{
    struct reader r = reader_of(value);
    out->filter = reader_blob(&r);
    out->retention_ms = reader_uvarint(&r);
    out->max_bytes = reader_uvarint(&r);
    out->tenant = reader_left(&r) > 0 ? reader_blob(&r) : (struct bytes){0};
    return reader_done(&r) && tenant_name_valid(out->tenant);
}

void stream_propose_record(struct buf *out, struct bytes name,
                           const struct stream_record *record)
{
    struct buf setting = {0};
    struct buf value = {0};
    buf_add_str(&setting, STREAM_SETTING);
    buf_add(&setting, name.p, name.len);
    if (record != NULL) {
        buf_add_blob(&value, record->filter);
        buf_add_uvarint(&value, record->retention_ms);
        buf_add_uvarint(&value, record->max_bytes);
        if (record->tenant.len > 0) {
            buf_add_blob(&value, record->tenant);
        }
    }
    command_encode(out, &(struct command){.type = COMMAND_SETTING,
                                          .setting = {buf_bytes(&setting),
                                                      buf_bytes(&value)}});
    buf_close(&value);
    buf_close(&setting);
}

uint64_t stream_history_bytes_at(uint64_t disk_max)
{
    uint64_t share =
        disk_max != 0 ? disk_max / HISTORY_DISK_DIVISOR : UINT64_MAX;
    return min_u64(STREAM_BYTES_DEFAULT, share);
}

static struct stream_record history_record(const struct machine *m)
{
    return (struct stream_record){
        .filter = bytes_str(STREAM_HISTORY_FILTER),
        .retention_ms = STREAM_RETENTION_DEFAULT_MS,
        .max_bytes = stream_history_bytes_at(m->limits.queue_disk_max)};
}

uint64_t stream_history_max_bytes(const struct machine *m)
{
    return history_record(m).max_bytes;
}

static bool find_record(const struct machine *m, struct bytes name,
                        struct stream_record *out)
{
    struct prefixed setting;
    if (machine_level(m) >= TENANT_LEVEL &&
        bytes_equal_str(name, STREAM_HISTORY_RESERVE)) {
        *out = history_record(m);
        out->max_bytes /= STREAM_RESERVE_DIVISOR;
        return true;
    }
    if (machine_level(m) >= STEP_HISTORY_LEVEL &&
        bytes_equal_str(name, STREAM_HISTORY_STEPS)) {
        *out = history_record(m);
        out->max_bytes = quota_percent(out->max_bytes, STEPS_PERCENT);
        return true;
    }
    if (machine_level(m) < STREAM_LEVEL || !stream_name_valid(name)) {
        return false;
    }
    if (bytes_equal_str(name, STREAM_HISTORY)) {
        *out = history_record(m);
        return true;
    }
    return stream_record_decode(
        out, machine_setting(m, add_prefix(&setting, STREAM_SETTING, name)));
}

struct totals {
    struct bytes except; /* this stream does not count */
    uint64_t count, max_bytes;
};

static bool add_to_totals(void *ctx, struct bytes setting, struct bytes value)
{
    struct totals *t = ctx;
    struct bytes name;
    struct stream_record record;
    if (stream_name_of_setting(setting, &name) &&
        !bytes_equal(name, t->except) && stream_record_decode(&record, value)) {
        t->count++;
        t->max_bytes += record.max_bytes;
    }
    return true;
}

static struct totals totals_without(const struct machine *m, struct bytes name)
{
    struct totals t = {.except = name};
    machine_settings_list(m, bytes_str(STREAM_SETTING), add_to_totals, &t);
    return t;
}

uint64_t stream_bytes_available(const struct machine *m, struct bytes name)
{
    uint64_t share = m->limits.queue_disk_max / DISK_DIVISOR;
    if (m->limits.queue_disk_max == 0) {
        return STREAM_BYTES_MAX;
    }
    share -= min_u64(share, totals_without(m, name).max_bytes);
    return min_u64(share, STREAM_BYTES_MAX);
}

static enum stream_refusal check_values(struct bytes name,
                                        const struct stream_record *record)
{
    struct bytes rest;
    if (!stream_name_valid(name)) {
        return STREAM_BAD_NAME;
    }
    if (strip_prefix(name, STREAM_RESERVED_PREFIX, &rest)) {
        return STREAM_RESERVED_NAME;
    }
    if (!filter_valid(record->filter)) {
        return STREAM_BAD_FILTER;
    }
    if (record->retention_ms < STREAM_RETENTION_MIN_MS ||
        record->retention_ms > STREAM_RETENTION_MAX_MS) {
        return STREAM_BAD_RETENTION;
    }
    bool fits = record->max_bytes >= STREAM_BYTES_MIN &&
                record->max_bytes <= STREAM_BYTES_MAX;
    return fits ? STREAM_ACCEPTED : STREAM_BAD_BYTES;
}

enum stream_refusal stream_check(const struct machine *m, struct bytes name,
                                 const struct stream_record *record)
{
    if (machine_level(m) < STREAM_LEVEL) {
        return STREAM_NEEDS_LEVEL;
    }
    enum stream_refusal refusal = check_values(name, record);
    if (refusal != STREAM_ACCEPTED) {
        return refusal;
    }
    struct stream_record stored;
    bool exists = find_record(m, name, &stored);
    if (exists && !bytes_equal(stored.filter, record->filter)) {
        return STREAM_FILTER_IS_FIXED;
    }
    if (totals_without(m, name).count >= STREAMS_MAX) {
        return STREAM_TOO_MANY;
    }
    bool grows = !exists || record->max_bytes > stored.max_bytes;
    return grows && record->max_bytes > stream_bytes_available(m, name)
               ? STREAM_NO_DISK
               : STREAM_ACCEPTED;
}

/* ---- groups */

struct group *stream_group(const struct machine *m, struct bytes name)
{
    struct prefixed group;
    struct stream_record record;
    if (!find_record(m, name, &record)) {
        return NULL;
    }
    return groups_find(m->groups, add_prefix(&group, STREAM_GROUP_PREFIX, name),
                       record.filter);
}

struct group *stream_declare(struct machine *m, struct bytes name)
{
    struct prefixed group;
    struct stream_record record;
    struct group *g = stream_group(m, name);
    if (!find_record(m, name, &record) ||
        (g != NULL && g->policy.stream &&
         bytes_equal(g->policy.tenant, record.tenant))) {
        return g;
    }
    g = groups_declare(m->groups, machine_new_id(m),
                       add_prefix(&group, STREAM_GROUP_PREFIX, name),
                       record.filter);
    filter_group_add(filter_make(m, record.filter), g);
    groups_review_policy(m->groups, g);
    return g;
}

bool stream_is_of_steps(const struct group *stream)
{
    return bytes_equal_str(stream->name,
                           STREAM_GROUP_PREFIX STREAM_HISTORY_STEPS);
}

bool stream_reserves_group(const struct machine *m, struct bytes group)
{
    struct bytes rest;
    return machine_level(m) >= STREAM_LEVEL &&
           (strip_prefix(group, STREAM_GROUP_PREFIX, &rest) ||
            strip_prefix(group, STREAM_READER_PREFIX, &rest));
}

bool stream_owns_group(const struct machine *m, struct bytes group,
                       struct bytes filter)
{
    struct bytes name;
    struct stream_record record;
    return strip_prefix(group, STREAM_GROUP_PREFIX, &name) &&
           find_record(m, name, &record) && bytes_equal(record.filter, filter);
}

void stream_adjust_policy(const struct machine *m, struct bytes group,
                          struct bytes filter, struct share_policy *p)
{
    struct bytes name;
    if (machine_level(m) < STREAM_LEVEL) {
        return;
    }
    if (strip_prefix(group, STREAM_GROUP_PREFIX, &name)) {
        *p = share_policy_default();
        p->stream = stream_owns_group(m, group, filter);
        p->declared = p->stream;
        struct stream_record record;
        if (p->stream && find_record(m, name, &record)) {
            p->tenant = record.tenant;
        }
    } else if (strip_prefix(group, STREAM_READER_PREFIX, &name) &&
               stream_is_named_by(filter)) {
        *p = share_policy_default();
        p->private_reader = true;
        p->keep_dead_letters = false;
        /* Its messages stay in flight for the session's next connection. */
        p->grace_s = UINT32_MAX;
    } else if (stream_is_named_by(filter)) {
        /* Its backlog stays in the stream, and a limit would leave gaps. */
        p->max_messages = 0;
        p->max_bytes = 0;
        if (founding_has_durable_queues(m) && !sink_reserves_group(m, group)) {
            share_defaults_apply(p, bytes_str("$queue"), machine_level(m));
        }
    }
}

/* ---- reading */

static struct bytes name_of(const struct group *stream)
{
    struct bytes name;
    (void)strip_prefix(stream->name, STREAM_GROUP_PREFIX, &name);
    return name;
}

void stream_describe(const struct group *stream, struct stream_info *out)
{
    const struct group_stream *s = &stream->stream;
    *out = (struct stream_info){.name = name_of(stream),
                                .first = s->at.next,
                                .next = s->at.next,
                                .last_ts = s->at.ts,
                                .readers = (uint32_t)s->readers.count,
                                .lane = s->lane,
                                .marks = s->marks};
    if (s->lane != NULL) {
        out->messages = s->lane->count;
        out->bytes = s->lane->bytes;
        out->first -= lane_span(s->lane);
    }
}

static bool find_any(const struct machine *m, struct bytes name,
                     struct stream_info *out)
{
    struct stream_record record;
    if (!find_record(m, name, &record)) {
        return false;
    }
    const struct group *g = stream_group(m, name);
    *out = (struct stream_info){.name = name};
    if (g != NULL) {
        stream_describe(g, out);
    }
    out->record = record;
    out->built_in = stream_is_named_by(record.filter);
    return true;
}

bool stream_find(const struct machine *m, struct bytes name,
                 struct stream_info *out)
{
    return stream_name_valid(name) && find_any(m, name, out);
}

uint64_t stream_deleted_since(const struct stream_info *s, uint64_t offset)
{
    return offset != STREAM_EARLIEST && offset != STREAM_LATEST
               ? stream_marks_count(s->marks, offset, s->first)
               : 0;
}

struct visit {
    const struct machine *m;
    stream_visit_fn *fn;
    void *ctx;
};

static bool visit_setting(void *ctx, struct bytes setting, struct bytes value)
{
    const struct visit *v = ctx;
    struct bytes name;
    struct stream_info info;
    if (stream_name_of_setting(setting, &name) &&
        stream_find(v->m, name, &info)) {
        v->fn(v->ctx, &info);
    }
    return true;
}

void stream_each(const struct machine *m, stream_visit_fn *fn, void *ctx)
{
    struct visit v = {m, fn, ctx};
    (void)visit_setting(&v, bytes_str(STREAM_SETTING STREAM_HISTORY),
                        (struct bytes){0});
    machine_settings_list(m, bytes_str(STREAM_SETTING), visit_setting, &v);
}

static struct bytes owner_of(const struct machine *m, const struct group *g)
{
    if (!g->policy.private_reader || g->member_count == 0) {
        return (struct bytes){0};
    }
    const struct group_member *member =
        container_of(g->members.next, const struct group_member, link);
    const struct session *s = session_by_id(m, member->session);
    return s != NULL ? session_text(s, SESSION_CLIENT_ID) : (struct bytes){0};
}

void stream_each_reader(const struct machine *m, struct bytes name,
                        stream_reader_fn *fn, void *ctx)
{
    const struct group *stream = stream_group(m, name);
    for (size_t i = 0; stream != NULL && i < stream->stream.readers.count;
         i++) {
        const struct group *g = ordered_nth(&stream->stream.readers, i);
        uint64_t unread = group_unread(g);
        fn(ctx,
           &(struct stream_reader_info){.group = g,
                                        .is_private = g->policy.private_reader,
                                        .client_id = owner_of(m, g),
                                        .lag = unread + group_unfinished(g),
                                        .unread = unread,
                                        .skipped = g->stream.at.skipped,
                                        .seeking = g->stream.at.seeking});
    }
}

/* ---- retention */

/* What the other lanes leave of max_queue_disk, and of the automatic bound. */
static uint64_t spare_bytes(const struct machine *m)
{
    uint64_t max = settings_disk_bound(m);
    return backlog_disks_are_full(m)
               ? 0
               : saturating_sub(max, quota_disk_use(m->quotas));
}

/* No command deletes the history, and deletions add to it. So it must not fill
 * the disk, even if queue_disk_max is far larger than that. On full disks, it
 * shrinks to its default size. */
static uint64_t own_max_bytes(const struct machine *m,
                              const struct stream_info *s)
{
    uint64_t disk = s->built_in ? settings_disk_auto(m) : 0;
    uint64_t part = disk / (backlog_disks_are_full(m) ? HISTORY_DISK_DIVISOR
                                                      : DISK_DIVISOR);
    uint64_t max =
        disk != 0 ? min_u64(s->record.max_bytes, part) : s->record.max_bytes;
    bool is_spare = s->lane != NULL && s->lane == lanes_spare(m->lanes);
    return is_spare ? min_u64(max, spare_bytes(m)) : max;
}

/* The bytes of its messages that fit into its part of the streams' share of
 * `disk_max`. The stream is not empty. */
static uint64_t share_of(const struct machine *m, const struct stream_info *s,
                         uint64_t disk_max)
{
    uint64_t max = own_max_bytes(m, s);
    uint64_t pages = backlog_page_bytes(m, lane_disk_bytes(s->lane));
    uint64_t allowed = max;
    if (!s->built_in) {
        uint64_t all = totals_without(m, (struct bytes){0}).max_bytes;
        uint64_t share = disk_max / DISK_DIVISOR;
        double part = (double)share * (double)max / (double)all;
        allowed = share > all ? (uint64_t)part : max;
    }
    return min_u64(
        max, (uint64_t)((double)s->bytes * (double)allowed / (double)pages));
}

/* Pages can take several times the size of their messages. A stream may use
 * that much only within its share. */
static uint64_t bytes_within_share(const struct machine *m,
                                   const struct stream_info *s,
                                   uint64_t disk_max)
{
    uint64_t max = own_max_bytes(m, s);
    uint64_t pages = backlog_page_bytes(m, lane_disk_bytes(s->lane));
    return disk_max == 0 || pages <= max ? max : share_of(m, s, disk_max);
}

static bool find_by_lane(const struct machine *m, const struct lane *lane,
                         struct stream_info *out)
{
    assert(lane->kind == LANE_STREAM);
    return find_any(m, name_of(groups_get(m->groups, lane->owner)), out);
}

static uint64_t trim_target(uint64_t max_bytes)
{
    return max_bytes - min_u64(max_bytes / TRIM_SLACK_DIVISOR, TRIM_SLACK_MAX);
}

bool stream_can_hold(const struct machine *m, const struct group *stream,
                     size_t size)
{
    struct stream_record record;
    return size <= trim_target(STREAM_BYTES_MIN) ||
           machine_level(m) < STREAM_GAPS_LEVEL ||
           !find_record(m, name_of(stream), &record) ||
           size <= trim_target(record.max_bytes);
}

static uint64_t excess_over(const struct stream_info *s, uint64_t max)
{
    if (s->messages > MESSAGES_MAX) {
        max = min_u64(max, s->bytes / s->messages * MESSAGES_MAX);
    }
    return s->bytes > max ? s->bytes - trim_target(max) : 0;
}

static uint64_t excess_at(const struct machine *m, const struct stream_info *s,
                          uint64_t disk_max)
{
    return s->messages > 0 ? excess_over(s, bytes_within_share(m, s, disk_max))
                           : 0;
}

uint64_t stream_excess_bytes(const struct machine *m, const struct lane *lane)
{
    struct stream_info s;
    return find_by_lane(m, lane, &s)
               ? excess_at(m, &s, m->limits.queue_disk_max)
               : 0;
}

uint64_t stream_evicted_bytes(const struct machine *m,
                              const struct stream_info *s, uint64_t disk_max)
{
    uint64_t own = excess_over(s, s->record.max_bytes);
    return s->built_in ? 0 : saturating_sub(excess_at(m, s, disk_max), own);
}

uint64_t stream_lane_evicted_bytes(const struct machine *m,
                                   const struct lane *lane)
{
    struct stream_info s;
    return find_by_lane(m, lane, &s)
               ? stream_evicted_bytes(m, &s, m->limits.queue_disk_max)
               : 0;
}

uint64_t stream_capacity_bytes(const struct machine *m,
                               const struct stream_info *s)
{
    return s->messages == 0 || m->limits.queue_disk_max == 0
               ? s->record.max_bytes
               : share_of(m, s, m->limits.queue_disk_max);
}

uint64_t stream_cutoff_ms(const struct machine *m, const struct lane *lane,
                          uint64_t now_ms)
{
    struct stream_info s;
    return find_by_lane(m, lane, &s) && s.record.retention_ms < now_ms
               ? now_ms - s.record.retention_ms
               : 0;
}

static void wake_stream(struct machine *m, struct bytes name)
{
    const struct group *stream = stream_group(m, name);
    if (stream != NULL && stream->stream.lane != NULL) {
        lane_wake(stream->stream.lane);
    }
}

static bool wake_by_setting(void *m, struct bytes setting, struct bytes value)
{
    struct bytes name;
    if (stream_name_of_setting(setting, &name)) {
        wake_stream(m, name);
    }
    return true;
}

static bool needs_spare_space(const struct machine *m)
{
    uint64_t max = m->limits.queue_disk_max;
    return backlog_disks_are_full(m) ||
           (max != 0 &&
            backlog_page_bytes(m, lanes_totals(m->lanes)->disk_bytes) > max);
}

void streams_review_space(struct machine *m)
{
    struct lane *spare = lanes_spare(m->lanes);
    if (spare != NULL && (m->streams_need_review || needs_spare_space(m))) {
        lane_wake(spare);
    }
    if (m->streams_need_review) {
        m->streams_need_review = false;
        wake_stream(m, bytes_str(STREAM_HISTORY));
        wake_stream(m, bytes_str(STREAM_HISTORY_RESERVE));
        machine_settings_list(m, bytes_str(STREAM_SETTING), wake_by_setting, m);
    }
}

/* ---- records: the note has `ts`, and the origin except in the history */

struct lane_record stream_message_record(const struct stream_message *message,
                                         struct buf *note)
{
    uint64_t time_ms = message->ts / 1000;
    struct lane_record record = {.id = message->id,
                                 .time_ms = time_ms != 0 ? time_ms : 1,
                                 .message = message->message};
    buf_clear(note);
    buf_add_uvarint(note, message->ts);
    if (message->is_history) {
        record.message.topic = bytes_str(HISTORY_STORED_TOPIC);
    } else {
        buf_add_u8(note, (uint8_t)message->origin.node);
        buf_add_u32(note, message->origin.publisher);
        buf_add_uvarint(note, message->origin.due_ms);
    }
    record.note = buf_bytes(note);
    return record;
}

bool stream_message_decode(struct stream_message *out,
                           const struct lane_record *record)
{
    struct reader r = reader_of(record->note);
    *out =
        (struct stream_message){.id = record->id, .message = record->message};
    out->ts = reader_uvarint(&r);
    out->is_history = reader_done(&r);
    if (out->is_history) {
        out->message.topic = history_record_topic(record->message.payload);
        return true;
    }
    out->origin.node = reader_u8(&r);
    out->origin.publisher = reader_u32(&r);
    out->origin.due_ms = reader_uvarint(&r);
    return reader_done(&r);
}

bool stream_is_history_record(const struct lane_record *record)
{
    struct stream_message message;
    return bytes_equal_str(record->message.topic, HISTORY_STORED_TOPIC) &&
           stream_message_decode(&message, record) && message.is_history;
}

void stream_message_render(struct stream_message *message, struct buf *json)
{
    struct history_record record;
    struct bytes *payload = &message->message.payload;
    if (message->is_history && history_record_decode(&record, *payload)) {
        size_t start = json->len;
        history_json_render(json, &record);
        *payload = bytes_of(json->data + start, json->len - start);
    }
    message->is_history = false;
}

/* ---- searching */

uint32_t stream_position(const struct stream_info *s, uint64_t number)
{
    return s->lane->front + (uint32_t)(number - s->first);
}

uint64_t stream_number(const struct stream_info *s, uint32_t position)
{
    return s->first + (uint32_t)(position - s->lane->front);
}

bool stream_search_next(struct stream_search *search,
                        const struct stream_info *s, struct lane_range *range)
{
    search->low = search->low > s->first ? search->low : s->first;
    search->high = search->high > search->low ? search->high : search->low;
    if (search->low == search->high) {
        return false;
    }
    assert(search->high <= s->next);
    uint64_t middle = search->low + (search->high - search->low) / 2;
    *range = (struct lane_range){
        .lane = (uint32_t)s->lane->row.key,
        .from = stream_position(s, middle),
        .span = (uint32_t)min_u64(search->high - middle, PROBE_SPAN),
        .max_bytes = 1};
    return true;
}

struct probe {
    bool found, valid;
    uint64_t ts;
};

static bool take_probe(void *ctx, const struct lane_item *item)
{
    struct probe *probe = ctx;
    struct stream_message message;
    probe->found = true;
    probe->valid = stream_message_decode(&message, &item->record);
    probe->ts = message.ts;
    return false;
}

int stream_search_narrow(struct stream_search *search,
                         const struct stream_info *s,
                         const struct lane_read *read,
                         const struct lane_range *range)
{
    struct probe probe = {0};
    uint32_t holes = 0;
    int rc = lane_read_walk(read, range, take_probe, &probe, &holes);
    if (rc != 0 || (probe.found && !probe.valid)) {
        return ERR_CORRUPT;
    }
    uint64_t middle = stream_number(s, range->from);
    if (probe.found && probe.ts < search->ts) {
        search->low = middle + holes + 1;
    } else if (probe.found || holes > 0) {
        search->high = middle; /* at a hole, this errs towards the start */
    }
    return 0;
}
