#include "admin/http/messages/group_row.h"

#include "admin/http/core/dates.h"
#include "admin/http/messages/group_wait.h"
#include "broker/mqtt/share_acks.h"
#include "broker/mqtt/share_defaults.h"
#include "broker/mqtt/share_fields.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/stream_gaps.h"
#include "cluster/common/levels.h"

#include <inttypes.h>
#include <string.h>

/* ---- there */

static void put_policy(struct buf *out, const struct share_policy *p)
{
    buf_add(out, p, sizeof *p);
    buf_add_blob(out, p->key);
    buf_add_blob(out, p->dead_letter);
    buf_add_blob(out, p->tenant);
}

static void put_counts(struct buf *out, const struct group_counts *c)
{
    buf_add_uvarint(out, c->delivered);
    buf_add_uvarint(out, c->redelivered);
    buf_add_uvarint(out, c->retried);
    buf_add_uvarint(out, c->dead_letters);
    for (unsigned i = 0; i < GROUP_DROPS; i++) {
        buf_add_uvarint(out, c->dropped[i]);
    }
}

static void put_lost_job(struct buf *out, const struct group *g)
{
    const struct lost_job *job = lost_job_of(g);
    buf_add_u8(out, job != NULL);
    if (job != NULL) {
        buf_add(out, job, sizeof *job);
    }
}

void group_row_put(struct buf *out, const struct group *g)
{
    uint64_t online = 0;
    LIST_FOREACH_LINK (it, &g->members) {
        online += container_of(it, struct group_member, link)->node != 0;
    }
    buf_add_blob(out, g->name);
    buf_add_blob(out, g->filter);
    buf_add_u8(out, g->durable);
    buf_add_u8(out, (uint8_t)group_depth_bound(g));
    buf_add_uvarint(out, g->member_count);
    buf_add_uvarint(out, online);
    buf_add_uvarint(out, group_depth(g));
    buf_add_uvarint(out, group_waiting_bytes(g));
    buf_add_uvarint(out, group_inflight(g));
    buf_add_uvarint(out, group_backoff_count(g));
    buf_add_uvarint(out, group_oldest_ms(g));
    buf_add_uvarint(out, groups_linger_end_ms(g));
    buf_add_u8(out, group_is_abandoned(g));
    buf_add_u8(out, (uint8_t)group_wait_reason(g));
    put_lost_job(out, g);
    put_policy(out, &g->policy);
    put_counts(out, &g->counts);
}

/* ---- here */

static void take_policy(struct reader *r, struct share_policy *p)
{
    memcpy(p, reader_bytes(r, sizeof *p).p, sizeof *p);
    p->key = reader_blob(r);
    p->dead_letter = reader_blob(r);
    p->tenant = reader_blob(r);
}

static void take_counts(struct reader *r, struct group_counts *c)
{
    c->delivered = reader_uvarint(r);
    c->redelivered = reader_uvarint(r);
    c->retried = reader_uvarint(r);
    c->dead_letters = reader_uvarint(r);
    for (unsigned i = 0; i < GROUP_DROPS; i++) {
        c->dropped[i] = reader_uvarint(r);
    }
}

static void take_lost_job(struct reader *r, struct lost_job *job)
{
    *job = (struct lost_job){0};
    if (reader_u8(r) != 0) {
        memcpy(job, reader_bytes(r, sizeof *job).p, sizeof *job);
    }
}

bool group_row_next(struct reader *r, struct group_row *out)
{
    if (reader_left(r) == 0) {
        return false;
    }
    out->name = reader_blob(r);
    out->filter = reader_blob(r);
    out->durable = reader_u8(r) != 0;
    out->bound = reader_u8(r);
    out->members = reader_uvarint(r);
    out->online = reader_uvarint(r);
    out->waiting = reader_uvarint(r);
    out->bytes = reader_uvarint(r);
    out->inflight = reader_uvarint(r);
    out->retrying = reader_uvarint(r);
    out->oldest_ms = reader_uvarint(r);
    out->ends_ms = reader_uvarint(r);
    out->ending = reader_u8(r) != 0;
    out->wait_reason = reader_u8(r);
    take_lost_job(r, &out->lost_job);
    take_policy(r, &out->policy);
    take_counts(r, &out->counts);
    return true;
}

void group_row_subscription(struct buf *out, const struct group_row *row)
{
    if (!bytes_equal_str(row->name, "$queue")) {
        buf_add_str(out, "$share/");
    }
    buf_add(out, row->name.p, row->name.len);
    buf_add_u8(out, '/');
    buf_add(out, row->filter.p, row->filter.len);
}

static void set(json_t *o, const char *name, json_t *value)
{
    json_object_set_new(o, name, value);
}

void count_bound_set(json_t *o, const char *name, enum count_bound bound)
{
    if (bound != BOUND_EXACT) {
        set(o, name, json_string(count_bound_name(bound)));
    }
}

static json_t *lost_job_json(const struct lost_job *job, uint64_t now_ms)
{
    if (!lost_job_is_recent(job, now_ms)) {
        return json_null();
    }
    json_t *o = json_object();
    set(o, "msgid", json_id(job->message_id));
    set(o, "job_id", json_sprintf("%" PRIu64, job->id));
    set(o, "disconnects", json_uint(job->losses));
    return o;
}

/* Starting a consumer or ending a delay does not help against such a job. */
static const char *remedy_of(char out[WAIT_REMEDY_SIZE],
                             const struct group_row *row, uint64_t now_ms)
{
    if (lost_job_is_recent(&row->lost_job, now_ms) &&
        (row->wait_reason == WAIT_NO_CONSUMER ||
         row->wait_reason == WAIT_RETRY_DELAY)) {
        return "consumers keep disconnecting while they hold the job in "
               "crash_loop; look for an exception or a crash in their logs";
    }
    return wait_remedy(out, row->wait_reason, &row->policy);
}

json_t *group_row_json(const struct group_row *row, uint64_t now_ms)
{
    struct buf subscription = {0};
    group_row_subscription(&subscription, row);
    uint64_t age_ms = row->oldest_ms != 0 && now_ms > row->oldest_ms
                          ? now_ms - row->oldest_ms
                          : 0;
    json_t *dropped = json_object();
    for (unsigned i = 0; i < GROUP_DROPS; i++) {
        set(dropped, group_drop_name(i), json_uint(row->counts.dropped[i]));
    }
    json_t *o = json_object();
    set(o, "subscription", json_bytes(buf_bytes(&subscription)));
    set(o, "group", json_bytes(row->name));
    set(o, "topic", json_bytes(row->filter));
    set(o, "strategy", json_string(share_strategy_name(row->policy.strategy)));
    set(o, "durable", json_boolean(row->durable));
    set(o, "member_count", json_uint(row->members));
    set(o, "online", json_uint(row->online));
    set(o, "depth", json_uint(row->waiting));
    count_bound_set(o, "depth_bound", row->bound);
    set(o, "bytes", json_uint(row->bytes));
    set(o, "oldest_age", json_uint(age_ms / 1000));
    set(o, "inflight", json_uint(row->inflight));
    set(o, "unfinished", json_uint(row->waiting + row->inflight));
    count_bound_set(o, "unfinished_bound", row->bound);
    set(o, "retrying", json_uint(row->retrying));
    set(o, "paused", json_boolean(row->durable && row->policy.paused));
    char remedy[WAIT_REMEDY_SIZE];
    set(o, "wait_reason", json_pack("s?", wait_reason_name(row->wait_reason)));
    set(o, "wait_remedy", json_pack("s?", remedy_of(remedy, row, now_ms)));
    set(o, "crash_loop", lost_job_json(&row->lost_job, now_ms));
    set(o, "ends_at", json_deadline(row->ends_ms));
    set(o, "ending", json_boolean(row->ending));
    set(o, "delivered", json_uint(row->counts.delivered));
    set(o, "redelivered", json_uint(row->counts.redelivered));
    set(o, "retried", json_uint(row->counts.retried));
    set(o, "dead_letters", json_uint(row->counts.dead_letters));
    set(o, "dropped", dropped);
    set(o, "policy", group_effective_policy_json(&row->policy, row->durable));
    buf_close(&subscription);
    return o;
}

/* ---- policies */

static json_t *field_json(const struct share_field *field)
{
    if (field->type == SHARE_FIELD_STRING) {
        return json_bytes(field->string);
    }
    return field->type == SHARE_FIELD_BOOL ? json_boolean(field->number)
                                           : json_uint(field->number);
}

json_t *group_policy_json(const struct share_policy *p)
{
    json_t *o = json_object();
    struct share_field field;
    for (size_t i = 0; share_field_at(p, i, &field); i++) {
        set(o, field.keyword, field_json(&field));
    }
    set(o, "ack_timeout_s", json_uint(share_ack_timeout_s(p)));
    return o;
}

json_t *group_effective_policy_json(const struct share_policy *p, bool durable)
{
    struct share_policy shown = *p;
    if (durable && p->durable_by_default) {
        shown.durable = true;
        shown.linger_s = SHARE_DEFAULT_LINGER_S;
    }
    return group_policy_json(&shown);
}

static json_t *value_json(struct bytes name, struct bytes value)
{
    uint64_t n;
    bool text = share_field_is_string(name);
    if (!text && text_number(value, &n)) {
        return json_uint(n);
    }
    if (!text && bytes_equal_str(value, "true")) {
        return json_true();
    }
    return !text && bytes_equal_str(value, "false") ? json_false()
                                                    : json_bytes(value);
}

json_t *group_words_json(struct bytes words)
{
    json_t *o = json_object();
    size_t at = 0;
    while (at < words.len) {
        size_t equals = at;
        while (equals < words.len && words.p[equals] != '=') {
            equals++;
        }
        size_t end = equals;
        while (end < words.len && words.p[end] != ' ') {
            end++;
        }
        struct bytes name = bytes_of(words.p + at, equals - at);
        struct bytes value =
            end > equals ? bytes_of(words.p + equals + 1, end - equals - 1)
                         : (struct bytes){0};
        json_object_setn_new_nocheck(o, (const char *)name.p, name.len,
                                     value_json(name, value));
        at = end + 1;
    }
    return o;
}

/* Reads "1MiB" or "2h" for a field in bytes or seconds. A stored policy has
 * only plain numbers. */
static bool parse_quantity(const char *name, const json_t *value, uint64_t *out)
{
    char error[UNITS_ERROR_SIZE];
    struct bytes text =
        bytes_of(json_string_value(value), json_string_length(value));
    enum value_unit unit = units_of_name(bytes_str(name));
    return unit != UNIT_NONE &&
           units_parse_quantity(text, unit, out, error) == 0;
}

const char *group_words_of_json(struct buf *out, const json_t *object)
{
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)(uintptr_t)object, name, value)
    {
        buf_printf(out, "%s%s=", out->len > 0 ? " " : "", name);
        uint64_t quantity = 0;
        if (json_is_string(value) && parse_quantity(name, value, &quantity)) {
            buf_printf(out, "%llu", (unsigned long long)quantity);
        } else if (json_is_integer(value)) {
            buf_printf(out, "%lld", (long long)json_integer_value(value));
        } else if (json_is_boolean(value)) {
            buf_add_str(out, json_is_true(value) ? "true" : "false");
        } else if (json_is_string(value) &&
                   strpbrk(json_string_value(value), " \t") == NULL) {
            buf_add_str(out, json_string_value(value));
        } else {
            return name;
        }
    }
    return NULL;
}

static unsigned level_of(const char *name, json_t *value)
{
    char error[256];
    struct share_policy p = share_policy_default();
    struct buf word = {0};
    json_t *field = json_pack("{s:O}", name, value);
    (void)group_words_of_json(&word, field);
    (void)share_policy_apply(&p, buf_bytes(&word), error);
    json_decref(field);
    buf_close(&word);
    return p.level;
}

void group_policy_strip_defaults(json_t *object, unsigned level)
{
    const struct share_policy p = share_policy_default();
    json_t *defaults = group_policy_json(&p);
    const char *name;
    json_t *value;
    json_object_foreach(defaults, name, value)
    {
        if (json_equal(value, json_object_get(object, name)) &&
            level_of(name, value) >
                (level > SERVING_LEVEL ? level : SERVING_LEVEL)) {
            (void)json_object_del(object, name);
        }
    }
    json_decref(defaults);
}
