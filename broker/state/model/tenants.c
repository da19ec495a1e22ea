#include "broker/state/model/tenants.h"

#include "base/mem.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/settings.h"

#define PREFIX_LEN (sizeof TENANT_SETTING - 1)

enum field { FIELD_SHARED_NAMES = 1, FIELD_MQTT_USER, FIELD_API_CALLER };

void tenant_encode(struct buf *out, const struct tenant *t)
{
    const uint8_t shared = t->shared_names;
    buf_add_u8(out, FIELD_SHARED_NAMES);
    buf_add_blob(out, bytes_of(&shared, 1));
    for (size_t i = 0; i < t->member_count; i++) {
        buf_add_u8(out, t->members[i].api ? FIELD_API_CALLER : FIELD_MQTT_USER);
        buf_add_blob(out, t->members[i].name);
    }
}

bool tenant_decode(struct bytes value, struct tenant *out)
{
    *out = (struct tenant){0};
    struct reader r = reader_of(value);
    do {
        unsigned field = reader_u8(&r);
        struct bytes text = reader_blob(&r);
        if (field == FIELD_SHARED_NAMES && text.len == 1) {
            out->shared_names = text.p[0] != 0;
        } else if ((field == FIELD_MQTT_USER || field == FIELD_API_CALLER) &&
                   out->member_count < TENANT_MEMBERS_MAX) {
            out->members[out->member_count++] =
                (struct delayed_owner){field == FIELD_API_CALLER, text};
        } else {
            return false;
        }
    } while (!r.failed && reader_left(&r) > 0);
    return reader_done(&r);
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

/* ---- the index */

/* Its strings point into the setting. */
struct declared {
    struct declared *next;
    struct tenant tenant;
    struct membership {
        struct hashmap_node node;
        const struct delayed_owner *login;
        const struct tenant *tenant;
    } memberships[TENANT_MEMBERS_MAX];
};

struct tenants {
    struct declared *first;
    struct hashmap by_login;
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
    index->stale = true;
}

void tenants_destroy(struct tenants *index)
{
    invalidate(index);
    buf_close(&index->mismatch_names);
    mem_free(index);
}

void tenants_setting_changed(struct tenants *index, struct bytes setting)
{
    if (setting.len >= PREFIX_LEN &&
        memcmp(setting.p, TENANT_SETTING, PREFIX_LEN) == 0) {
        invalidate(index);
    }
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
    for (size_t i = 0; i < d->tenant.member_count; i++) {
        struct membership *one = &d->memberships[i];
        one->login = &d->tenant.members[i];
        one->tenant = &d->tenant;
        if (find(index, *one->login) == NULL) {
            hashmap_add(&index->by_login, &one->node, hash_of(*one->login));
        }
    }
    return true;
}

const struct tenant *tenant_of(const struct machine *m,
                               struct delayed_owner login)
{
    struct tenants *index = m->tenants;
    if (index->stale && machine_level(m) >= TENANT_LEVEL) {
        index->stale = false;
        machine_settings_list(m, bytes_str(TENANT_SETTING), add, index);
    }
    return index->first == NULL ? NULL : find(index, login);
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

/* ---- logins that may lack a common tenant */

static bool is_undecided(const struct machine *m, struct tenant_mismatch pair)
{
    const struct tenant *a = tenant_of(m, pair.caller);
    const struct tenant *b = tenant_of(m, pair.owner);
    return a == NULL || b == NULL || (a == b && !a->shared_names);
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
