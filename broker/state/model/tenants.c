#include "broker/state/model/tenants.h"

#include "base/filter_sets.h"
#include "base/mem.h"
#include "broker/mqtt/levels.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/settings.h"
#include "broker/state/quota/refusals.h"

#define PREFIX_LEN       (sizeof TENANT_SETTING - 1)
#define MEMBER_BYTES_MAX (TENANT_LOGIN_MAX + sizeof "user:")

enum field {
    FIELD_SHARED_NAMES = 1,
    FIELD_MQTT_USER,
    FIELD_API_CALLER,
    FIELD_TOPIC,
    FIELD_LIMIT /* a byte for its kind, and 64 bits */
};

void tenant_encode(struct buf *out, const struct tenant *t)
{
    const uint8_t shared = t->shared_names;
    buf_add_u8(out, FIELD_SHARED_NAMES);
    buf_add_blob(out, bytes_of(&shared, 1));
    for (size_t i = 0; i < t->member_count; i++) {
        buf_add_u8(out, t->members[i].api ? FIELD_API_CALLER : FIELD_MQTT_USER);
        buf_add_blob(out, t->members[i].name);
    }
    for (size_t i = 0; i < t->topic_count; i++) {
        buf_add_u8(out, FIELD_TOPIC);
        buf_add_blob(out, t->topics[i]);
    }
    for (unsigned i = 0; i < TENANT_LIMITS; i++) {
        struct buf limit = {0};
        buf_add_u8(&limit, (uint8_t)i);
        buf_add_u64(&limit, t->limits[i]);
        buf_add_u8(out, FIELD_LIMIT);
        buf_add_blob(out, buf_bytes(&limit));
        buf_close(&limit);
    }
}

static bool decode_field(struct tenant *out, unsigned field, struct bytes text)
{
    if (field == FIELD_SHARED_NAMES && text.len == 1) {
        out->shared_names = text.p[0] != 0;
        return true;
    }
    if ((field == FIELD_MQTT_USER || field == FIELD_API_CALLER) &&
        out->member_count < TENANT_LOGINS_MAX) {
        out->members[out->member_count++] =
            (struct delayed_owner){field == FIELD_API_CALLER, text};
        return text.len <= MEMBER_BYTES_MAX;
    }
    if (field == FIELD_TOPIC && out->topic_count < TENANT_TOPICS_MAX) {
        out->topics[out->topic_count++] = text;
        return topic_filter_valid(text);
    }
    struct reader r = reader_of(text);
    unsigned limit = reader_u8(&r);
    if (field != FIELD_LIMIT || limit >= TENANT_LIMITS) {
        return false;
    }
    out->limits[limit] = reader_u64(&r);
    return reader_done(&r);
}

bool tenant_decode(struct bytes value, struct tenant *out)
{
    *out = (struct tenant){0};
    struct reader r = reader_of(value);
    do {
        unsigned field = reader_u8(&r);
        if (!decode_field(out, field, reader_blob(&r))) {
            return false;
        }
    } while (!r.failed && reader_left(&r) > 0);
    return reader_done(&r) &&
           (!out->shared_names || tenant_can_share_names(out));
}

bool tenant_can_share_names(const struct tenant *t)
{
    for (size_t i = 0; i < t->member_count; i++) {
        if (tenant_is_prefix(t->members[i])) {
            return false;
        }
    }
    return t->member_count <= TENANT_MEMBERS_MAX;
}

bool tenant_has_member(const struct tenant *t, struct delayed_owner login)
{
    for (size_t i = 0; i < t->member_count; i++) {
        if (delayed_owner_equal(t->members[i], login)) {
            return true;
        }
    }
    return false;
}

bool tenant_has_topic(const struct tenant *t, struct bytes filter)
{
    for (size_t i = 0; i < t->topic_count && filter.len > 0; i++) {
        if (filter_covers(t->topics[i], filter)) {
            return true;
        }
    }
    return false;
}

/* ---- the index */

/* Its strings point into the setting. */
struct declared {
    struct declared *next;
    struct hashmap_node node;
    struct tenant tenant;
    struct membership {
        struct hashmap_node node;
        const struct delayed_owner *login;
        const struct tenant *tenant;
    } memberships[TENANT_LOGINS_MAX];
};

struct tenants {
    struct declared *first;
    struct hashmap by_login, by_name;
    bool has_prefix[MEMBER_BYTES_MAX]; /* by its length, without the '*' */
    bool stale; /* it is empty, and is rebuilt at the next lookup */
    struct tenant_mismatch mismatch;
    struct buf mismatch_names;
    uint64_t mismatch_until_ms;
};

struct tenants *tenants_create(void)
{
    return mem_zalloc(1, sizeof(struct tenants));
}

static void invalidate(struct tenants *index)
{
    while (index->first != NULL) {
        struct declared *d = index->first;
        index->first = d->next;
        mem_free(d);
    }
    hashmap_close(&index->by_login);
    hashmap_close(&index->by_name);
    memset(index->has_prefix, 0, sizeof index->has_prefix);
    index->stale = true;
}

void tenants_destroy(struct tenants *index)
{
    invalidate(index);
    buf_close(&index->mismatch_names);
    mem_free(index);
}

bool tenants_setting_changed(struct tenants *index, struct bytes setting)
{
    bool is_tenant = setting.len >= PREFIX_LEN &&
                     memcmp(setting.p, TENANT_SETTING, PREFIX_LEN) == 0;
    if (is_tenant) {
        invalidate(index);
    }
    return is_tenant;
}

static uint64_t hash_of(struct delayed_owner login)
{
    return hash_bytes(login.name.p, login.name.len);
}

static bool matches(const struct hashmap_node *node, const void *key)
{
    return delayed_owner_equal(
        *container_of(node, const struct membership, node)->login,
        *(const struct delayed_owner *)key);
}

static const struct tenant *find(const struct tenants *index,
                                 struct delayed_owner login)
{
    const struct hashmap_node *node =
        hashmap_get(&index->by_login, hash_of(login), matches, &login);
    return node == NULL
               ? NULL
               : container_of(node, const struct membership, node)->tenant;
}

static bool add(void *ctx, struct bytes name, struct bytes value)
{
    struct tenants *index = ctx;
    struct declared *d = mem_zalloc(1, sizeof *d);
    if (!tenant_decode(value, &d->tenant)) {
        mem_free(d);
        return true;
    }
    d->tenant.name = bytes_of(name.p + PREFIX_LEN, name.len - PREFIX_LEN);
    d->next = index->first;
    index->first = d;
    hashmap_add(&index->by_name, &d->node,
                hash_bytes(d->tenant.name.p, d->tenant.name.len));
    for (size_t i = 0; i < d->tenant.member_count; i++) {
        struct membership *one = &d->memberships[i];
        one->login = &d->tenant.members[i];
        one->tenant = &d->tenant;
        if (tenant_is_prefix(*one->login)) {
            index->has_prefix[one->login->name.len - 1] = true;
        }
        if (find(index, *one->login) == NULL) {
            hashmap_add(&index->by_login, &one->node, hash_of(*one->login));
        }
    }
    return true;
}

static const struct tenants *current(const struct machine *m)
{
    struct tenants *index = m->tenants;
    if (index->stale && machine_level(m) >= TENANT_LEVEL) {
        index->stale = false;
        machine_settings_list(m, bytes_str(TENANT_SETTING), add, index);
    }
    return index;
}

static bool has_name(const struct hashmap_node *node, const void *name)
{
    return bytes_equal(
        container_of(node, const struct declared, node)->tenant.name,
        *(const struct bytes *)name);
}

const struct tenant *tenant_named(const struct machine *m, struct bytes name)
{
    const struct hashmap_node *node = hashmap_get(
        &current(m)->by_name, hash_bytes(name.p, name.len), has_name, &name);
    return node == NULL
               ? NULL
               : &container_of(node, const struct declared, node)->tenant;
}

const struct tenant *tenant_of_holder(const struct machine *m,
                                      const struct holder *h)
{
    const struct holder_id id = holder_id_of(holder_tenant(h));
    return id.kind == HOLDER_TENANT ? tenant_named(m, id.name) : NULL;
}

static const struct tenant *find_by_prefix(const struct tenants *index,
                                           struct delayed_owner login)
{
    uint8_t text[MEMBER_BYTES_MAX];
    size_t longest =
        login.name.len < sizeof text ? login.name.len : sizeof text - 1;
    memcpy(text, login.name.p, longest);
    const struct tenant *t = NULL;
    for (size_t len = longest + 1; t == NULL && len-- > 0;) {
        if (index->has_prefix[len]) {
            text[len] = '*';
            t = find(index, (struct delayed_owner){login.api,
                                                   bytes_of(text, len + 1)});
        }
    }
    return t;
}

const struct tenant *tenant_of(const struct machine *m,
                               struct delayed_owner login)
{
    const struct tenants *index = current(m);
    if (index->first == NULL) {
        return NULL;
    }
    const struct tenant *t = find(index, login);
    return t != NULL || login.name.len == 0 ? t : find_by_prefix(index, login);
}

size_t tenant_peers(const struct machine *m, struct delayed_owner login,
                    struct delayed_owner out[TENANT_MEMBERS_MAX])
{
    const struct tenant *t = tenant_of(m, login);
    size_t count = 0;
    out[count++] = login;
    for (size_t i = 0; t != NULL && t->shared_names && i < t->member_count;
         i++) {
        if (!delayed_owner_equal(t->members[i], login)) {
            out[count++] = t->members[i];
        }
    }
    return count;
}

/* ---- quotas */

static struct holder_id holder_of(const struct machine *m,
                                  struct holder_id login)
{
    const struct tenant *t = tenant_of(
        m, (struct delayed_owner){login.kind == HOLDER_API, login.name});
    return t != NULL && login.kind != HOLDER_UNKNOWN
               ? (struct holder_id){HOLDER_TENANT, t->name}
               : login;
}

static struct bytes name_of(void *machine, struct holder_id login)
{
    const struct holder_id id = holder_of(machine, login);
    return id.kind == HOLDER_TENANT ? id.name : (struct bytes){0};
}

static uint64_t limit_of(const struct machine *m, struct bytes name,
                         enum quota_bound bound)
{
    static const enum tenant_limit limits[QUOTA_BOUNDS] = {
        [QUOTA_SESSIONS] = TENANT_MAX_SESSIONS,
        [QUOTA_MEMORY] = TENANT_MAX_MEMORY,
        [QUOTA_DISK] = TENANT_MAX_DISK};
    const struct tenant *t =
        quota_bounds[bound].limit != NULL ? tenant_named(m, name) : NULL;
    return t != NULL ? t->limits[limits[bound]] : 0;
}

void tenants_open_quotas(struct machine *m)
{
    const struct quotas quotas = {
        .holdings = rows_holdings(m->rows),
        .lanes = m->lanes,
        .refusals = mem_zalloc(1, sizeof(struct quota_refusals)),
        .now_ms = &m->at.stamp_ms,
        .machine = m,
        .tenant_of = holder_of,
        .limit_of = limit_of,
        .page_percent = 100,
        .share = 100};
    m->quotas = mem_dup(&quotas, sizeof quotas);
    holdings_configure(quotas.holdings,
                       &(struct holdings_options){name_of, m, &m->level});
}

void tenants_close_quotas(struct machine *m)
{
    mem_free(m->quotas->refusals);
    mem_free(m->quotas);
}

struct quotas *machine_quotas(const struct machine *m)
{
    return m->quotas;
}

void tenants_review(struct machine *m)
{
    const struct declared *d = current(m)->first;
    if (d != NULL || m->quotas->has_tenants) {
        holdings_regroup(m->quotas->holdings);
    }
    m->quotas->has_tenants = d != NULL;
    m->quotas->has_limits = false;
    for (; d != NULL; d = d->next) {
        for (size_t i = 0; i < TENANT_LIMITS; i++) {
            m->quotas->has_limits |= d->tenant.limits[i] != 0;
        }
    }
}

/* ---- logins that may lack a common tenant */

static bool is_undecided(const struct machine *m, struct tenant_mismatch pair)
{
    const struct tenant *a = tenant_of(m, pair.caller);
    const struct tenant *b = tenant_of(m, pair.owner);
    return a == NULL || b == NULL || (a == b && !a->shared_names);
}

bool tenants_may_collide(const struct machine *m, struct delayed_owner a,
                         struct delayed_owner b)
{
    return !delayed_owner_equal(a, b) &&
           is_undecided(m, (struct tenant_mismatch){a, b});
}

void tenants_note_mismatch(struct machine *m, struct tenant_mismatch pair)
{
    if (!is_undecided(m, pair)) {
        return;
    }
    struct buf *names = &m->tenants->mismatch_names;
    buf_clear(names);
    buf_add_blob(names, pair.caller.name);
    buf_add_blob(names, pair.owner.name);
    struct reader r = reader_of(buf_bytes(names));
    pair.caller.name = reader_blob(&r);
    pair.owner.name = reader_blob(&r);
    m->tenants->mismatch = pair;
    m->tenants->mismatch_until_ms = m->at.stamp_ms + TENANT_MISMATCH_KEEP_MS;
}

bool tenants_mismatch(const struct machine *m, uint64_t now_ms,
                      struct tenant_mismatch *out)
{
    *out = m->tenants->mismatch;
    return now_ms < m->tenants->mismatch_until_ms && is_undecided(m, *out);
}
