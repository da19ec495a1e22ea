/* Trie of the filters whose shape has no place in the index's table. Private
 * to the filter index.
 *
 * Edges are in one hash table under (parent, level); '+' is also a pointer of
 * the parent, and "<path>/#" ends at the node of <path>.
 *
 *   a/+/c, a/#    root -a-> (multi: a/#) -+-> ( ) -c-> (here: a/+/c)
 *
 * Owner: the index's thread. */
#ifndef BROKER_MQTT_FILTER_TRIE_H
#define BROKER_MQTT_FILTER_TRIE_H

#include "base/hashmap.h"
#include "broker/filter/index.h"
#include "broker/filter/shape.h"

#include <stddef.h>

struct trie_node;

/* Zero-initialised is empty and valid. */
struct filter_trie {
    struct hashmap edges;
    struct trie_node *root; /* NULL when empty */
    size_t count;
};

/* The place of the exact filter; NULL when its nodes do not exist. The place
 * may hold NULL. */
struct filter_node **filter_trie_find(const struct filter_trie *t,
                                      const struct filter_path *filter);
/* The filter is not in the trie. */
void filter_trie_add(struct filter_trie *t, const struct filter_path *filter,
                     struct filter_node *node);
/* The filter is in the trie. */
void filter_trie_remove(struct filter_trie *t,
                        const struct filter_path *filter);
void filter_trie_close(struct filter_trie *t);

/* Appends all that match. */
void filter_trie_match(const struct filter_trie *t,
                       const struct filter_path *topic,
                       struct filter_matches *out);

int filter_trie_foreach(const struct filter_trie *t,
                        int (*fn)(void *ctx, struct filter_node *node),
                        void *ctx);

/* Appends one match. */
void filter_matches_add(struct filter_matches *m, struct filter_node *node);

#endif
