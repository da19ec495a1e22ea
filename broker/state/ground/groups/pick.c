/* The strategies: which member gets a message. Each is a score, the lowest
 * wins, and of equal ones the next behind the member served last. */
#include "broker/state/ground/groups/key.h"

#include "base/hash.h"
#include "base/mem.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/share_key.h"

/* What a message brings. */
struct wish {
    uint64_t key;
    uint64_t draw;
    uint64_t node;                   /* its publisher's */
    uint64_t live;                   /* members on these nodes only, bits */
    const struct group_entry *entry; /* members that have not refused it only;
                                        NULL: all */
    bool free_only;                  /* members below their window */
};

/* The members compete for the places of max_inflight. In turn or at random, a
 * member that is stuck in one job would collect them all. The same holds for
 * the places of a key. */
static enum share_strategy strategy_of(const struct group *g)
{
    bool blind = g->policy.strategy == SHARE_ROUND_ROBIN ||
                 g->policy.strategy == SHARE_RANDOM;
    bool scarce = g->policy.max_inflight != 0 || g->policy.ordered ||
                  g->policy.max_inflight_per_key != 0;
    if (blind && g->durable && scarce) {
        return SHARE_LEAST_INFLIGHT;
    }
    return (enum share_strategy)g->policy.strategy;
}

/* ---- keys */

/* So few members are ranked faster than a cache is read. */
#define HOMES_MEMBERS_MIN 32u

struct bytes groups_key_text(const struct group *g, const struct message *msg)
{
    return g->policy.strategy == SHARE_HASH_CLIENTID
               ? (struct bytes){0}
               : share_key_text(g->policy.key, message_topic(msg),
                                message_properties(msg));
}

uint64_t groups_key_of(const struct group *g, const struct message *msg,
                       uint32_t publisher)
{
    uint64_t hash = g->policy.strategy == SHARE_HASH_CLIENTID
                        ? hash_u64(publisher)
                        : share_key_hash(groups_key_text(g, msg));
    return group_has_exact_keys(g) ? hash : share_key(hash);
}

uint64_t groups_bucket(const struct group *g, uint64_t key)
{
    return group_has_exact_keys(g) ? share_key(key) : key;
}

static uint64_t rank(uint64_t key, const struct group_member *m)
{
    return share_rank(key, m->identity);
}

bool groups_prefers(uint64_t key, const struct group_member *a,
                    const struct group_member *b)
{
    uint64_t x = rank(key, a);
    uint64_t y = rank(key, b);
    return x != y ? x < y : a->row.key < b->row.key;
}

static void pack_homes(const struct group *g)
{
    struct group_keys *keys = g->keys;
    keys->homes = mem_grow(keys->homes, &keys->home_cap, g->member_count,
                           sizeof *keys->homes);
    keys->home_count = 0;
    LIST_FOREACH_LINK (it, &g->members) {
        struct group_member *m = container_of(it, struct group_member, link);
        if (groups_member_serves(m)) {
            keys->homes[keys->home_count++] = (struct key_home){m->identity, m};
        }
    }
}

static struct group_member *cache_home(struct group *g, uint64_t bucket)
{
    if (g->homes.count == 0 || g->keys->homes == NULL) {
        pack_homes(g);
    }
    if (g->keys->home_count == 0) {
        return NULL;
    }
    const struct key_home *best = g->keys->homes;
    const struct key_home *end = best + g->keys->home_count;
    uint64_t lowest = UINT64_MAX;
    for (const struct key_home *h = best; h < end; h++) {
        uint64_t r = share_rank(bucket, h->identity);
        if (r < lowest) {
            best = h;
            lowest = r;
        }
    }
    (void)u64map_put(&g->homes, bucket, best->member);
    return best->member;
}

struct group_member *groups_home(struct group *g, uint64_t bucket)
{
    struct group_member *best = u64map_get(&g->homes, bucket);
    if (best != NULL || !group_hashes(g)) {
        return best;
    }
    if (g->member_count >= HOMES_MEMBERS_MIN && g->keys != NULL) {
        return cache_home(g, bucket);
    }
    uint64_t lowest = 0;
    LIST_FOREACH_LINK (it, &g->members) {
        struct group_member *m = container_of(it, struct group_member, link);
        uint64_t r = rank(bucket, m);
        if ((best == NULL || r < lowest) && groups_member_serves(m)) {
            best = m;
            lowest = r;
        }
    }
    return best;
}

/* ---- who was served last */

static uint64_t rotor_of(const struct group *g, uint64_t node)
{
    return strategy_of(g) != SHARE_LOCAL ? g->rotor
           : g->rotors == NULL           ? 0
                                         : g->rotors[node % GROUP_NODES];
}

void groups_served(struct groups *gs, struct group *g,
                   const struct group_member *m, uint64_t node)
{
    bool turns = strategy_of(g) == SHARE_ROUND_ROBIN ||
                 strategy_of(g) == SHARE_LEAST_INFLIGHT ||
                 strategy_of(g) == SHARE_LOCAL;
    if (!turns || rotor_of(g, node) == m->row.key) {
        return;
    }
    rows_touch(gs->rows, &g->row);
    if (strategy_of(g) != SHARE_LOCAL) {
        g->rotor = m->row.key;
        return;
    }
    if (g->rotors == NULL) {
        g->rotors = mem_zalloc(GROUP_NODES, sizeof *g->rotors);
    }
    g->rotors[node % GROUP_NODES] = m->row.key;
}

/* ---- all members, one by one */

static uint64_t score(const struct group *g, const struct wish *w,
                      const struct group_member *m)
{
    switch (strategy_of(g)) {
    case SHARE_LEAST_INFLIGHT:
        return m->assigned;
    case SHARE_STICKY:
        return m->since;
    case SHARE_HASH_CLIENTID:
    case SHARE_HASH_TOPIC:
        return rank(w->key, m);
    case SHARE_LOCAL:
        return m->node != w->node;
    case SHARE_RANDOM:
        return hash_u64(w->draw ^ m->row.key);
    case SHARE_ROUND_ROBIN:
    case SHARE_STRATEGIES:
        break;
    }
    return 0;
}

static bool may_have(const struct group_member *m, const struct wish *w)
{
    return m->node != 0 && m->node < GROUP_NODES && !m->leaving &&
           (w->live >> m->node & 1) != 0 &&
           (w->entry == NULL || !groups_refused_by(w->entry, m->session));
}

static bool may_have_now(const struct group_member *m, const struct wish *w)
{
    return (m->is_free || !w->free_only) && may_have(m, w) &&
           (w->entry == NULL || !groups_suspect_bars(w->entry, m));
}

/* Of those with room, or of all that are there. */
static struct group_member *scan(const struct group *g, const struct wish *w,
                                 bool room)
{
    uint64_t rotor = rotor_of(g, w->node);
    struct group_member *best = NULL;
    uint64_t best_score = 0;
    LIST_FOREACH_LINK (it, &g->members) {
        struct group_member *m = container_of(it, struct group_member, link);
        if (!(room ? m->has_room : m->node != 0) || !may_have_now(m, w)) {
            continue;
        }
        uint64_t s = score(g, w, m);
        bool turn = best != NULL && s == best_score && best->row.key <= rotor &&
                    m->row.key > rotor;
        if (best == NULL || s < best_score || turn) {
            best = m;
            best_score = s;
        }
    }
    return best;
}

/* ---- those with room, in turn or by the draw: without looking at all */

static bool member_upto(const void *element, const void *key)
{
    const struct group_member *m = element;
    return m->row.key <= *(const uint64_t *)key;
}

static struct group_member *go_round(const struct group *g,
                                     const struct wish *w)
{
    const struct ordered *ready = &g->ready;
    uint64_t after = g->rotor;
    if (ready->count > 0 && strategy_of(g) == SHARE_RANDOM) {
        struct group_member *m = ordered_nth(ready, w->draw % ready->count);
        if (may_have_now(m, w)) {
            return m;
        }
        after = m->row.key;
    }
    struct ordered_pos pos = ordered_seek(ready, member_upto, &after);
    for (size_t i = 0; i < ready->count; i++) {
        if (ordered_at(ready, pos) == NULL) {
            pos = ordered_first();
        }
        struct group_member *m = ordered_at(ready, pos);
        if (may_have_now(m, w)) {
            return m;
        }
        pos = ordered_next(ready, pos);
    }
    return NULL;
}

/* ---- bursts */

/* Members that one job of a burst may pass over. */
#define DEAL_PASSED_MAX 16u

/* Jobs that a node's failure would bury, and those under a limit, stay in the
 * backlog. */
static bool deals_bursts(const struct group *g)
{
    const struct share_policy *p = &g->policy;
    return g->groups->level >= JOB_BURST_LEVEL && g->online > 1 &&
           g->free_count < g->online && strategy_of(g) == SHARE_ROUND_ROBIN &&
           p->prefetch == 0 && p->rate_messages == 0 && p->max_deliveries != 1;
}

struct group_entry *groups_deal(const struct group *g, struct group_member **to)
{
    struct group_entry *e =
        deals_bursts(g) ? ordered_at(&g->waiting, ordered_first()) : NULL;
    if (e == NULL || e->seen != NULL || e->refused != NULL ||
        e->body->message->published_ms + SHARE_BURST_MS <= g->groups->now_ms) {
        return NULL;
    }
    const struct group_member *last = groups_member(g->groups, g->rotor);
    const struct list *it =
        last != NULL && last->group == g ? &last->link : &g->members;
    for (size_t n = 0; n < g->member_count && n < DEAL_PASSED_MAX; n++) {
        struct list *next =
            it->next != &g->members ? it->next : g->members.next;
        struct group_member *m = container_of(next, struct group_member, link);
        bool is_qos2 = e->qos == 2 && m->qos == 2;
        if (m->is_free || (!is_qos2 && groups_member_takes_burst(m))) {
            *to = m;
            return e;
        }
        it = next;
    }
    return NULL;
}

/* ---- those with room, by load: the same choice as scan() */

struct load {
    uint32_t assigned;
    uint64_t id;
};

static bool load_before(const void *element, const void *key)
{
    const struct group_member *m = element;
    const struct load *load = key;
    return m->listed_load != load->assigned ? m->listed_load < load->assigned
                                            : m->row.key < load->id;
}

static struct ordered_pos seek_load(const struct group *g, uint32_t assigned,
                                    uint64_t id)
{
    return ordered_seek(&g->by_load, load_before, &(struct load){assigned, id});
}

void groups_load_review(struct group_member *m)
{
    struct group *g = m->group;
    bool listed = m->has_room && strategy_of(g) == SHARE_LEAST_INFLIGHT;
    if (m->load_is_listed && (!listed || m->listed_load != m->assigned)) {
        ordered_remove(&g->by_load, seek_load(g, m->listed_load, m->row.key));
        m->load_is_listed = false;
    }
    if (listed && !m->load_is_listed) {
        m->listed_load = m->assigned;
        m->load_is_listed = true;
        ordered_insert(&g->by_load, seek_load(g, m->assigned, m->row.key), m);
    }
}

bool groups_prefers_idle(const struct group *g)
{
    const struct group_member *m = ordered_at(&g->by_load, ordered_first());
    return m != NULL && m->assigned == 0;
}

static struct group_member *first_fit(const struct group *g,
                                      const struct wish *w,
                                      struct ordered_pos pos, uint32_t max)
{
    struct group_member *m = NULL;
    while ((m = ordered_at(&g->by_load, pos)) != NULL && m->assigned <= max) {
        if (may_have_now(m, w)) {
            return m;
        }
        pos = ordered_next(&g->by_load, pos);
    }
    return NULL;
}

static struct group_member *least_loaded(const struct group *g,
                                         const struct wish *w)
{
    struct group_member *m = first_fit(g, w, ordered_first(), UINT32_MAX);
    if (m == NULL || m->row.key > g->rotor) {
        return m;
    }
    struct group_member *next =
        first_fit(g, w, seek_load(g, m->assigned, g->rotor + 1), m->assigned);
    return next != NULL ? next : m;
}

/* ---- the two that ask */

/* The one that is there for longest, room or not: it is waited for. One that is
 * held is gone for this. */
static struct group_member *eldest(const struct group *g, const struct wish *w)
{
    struct group_member *best = NULL;
    LIST_FOREACH_LINK (it, &g->members) {
        struct group_member *m = container_of(it, struct group_member, link);
        if (groups_member_serves(m) && may_have(m, w) &&
            (best == NULL || m->since < best->since)) {
            best = m;
        }
    }
    return best;
}

static struct group_member *choose_with_room(const struct group *g,
                                             const struct wish *w)
{
    bool turns =
        strategy_of(g) == SHARE_ROUND_ROBIN || strategy_of(g) == SHARE_RANDOM;
    if (strategy_of(g) == SHARE_LEAST_INFLIGHT) {
        return least_loaded(g, w);
    }
    return turns ? go_round(g, w) : scan(g, w, true);
}

struct group_member *groups_choose(const struct group *g,
                                   const struct group_entry *e)
{
    if (g->ready.count == 0) {
        return NULL;
    }
    struct wish w = {.draw = hash_u64(e->row.key + e->deliveries),
                     .node = e->node,
                     .live = UINT64_MAX,
                     .entry = e};
    if (strategy_of(g) == SHARE_STICKY) {
        struct group_member *m = eldest(g, &w);
        return m != NULL && m->has_room && may_have_now(m, &w) ? m : NULL;
    }
    if (group_hashes(g)) {
        w.key =
            groups_bucket(g, groups_key_of(g, e->body->message, e->publisher));
    } else if (g->free_count > 0 && g->free_count < g->ready.count) {
        w.free_only = true;
        struct group_member *m = choose_with_room(g, &w);
        if (m != NULL) {
            return m;
        }
        w.free_only = false;
    }
    return choose_with_room(g, &w);
}

static bool has_barred_member(const struct group *g)
{
    if (!g->policy.bars_qos0 || g->ready.count == g->online) {
        return false;
    }
    LIST_FOREACH_LINK (it, &g->members) {
        const struct group_member *m =
            container_of(it, const struct group_member, link);
        if (m->online && group_member_is_barred(m)) {
            return true;
        }
    }
    return false;
}

/* NULL if no member that gets jobs has room. */
static struct group_member *pick_serving(struct group *g, const struct wish *w)
{
    struct group_member *m =
        group_has_exact_keys(g) ? groups_home(g, w->key) : NULL;
    if (m != NULL && may_have(m, w)) {
        return m;
    }
    return strategy_of(g) == SHARE_STICKY ? NULL : choose_with_room(g, w);
}

struct group_member *groups_pick(struct groups *gs, struct group *g,
                                 const struct message *msg,
                                 const struct group_origin *origin,
                                 uint64_t live, uint64_t draw)
{
    struct wish w = {.draw = draw, .node = origin->node, .live = live};
    if (group_hashes(g)) {
        w.key = groups_bucket(g, groups_key_of(g, msg, origin->publisher));
    }
    /* A barred member never has room, but gets its share of these messages. */
    struct group_member *m = has_barred_member(g) ? NULL : pick_serving(g, &w);
    if (m == NULL) {
        m = scan(g, &w, false);
    }
    if (m != NULL) {
        groups_served(gs, g, m, origin->node);
    }
    return m;
}
