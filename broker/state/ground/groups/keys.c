/* See key.h. Each change of a key begins with lift(), which takes it out of its
 * set, and ends with settle(). */
#include "broker/state/ground/groups/key.h"

#include "base/mem.h"
#include "base/planted.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/share_order.h"

#include <assert.h>

static struct group_entry *entry_of(struct list *link)
{
    return container_of(link, struct group_entry, link);
}

/* ---- who may take a key */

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

static void set_home(struct group_key *k, struct group_member *home)
{
    list_remove(&k->home_link);
    k->home = home;
    if (home != NULL) {
        list_push_back(&home->home_keys, &k->home_link);
    }
}

/* With prefetch=1, an ordered key runs one job at a time. Its next job must not
 * be reserved at the member's node, which could send it after a failure. */
static uint32_t limit_of(const struct group *g, const struct share_policy *p)
{
    bool serial = p->ordered && p->prefetch == 1 &&
                  g->groups->level >= STRICT_PREFETCH_LEVEL &&
                  !PLANTED(reserve_behind_key);
    return serial ? 1 : share_key_limit(p);
}

bool groups_key_limit_differs(const struct group *g, const struct share_policy *p)
{
    return g->keys != NULL && g->keys->limit != limit_of(g, p);
}

static bool is_at_limit(const struct group_key *k)
{
    uint32_t max = k->group->keys->limit;
    return max != 0 && k->inflight >= max && !PLANTED(ignore_key_limit);
}

static bool is_held(const struct group_key *k)
{
    return k->group->policy.ordered && k->inflight > 0;
}

/* A holder that may not go on finishes its jobs, and the key then moves. */
static bool holder_goes_on(const struct group_key *k)
{
    if (k->holder == NULL || !group_has_exact_keys(k->group)) {
        return k->holder != NULL;
    }
    if (key_first(k)->refused != NULL) {
        return !groups_ever_refused_by(key_first(k), k->holder->session);
    }
    return !group_hashes(k->group) || k->holder == k->home;
}

/* Sets `owner`. False if no member may take its first job. A lapsed refusal
 * counts here too, because a lapse visits no key. */
static bool find_owner(struct group_key *k)
{
    if (is_held(k)) {
        k->owner = k->holder;
        return holder_goes_on(k);
    }
    bool refused =
        key_first(k)->refused != NULL && group_has_exact_keys(k->group);
    k->owner = refused ? NULL : k->home;
    return k->owner != NULL || refused || !group_hashes(k->group);
}

static struct lane_queue *queue_of(struct group *g, struct group_member *m)
{
    return m != NULL ? &m->refills : &g->refills;
}

static void lift(struct group_key *k)
{
    if (k->supplies != NULL) {
        k->supplies->keys--;
        groups_supply_remove(k->group, k->supplies, k->refilled_count,
                             k->refilled_bytes);
        k->supplies = NULL;
    }
    if (k->set == NULL) {
        return;
    }
    struct ordered_pos pos = key_seek(k->set, k->rank);
    assert(ordered_at(k->set, pos) == k);
    ordered_remove(k->set, pos);
    k->set = NULL;
    if (k->owner != NULL) {
        groups_keys_room(k->owner);
    }
}

static void settle(struct group_key *k)
{
    struct group *g = k->group;
    lift(k);
    if (k->waiting_count == 0 && k->inflight == 0) {
        (void)u64map_remove(&g->keys->by_hash, k->hash);
        u64map_shrink(&g->keys->by_hash);
        list_remove(&k->home_link);
        mem_free(k);
        return;
    }
    if (k->waiting_count == 0 || key_first(k)->deferred || is_at_limit(k)) {
        return;
    }
    if (find_owner(k)) {
        k->set = k->owner != NULL ? &k->owner->keys : &g->keys->pool;
        k->rank = g->policy.fair ? k->hash : key_first(k)->row.key;
        ordered_insert(k->set, key_seek(k->set, k->rank), k);
    }
    if (k->owner != NULL) {
        groups_keys_room(k->owner);
    }
    if (k->refilled_count > 0 && key_first(k)->refused == NULL) {
        k->supplies = queue_of(g, k->owner);
        k->supplies->keys++;
        groups_supply_add(g, k->supplies, k->refilled_count, k->refilled_bytes);
    }
}

/* A QoS 2 delivery that has begun with a member that is gone stays there
 * [MQTT-4.8.2-4], and its key goes on without it. */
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
        list_init(&k->home_link);
        set_home(k, groups_home(g, groups_bucket(g, hash)));
        (void)u64map_put(&g->keys->by_hash, hash, k);
    }
    return k;
}

void groups_key_wait(struct group_entry *e)
{
    if (e->deferred && !e->group->policy.ordered) {
        if (e->key != NULL) {
            settle(e->key);
        }
        e->key = NULL;
        return;
    }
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
    settle(k);
}

void groups_key_refilled(struct group_entry *e)
{
    lift(e->key);
    e->key->refilled_count++;
    e->key->refilled_bytes += message_size(e->body->message);
    settle(e->key);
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
    if (e->refilled) {
        e->key->refilled_count--;
        e->key->refilled_bytes -= message_size(e->body->message);
    }
}

void groups_key_give(struct group_entry *e)
{
    struct group_key *k = e->key;
    lift(k);
    if (k->inflight++ == 0) {
        k->holder = e->member;
    } else if (k->holder != e->member) {
        k->holder = NULL;
    }
}

void groups_key_ungive(struct group_entry *e)
{
    struct group_key *k = e->key;
    struct lane *lane = lane_sides_find(k->group->sides, k->hash);
    lift(k);
    assert(k->inflight > 0);
    if (lane != NULL && (k->inflight == 1 || is_at_limit(k))) {
        lane_wake(lane); /* see groups_refill_queue() */
    }
    k->inflight--;
    if (is_held(k) && k->holder == NULL) {
        k->holder = only_holder(k);
    }
}

bool groups_key_is_free(const struct group_entry *e)
{
    const struct group_key *k = e->key;
    return e->group->policy.ordered ? k->inflight == 0 && key_first(k) == e
                                    : !is_at_limit(k);
}

struct group_entry *groups_key_previous(const struct group_entry *e)
{
    return key_first(e->key) != e ? entry_of(e->link.prev) : NULL;
}

bool groups_key_may_move(const struct group_entry *e)
{
    /* A newer job may be in flight, and would pass it on coming back. */
    bool came_back = e->deliveries > 0 || e->seen != NULL || e->refused != NULL;
    return job_state_of(e) != JOB_STATE_IN_DOUBT &&
           !(came_back && is_held(e->key));
}

void groups_key_revoke(struct groups *gs, struct group_entry *e)
{
    e->key->revocation = gs->revocation;
}

bool groups_key_revoked(const struct groups *gs, const struct group_entry *e)
{
    return e->group->policy.ordered && e->key->revocation == gs->revocation;
}

/* ---- what the leader and operators see */

struct lane_queue *groups_refill_queue(struct group *g, const struct lane *lane)
{
    const struct lane_side *side = lane->side;
    if (g->keys == NULL) {
        return &g->refills;
    }
    const struct group_key *k = u64map_get(&g->keys->by_hash, side->key);
    if (k == NULL) {
        return queue_of(g, groups_home(g, side->is_exact
                                              ? groups_bucket(g, side->key)
                                              : side->key));
    }
    return is_at_limit(k) ? NULL
                          : queue_of(g, is_held(k) ? k->holder : k->home);
}

static struct key_load load_of(const struct group_key *k)
{
    return (struct key_load){
        .key = k->hash,
        .count = k->waiting_count,
        .bytes = k->waiting_bytes,
        .inflight = k->inflight,
        .supplied = k->supplies != NULL ? k->refilled_count : 0,
        .is_at_limit =
            k->group->policy.max_inflight_per_key != 0 && is_at_limit(k),
        .member = is_held(k) ? k->holder : k->home,
        .first = k->waiting_count > 0 ? key_first(k) : NULL,
        .last = k->waiting_count > 0 ? entry_of(k->waiting.prev) : NULL};
}

size_t groups_key_count(const struct group *g)
{
    return g->keys->by_hash.count;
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

static void take_over(struct group *g, struct group_member *m)
{
    size_t cursor = 0;
    uint64_t hash = 0;
    struct group_key *k = NULL;
    while ((k = u64map_next(&g->keys->by_hash, &cursor, &hash)) != NULL) {
        if (k->home == NULL ||
            groups_prefers(groups_bucket(g, hash), m, k->home)) {
            set_home(k, m);
            settle(k);
        }
    }
}

static void give_up(struct group_member *m)
{
    LIST_FOREACH_SAFE (it, &m->home_keys) {
        struct group_key *k = container_of(it, struct group_key, home_link);
        set_home(k, groups_home(m->group, groups_bucket(m->group, k->hash)));
        settle(k);
    }
}

void groups_keys_member(struct group *g, struct group_member *m)
{
    if (!group_hashes(g)) {
        return;
    }
    if (!groups_member_serves(m)) {
        give_up(m);
        lane_queue_flush(&m->refills);
        return;
    }
    take_over(g, m);
    if (g->sides != NULL) {
        lane_queue_flush(&g->refills);
        LIST_FOREACH_LINK (it, &g->members) {
            lane_queue_flush(
                &container_of(it, struct group_member, link)->refills);
        }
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
    e->refilled = false;
    list_init(&e->link);
}

static void forget_supply(struct group *g, struct lane_queue *queue)
{
    g->supplied -= queue->jobs;
    g->supplied_bytes -= queue->bytes;
    queue->keys = 0;
    queue->jobs = 0;
    queue->bytes = 0;
}

void groups_keys_open(struct group *g)
{
    assert(g->keys == NULL);
    each_waiting(g, forget_key);
    forget_supply(g, &g->refills);
    g->keys = mem_zalloc(1, sizeof *g->keys);
    g->keys->limit = limit_of(g, &g->policy);
    LIST_FOREACH_LINK (it, &g->members) {
        open_assigned(g, container_of(it, struct group_member, link));
    }
    each_waiting(g, groups_key_wait);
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
        list_init(&m->home_keys);
        forget_supply(g, &m->refills);
    }
    size_t cursor = 0;
    uint64_t hash = 0;
    void *k = NULL;
    while ((k = u64map_next(&g->keys->by_hash, &cursor, &hash)) != NULL) {
        mem_free(k);
    }
    u64map_close(&g->keys->by_hash);
    forget_supply(g, &g->refills);
    ordered_close(&g->keys->pool);
    ordered_close(&g->keys->runnable);
    mem_free(g->keys->homes);
    mem_free(g->keys);
    g->keys = NULL;
}
