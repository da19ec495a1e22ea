#include "broker/session/containers/pending.h"

#include <assert.h>
#include <stddef.h>

static bool is_free(const struct pending_topic *t)
{
    return t->count[PENDING_LOG] == 0 && t->count[PENDING_MESH] == 0;
}

static struct pending_topic *find(const struct pending *p, uint32_t hash)
{
    uint32_t seen = 0;
    for (uint32_t i = 0; seen < p->used && i < PENDING_TOPICS; i++) {
        const struct pending_topic *t = &p->topics[i];
        if (is_free(t)) {
            continue;
        }
        if (t->hash == hash) {
            return (struct pending_topic *)t;
        }
        seen++;
    }
    return NULL;
}

void pending_add(struct pending *p, uint32_t hash, enum pending_path path)
{
    struct pending_topic *t = find(p, hash);
    p->total[path]++;
    if (t != NULL) {
        t->count[path]++;
        return;
    }
    if (p->used == PENDING_TOPICS) {
        p->beyond[path]++;
        return;
    }
    t = p->topics;
    while (!is_free(t)) {
        t++;
    }
    t->hash = hash;
    t->count[path] = 1;
    p->used++;
}

void pending_done(struct pending *p, uint32_t hash, enum pending_path path)
{
    /* A topic that was added beyond the table may have an entry by now: then
     * the entry goes first and `beyond` last, so that nothing is let through
     * too early. */
    struct pending_topic *t = find(p, hash);
    p->total[path]--;
    if (t != NULL && t->count[path] > 0) {
        t->count[path]--;
        p->used -= is_free(t) ? 1 : 0;
        return;
    }
    assert(p->beyond[path] > 0);
    p->beyond[path]--;
}

bool pending_has(const struct pending *p, uint32_t hash, enum pending_path path)
{
    if (p->beyond[path] > 0) {
        return true;
    }
    const struct pending_topic *t = find(p, hash);
    return t != NULL && t->count[path] > 0;
}
