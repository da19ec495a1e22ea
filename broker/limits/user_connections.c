#include "broker/limits/user_connections.h"

#include "base/hash.h"
#include "base/mem.h"
#include "broker/limits/tally.h"

#include <pthread.h>
#include <stdatomic.h>

struct user_connections {
    struct tally *users;
    _Atomic uint32_t total, share;
    pthread_mutex_t lock; /* for changes of the next two */
    _Atomic uint32_t refused_bound;
    struct buf refused_user;
};

struct user_connections *user_connections_create(void)
{
    struct user_connections *all = mem_zalloc(1, sizeof *all);
    all->users = tally_create();
    atomic_init(&all->share, 100);
    (void)pthread_mutex_init(&all->lock, NULL);
    return all;
}

void user_connections_destroy(struct user_connections *all)
{
    tally_destroy(all->users);
    (void)pthread_mutex_destroy(&all->lock);
    buf_close(&all->refused_user);
    mem_free(all);
}

void user_connections_set_share(struct user_connections *all, unsigned percent)
{
    atomic_store_explicit(&all->share, percent, memory_order_relaxed);
}

/* At least 1. Concurrent connections can shift it by one for each thread. */
static uint32_t bound_of(struct user_connections *all, uint64_t ticket,
                         uint32_t max)
{
    uint32_t share = atomic_load_explicit(&all->share, memory_order_relaxed);
    if (share == 100) {
        return UINT32_MAX;
    }
    uint32_t total = atomic_load(&all->total);
    uint32_t own = tally_count(all->users, ticket);
    uint32_t others = total > own ? total - own : 0;
    uint64_t room = max > others ? max - others : 1;
    return (uint32_t)((room * share + 99) / 100);
}

uint64_t user_connections_enter(struct user_connections *all, struct bytes user,
                                uint32_t max)
{
    uint64_t ticket = hash_bytes(user.p, user.len);
    ticket += ticket == 0;
    uint32_t bound = bound_of(all, ticket, max);
    if (tally_enter(all->users, ticket, bound)) {
        atomic_fetch_add(&all->total, 1);
        return ticket;
    }
    (void)pthread_mutex_lock(&all->lock);
    buf_clear(&all->refused_user);
    buf_add(&all->refused_user, user.p, user.len);
    atomic_store(&all->refused_bound, bound);
    (void)pthread_mutex_unlock(&all->lock);
    return 0;
}

void user_connections_leave(struct user_connections *all, uint64_t ticket)
{
    atomic_fetch_sub(&all->total, 1);
    tally_leave(all->users, ticket);
}

uint32_t user_connections_poll_refusal(struct user_connections *all,
                                       struct buf *user)
{
    if (atomic_load(&all->refused_bound) == 0) {
        return 0;
    }
    (void)pthread_mutex_lock(&all->lock);
    buf_add(user, all->refused_user.data, all->refused_user.len);
    uint32_t bound = atomic_exchange(&all->refused_bound, 0);
    (void)pthread_mutex_unlock(&all->lock);
    return bound;
}
