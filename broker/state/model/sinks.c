#include "broker/state/model/sinks.h"

#include "base/hash.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/tenant_name.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/settings.h"

#define FLAG_PAUSED    1u
#define FLAG_FROM_FILE 2u

/* ---- records and names */

void sink_record_encode(struct buf *out, const struct sink_record *record)
{
    buf_add_u8(out, (uint8_t)((record->paused ? FLAG_PAUSED : 0) |
                              (record->from_file ? FLAG_FROM_FILE : 0)));
    buf_add_blob(out, record->filter);
    buf_add_blob(out, record->options);
    if (record->tenant.len > 0) {
        buf_add_blob(out, record->tenant);
    }
}

bool sink_record_decode(struct sink_record *out, struct bytes value)
{
    struct reader r = reader_of(value);
    unsigned flags = reader_u8(&r);
    out->paused = (flags & FLAG_PAUSED) != 0;
    out->from_file = (flags & FLAG_FROM_FILE) != 0;
    out->filter = reader_blob(&r);
    out->options = reader_blob(&r);
    out->tenant = reader_left(&r) > 0 ? reader_blob(&r) : (struct bytes){0};
    return reader_done(&r) && flags <= (FLAG_PAUSED | FLAG_FROM_FILE) &&
           sink_filter_valid(out->filter) && tenant_name_valid(out->tenant);
}

bool sink_name_valid(struct bytes name)
{
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.p[i];
        bool letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
        if (!letter && (c < '0' || c > '9') && c != '_' && c != '.' &&
            c != '-') {
            return false;
        }
    }
    return name.len > 0 && name.len <= SINK_NAME_MAX;
}

static bool strip_prefix(struct bytes text, const char *prefix,
                         struct bytes *rest)
{
    size_t len = strlen(prefix);
    if (text.len < len || memcmp(text.p, prefix, len) != 0) {
        return false;
    }
    *rest = bytes_of(text.p + len, text.len - len);
    return true;
}

bool sink_filter_valid(struct bytes filter)
{
    static const char *const reserved[] = {"$SYS", "$share", "$queue",
                                           "$delayed"};
    for (size_t i = 0; i < sizeof reserved / sizeof *reserved; i++) {
        struct bytes rest;
        if (strip_prefix(filter, reserved[i], &rest) &&
            (rest.len == 0 || rest.p[0] == '/')) {
            return false;
        }
    }
    return filter.len <= SINK_FILTER_MAX && topic_filter_valid(filter);
}

static void add_prefixed(struct buf *out, const char *prefix, struct bytes name)
{
    buf_add_str(out, prefix);
    buf_add(out, name.p, name.len);
}

void sink_subscription(struct buf *out, struct bytes name, struct bytes filter)
{
    add_prefixed(out, "$share/" SINK_GROUP_PREFIX, name);
    add_prefixed(out, "/", filter);
}

void sink_propose_record(struct buf *out, struct bytes name,
                         const struct sink_record *record)
{
    struct buf setting = {0};
    struct buf value = {0};
    add_prefixed(&setting, SINK_SETTING, name);
    if (record != NULL) {
        sink_record_encode(&value, record);
    }
    command_encode(out, &(struct command){.type = COMMAND_SETTING,
                                          .setting = {buf_bytes(&setting),
                                                      buf_bytes(&value)}});
    buf_close(&value);
    buf_close(&setting);
}

/* ---- reading */

bool sink_find(const struct machine *m, struct bytes name,
               struct sink_record *out)
{
    char setting[sizeof SINK_SETTING + SINK_NAME_MAX] = SINK_SETTING;
    const size_t prefix = sizeof SINK_SETTING - 1;
    if (!sink_name_valid(name)) {
        return false;
    }
    memcpy(setting + prefix, name.p, name.len);
    return sink_record_decode(
        out, machine_setting(m, bytes_of(setting, prefix + name.len)));
}

static struct group *find_group(const struct machine *m, struct bytes name,
                                struct bytes filter)
{
    char group[sizeof SINK_GROUP_PREFIX + SINK_NAME_MAX] = SINK_GROUP_PREFIX;
    const size_t prefix = sizeof SINK_GROUP_PREFIX - 1;
    memcpy(group + prefix, name.p, name.len);
    return groups_find(m->groups, bytes_of(group, prefix + name.len), filter);
}

const struct group *sink_group(const struct machine *m, struct bytes name)
{
    struct sink_record record;
    return sink_find(m, name, &record) ? find_group(m, name, record.filter)
                                       : NULL;
}

bool sink_reserves_group(const struct machine *m, struct bytes group)
{
    struct bytes name;
    return machine_level(m) >= SINK_LEVEL &&
           strip_prefix(group, SINK_GROUP_PREFIX, &name) && name.len > 0;
}

bool sink_owns_group(const struct machine *m, struct bytes group,
                     struct bytes filter)
{
    struct bytes name;
    struct sink_record record;
    return strip_prefix(group, SINK_GROUP_PREFIX, &name) &&
           sink_find(m, name, &record) && bytes_equal(record.filter, filter);
}

struct bytes sink_tenant(const struct machine *m, struct bytes group)
{
    struct bytes name;
    struct sink_record record;
    return strip_prefix(group, SINK_GROUP_PREFIX, &name) &&
                   sink_find(m, name, &record)
               ? record.tenant
               : (struct bytes){0};
}

bool sink_name_of_setting(struct bytes setting, struct bytes *name)
{
    return strip_prefix(setting, SINK_SETTING, name);
}

struct visit {
    sink_visit_fn *fn;
    void *ctx;
};

static bool visit_setting(void *ctx, struct bytes setting, struct bytes value)
{
    const struct visit *v = ctx;
    struct bytes name;
    struct sink_record record;
    if (sink_name_of_setting(setting, &name) && sink_name_valid(name) &&
        sink_record_decode(&record, value)) {
        v->fn(v->ctx, name, &record);
    }
    return true;
}

void sink_each(const struct machine *m, sink_visit_fn *fn, void *ctx)
{
    struct visit v = {fn, ctx};
    machine_settings_list(m, bytes_str(SINK_SETTING), visit_setting, &v);
}

uint64_t sink_generation(const struct machine *m)
{
    return m->sink_generation;
}

uint64_t sink_order_key(const struct message *msg)
{
    struct bytes client_id = {0};
    struct bytes username;
    if (topic_is_event(message_topic(msg))) {
        message_publisher_decode(message_publisher(msg), &client_id, &username);
    }
    struct bytes key = client_id.len > 0 ? client_id : message_topic(msg);
    return hash_stable(0, key.p, key.len);
}

static bool is_not_after(const void *element, const void *key)
{
    const struct group_entry *e = element;
    return e->row.key <= *(const uint64_t *)key;
}

void sink_entries(const struct group *g, uint64_t after,
                  bool (*fn)(void *ctx, const struct group_entry *e), void *ctx)
{
    struct ordered_pos pos = ordered_seek(&g->waiting, is_not_after, &after);
    const struct group_entry *e = ordered_at(&g->waiting, pos);
    while (e != NULL && fn(ctx, e)) {
        pos = ordered_next(&g->waiting, pos);
        e = ordered_at(&g->waiting, pos);
    }
}
