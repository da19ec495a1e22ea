#include "broker/limits/user_connections.h"

#include "base/hash.h"
#include "base/mem.h"
#include "broker/limits/tally.h"

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>

/* A pool is a listener, by its index, or the whole node. */
#define NODE_POOL USER_CONNECTIONS_LISTENERS
/* Connections of one client that were taken over and have not closed yet. */
#define TAKEOVERS_MAX 4U
/* Users that a pool remembers. A further one replaces the smallest. */
#define KNOWN_MAX 4U

static const char listener_limit[] = "a listener's max_connections";

struct pool {
    _Atomic uint32_t total, max;
    /* These two need the lock. */
    struct known_user {
        uint64_t key; /* user_key() */
        struct buf name;
    } known[KNOWN_MAX];
    size_t known_count;
};

struct user_connections {
    struct tally *counts; /* by user_key() and by client_key() */
    struct pool pools[NODE_POOL + 1];
    _Atomic uint32_t share;
    _Atomic uint32_t global_max;
    pthread_mutex_t lock; /* for changes of the next three */
    _Atomic uint32_t refused_bound;
    const char *refused_limit;
    struct buf refused_user;
    _Atomic uint64_t clocks[USER_CONNECTIONS_CLOCKS];
};

struct user_connections *user_connections_create(void)
{
    struct user_connections *all = mem_zalloc(1, sizeof *all);
    all->counts = tally_create();
    atomic_init(&all->share, 100);
    (void)pthread_mutex_init(&all->lock, NULL);
    return all;
}

_Atomic uint64_t *user_connections_clocks(struct user_connections *all)
{
    return all->clocks;
}

static void forget_user(struct pool *pool, size_t index)
{
    buf_close(&pool->known[index].name);
    pool->known[index] = pool->known[--pool->known_count];
}

static void forget_all(struct pool *pool)
{
    while (pool->known_count > 0) {
        forget_user(pool, 0);
    }
}

void user_connections_destroy(struct user_connections *all)
{
    for (unsigned pool = 0; pool <= NODE_POOL; pool++) {
        forget_all(&all->pools[pool]);
    }
    tally_destroy(all->counts);
    (void)pthread_mutex_destroy(&all->lock);
    buf_close(&all->refused_user);
    mem_free(all);
}

void user_connections_set_share(struct user_connections *all, unsigned percent)
{
    atomic_store_explicit(&all->share, percent, memory_order_relaxed);
}

void user_connections_set_files_max(struct user_connections *all, uint32_t max)
{
    atomic_store(&all->pools[NODE_POOL].max, max);
}

void user_connections_set_global_max(struct user_connections *all, uint32_t max)
{
    atomic_store(&all->global_max, max);
}

void user_connections_set_listener_max(struct user_connections *all,
                                       unsigned listener, uint32_t max)
{
    assert(listener < NODE_POOL);
    atomic_store(&all->pools[listener].max, max);
    (void)pthread_mutex_lock(&all->lock);
    forget_all(&all->pools[listener]);
    (void)pthread_mutex_unlock(&all->lock);
}

static uint64_t user_key(const struct user_connection *c, unsigned pool)
{
    return hash_bytes(c->user.p, c->user.len) + pool;
}

static uint64_t client_key(const struct user_connection *c)
{
    return hash_u64(user_key(c, c->listener)) ^
           hash_bytes(c->client_id.p, c->client_id.len);
}

/* The index of the known user with the most connections, or with the fewest. */
static size_t rank_known(struct user_connections *all, const struct pool *pool,
                         bool most)
{
    size_t best = 0;
    uint32_t best_count = 0;
    for (size_t i = 0; i < pool->known_count; i++) {
        uint32_t count = tally_count(all->counts, pool->known[i].key);
        if (i == 0 || (most ? count > best_count : count < best_count)) {
            best = i;
            best_count = count;
        }
    }
    return best;
}

/* Returns true if the pool knows another user too. */
static bool remember_user(struct user_connections *all,
                          const struct user_connection *c, unsigned index)
{
    struct pool *pool = &all->pools[index];
    struct known_user user = {.key = user_key(c, index)};
    bool is_known = false;
    (void)pthread_mutex_lock(&all->lock);
    for (size_t i = 0; i < pool->known_count; i++) {
        is_known |= pool->known[i].key == user.key;
    }
    if (!is_known) {
        if (pool->known_count == KNOWN_MAX) {
            forget_user(pool, rank_known(all, pool, false));
        }
        buf_add(&user.name, c->user.p, c->user.len);
        pool->known[pool->known_count++] = user;
    }
    bool knows_other = pool->known_count > 1;
    (void)pthread_mutex_unlock(&all->lock);
    return knows_other;
}

void user_connections_forget(struct user_connections *all,
                             bool (*is_present)(void *ctx, struct bytes user),
                             void *ctx)
{
    (void)pthread_mutex_lock(&all->lock);
    for (struct pool *p = all->pools; p < all->pools + NODE_POOL; p++) {
        for (size_t i = p->known_count; i-- > 0;) {
            if (tally_count(all->counts, p->known[i].key) == 0 &&
                !is_present(ctx, buf_bytes(&p->known[i].name))) {
                forget_user(p, i);
            }
        }
    }
    (void)pthread_mutex_unlock(&all->lock);
}

/* At least 1. Concurrent connections can shift it by one for each thread. */
static uint32_t share_of(const struct pool *pool, uint32_t own, uint32_t max,
                         unsigned percent)
{
    uint32_t total = atomic_load(&pool->total);
    uint32_t others = total > own ? total - own : 0;
    uint64_t room = max > others ? max - others : 1;
    return (uint32_t)((room * percent + 99) / 100);
}

static uint32_t bound_of(struct user_connections *all,
                         const struct user_connection *c, unsigned pool,
                         uint32_t max)
{
    uint32_t share = atomic_load_explicit(&all->share, memory_order_relaxed);
    if (share == 100 || max == 0) {
        return UINT32_MAX;
    }
    uint32_t replaced = tally_count(all->counts, client_key(c));
    if (replaced > 0 && replaced <= TAKEOVERS_MAX) {
        return UINT32_MAX;
    }
    return share_of(&all->pools[pool],
                    tally_count(all->counts, user_key(c, pool)), max, share);
}

static const char *enter_pool(struct user_connections *all,
                              const struct user_connection *c, unsigned pool,
                              uint32_t max, const char *limit)
{
    bool is_divided = remember_user(all, c, pool) || pool == NODE_POOL;
    uint32_t bound = is_divided ? bound_of(all, c, pool, max) : UINT32_MAX;
    if (tally_enter(all->counts, user_key(c, pool), bound)) {
        atomic_fetch_add(&all->pools[pool].total, 1);
        return NULL;
    }
    (void)pthread_mutex_lock(&all->lock);
    buf_clear(&all->refused_user);
    buf_add(&all->refused_user, c->user.p, c->user.len);
    all->refused_limit = limit;
    atomic_store(&all->refused_bound, bound);
    (void)pthread_mutex_unlock(&all->lock);
    return limit;
}

static void leave_pool(struct user_connections *all,
                       const struct user_connection *c, unsigned pool)
{
    atomic_fetch_sub(&all->pools[pool].total, 1);
    tally_leave(all->counts, user_key(c, pool));
}

/* The lower of `max` and what the open files allow; 0: no limit. */
static uint32_t node_max(const struct user_connections *all, uint32_t max)
{
    uint32_t files = atomic_load(&all->pools[NODE_POOL].max);
    return files != 0 && (max == 0 || files < max) ? files : max;
}

static const char *node_limit(const struct user_connections *all, uint32_t max)
{
    return node_max(all, max) == max ? "global_max_connections"
                                     : "the limit on open files";
}

static const char *enter_node(struct user_connections *all,
                              const struct user_connection *c, uint32_t max)
{
    return enter_pool(all, c, NODE_POOL, node_max(all, max),
                      node_limit(all, max));
}

const char *user_connections_enter(struct user_connections *all,
                                   struct user_connection *c, uint32_t max)
{
    assert(c->listener <= NODE_POOL);
    uint32_t listener_max = atomic_load(&all->pools[c->listener].max);
    if (listener_max == 0) {
        c->listener = NODE_POOL;
    }
    const char *limit = enter_node(all, c, max);
    if (limit == NULL && c->listener != NODE_POOL) {
        limit = enter_pool(all, c, c->listener, listener_max, listener_limit);
        if (limit != NULL) {
            leave_pool(all, c, NODE_POOL);
        }
    }
    if (limit == NULL) {
        (void)tally_enter(all->counts, client_key(c), UINT32_MAX);
    }
    return limit;
}

void user_connections_leave(struct user_connections *all,
                            const struct user_connection *c)
{
    tally_leave(all->counts, client_key(c));
    leave_pool(all, c, NODE_POOL);
    if (c->listener != NODE_POOL) {
        leave_pool(all, c, c->listener);
    }
}

void user_connections_survey(struct user_connections *all, unsigned percent,
                             connection_share_fn *visit, void *ctx)
{
    uint32_t global_max = atomic_load(&all->global_max);
    (void)pthread_mutex_lock(&all->lock);
    for (unsigned i = 0; i <= NODE_POOL; i++) {
        const struct pool *pool = &all->pools[i];
        bool is_node = i == NODE_POOL;
        uint32_t max =
            is_node ? node_max(all, global_max) : atomic_load(&pool->max);
        if (max == 0 || pool->known_count == 0) {
            continue;
        }
        const struct known_user *u = &pool->known[rank_known(all, pool, true)];
        struct connection_share s = {
            .user = buf_bytes(&u->name),
            .limit = is_node ? node_limit(all, global_max) : listener_limit,
            .use = tally_count(all->counts, u->key),
            .applies = atomic_load(&all->share) < 100 &&
                       (is_node || pool->known_count > 1)};
        s.bound = share_of(pool, s.use, max, percent);
        visit(ctx, &s);
    }
    (void)pthread_mutex_unlock(&all->lock);
}

static bool is_crowded(const struct pool *pool, uint32_t max, uint32_t sockets)
{
    uint64_t of_users = atomic_load(&pool->total);
    return max != 0 && sockets > (of_users + max) / 2;
}

bool user_connections_is_crowded(const struct user_connections *all,
                                 struct open_sockets sockets, uint32_t max)
{
    assert(sockets.listener < NODE_POOL);
    const struct pool *pool = &all->pools[sockets.listener];
    return atomic_load_explicit(&all->share, memory_order_relaxed) < 100 &&
           (is_crowded(&all->pools[NODE_POOL], node_max(all, max),
                       sockets.of_node) ||
            is_crowded(pool, atomic_load(&pool->max), sockets.of_listener));
}

uint32_t user_connections_poll_refusal(struct user_connections *all,
                                       struct buf *user, const char **limit)
{
    if (atomic_load(&all->refused_bound) == 0) {
        return 0;
    }
    (void)pthread_mutex_lock(&all->lock);
    buf_add(user, all->refused_user.data, all->refused_user.len);
    *limit = all->refused_limit;
    uint32_t bound = atomic_exchange(&all->refused_bound, 0);
    (void)pthread_mutex_unlock(&all->lock);
    return bound;
}
