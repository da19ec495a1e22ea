#include "broker/limits/guesses.h"

#include "base/hash.h"
#include "base/mem.h"
#include "broker/limits/address.h"

#include <pthread.h>

#define MINUTE_US UINT64_C(60000000)
#define WAYS      8u /* places that a key may have */

/* Failures are kept as the time when the last of them will be forgiven. */
struct debt {
    uint64_t key, until_us;
};

struct guesses {
    pthread_mutex_t lock;
    uint64_t now_us; /* the latest that any worker told */
    struct debt addresses[GUESSES_KEYS], users[GUESSES_KEYS];
};

/* What one more failure would make of a key's debt. */
struct charge {
    struct debt *place; /* NULL: it does not count */
    struct debt then;
};

struct guesses *guesses_create(void)
{
    struct guesses *g = mem_zalloc(1, sizeof(*g));
    pthread_mutex_init(&g->lock, NULL);
    return g;
}

void guesses_destroy(struct guesses *g)
{
    if (g != NULL) {
        pthread_mutex_destroy(&g->lock);
        mem_free(g);
    }
}

/* The key's own, or else the one to give it. */
static struct debt *place_of(struct debt *table, uint64_t key)
{
    struct debt *set = &table[key % (GUESSES_KEYS / WAYS) * WAYS];
    struct debt *least = set;
    for (struct debt *d = set; d < set + WAYS; d++) {
        if (d->key == key) {
            return d;
        }
        least = d->until_us < least->until_us ? d : least;
    }
    return least;
}

static struct charge charge_of(struct debt *table, uint64_t key, uint32_t max,
                               uint64_t now_us)
{
    if (key == 0 || max == 0) {
        return (struct charge){0};
    }
    struct debt *d = place_of(table, key);
    bool owes = d->key == key && d->until_us > now_us;
    uint64_t until_us = (owes ? d->until_us : now_us) + MINUTE_US / max;
    return (struct charge){.place = d, .then = {key, until_us}};
}

static void book(const struct charge *c)
{
    if (c->place != NULL) {
        *c->place = c->then;
    }
}

bool guesses_admit(struct guesses *g, const struct guesses_limits *limits,
                   const struct guess *guess, uint64_t now_ms)
{
    if (limits->address_max == 0 && limits->user_max == 0) {
        return true;
    }
    struct bytes name = guess->username;
    uint64_t address = address_key(guess->address, ADDRESS_NETWORK);
    uint64_t user = name.len > 0 ? hash_bytes(name.p, name.len) : 0;
    pthread_mutex_lock(&g->lock);
    uint64_t now_us = now_ms * 1000 > g->now_us ? now_ms * 1000 : g->now_us;
    g->now_us = now_us;
    struct charge a =
        charge_of(g->addresses, address, limits->address_max, now_us);
    struct charge u = charge_of(g->users, user, limits->user_max, now_us);
    bool within = a.then.until_us <= now_us + MINUTE_US &&
                  u.then.until_us <= now_us + MINUTE_US;
    if (within && guess->failed) {
        book(&a);
        book(&u);
    }
    pthread_mutex_unlock(&g->lock);
    return within;
}
