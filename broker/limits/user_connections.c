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

struct pool {
    _Atomic uint32_t total, max;
};

struct user_connections {
    struct tally *counts; /* by user_key() and by client_key() */
    struct pool pools[NODE_POOL + 1];
    _Atomic uint32_t share;
    pthread_mutex_t lock; /* for changes of the next three */
    _Atomic uint32_t refused_bound;
    const char *refused_limit;
    struct buf refused_user;
};

struct user_connections *user_connections_create(void)
{
    struct user_connections *all = mem_zalloc(1, sizeof *all);
    all->counts = tally_create();
    atomic_init(&all->share, 100);
    (void)pthread_mutex_init(&all->lock, NULL);
    return all;
}

void user_connections_destroy(struct user_connections *all)
{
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

void user_connections_set_listener_max(struct user_connections *all,
                                       unsigned listener, uint32_t max)
{
    assert(listener < NODE_POOL);
    atomic_store(&all->pools[listener].max, max);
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

/* At least 1. Concurrent connections can shift it by one for each thread. */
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
    uint32_t total = atomic_load(&all->pools[pool].total);
    uint32_t own = tally_count(all->counts, user_key(c, pool));
    uint32_t others = total > own ? total - own : 0;
    uint64_t room = max > others ? max - others : 1;
    return (uint32_t)((room * share + 99) / 100);
}

static const char *enter_pool(struct user_connections *all,
                              const struct user_connection *c, unsigned pool,
                              uint32_t max, const char *limit)
{
    uint32_t bound = bound_of(all, c, pool, max);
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

static const char *enter_node(struct user_connections *all,
                              const struct user_connection *c, uint32_t max)
{
    uint32_t lower = node_max(all, max);
    return enter_pool(all, c, NODE_POOL, lower,
                      lower == max ? "global_max_connections"
                                   : "the limit on open files");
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
        limit = enter_pool(all, c, c->listener, listener_max,
                           "a listener's max_connections");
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
