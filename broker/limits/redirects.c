#include "broker/limits/redirects.h"

#include "base/hash.h"
#include "base/mem.h"

#include <pthread.h>

struct redirect {
    uint64_t hash, until_ms;
};

struct redirects {
    pthread_mutex_t lock;
    struct redirect slots[REDIRECTS_SLOTS];
};

struct redirects *redirects_create(void)
{
    struct redirects *r = mem_zalloc(1, sizeof *r);
    pthread_mutex_init(&r->lock, NULL);
    return r;
}

void redirects_destroy(struct redirects *r)
{
    pthread_mutex_destroy(&r->lock);
    mem_free(r);
}

void redirects_add(struct redirects *r, struct bytes client_id, uint64_t now_ms)
{
    uint64_t hash = hash_bytes(client_id.p, client_id.len);
    pthread_mutex_lock(&r->lock);
    r->slots[hash % REDIRECTS_SLOTS] =
        (struct redirect){hash, now_ms + REDIRECT_MS};
    pthread_mutex_unlock(&r->lock);
}

bool redirects_contain(struct redirects *r, struct bytes client_id,
                       uint64_t now_ms)
{
    uint64_t hash = hash_bytes(client_id.p, client_id.len);
    pthread_mutex_lock(&r->lock);
    const struct redirect slot = r->slots[hash % REDIRECTS_SLOTS];
    pthread_mutex_unlock(&r->lock);
    return slot.hash == hash && now_ms < slot.until_ms;
}
