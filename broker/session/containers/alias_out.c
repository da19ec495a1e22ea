#include "broker/session/containers/alias_out.h"

#include "base/hashmap.h"
#include "base/list.h"
#include "base/mem.h"

#include <assert.h>

/* Topics that were sent once, remembered by hash. */
#define SEEN 16u
/* An alias is given to another topic only after so many messages for each
 * alias, counted from its last use: in a round of too many topics every change
 * would cost more than it saves. */
#define REST 4u

struct given {
    struct hashmap_node node;
    struct list link; /* in alias_out.by_use */
    uint64_t used;    /* alias_out.clock then */
    uint16_t alias;
    uint16_t len;
    uint8_t topic[];
};

struct alias_out {
    struct hashmap topics;
    struct list by_use; /* unused for longest first */
    uint64_t clock;     /* messages */
    size_t bytes;       /* of topics */
    uint16_t max, count;
    uint32_t seen_next;
    uint32_t seen[SEEN];
};

struct alias_out *alias_out_create(uint16_t max)
{
    assert(max >= 1);
    struct alias_out *t = mem_zalloc(1, sizeof(*t));
    t->max = max;
    list_init(&t->by_use);
    return t;
}

static struct given *given_of(struct list *link)
{
    return container_of(link, struct given, link);
}

static bool match_topic(const struct hashmap_node *node, const void *key)
{
    const struct given *g =
        (const struct given *)(const void *)((const char *)node -
                                             offsetof(struct given, node));
    return bytes_equal(bytes_of(g->topic, g->len), *(const struct bytes *)key);
}

/* Was it seen lately? If not, it is from now on. */
static bool is_second(struct alias_out *t, uint32_t hash)
{
    for (uint32_t i = 0; i < SEEN; i++) {
        if (t->seen[i] == hash) {
            return true;
        }
    }
    t->seen[t->seen_next++ % SEEN] = hash;
    return false;
}

/* The alias that a new topic would get, 0: none. */
static uint16_t next_alias(const struct alias_out *t, size_t len)
{
    if (t->count < t->max) {
        return t->bytes + len <= ALIAS_OUT_BYTES ? (uint16_t)(t->count + 1) : 0;
    }
    const struct given *oldest = given_of(t->by_use.next);
    bool rested = t->clock - oldest->used > (uint64_t)REST * t->max;
    bool fits = t->bytes - oldest->len + len <= ALIAS_OUT_BYTES;
    return rested && fits ? oldest->alias : 0;
}

struct alias_use alias_out_find(struct alias_out *t, struct bytes topic,
                                uint32_t hash)
{
    t->clock++;
    struct hashmap_node *node =
        hashmap_get(&t->topics, hash, match_topic, &topic);
    if (node != NULL) {
        struct given *g = container_of(node, struct given, node);
        g->used = t->clock;
        list_remove(&g->link);
        list_push_back(&t->by_use, &g->link);
        return (struct alias_use){.alias = g->alias, .known = true};
    }
    if (topic.len < ALIAS_OUT_WORTH || !is_second(t, hash)) {
        return (struct alias_use){0};
    }
    return (struct alias_use){.alias = next_alias(t, topic.len)};
}

struct bytes alias_out_topic(const struct alias_out *t, uint16_t alias)
{
    if (t != NULL) {
        LIST_FOREACH_LINK (link, &t->by_use) {
            const struct given *g = container_of(link, struct given, link);
            if (g->alias == alias) {
                return bytes_of(g->topic, g->len);
            }
        }
    }
    return bytes_of(NULL, 0);
}

static void take_back(struct alias_out *t, struct given *g)
{
    hashmap_remove(&t->topics, &g->node);
    list_remove(&g->link);
    t->bytes -= g->len;
    mem_free(g);
}

void alias_out_set(struct alias_out *t, struct bytes topic, uint32_t hash,
                   uint16_t alias)
{
    assert(alias >= 1 && alias <= t->max);
    if (alias > t->count) {
        assert(alias == t->count + 1);
        t->count++;
    } else {
        struct given *oldest = given_of(t->by_use.next);
        assert(oldest->alias == alias);
        take_back(t, oldest);
    }
    struct given *g = mem_zalloc(1, sizeof(*g) + topic.len);
    g->alias = alias;
    g->len = (uint16_t)topic.len;
    g->used = t->clock;
    memcpy(g->topic, topic.p, topic.len);
    hashmap_add(&t->topics, &g->node, hash);
    list_push_back(&t->by_use, &g->link);
    t->bytes += g->len;
}

void alias_out_close(struct alias_out *t)
{
    if (t == NULL) {
        return;
    }
    while (!list_empty(&t->by_use)) {
        take_back(t, given_of(t->by_use.next));
    }
    hashmap_close(&t->topics);
    mem_free(t);
}
