#include "broker/filter/trie.h"

#include "base/hash.h"
#include "base/list.h"
#include "base/mem.h"

#include <assert.h>
#include <string.h>

struct trie_node {
    struct hashmap_node edge; /* from the parent; unused in the root */
    struct trie_node *parent;
    struct trie_node *plus;    /* the child under '+' */
    struct filter_node *here;  /* the filter that ends here */
    struct filter_node *multi; /* the one that goes on with '#' only */
    uint32_t children;
    uint16_t len;
    uint8_t text[]; /* the level */
};

struct edge_key {
    const struct trie_node *parent;
    struct bytes level;
};

static bool edge_matches(const struct hashmap_node *node, const void *key)
{
    const struct edge_key *k = key;
    const struct trie_node *n = container_of(node, struct trie_node, edge);
    return n->parent == k->parent &&
           bytes_equal(bytes_of(n->text, n->len), k->level);
}

/* '+' has no hash in a filter's path: 0. */
static uint64_t edge_hash(const struct trie_node *parent,
                          const struct filter_path *path, uint32_t level)
{
    return hash_u64(parent->edge.hash + filter_path_hash(path, level));
}

static struct trie_node *child_get(const struct filter_trie *t,
                                   const struct trie_node *parent,
                                   const struct filter_path *path,
                                   uint32_t level)
{
    struct edge_key key = {parent, filter_path_level(path, level)};
    struct hashmap_node *n = hashmap_get(
        &t->edges, edge_hash(parent, path, level), edge_matches, &key);
    return n == NULL ? NULL : container_of(n, struct trie_node, edge);
}

static struct trie_node *node_create(struct bytes level)
{
    struct trie_node *n = mem_zalloc(1, sizeof *n + level.len);
    n->len = (uint16_t)level.len;
    if (level.len > 0) {
        memcpy(n->text, level.p, level.len);
    }
    return n;
}

static struct trie_node *child_add(struct filter_trie *t,
                                   struct trie_node *parent,
                                   const struct filter_path *path,
                                   uint32_t level)
{
    struct bytes text = filter_path_level(path, level);
    struct trie_node *n = node_create(text);
    n->parent = parent;
    parent->children++;
    if (bytes_equal_str(text, "+")) {
        parent->plus = n;
    }
    hashmap_add(&t->edges, &n->edge, edge_hash(parent, path, level));
    return n;
}

static struct trie_node *node_of(const struct filter_trie *t,
                                 const struct filter_path *filter)
{
    struct trie_node *n = t->root;
    for (uint32_t i = 0; i < filter->levels && n != NULL; i++) {
        n = child_get(t, n, filter, i);
    }
    return n;
}

static struct filter_node **place_in(struct trie_node *n,
                                     const struct filter_path *filter)
{
    return filter->multi ? &n->multi : &n->here;
}

struct filter_node **filter_trie_find(const struct filter_trie *t,
                                      const struct filter_path *filter)
{
    struct trie_node *n = node_of(t, filter);
    return n == NULL ? NULL : place_in(n, filter);
}

void filter_trie_add(struct filter_trie *t, const struct filter_path *filter,
                     struct filter_node *node)
{
    if (t->root == NULL) {
        t->root = node_create((struct bytes){0});
    }
    struct trie_node *n = t->root;
    for (uint32_t i = 0; i < filter->levels; i++) {
        struct trie_node *child = child_get(t, n, filter, i);
        n = child != NULL ? child : child_add(t, n, filter, i);
    }
    struct filter_node **place = place_in(n, filter);
    assert(*place == NULL);
    *place = node;
    t->count++;
}

static bool node_idle(const struct trie_node *n)
{
    return n->here == NULL && n->multi == NULL && n->children == 0;
}

/* Frees nodes that lead nowhere, from `n` up to the root. */
static void prune(struct filter_trie *t, struct trie_node *n)
{
    while (node_idle(n)) {
        struct trie_node *parent = n->parent;
        if (parent == NULL) {
            t->root = NULL;
            mem_free(n);
            return;
        }
        hashmap_remove(&t->edges, &n->edge);
        if (parent->plus == n) {
            parent->plus = NULL;
        }
        parent->children--;
        mem_free(n);
        n = parent;
    }
}

void filter_trie_remove(struct filter_trie *t, const struct filter_path *filter)
{
    struct trie_node *n = node_of(t, filter);
    assert(n != NULL && *place_in(n, filter) != NULL);
    *place_in(n, filter) = NULL;
    t->count--;
    prune(t, n);
}

void filter_trie_close(struct filter_trie *t)
{
    size_t cursor = 0;
    for (;;) {
        struct hashmap_node *n = hashmap_next(&t->edges, &cursor);
        if (n == NULL) {
            break;
        }
        hashmap_remove(&t->edges, n);
        mem_free(container_of(n, struct trie_node, edge));
    }
    hashmap_close(&t->edges);
    mem_free(t->root);
    *t = (struct filter_trie){0};
}

/* ---- matching */

struct walk {
    const struct filter_trie *trie;
    const struct filter_path *topic;
    struct filter_matches *out;
};

/* The topic's first `level` levels led to `n`. Depth: one per level, at most
 * PACKET_TOPIC_LEVELS_MAX + 1. */
static void walk_node(const struct walk *w, const struct trie_node *n,
                      uint32_t level)
{
    bool dollar = level == 0 && w->topic->text.p[0] == '$';
    if (n->multi != NULL && !dollar) {
        filter_matches_add(w->out, n->multi);
    }
    if (level == w->topic->levels) {
        if (n->here != NULL) {
            filter_matches_add(w->out, n->here);
        }
        return;
    }
    if (n->children == 0) {
        return;
    }
    if (n->plus != NULL && !dollar) { /* [MQTT-4.7.2-1] */
        walk_node(w, n->plus, level + 1);
    }
    if (n->children > (n->plus != NULL ? 1u : 0u)) {
        const struct trie_node *child = child_get(w->trie, n, w->topic, level);
        if (child != NULL) {
            walk_node(w, child, level + 1);
        }
    }
}

void filter_trie_match(const struct filter_trie *t,
                       const struct filter_path *topic,
                       struct filter_matches *out)
{
    if (t->root == NULL) {
        return;
    }
    struct walk w = {.trie = t, .topic = topic, .out = out};
    walk_node(&w, t->root, 0);
}

static int visit(const struct trie_node *n,
                 int (*fn)(void *ctx, struct filter_node *node), void *ctx)
{
    int rc = n->here != NULL ? fn(ctx, n->here) : 0;
    if (rc == 0 && n->multi != NULL) {
        rc = fn(ctx, n->multi);
    }
    return rc;
}

int filter_trie_foreach(const struct filter_trie *t,
                        int (*fn)(void *ctx, struct filter_node *node),
                        void *ctx)
{
    if (t->root == NULL) {
        return 0;
    }
    int rc = visit(t->root, fn, ctx);
    size_t cursor = 0;
    while (rc == 0) {
        struct hashmap_node *n = hashmap_next(&t->edges, &cursor);
        if (n == NULL) {
            break;
        }
        rc = visit(container_of(n, struct trie_node, edge), fn, ctx);
    }
    return rc;
}
