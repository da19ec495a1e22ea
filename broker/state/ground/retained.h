/* Retained messages: a hash table over topics for set, clear and get, and the
 * topics in order of their levels for the lookup of a filter with wildcards,
 * which jumps over what cannot match and may be done in slices.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_RETAINED_H
#define BROKER_STATE_GROUND_RETAINED_H

#include "broker/state/ground/store/bodies.h"
#include "broker/state/ground/store/holdings.h"

struct retained;

struct retained_item {
    struct row row;
    struct hashmap_node node;
    struct body *body;
    struct holder *holder; /* its publisher; stored from machine level 4 on */
    uint64_t set_index; /* log index of the PUBLISH that set it */
    size_t expiry_at;   /* own place among those that expire + 1, or 0 */
};

/* `level` points to the machine's feature level; NULL means 1. */
struct retained *retained_create(struct rows *rs, struct bodies *bodies,
                                 const uint32_t *level);
void retained_destroy(struct retained *r);

/* Replaces what the topic had; takes its own reference on body. `id` becomes
 * the row's key. Below level 4, a replacement keeps the old key. */
void retained_set(struct retained *r, uint64_t id, struct body *body,
                  uint64_t index, struct holder_id publisher);
/* True if there was one. */
bool retained_clear(struct retained *r, struct bytes topic);
const struct retained_item *retained_get(const struct retained *r,
                                         struct bytes topic);
/* After the bodies; ERR_CORRUPT. */
int retained_load(struct retained *r, uint64_t id, struct bytes value);
/* For a salvage, before retained_load(): clears an older message with the topic
 * of this row. */
void retained_supersede(struct retained *r, struct bytes value);
struct retained_gone *retained_gone(struct retained *r);
/* Deletes some rows of removed messages. True if more can be done at once. */
bool retained_step(struct retained *r, uint64_t now_ms);
uint64_t retained_count(const struct retained *r);
/* Sum of message_size(). */
uint64_t retained_bytes(const struct retained *r);
/* Visits every row, in order of topic. */
void retained_rows(const struct retained *r, rows_visit_fn *fn, void *ctx);

/* Cluster time at which the next one expires; UINT64_MAX: none does. */
uint64_t retained_next_expiry(const struct retained *r);
/* Removes at most `max` that have expired (expires_ms <= now_ms), the same
 * ones on every replica; returns how many. */
size_t retained_expire(struct retained *r, uint64_t now_ms, size_t max);

/* A lookup in slices. The cursor holds the last topic visited: items set or
 * cleared in between are seen or not, none twice. Order: by level text. */
struct retained_cursor {
    struct buf last; /* last topic handed over; empty: from the start */
    bool done;
    size_t looked; /* topics that the last call looked at */
};
void retained_cursor_close(struct retained_cursor *c);
/* Whether an unfinished lookup has gone past the topic of `item`. */
bool retained_cursor_passed(const struct retained_cursor *c,
                            const struct retained_item *item);
/* Lets a new lookup of RETAINED_ALL_TOPICS begin after so many of them, or at
 * the end. Returns how many it has passed, including expired ones. */
uint64_t retained_cursor_skip(const struct retained *r,
                              struct retained_cursor *c, uint64_t count);
/* As a filter: every topic. "#" skips those that start with '$'. */
#define RETAINED_ALL_TOPICS ((struct bytes){0})
/* Calls fn for at most `max` items whose topic matches `filter`, and looks at
 * most at 8 * max + 1000 topics; done is set at the end. Expired items
 * (expires_ms <= now_ms, when set) are skipped. fn changes nothing here. */
void retained_scan(const struct retained *r, struct bytes filter,
                   struct retained_cursor *c, size_t max, uint64_t now_ms,
                   void (*fn)(void *ctx, const struct retained_item *item),
                   void *ctx);

#endif
