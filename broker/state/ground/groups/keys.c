/* Ordered groups: messages of one key are in one member's hands at a time.
 *
 *   key ── waiting entries, by id          member ── keys that are its own and
 *    │                                      ▲        have something waiting,
 *    └── owner ─────────────────────────────┘        by the first one's id
 *
 * A key with something in flight belongs to the member that has it; one without
 * belongs to the member that the hash prefers among those that serve. So a
 * member without room holds up its own keys only, and one that comes takes over
 * no key that has something in flight. A QoS 2 delivery that has begun with a
 * member that is gone stays there [MQTT-4.8.2-4], and its key goes on without
 * it.
 *
 * Each change of a key begins with lift(), which takes it out of its owner's
 * set, and ends with groups_key_settle(). */
#include "base/mem.h"
#include "broker/state/ground/groups/internal.h"

#include <assert.h>

struct group_key {
    uint64_t hash;
    struct group *group;
    struct list waiting;        /* struct group_entry.link, by id */
    struct group_member *owner; /* NULL: nobody serves; or, after a change of
                                   the policy, several have messages of it */
    uint64_t at;                /* the entry by which it stands in the owner's
                                   set; 0: it does not */
    uint64_t revocation;        /* the last one */
    size_t inflight;
    uint64_t waiting_count, waiting_bytes;
    /* The waiting entry that came back last, or NULL. A member returns
     * thousands in order of id, so the next one's place is sought from here. */
    struct group_entry *returned;
};

struct group_keys {
    struct u64map by_hash;
    struct ordered runnable; /* members with room and keys, by id */
};

static struct group_entry *entry_of(struct list *link)
{
    return container_of(link, struct group_entry, link);
}

/* ---- members that can go on */

static bool member_before(const void *element, const void *key)
{
    const struct group_member *m = element;
    return m->row.key < *(const uint64_t *)key;
}

void groups_keys_room(struct group_member *m)
{
    bool runnable = m->has_room && m->keys.count > 0;
    if (runnable == m->runnable) {
        return;
    }
    struct ordered *all = &m->group->keys->runnable;
    struct ordered_pos pos = ordered_seek(all, member_before, &m->row.key);
    if (runnable) {
        ordered_insert(all, pos, m);
    } else {
        ordered_remove(all, pos);
    }
    m->runnable = runnable;
}

/* ---- whose a key is */

static struct group_member *preferred(const struct group_key *k)
{
    struct group_member *best = NULL;
    LIST_FOREACH_LINK (it, &k->group->members) {
        struct group_member *m = container_of(it, struct group_member, link);
        if (groups_member_serves(m) &&
            (best == NULL || groups_prefers(k->hash, m, best))) {
            best = m;
        }
    }
    return best;
}

static bool has_of(const struct group_member *m, const struct group_key *k)
{
    LIST_FOREACH_LINK (it, &m->entries) {
        const struct group_entry *e = entry_of(it);
        if (e->key == k && e->state == GROUP_ENTRY_ASSIGNED) {
            return true;
        }
    }
    return false;
}

/* The one that has what is in flight; NULL: several have. */
static struct group_member *only_holder(const struct group_key *k)
{
    struct group_member *found = NULL;
    LIST_FOREACH_LINK (it, &k->group->members) {
        struct group_member *m = container_of(it, struct group_member, link);
        if (has_of(m, k)) {
            if (found != NULL) {
                return NULL;
            }
            found = m;
        }
    }
    return found;
}

static bool key_before(const void *element, const void *at)
{
    const struct group_key *k = element;
    return k->at < *(const uint64_t *)at;
}

static void lift(struct group_key *k)
{
    if (k->at == 0) {
        return;
    }
    struct ordered *own = &k->owner->keys;
    struct ordered_pos pos = ordered_seek(own, key_before, &k->at);
    assert(ordered_at(own, pos) == k);
    ordered_remove(own, pos);
    k->at = 0;
    groups_keys_room(k->owner);
}

static void settle(struct group_key *k)
{
    if (list_empty(&k->waiting)) {
        if (k->inflight == 0) {
            (void)u64map_remove(&k->group->keys->by_hash, k->hash);
            u64map_shrink(&k->group->keys->by_hash);
            mem_free(k);
        }
        return;
    }
    bool deferred = entry_of(k->waiting.next)->deferred; /* the key waits too */
    if (k->inflight == 0) {
        k->owner = deferred ? NULL : preferred(k);
    }
    if (k->owner == NULL || deferred) {
        return;
    }
    struct ordered *own = &k->owner->keys;
    uint64_t at = entry_of(k->waiting.next)->row.key;
    struct ordered_pos pos = ordered_seek(own, key_before, &at);
    k->at = at;
    ordered_insert(own, pos, k);
    groups_keys_room(k->owner);
}

void groups_key_settle(struct group_entry *e)
{
    struct group_key *k = e->key;
    if (e->state != GROUP_ENTRY_WAITING && e->state != GROUP_ENTRY_ASSIGNED) {
        e->key = NULL;
    }
    settle(k);
}

/* ---- entries */

static struct group_key *key_make(struct group *g, const struct group_entry *e)
{
    uint64_t hash = groups_key_of(g, e->body->message, e->publisher);
    struct group_key *k = u64map_get(&g->keys->by_hash, hash);
    if (k == NULL) {
        k = mem_zalloc(1, sizeof *k);
        k->hash = hash;
        k->group = g;
        list_init(&k->waiting);
        (void)u64map_put(&g->keys->by_hash, hash, k);
    }
    return k;
}

void groups_key_wait(struct group_entry *e)
{
    if (e->key == NULL) {
        e->key = key_make(e->group, e);
    }
    struct group_key *k = e->key;
    lift(k);
    /* New ones go to the end, those that come back near the front. */
    struct list *next = &k->waiting;
    if (!list_empty(next) && entry_of(next->prev)->row.key > e->row.key) {
        bool follows = k->returned != NULL && k->returned->row.key < e->row.key;
        next = follows ? &k->returned->link : next->next;
        while (entry_of(next)->row.key < e->row.key) {
            next = next->next;
        }
        k->returned = e;
    }
    list_insert_between(next->prev, next, &e->link);
    k->waiting_count++;
    k->waiting_bytes += message_size(e->body->message);
}

void groups_key_unwait(struct group_entry *e)
{
    lift(e->key);
    list_remove(&e->link);
    if (e->key->returned == e) {
        e->key->returned = NULL;
    }
    e->key->waiting_count--;
    e->key->waiting_bytes -= message_size(e->body->message);
}

void groups_key_give(struct group_entry *e)
{
    struct group_key *k = e->key;
    lift(k);
    if (k->inflight++ == 0) {
        k->owner = e->member;
    } else if (k->owner != e->member) {
        k->owner = NULL;
    }
}

void groups_key_ungive(struct group_entry *e)
{
    struct group_key *k = e->key;
    lift(k);
    assert(k->inflight > 0);
    if (--k->inflight > 0 && k->owner == NULL) {
        k->owner = only_holder(k);
    }
}

bool groups_key_is_free(const struct group_entry *e)
{
    return e->key->inflight == 0 && e->key->waiting.next == &e->link;
}

void groups_key_revoke(struct groups *gs, struct group_entry *e)
{
    e->key->revocation = gs->revocation;
}

bool groups_key_revoked(const struct groups *gs, const struct group_entry *e)
{
    return e->key->revocation == gs->revocation;
}

/* A key waits while its first entry is a suspect that the member cannot have.
 */
static struct group_entry *next_for(const struct group_member *m)
{
    struct ordered_pos pos = ordered_first();
    struct group_key *k = NULL;
    for (size_t passed = 0;
         passed < GROUP_PASSED_MAX && (k = ordered_at(&m->keys, pos)) != NULL;
         passed++, pos = ordered_next(&m->keys, pos)) {
        if (!groups_suspect_bars(entry_of(k->waiting.next), m)) {
            return entry_of(k->waiting.next);
        }
    }
    return NULL;
}

struct group_entry *groups_keys_next(const struct group *g,
                                     struct group_member **to)
{
    const struct ordered *runnable = &g->keys->runnable;
    for (struct ordered_pos pos = ordered_first();
         (*to = ordered_at(runnable, pos)) != NULL;
         pos = ordered_next(runnable, pos)) {
        struct group_entry *e = next_for(*to);
        if (e != NULL) {
            return e;
        }
    }
    return NULL;
}

static struct key_load load_of(const struct group_key *k)
{
    return (struct key_load){
        .key = k->hash,
        .count = k->waiting_count,
        .bytes = k->waiting_bytes,
        .inflight = k->inflight,
        .last = k->waiting_count > 0 ? entry_of(k->waiting.prev) : NULL};
}

struct key_load groups_key_load(const struct group *g, uint64_t key)
{
    const struct group_key *k = u64map_get(&g->keys->by_hash, key);
    return k != NULL ? load_of(k) : (struct key_load){0};
}

bool groups_key_load_next(const struct group *g, size_t *cursor,
                          struct key_load *out)
{
    uint64_t hash = 0;
    const struct group_key *k = u64map_next(&g->keys->by_hash, cursor, &hash);
    if (k != NULL) {
        *out = load_of(k);
    }
    return k != NULL;
}

/* ---- members */

/* Keys with nothing in flight that it is preferred for. */
static void take_over(struct group *g, const struct group_member *m)
{
    size_t cursor = 0;
    uint64_t hash = 0;
    struct group_key *k = NULL;
    while ((k = u64map_next(&g->keys->by_hash, &cursor, &hash)) != NULL) {
        if (k->inflight == 0 &&
            (k->owner == NULL || groups_prefers(hash, m, k->owner))) {
            lift(k);
            settle(k);
        }
    }
}

static void give_up(struct group_member *m)
{
    for (size_t i = 0; i < m->keys.count;) {
        struct group_key *k = ordered_nth(&m->keys, i);
        if (k->inflight > 0) {
            i++;
            continue;
        }
        lift(k);
        settle(k);
    }
}

void groups_keys_member(struct group *g, struct group_member *m)
{
    if (groups_member_serves(m)) {
        take_over(g, m);
    } else {
        give_up(m);
    }
}

/* ---- the policy wants it, or does not any more */

static void open_assigned(struct group *g, const struct group_member *m)
{
    LIST_FOREACH_LINK (it, &m->entries) {
        struct group_entry *e = entry_of(it);
        if (e->state == GROUP_ENTRY_ASSIGNED) {
            e->key = key_make(g, e);
            groups_key_give(e);
        }
    }
}

static void each_waiting(struct group *g, void (*fn)(struct group_entry *e))
{
    const struct ordered *sets[] = {&g->waiting, &g->deferred};
    for (size_t i = 0; i < sizeof sets / sizeof(struct ordered *); i++) {
        struct ordered_pos pos = ordered_first();
        struct group_entry *e = NULL;
        while ((e = ordered_at(sets[i], pos)) != NULL) {
            fn(e);
            pos = ordered_next(sets[i], pos);
        }
    }
}

static void forget_key(struct group_entry *e)
{
    e->key = NULL;
    list_init(&e->link);
}

void groups_keys_open(struct group *g)
{
    assert(g->keys == NULL);
    g->keys = mem_zalloc(1, sizeof *g->keys);
    LIST_FOREACH_LINK (it, &g->members) {
        open_assigned(g, container_of(it, struct group_member, link));
    }
    each_waiting(g, groups_key_wait);
    size_t cursor = 0;
    uint64_t hash = 0;
    struct group_key *k = NULL;
    while ((k = u64map_next(&g->keys->by_hash, &cursor, &hash)) != NULL) {
        settle(k); /* each has an entry: none ends here */
    }
}

void groups_keys_close(struct group *g)
{
    each_waiting(g, forget_key);
    LIST_FOREACH_LINK (it, &g->members) {
        struct group_member *m = container_of(it, struct group_member, link);
        LIST_FOREACH_LINK (of, &m->entries) {
            entry_of(of)->key = NULL;
        }
        ordered_close(&m->keys);
        m->keys = (struct ordered){0};
        m->runnable = false;
    }
    size_t cursor = 0;
    uint64_t hash = 0;
    void *k = NULL;
    while ((k = u64map_next(&g->keys->by_hash, &cursor, &hash)) != NULL) {
        mem_free(k);
    }
    u64map_close(&g->keys->by_hash);
    ordered_close(&g->keys->runnable);
    mem_free(g->keys);
    g->keys = NULL;
}
