#include "broker/filter/index.h"

#include "base/hash.h"
#include "base/mem.h"
#include "broker/filter/arena.h"
#include "broker/filter/shape.h"
#include "broker/filter/slots.h"
#include "broker/filter/trie.h"

#include <assert.h>
#include <string.h>

struct filter_index {
    struct filter_slots slots; /* of the filters that have a shape */
    struct shape_set shapes;
    struct filter_trie trie; /* of the others */
    struct filter_arena arena;
    size_t value_size; /* rounded up to 8 */
    uint64_t version;  /* of the set of filters; not 0 */
};

static_assert(sizeof(struct filter_node) == 8, "values are aligned to 8");

static inline uint32_t key_tag(uint64_t key)
{
    return (uint32_t)(key >> 32);
}

/* ---- records */

struct filter_node *filter_node_at(const struct filter_index *idx, uint32_t ref)
{
    return filter_arena_at(&idx->arena, ref);
}

static size_t node_size(const struct filter_index *idx, size_t len)
{
    return sizeof(struct filter_node) + idx->value_size + len;
}

static uint8_t *node_text(const struct filter_index *idx,
                          const struct filter_node *node)
{
    return (uint8_t *)(uintptr_t)(node + 1) + idx->value_size;
}

static struct filter_node *node_create(struct filter_index *idx,
                                       struct bytes filter)
{
    uint32_t ref = filter_arena_take(&idx->arena, node_size(idx, filter.len));
    struct filter_node *node = filter_node_at(idx, ref);
    *node = (struct filter_node){
        .ref = ref, .len = (uint16_t)filter.len, .shape = SHAPE_NONE};
    memset(filter_node_value(node), 0, idx->value_size);
    memcpy(node_text(idx, node), filter.p, filter.len);
    return node;
}

void *filter_node_value(struct filter_node *node)
{
    return node + 1;
}

struct bytes filter_node_filter(const struct filter_index *idx,
                                const struct filter_node *node)
{
    return bytes_of(node_text(idx, node), node->len);
}

/* ---- the index */

struct filter_index *filter_index_create(size_t value_size)
{
    assert(value_size <= ARENA_RECORD_MAX / 4);
    hash_init();
    struct filter_index *idx = mem_zalloc(1, sizeof *idx);
    idx->value_size = (value_size + 7) / 8 * 8;
    idx->version = 1;
    filter_slots_open(&idx->slots);
    return idx;
}

void filter_index_destroy(struct filter_index *idx)
{
    filter_trie_close(&idx->trie);
    filter_arena_close(&idx->arena);
    shape_set_close(&idx->shapes);
    filter_slots_close(&idx->slots);
    mem_free(idx);
}

size_t filter_index_count(const struct filter_index *idx)
{
    return idx->slots.used + idx->trie.count;
}

static struct filter_node *table_get(const struct filter_index *idx,
                                     const struct filter_path *path)
{
    uint16_t id = shape_find(&idx->shapes, path);
    if (id == SHAPE_NONE) {
        return NULL;
    }
    uint32_t tag = key_tag(shape_filter_key(shape_at(&idx->shapes, id), path));
    struct slot_cursor c = filter_slots_home(&idx->slots, tag);
    for (uint32_t ref = slot_cursor_seek(&c, tag); ref != 0;
         ref = slot_cursor_next(&c, tag)) {
        struct filter_node *node = filter_node_at(idx, ref);
        if (node->shape == id &&
            bytes_equal(filter_node_filter(idx, node), path->text)) {
            return node;
        }
    }
    return NULL;
}

static struct filter_node *get(const struct filter_index *idx,
                               const struct filter_path *path)
{
    struct filter_node *node = table_get(idx, path);
    if (node != NULL || idx->trie.count == 0) {
        return node;
    }
    struct filter_node **place = filter_trie_find(&idx->trie, path);
    return place == NULL ? NULL : *place;
}

struct filter_node *filter_index_get(const struct filter_index *idx,
                                     struct bytes filter)
{
    struct filter_path path;
    if (filter.len < 1 || filter.len > UINT16_MAX ||
        !filter_path_of_filter(&path, filter)) {
        return NULL;
    }
    return get(idx, &path);
}

/* Of a filter that has a shape, with its path. */
static uint32_t node_tag(const struct filter_index *idx,
                         const struct filter_node *node,
                         const struct filter_path *path)
{
    return key_tag(shape_filter_key(shape_at(&idx->shapes, node->shape), path));
}

struct filter_node *filter_index_add(struct filter_index *idx,
                                     struct bytes filter)
{
    assert(filter.len >= 1 && filter.len <= UINT16_MAX);
    struct filter_path path;
    bool valid = filter_path_of_filter(&path, filter);
    assert(valid);
    struct filter_node *node = get(idx, &path);
    if (node != NULL) {
        return node;
    }
    idx->version++;
    node = node_create(idx, filter);
    node->shape = shape_take(&idx->shapes, &path);
    if (node->shape == SHAPE_NONE) {
        filter_trie_add(&idx->trie, &path, node);
        return node;
    }
    filter_slots_add(&idx->slots, node_tag(idx, node, &path), node->ref);
    return node;
}

void filter_index_remove(struct filter_index *idx, struct filter_node *node)
{
    struct filter_path path;
    bool valid = filter_path_of_filter(&path, filter_node_filter(idx, node));
    assert(valid);
    idx->version++;
    if (node->shape == SHAPE_NONE) {
        filter_trie_remove(&idx->trie, &path);
    } else {
        filter_slots_remove(&idx->slots, node_tag(idx, node, &path), node->ref);
        shape_drop(&idx->shapes, node->shape);
    }
    filter_arena_give(&idx->arena, node->ref);
}

/* ---- matching */

void filter_matches_close(struct filter_matches *m)
{
    mem_free(m->nodes);
    *m = (struct filter_matches){0};
}

void filter_matches_add(struct filter_matches *m, struct filter_node *node)
{
    if (m->count == m->cap) {
        m->nodes =
            mem_grow(m->nodes, &m->cap, m->count + 1, sizeof m->nodes[0]);
    }
    m->nodes[m->count++] = node;
}

/* The filter under a probe; `c` and `ref` are the first candidate. */
static struct filter_node *probe_node(const struct filter_index *idx,
                                      const struct shape_probe *probe,
                                      struct slot_cursor c, uint32_t ref,
                                      const struct filter_path *topic)
{
    while (ref != 0) {
        struct filter_node *node = filter_node_at(idx, ref);
        if (node->shape == probe->id &&
            shape_text_matches(probe->shape, filter_node_filter(idx, node),
                               topic)) {
            return node;
        }
        ref = slot_cursor_next(&c, key_tag(probe->key));
    }
    return NULL;
}

/* Three passes, so that the cache misses of all probes overlap: slots, then
 * records, then texts. */
static void table_match(const struct filter_index *idx,
                        const struct filter_path *topic,
                        struct filter_matches *out)
{
    struct shape_probe probes[SHAPE_PROBES_MAX];
    struct slot_cursor at[SHAPE_PROBES_MAX];
    uint32_t refs[SHAPE_PROBES_MAX];
    size_t n = shape_probes(&idx->shapes, topic, probes);
    for (size_t i = 0; i < n; i++) {
        at[i] = filter_slots_home(&idx->slots, key_tag(probes[i].key));
        __builtin_prefetch(&at[i].table->slots[at[i].at]);
    }
    for (size_t i = 0; i < n; i++) {
        refs[i] = slot_cursor_seek(&at[i], key_tag(probes[i].key));
        if (refs[i] != 0) {
            __builtin_prefetch(filter_node_at(idx, refs[i]));
        }
    }
    for (size_t i = 0; i < n; i++) {
        struct filter_node *node =
            probe_node(idx, &probes[i], at[i], refs[i], topic);
        if (node != NULL) {
            filter_matches_add(out, node);
        }
    }
}

void filter_index_match(const struct filter_index *idx, struct bytes topic,
                        struct filter_matches *out)
{
    out->count = 0;
    out->version = 0;
    struct filter_path path;
    if (filter_index_count(idx) == 0 || topic.len == 0 ||
        !filter_path_of_topic(&path, topic)) {
        return;
    }
    table_match(idx, &path, out);
    filter_trie_match(&idx->trie, &path, out);
}

void filter_index_rematch(const struct filter_index *idx, struct bytes topic,
                          struct filter_matches *out)
{
    if (out->version == idx->version &&
        bytes_equal(topic, bytes_of(out->topic, out->topic_len))) {
        return;
    }
    filter_index_match(idx, topic, out);
    if (topic.len <= sizeof out->topic) {
        bytes_put(out->topic, topic);
        out->topic_len = topic.len;
        out->version = idx->version;
    }
}

void filter_index_prefetch(const struct filter_index *idx,
                           const struct bytes *topics, size_t count)
{
    assert(count <= FILTER_PREFETCH_MAX);
    uint32_t tags[FILTER_PREFETCH_MAX * SHAPE_PROBES_MAX];
    size_t tag_count = 0;
    for (size_t t = 0; t < count; t++) {
        struct filter_path path;
        struct shape_probe probes[SHAPE_PROBES_MAX];
        size_t n = filter_path_of_topic(&path, topics[t])
                       ? shape_probes(&idx->shapes, &path, probes)
                       : 0;
        for (size_t i = 0; i < n; i++) {
            uint32_t tag = key_tag(probes[i].key);
            struct slot_cursor c = filter_slots_home(&idx->slots, tag);
            __builtin_prefetch(&c.table->slots[c.at]);
            tags[tag_count++] = tag;
        }
    }
    for (size_t i = 0; i < tag_count; i++) {
        struct slot_cursor c = filter_slots_home(&idx->slots, tags[i]);
        uint32_t ref = slot_cursor_seek(&c, tags[i]);
        if (ref != 0) {
            const struct filter_node *node = filter_node_at(idx, ref);
            __builtin_prefetch(node);
            __builtin_prefetch(node_text(idx, node));
        }
    }
}

static int table_foreach(const struct filter_index *idx,
                         const struct slot_table *table,
                         int (*fn)(void *ctx, struct filter_node *node),
                         void *ctx)
{
    for (size_t i = 0; table->slots != NULL && i <= table->mask; i++) {
        if (table->slots[i].ref != 0) {
            int rc = fn(ctx, filter_node_at(idx, table->slots[i].ref));
            if (rc != 0) {
                return rc;
            }
        }
    }
    return 0;
}

int filter_index_foreach(const struct filter_index *idx,
                         int (*fn)(void *ctx, struct filter_node *node),
                         void *ctx)
{
    int rc = table_foreach(idx, &idx->slots.now, fn, ctx);
    if (rc == 0) {
        rc = table_foreach(idx, &idx->slots.old, fn, ctx);
    }
    return rc != 0 ? rc : filter_trie_foreach(&idx->trie, fn, ctx);
}
