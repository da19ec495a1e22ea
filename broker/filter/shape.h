/* Shapes of topic filters, and topics taken apart into level hashes. Private
 * to the filter index (see index.h for the idea).
 *
 * A level's hash depends on its text and its place. A filter's key is the sum
 * of its literal levels' hashes, mixed with its shape; so a topic's key under
 * a shape is a prefix sum less the levels under '+'.
 * Owner: the index's thread. */
#ifndef BROKER_MQTT_FILTER_SHAPE_H
#define BROKER_MQTT_FILTER_SHAPE_H

#include "base/bytes.h"
#include "broker/mqtt/packet.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SHAPE_MASK_WORDS ((PACKET_TOPIC_LEVELS_MAX + 63) / 64)
#define SHAPES_PER_LIST  16u
/* A topic is probed under the shapes of two lists at most. */
#define SHAPE_PROBES_MAX (2 * SHAPES_PER_LIST)
#define SHAPE_NONE       UINT16_MAX

/* A topic or filter taken apart. */
struct filter_path {
    struct bytes text;
    uint32_t levels;                           /* a filter's last '#' is none */
    bool multi;                                /* ends in '#' */
    uint64_t mask[SHAPE_MASK_WORDS];           /* bit i: level i is '+' */
    uint16_t end[PACKET_TOPIC_LEVELS_MAX];     /* where level i ends in text */
    uint64_t sum[PACKET_TOPIC_LEVELS_MAX + 1]; /* of the hashes before i */
};

/* The text is not empty. False when there are more than
 * PACKET_TOPIC_LEVELS_MAX levels. */
bool filter_path_of_topic(struct filter_path *out, struct bytes topic);
bool filter_path_of_filter(struct filter_path *out, struct bytes filter);

static inline uint64_t filter_path_hash(const struct filter_path *p,
                                        uint32_t level)
{
    return p->sum[level + 1] - p->sum[level];
}

static inline struct bytes filter_path_level(const struct filter_path *p,
                                             uint32_t level)
{
    size_t start = level == 0 ? 0 : (size_t)p->end[level - 1] + 1;
    return bytes_of(p->text.p + start, p->end[level] - start);
}

struct filter_shape {
    uint64_t seed;
    uint64_t mask[SHAPE_MASK_WORDS];
    uint32_t count; /* filters of this shape in the table */
    uint16_t levels;
    bool multi;
    bool wide; /* some '+' beyond the first 64 levels */
};

/* At most SHAPES_PER_LIST shapes; a shape keeps its place while it lives. */
struct shape_list {
    uint16_t used; /* bit per place */
    struct filter_shape shapes[SHAPES_PER_LIST];
};

/* All shapes of the table: one list per level count, one for all with '#'
 * (these fit every longer topic, so that they are bounded together). */
struct shape_set {
    struct shape_list multi;
    struct shape_list *plain[PACKET_TOPIC_LEVELS_MAX + 1];
};

void shape_set_close(struct shape_set *s);

/* The shape's id, or SHAPE_NONE. */
uint16_t shape_find(const struct shape_set *s, const struct filter_path *path);
/* Counts one more filter; SHAPE_NONE when the list is full. */
uint16_t shape_take(struct shape_set *s, const struct filter_path *path);
void shape_drop(struct shape_set *s, uint16_t id);

const struct filter_shape *shape_at(const struct shape_set *s, uint16_t id);

/* The table's key of a filter of this shape. */
uint64_t shape_filter_key(const struct filter_shape *shape,
                          const struct filter_path *filter);

struct shape_probe {
    uint64_t key;
    const struct filter_shape *shape;
    uint16_t id;
};
/* The keys under which filters that match `topic` may be found; returns how
 * many of out[SHAPE_PROBES_MAX] were written. */
size_t shape_probes(const struct shape_set *s, const struct filter_path *topic,
                    struct shape_probe *out);

/* Does `filter`, of this shape, match the topic? */
bool shape_text_matches(const struct filter_shape *shape, struct bytes filter,
                        const struct filter_path *topic);

#endif
