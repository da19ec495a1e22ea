#include "broker/state/ground/store/holdings.h"

#include "base/hash.h"
#include "base/hashmap.h"
#include "base/list.h"
#include "base/mem.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/tenant_name.h"

#include <assert.h>

/* The lanes' counters have 64 bits, other bytes 48, and counts 32. */
struct counters {
    uint64_t lanes[USE_MEMORY];
    uint32_t low[HOLDINGS_USES - USE_MEMORY];
    uint16_t high[USE_SESSIONS - USE_MEMORY];
};

/* A fleet has one for each device, so its size matters. */
struct holder {
    struct hashmap_node node;
    struct holder *tenant; /* a reference; NULL: it is its own */
    struct counters counters;
    uint32_t refs;
    uint32_t name_len : 27;
    uint32_t in_use : 1;
    uint32_t kind : 4;
    uint8_t name[];
};

struct holdings {
    struct holdings_options options;
    struct hashmap holders;
    struct holder *recent; /* spares a busy user the hash */
    struct counters total, unknown;
    uint64_t users;
    uint64_t in_use[HOLDER_KINDS];
    uint64_t last_login; /* its hash; 0: none yet */
    bool login_changed;
};

void holder_id_encode(struct buf *out, struct holder_id id)
{
    buf_add_u8(out, (uint8_t)id.kind);
    buf_add_blob(out, id.name);
}

struct holder_id holder_id_decode(struct reader *r)
{
    unsigned kind = reader_u8(r);
    struct bytes name = reader_blob(r);
    r->failed |= kind >= HOLDER_KINDS;
    return r->failed ? (struct holder_id){0}
                     : (struct holder_id){(enum holder_kind)kind, name};
}

struct holdings *holdings_create(void)
{
    return mem_zalloc(1, sizeof(struct holdings));
}

static struct holder *next_holder(const struct holdings *hs, size_t *cursor)
{
    struct hashmap_node *node = hashmap_next(&hs->holders, cursor);
    return node == NULL ? NULL : container_of(node, struct holder, node);
}

void holdings_destroy(struct holdings *hs)
{
    size_t cursor = 0;
    struct holder *h = NULL;
    while ((h = next_holder(hs, &cursor)) != NULL) {
        mem_free(h);
    }
    hashmap_close(&hs->holders);
    mem_free(hs);
}

void holdings_configure(struct holdings *hs,
                        const struct holdings_options *options)
{
    hs->options = *options;
}

bool holdings_is_stored(const struct holdings *hs)
{
    return hs->options.level != NULL && *hs->options.level >= TENANT_LEVEL;
}

/* ---- counters */

static uint64_t counted(const struct counters *c, unsigned use)
{
    if (use < USE_MEMORY) {
        return c->lanes[use];
    }
    uint64_t high = use < USE_SESSIONS ? c->high[use - USE_MEMORY] : 0;
    return high << 32 | c->low[use - USE_MEMORY];
}

static void count(struct counters *c, unsigned use, int64_t amount)
{
    uint64_t sum = counted(c, use) + (uint64_t)amount;
    if (use < USE_MEMORY) {
        c->lanes[use] = sum;
        return;
    }
    c->low[use - USE_MEMORY] = (uint32_t)sum;
    if (use < USE_SESSIONS) {
        c->high[use - USE_MEMORY] = (uint16_t)(sum >> 32);
    }
}

static void review_use(struct holdings *hs, struct holder *h)
{
    static const enum holdings_use uses[] = {USE_SESSIONS, USE_LOCAL_SESSIONS,
                                             USE_RETAINED, USE_DELAYED,
                                             USE_KEYS,     USE_LANES};
    bool in_use = false;
    for (size_t i = 0; !in_use && i < sizeof uses / sizeof *uses; i++) {
        in_use = counted(&h->counters, uses[i]) != 0;
    }
    hs->in_use[h->kind] -= h->in_use;
    h->in_use = in_use;
    hs->in_use[h->kind] += h->in_use;
}

void holdings_add(struct holdings *hs, struct holder *h, enum holdings_use use,
                  int64_t amount)
{
    count(&hs->total, use, amount);
    count(h != NULL ? &h->counters : &hs->unknown, use, amount);
    if (h != NULL && (!h->in_use || counted(&h->counters, use) == 0)) {
        review_use(hs, h);
    }
    if (h != NULL && h->tenant != NULL) {
        count(&h->tenant->counters, use, amount);
    }
}

bool holder_belongs_to(const struct holder *h, struct holder_id id)
{
    return h != NULL && (holder_id_equal(id, holder_id_of(h)) ||
                         holder_id_equal(id, holder_id_of(holder_tenant(h))));
}

uint64_t holdings_use(const struct holdings *hs, const struct holder *h,
                      enum holdings_use use)
{
    return counted(h != NULL ? &h->counters : &hs->unknown, use);
}

uint64_t holdings_total(const struct holdings *hs, enum holdings_use use)
{
    return counted(&hs->total, use);
}

static uint64_t hash_counters(const struct counters *c, uint64_t seed)
{
    uint64_t sum = 0;
    for (unsigned use = 0; use < HOLDINGS_USES; use++) {
        if (use != USE_LOCAL_MEMORY && use != USE_LOCAL_SESSIONS) {
            sum += counted(c, use) * hash_stable(seed + use, "use", 3);
        }
    }
    return sum;
}

uint64_t holdings_hash(const struct holdings *hs)
{
    uint64_t sum = hash_counters(&hs->total, 0);
    size_t cursor = 0;
    const struct holder *h = NULL;
    while ((h = next_holder(hs, &cursor)) != NULL) {
        sum += hash_counters(&h->counters,
                             hash_stable(h->kind, h->name, h->name_len));
    }
    return sum;
}

/* ---- holders */

struct holder_id holder_id_of(const struct holder *h)
{
    return h == NULL ? (struct holder_id){0}
                     : (struct holder_id){(enum holder_kind)h->kind,
                                          bytes_of(h->name, h->name_len)};
}

const struct holder *holder_tenant(const struct holder *h)
{
    return h != NULL && h->tenant != NULL ? h->tenant : h;
}

const struct holder *holdings_next(const struct holdings *hs, size_t *cursor)
{
    return next_holder(hs, cursor);
}

static uint64_t hash_of(struct holder_id id)
{
    return hash_bytes(id.name.p, id.name.len) + id.kind;
}

static bool matches(const struct hashmap_node *node, const void *id)
{
    return holder_id_equal(
        holder_id_of(container_of(node, const struct holder, node)),
        *(const struct holder_id *)id);
}

struct holder *holdings_find(const struct holdings *hs, struct holder_id id)
{
    if (holder_id_equal(holder_id_of(hs->recent), id)) {
        return hs->recent;
    }
    struct hashmap_node *node =
        hashmap_get(&hs->holders, hash_of(id), matches, &id);
    return node == NULL ? NULL : container_of(node, struct holder, node);
}

struct holder *holder_ref(struct holder *h)
{
    if (h != NULL) {
        h->refs++;
    }
    return h;
}

static struct holder *find_or_create(struct holdings *hs, struct holder_id id)
{
    struct holder *h = holdings_find(hs, id);
    if (h == NULL) {
        h = mem_zalloc(1, sizeof *h + id.name.len);
        h->kind = id.kind & 0xFU;
        h->name_len = id.name.len & 0x7FFFFFFU;
        (void)bytes_put(h->name, id.name);
        hashmap_add(&hs->holders, &h->node, hash_of(id));
    }
    return h;
}

static void join_tenant(struct holdings *hs, struct holder *h)
{
    if (hs->options.tenant_of == NULL ||
        (h->kind != HOLDER_USER && h->kind != HOLDER_API)) {
        return;
    }
    const struct holder_id id = {
        HOLDER_TENANT, hs->options.tenant_of(hs->options.ctx, holder_id_of(h))};
    struct holder *old = h->tenant;
    if (bytes_equal(holder_id_of(old).name, id.name)) {
        return;
    }
    h->tenant = id.name.len > 0 ? holder_ref(find_or_create(hs, id)) : NULL;
    for (unsigned use = 0; use < HOLDINGS_USES; use++) {
        int64_t amount = (int64_t)counted(&h->counters, use);
        if (old != NULL) {
            count(&old->counters, use, -amount);
        }
        if (h->tenant != NULL) {
            count(&h->tenant->counters, use, amount);
        }
    }
    holdings_release(hs, old);
}

struct holder *holdings_acquire(struct holdings *hs, struct holder_id id)
{
    if (id.kind == HOLDER_UNKNOWN) {
        return NULL;
    }
    struct holder *h = find_or_create(hs, id);
    if (h->refs++ == 0) {
        join_tenant(hs, h);
        if (id.kind == HOLDER_USER) {
            hs->users++;
            holdings_note_login(hs, h->node.hash);
        }
    }
    hs->recent = h;
    return h;
}

void holdings_release(struct holdings *hs, struct holder *h)
{
    while (h != NULL && --h->refs == 0) {
        for (unsigned use = 0; use < HOLDINGS_USES; use++) {
            assert(counted(&h->counters, use) == 0);
        }
        struct holder *tenant = h->tenant;
        hs->users -= h->kind == HOLDER_USER;
        hs->recent = NULL;
        hashmap_remove(&hs->holders, &h->node);
        mem_free(h);
        h = tenant;
    }
}

/* Tenants come and go meanwhile, so it works on a list of the others. */
void holdings_regroup(struct holdings *hs)
{
    struct holder **members =
        mem_zalloc(hs->holders.count + 1, sizeof(struct holder *));
    size_t found = 0;
    size_t cursor = 0;
    while ((members[found] = next_holder(hs, &cursor)) != NULL) {
        found += members[found]->kind != HOLDER_TENANT;
    }
    for (size_t i = 0; i < found; i++) {
        join_tenant(hs, members[i]);
    }
    mem_free(members);
}

/* ---- logins */

bool holder_is_in_use(const struct holder *h)
{
    return h != NULL && h->in_use;
}

uint64_t holdings_count_in_use(const struct holdings *hs, enum holder_kind kind)
{
    assert(kind == HOLDER_USER || kind == HOLDER_API);
    return hs->in_use[kind];
}

void holdings_note_login(struct holdings *hs, uint64_t hash)
{
    hs->login_changed |= hs->last_login != 0 && hs->last_login != hash;
    hs->last_login = hash;
}

bool holdings_poll_several_logins(struct holdings *hs)
{
    bool several = hs->login_changed || hs->users > 1;
    hs->login_changed = false;
    return several;
}
