/* Index of topic filters: which of N filters match a topic. A match costs what
 * it matches and how many *shapes* of filter exist, not how many filters.
 *
 * A filter's shape = (number of levels, which of them are '+', ends in '#').
 * Filters of the first 16 shapes per level count, and of the first 16 that end
 * in '#', live in one open-addressed hash table {tag, record}; a publish
 * hashes each level once, combines the level hashes per shape that exists, and
 * probes: the probes are independent. Filters of further shapes live in a
 * trie, so that a hostile client cannot make a publish dear.
 *
 *   a/+/c   shape (3 levels, mask 010)  key = H(shape, h(a), h(c))
 *   a/#     shape (1 level, '#')        key = H(shape, h(a))
 *
 * Hashes are keyed per process; the text is compared on a hit.
 * Owner: one thread. Limits: 32 GiB of filters; a topic of more than
 * PACKET_TOPIC_LEVELS_MAX levels, which is no valid name, matches nothing. */
#ifndef BROKER_MQTT_FILTER_INDEX_H
#define BROKER_MQTT_FILTER_INDEX_H

#include "base/bytes.h"

#include <stddef.h>
#include <stdint.h>

/* One filter. `value` is the user's, `value_size` zeroed bytes at creation,
 * aligned to 8. The address is stable until filter_index_remove(). */
struct filter_node {
    uint32_t ref; /* names it as its address does, in half the space; not 0 */
    uint16_t len;
    uint16_t shape; /* internal */
    /* value, then the text: use the accessors */
};

struct filter_index;

struct filter_index *filter_index_create(size_t value_size);
/* Frees all nodes; values are the user's to release before. */
void filter_index_destroy(struct filter_index *idx);
size_t filter_index_count(const struct filter_index *idx);

void *filter_node_value(struct filter_node *node);
struct filter_node *filter_node_at(const struct filter_index *idx,
                                   uint32_t ref);
struct bytes filter_node_filter(const struct filter_index *idx,
                                const struct filter_node *node);

/* Exact text; NULL when there is none. */
struct filter_node *filter_index_get(const struct filter_index *idx,
                                     struct bytes filter);
/* Finds or creates. The filter is valid (topic_filter_valid). */
struct filter_node *filter_index_add(struct filter_index *idx,
                                     struct bytes filter);
/* O(1) amortised. */
void filter_index_remove(struct filter_index *idx, struct filter_node *node);

#define FILTER_REMATCH_TOPIC_MAX 128U /* bytes */

/* Reusable result array; zero-initialised is valid. */
struct filter_matches {
    struct filter_node **nodes;
    size_t count;
    size_t cap;
    /* What filter_index_rematch() found them for; version 0: nothing. */
    uint64_t version;
    size_t topic_len;
    uint8_t topic[FILTER_REMATCH_TOPIC_MAX];
};
void filter_matches_close(struct filter_matches *m);

/* All filters that match `topic` (a valid name), each once, into `out`
 * (cleared first). '$' topics: see topic_matches(). */
void filter_index_match(const struct filter_index *idx, struct bytes topic,
                        struct filter_matches *out);

/* The same, but `out` stays as it is if the last call had the same topic and no
 * filter has come or gone since. `out` must belong to this index alone, and the
 * caller must not have changed it. */
void filter_index_rematch(const struct filter_index *idx, struct bytes topic,
                          struct filter_matches *out);

/* Starts to load what filter_index_match() will read for these topics into the
 * CPU cache. They may be any bytes, 1 to UINT16_MAX each. */
#define FILTER_PREFETCH_MAX 16u
void filter_index_prefetch(const struct filter_index *idx,
                           const struct bytes *topics, size_t count);

/* Visits every filter; fn returns 0 to go on. No change meanwhile. */
int filter_index_foreach(const struct filter_index *idx,
                         int (*fn)(void *ctx, struct filter_node *node),
                         void *ctx);

#endif
