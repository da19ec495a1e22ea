/* Named values that all nodes agree on; a few of them are limits that apply
 * looks at. Kept in order of name. */
#include "base/error.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/share_acks.h"
#include "broker/mqtt/share_defaults.h"
#include "broker/state/ground/ended/ended.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/founding.h"
#include "broker/state/model/history.h"
#include "broker/state/model/id_skip.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/settings_private.h"
#include "broker/state/model/sinks.h"
#include "broker/state/model/streams_private.h"
#include "broker/state/model/tenants.h"

struct setting {
    struct row row;           /* key: id */
    struct bytes name, value; /* one allocation, at name.p */
};

static int name_compare(struct bytes a, struct bytes b)
{
    size_t len = a.len < b.len ? a.len : b.len;
    int order = len == 0 ? 0 : memcmp(a.p, b.p, len);
    if (order != 0) {
        return order;
    }
    return a.len < b.len ? -1 : a.len > b.len;
}

static bool name_before(const void *element, const void *key)
{
    const struct setting *s = element;
    return name_compare(s->name, *(const struct bytes *)key) < 0;
}

static struct setting *setting_find(const struct machine *m, struct bytes name)
{
    struct setting *s = ordered_at(
        &m->settings, ordered_seek(&m->settings, name_before, &name));
    return s != NULL && bytes_equal(s->name, name) ? s : NULL;
}

struct bytes machine_setting(const struct machine *m, struct bytes name)
{
    const struct setting *s = setting_find(m, name);
    return s == NULL ? (struct bytes){0} : s->value;
}

bool settings_has(const struct machine *m, struct bytes name)
{
    return setting_find(m, name) != NULL;
}

static bool begins_with(struct bytes name, struct bytes prefix)
{
    return name.len >= prefix.len &&
           (prefix.len == 0 || memcmp(name.p, prefix.p, prefix.len) == 0);
}

void machine_settings_list(const struct machine *m, struct bytes prefix,
                           bool (*fn)(void *ctx, struct bytes name,
                                      struct bytes value),
                           void *ctx)
{
    machine_settings_list_from(m, prefix, prefix, fn, ctx);
}

void machine_settings_list_from(
    const struct machine *m, struct bytes prefix, struct bytes from,
    bool (*fn)(void *ctx, struct bytes name, struct bytes value), void *ctx)
{
    struct ordered_pos pos = ordered_seek(&m->settings, name_before, &from);
    const struct setting *s = ordered_at(&m->settings, pos);
    while (s != NULL && begins_with(s->name, prefix) &&
           fn(ctx, s->name, s->value)) {
        pos = ordered_next(&m->settings, pos);
        s = ordered_at(&m->settings, pos);
    }
}

static bool name_before_end(const void *element, const void *prefix)
{
    const struct setting *s = element;
    return name_before(s, prefix) ||
           begins_with(s->name, *(const struct bytes *)prefix);
}

size_t machine_settings_seek(const struct machine *m, struct bytes prefix,
                             uint64_t rank, struct bytes *name)
{
    const struct ordered *all = &m->settings;
    size_t first = ordered_rank(all, ordered_seek(all, name_before, &prefix));
    size_t end = ordered_rank(all, ordered_seek(all, name_before_end, &prefix));
    if (rank < end - first) {
        *name = ((const struct setting *)ordered_nth(all, first + rank))->name;
    }
    return end - first;
}

/* ---- the limits among them */

static uint64_t decimal(struct bytes text)
{
    uint64_t value = 0;
    for (size_t i = 0; i < text.len; i++) {
        if (text.p[i] < '0' || text.p[i] > '9' || value > UINT64_MAX / 10 - 1) {
            return 0;
        }
        value = value * 10 + (uint64_t)(text.p[i] - '0');
    }
    return value;
}

static uint64_t limit(const struct machine *m, const char *name)
{
    return decimal(machine_setting(m, bytes_str(name)));
}

uint64_t settings_number(const struct machine *m, const char *name)
{
    return limit(m, name);
}

/* The operator's value, or else the one that the leader has derived. */
static uint64_t limit_or(const struct machine *m, const char *name,
                         const char *automatic)
{
    uint64_t value = limit(m, name);
    return value != 0 ? value : limit(m, automatic);
}

/* By default the keys take at most a third of what the queues' heads get, so
 * that they fit on a small node. On a large one, they may take half of what
 * the ended names get, so that the limit does not cap the rate of orders. */
static uint64_t dedup_limit(const struct machine *m)
{
    uint64_t max = limit(m, "dedup_max");
    if (max != 0) {
        return max < DEDUP_KEYS_MAX ? max : DEDUP_KEYS_MAX;
    }
    max = limit(m, "queue_memory_auto") / 3 / DEDUP_KEY_BYTES;
    max = max < DEDUP_KEYS_DEFAULT ? max : DEDUP_KEYS_DEFAULT;
    uint64_t bytes =
        m->level >= DEDUP_SETTING_LEVEL
            ? limit_or(m, DEDUP_MEMORY_SETTING, ENDED_MEMORY_SETTING)
            : limit(m, ENDED_MEMORY_SETTING);
    uint64_t large = bytes / 2 / DEDUP_KEY_BYTES;
    if (m->level < DEDUP_MEMORY_LEVEL || large <= DEDUP_KEYS_DEFAULT) {
        return max;
    }
    return large < DEDUP_KEYS_MAX ? large : DEDUP_KEYS_MAX;
}

uint64_t settings_disk_auto(const struct machine *m)
{
    return limit(m, "queue_disk_auto");
}

uint64_t settings_disk_bound(const struct machine *m)
{
    uint64_t configured = m->limits.queue_disk_max;
    uint64_t automatic = settings_disk_auto(m);
    return min_u64(configured != 0 ? configured : UINT64_MAX,
                   automatic != 0 ? automatic : UINT64_MAX);
}

/* The ends of names get the same share, or what the leader grants them. */
static uint64_t ended_limit(const struct machine *m)
{
    uint64_t max = limit(m, "ended_max");
    if (max != 0) {
        return max;
    }
    max = limit(m, "queue_memory_auto") / 3 / ENDED_NAME_BYTES;
    max = max != 0 && max < ENDED_NAMES_DEFAULT ? max : ENDED_NAMES_DEFAULT;
    uint64_t granted = limit(m, ENDED_MEMORY_SETTING) / ENDED_NAME_BYTES;
    return granted > max ? granted : max;
}

static unsigned tenant_share(const struct machine *m)
{
    uint64_t share = limit(m, QUOTA_SHARE_SETTING);
    if (share == 0 && founding_switch(m, QUOTA_SHARE_SETTING, TENANT_LEVEL)) {
        return QUOTA_SHARE_DEFAULT;
    }
    return share != 0 && share < 100 && m->level >= TENANT_LEVEL
               ? (unsigned)share
               : 100;
}

void settings_review_quotas(struct machine *m)
{
    struct quotas *q = m->quotas;
    m->limits.dedup_max = dedup_limit(m); /* it depends on the level */
    bool has_room = m->level >= DEDUP_WINDOW_LEVEL && !m->limits.disks_are_full;
    dedup_set_room(m->dedup, has_room ? machine_dedup_max(m) : 0);
    ended_set_disk(m->ended,
                   m->level >= NAMES_ON_DISK_LEVEL && limit(m, "ended_max") == 0
                       ? limit(m, ENDED_DISK_SETTING)
                       : 0);
    ended_record_losses(m->ended, m->level >= TIMEOUT_GUARDS_LEVEL);
    q->share = tenant_share(m);
    q->shared_until_ms = limit(m, QUOTA_SHARED_SETTING);
    q->has_lone_login =
        m->level >= LONE_LOGIN_LEVEL && limit(m, QUOTA_SEVERAL_SETTING) == 0;
    q->page_percent = backlog_page_bytes(m, 100);
    q->max[QUOTA_SESSIONS] = m->limits.clients_max;
    q->max[QUOTA_BACKLOG] = m->limits.queue_disk_max;
    q->max[QUOTA_DELAYED] = m->limits.delayed_max;
    q->max[QUOTA_RETAINED] = m->limits.retained_max;
    q->max[QUOTA_RETAINED_BYTES] = m->limits.retained_bytes_max;
    q->max[QUOTA_KEYS] = machine_dedup_max(m);
    q->max[QUOTA_READERS] = STREAM_READERS_MAX;
}

static void limits_review(struct machine *m)
{
    m->limits = (struct machine_limits){
        .delayed_max = decimal(machine_setting(m, bytes_str("delayed_max"))),
        .retained_max = decimal(machine_setting(m, bytes_str("retained_max"))),
        .retained_bytes_max =
            decimal(machine_setting(m, bytes_str("retained_bytes_max"))),
        .shared_queue_max =
            decimal(machine_setting(m, bytes_str("shared_queue_max"))),
        .clients_max = decimal(machine_setting(m, bytes_str("clients_max"))),
        .queue_memory_max =
            limit_or(m, "queue_memory_max", "queue_memory_auto"),
        .queue_disk_max = limit_or(m, "queue_disk_max", "queue_disk_auto"),
        .queue_disk_scale = limit(m, "queue_disk_scale"),
        .backlog_bytes_max = limit(m, "backlog_bytes_max"),
        .queue_head_max = limit(m, "queue_head_max"),
        .no_delayed_history = bytes_equal_str(
            machine_setting(m, bytes_str(HISTORY_SETTING)), "false"),
        .disks_are_full = limit(m, FULL_DISKS_SETTING) != 0,
    };
    if (m->limits.retained_bytes_max == 0 && settings_disk_auto(m) != 0) {
        m->limits.retained_share_bytes =
            max_u64(settings_disk_auto(m), m->limits.queue_disk_max);
    }
    m->clock =
        machine_clock_decode(machine_setting(m, bytes_str(CLOCK_SETTING)));
    m->clock.frozen = settings_has(m, bytes_str(FROZEN_SETTING));
    m->clock.thaw_next = limit(m, FROZEN_SETTING);
    m->id_skip = id_skip_total(m);
    dedup_set_window(m->dedup, limit(m, "dedup_window"));
    ended_set_limit(m->ended, ended_limit(m));
    m->streams_need_review = true;
    backlog_review_limits(m);
    settings_review_quotas(m);
}

/* ---- policies of groups, see broker/mqtt/share.h */

#define ERROR_SIZE 256u

/* What is more special rules. It was valid alone: what it does not fit to is
 * that the general one is ordered. */
static void policy_add(struct share_policy *p, struct bytes text)
{
    char error[ERROR_SIZE];
    if (share_policy_apply(p, text, error) != 0) {
        p->ordered = false;
        (void)share_policy_apply(p, text, error);
    }
}

static struct bytes policy_words(const struct machine *m, const struct buf *key,
                                 const struct setting_draft *draft)
{
    return draft != NULL && bytes_equal(draft->name, buf_bytes(key))
               ? draft->value
               : machine_setting(m, buf_bytes(key));
}

void settings_policy(const struct machine *m, struct bytes name,
                     struct bytes filter, struct share_policy *out)
{
    settings_policy_with(m, name, filter, NULL, out);
}

void settings_policy_with(const struct machine *m, struct bytes name,
                          struct bytes filter,
                          const struct setting_draft *draft,
                          struct share_policy *out)
{
    struct buf key = {0};
    out->max_messages = m->limits.shared_queue_max;
    buf_add(&key, SHARE_SETTING, sizeof SHARE_SETTING - 1);
    policy_add(out, policy_words(m, &key, draft));
    /* A default for all groups must not keep a deleted sink's group. */
    out->declared &= !sink_reserves_group(m, name);
    buf_add_u8(&key, '/');
    buf_add(&key, name.p, name.len);
    policy_add(out, policy_words(m, &key, draft));
    buf_add_u8(&key, '/');
    buf_add(&key, filter.p, filter.len);
    struct bytes own_words = policy_words(m, &key, draft);
    policy_add(out, own_words);
    buf_close(&key);
    out->sink = sink_owns_group(m, name, filter);
    out->declared |= out->sink;
    out->durable &= !sink_reserves_group(m, name);
    if (out->sink && sink_tenant(m, name).len > 0) {
        out->tenant = sink_tenant(m, name);
    }
    /* Sinks have their own retries, and a stream keeps its readers' messages. */
    if (founding_has_durable_queues(m) && !sink_reserves_group(m, name) &&
        !stream_is_named_by(filter)) {
        share_defaults_apply(out, name, m->level);
    }
    stream_adjust_policy(m, name, filter, out);
    share_acks_apply(out, name, filter, own_words, m->level);
    out->paused |= m->clock.frozen;
    if (m->level >= NO_AGE_LIMIT_LEVEL && (out->named & SHARE_LETTER_AGE) == 0) {
        out->dead_letter_max_age_s = 0;
    }
    if (m->level >= DISK_SHARES_LEVEL &&
        (out->named & SHARE_LETTER_BYTES) == 0) {
        out->dead_letter_max_bytes = 0;
    }
}

/* ---- changes */

static void texts_set(struct setting *s, struct bytes name, struct bytes value)
{
    uint8_t *old = (uint8_t *)(uintptr_t)s->name.p;
    struct buf b = {0};
    (void)buf_reserve(&b, name.len + value.len);
    buf_add(&b, name.p, name.len);
    buf_add(&b, value.p, value.len);
    s->name = bytes_of(b.data, name.len);
    s->value = bytes_of(b.data + name.len, value.len);
    mem_free(old);
}

static struct setting *setting_new(struct machine *m, struct bytes name,
                                   struct bytes value)
{
    struct setting *s = mem_zalloc(1, sizeof *s);
    texts_set(s, name, value);
    ordered_insert(&m->settings, ordered_seek(&m->settings, name_before, &name),
                   s);
    return s;
}

static void setting_free(struct setting *s)
{
    mem_free((uint8_t *)(uintptr_t)s->name.p);
    mem_free(s);
}

static void setting_remove(struct machine *m, struct setting *s)
{
    ordered_remove(&m->settings,
                   ordered_seek(&m->settings, name_before, &s->name));
    rows_remove(m->rows, &s->row);
    setting_free(s);
}

void settings_close(struct machine *m)
{
    for (struct ordered_pos at = ordered_first();
         ordered_at(&m->settings, at) != NULL;
         at = ordered_next(&m->settings, at)) {
        setting_free(ordered_at(&m->settings, at));
    }
    ordered_close(&m->settings);
}

void settings_tell(const struct machine *m, struct bytes name,
                   struct bytes value)
{
    if (m->opt.events->setting != NULL) {
        m->opt.events->setting(m->opt.ctx, name, value);
    }
}

void settings_store(struct machine *m, const struct command_setting *c)
{
    bool is_tenant = tenants_setting_changed(m->tenants, c->name);
    struct setting *s = setting_find(m, c->name);
    if (s == NULL) {
        s = setting_new(m, c->name, c->value);
        rows_add(m->rows, &s->row, ROW_SETTING, machine_new_id(m));
    } else if (c->value.len > 0) {
        rows_touch(m->rows, &s->row);
        texts_set(s, c->name, c->value);
    } else {
        setting_remove(m, s);
    }
    if (is_tenant) {
        tenants_review(m);
        groups_review_tenants(m->groups);
    }
    limits_review(m);
}

/* ---- rows */

bool setting_row_read(struct bytes row, struct bytes *name, struct bytes *value)
{
    struct reader r = reader_of(row);
    *name = reader_blob(&r);
    *value = reader_blob(&r);
    return reader_done(&r);
}

void setting_row_write(struct buf *out, struct bytes name, struct bytes value)
{
    buf_add_blob(out, name);
    buf_add_blob(out, value);
}

static void setting_row_encode(void *ctx, const struct row *row,
                               struct buf *out)
{
    const struct setting *s = container_of(row, const struct setting, row);
    setting_row_write(out, s->name, s->value);
}

void settings_set_encoder(struct machine *m)
{
    rows_set_encoder(m->rows, ROW_SETTING, setting_row_encode, NULL);
}

int settings_load(struct machine *m, uint64_t id, struct bytes value)
{
    struct bytes name;
    struct bytes text;
    if (!setting_row_read(value, &name, &text) ||
        setting_find(m, name) != NULL) {
        return ERR_CORRUPT;
    }
    struct setting *s = setting_new(m, name, text);
    rows_adopt(m->rows, &s->row, ROW_SETTING, id);
    (void)tenants_setting_changed(m->tenants, name);
    limits_review(m);
    return 0;
}

void settings_announce(struct machine *m)
{
    for (struct ordered_pos at = ordered_first();
         ordered_at(&m->settings, at) != NULL;
         at = ordered_next(&m->settings, at)) {
        const struct setting *s = ordered_at(&m->settings, at);
        settings_tell(m, s->name, s->value);
    }
}

void settings_rows(const struct machine *m, rows_visit_fn *fn, void *ctx)
{
    for (struct ordered_pos at = ordered_first();
         ordered_at(&m->settings, at) != NULL;
         at = ordered_next(&m->settings, at)) {
        const struct setting *s = ordered_at(&m->settings, at);
        fn(ctx, &s->row);
    }
}
