#include "broker/limits/tally.h"

#include "base/hash.h"
#include "base/hashmap.h"
#include "base/mem.h"

#include <assert.h>
#include <pthread.h>

#define PARTS 16u

struct part {
    pthread_mutex_t lock;
    struct u64map counts; /* the count itself as value */
};

struct tally {
    struct part parts[PARTS];
};

static struct part *lock_part(struct tally *t, uint64_t key)
{
    struct part *p = &t->parts[hash_u64(key) >> 60];
    int rc = pthread_mutex_lock(&p->lock);
    assert(rc == 0);
    return p;
}

static void unlock_part(struct part *p)
{
    int rc = pthread_mutex_unlock(&p->lock);
    assert(rc == 0);
}

static uintptr_t count_of(const struct part *p, uint64_t key)
{
    return (uintptr_t)u64map_get(&p->counts, key);
}

static void set_count(struct part *p, uint64_t key, uintptr_t n)
{
    (void)u64map_put(&p->counts, key, (void *)n); /* what it was is known */
}

struct tally *tally_create(void)
{
    _Static_assert(PARTS == 1u << (64 - 60), "four bits choose the part");
    struct tally *t = mem_zalloc(1, sizeof *t);
    for (size_t i = 0; i < PARTS; i++) {
        int rc = pthread_mutex_init(&t->parts[i].lock, NULL);
        assert(rc == 0);
    }
    return t;
}

void tally_destroy(struct tally *t)
{
    if (t == NULL) {
        return;
    }
    for (size_t i = 0; i < PARTS; i++) {
        int rc = pthread_mutex_destroy(&t->parts[i].lock);
        assert(rc == 0);
        u64map_close(&t->parts[i].counts);
    }
    mem_free(t);
}

bool tally_enter(struct tally *t, uint64_t key, uint32_t max)
{
    struct part *p = lock_part(t, key);
    uintptr_t n = count_of(p, key);
    bool enters = n < max;
    if (enters) {
        set_count(p, key, n + 1);
    }
    unlock_part(p);
    return enters;
}

void tally_leave(struct tally *t, uint64_t key)
{
    struct part *p = lock_part(t, key);
    uintptr_t n = count_of(p, key);
    assert(n > 0);
    if (n > 1) {
        set_count(p, key, n - 1);
    } else {
        (void)u64map_remove(&p->counts, key); /* was 1 */
    }
    unlock_part(p);
}

uint32_t tally_count(struct tally *t, uint64_t key)
{
    struct part *p = lock_part(t, key);
    uintptr_t n = count_of(p, key);
    unlock_part(p);
    return (uint32_t)n;
}

size_t tally_keys(struct tally *t)
{
    size_t n = 0;
    for (uint64_t i = 0; i < PARTS; i++) {
        struct part *p = &t->parts[i];
        int rc = pthread_mutex_lock(&p->lock);
        assert(rc == 0);
        n += p->counts.count;
        unlock_part(p);
    }
    return n;
}
