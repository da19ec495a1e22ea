#include "broker/expiry.h"

#include "base/mem.h"

#include <pthread.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct expiry *all;
static size_t count;

void expiry_set(struct expiry *v, size_t n)
{
    (void)pthread_mutex_lock(&lock); /* a plain one cannot fail */
    struct expiry *before = all;
    size_t before_count = count;
    all = v;
    count = n;
    (void)pthread_mutex_unlock(&lock);
    for (size_t i = 0; i < before_count; i++) {
        mem_free(before[i].name);
    }
    mem_free(before);
}

void expiry_each(void (*fn)(void *ctx, const struct expiry *e), void *ctx)
{
    (void)pthread_mutex_lock(&lock);
    for (size_t i = 0; i < count; i++) {
        fn(ctx, &all[i]);
    }
    (void)pthread_mutex_unlock(&lock);
}
