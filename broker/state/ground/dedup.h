/* The digests of recent deduplication keys. They are stored in pages, in order
 * of arrival, one row of ROW_DEDUP for each page. A page expires as a whole,
 * one window after its last key. It takes keys for 1/64 of the window, so that
 * is by how much a key can outlive the window. Needs feature level 3.
 *
 * After the default window, a page stays as a spare one while there is room.
 * Its keys are still found, but count for no limit and no tenant, and give way
 * to new keys. So they never cause a refusal.
 *
 * Times are cluster time in milliseconds. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_DEDUP_H
#define BROKER_STATE_GROUND_DEDUP_H

#include "broker/state/ground/store/holdings.h"
#include "broker/state/ground/store/pairs.h"
#include "broker/state/ground/store/rows.h"

#define DEDUP_WINDOW_DEFAULT_S 120U
/* Spare keys last so long in all. It covers a job's default retries. */
#define DEDUP_SPARE_WINDOW_S 600U
#define DEDUP_WINDOW_MAX_S   2592000U /* 30 days */
#define DEDUP_KEYS_DEFAULT   2000000U
#define DEDUP_KEYS_MAX       1000000000U
/* Memory for one key, with its share of the index, at most. */
#define DEDUP_KEY_BYTES 40U
/* Two such rows fit into one page of the store. */
#define DEDUP_PAGE_KEYS 120U
/* One call of dedup_expire() removes at most this many pages. */
#define DEDUP_EXPIRE_PAGES 64U

struct dedup;

struct dedup *dedup_create(struct rows *rs);
void dedup_destroy(struct dedup *d);
/* Applies to the stored keys too. 0 selects the default. */
void dedup_set_window(struct dedup *d, uint64_t window_s);
/* Keys are kept as spare ones while all keys together are at most `keys_max`.
 * It is 0 at first, and must be so below DEDUP_WINDOW_LEVEL. */
void dedup_set_room(struct dedup *d, uint64_t keys_max);

/* Without the spare keys. */
uint64_t dedup_count(const struct dedup *d);
bool dedup_contains(const struct dedup *d, struct pair digest);
/* The same, but false for a key that only waits for dedup_expire(). */
bool dedup_is_current(const struct dedup *d, struct pair digest,
                      uint64_t now_ms);
/* From feature level 4 on, a key's digest may be stored with a tag, which is
 * XORed into its lowest 32 bits. Is it current with a tag that counts? */
typedef bool dedup_tag_fn(const void *ctx, uint32_t tag);
bool dedup_has_tagged(const struct dedup *d, struct pair digest,
                      uint64_t now_ms, dedup_tag_fn *counts, const void *ctx);
/* Starts to load the memory that lookups of these digests will need. */
#define DEDUP_PREFETCH_MAX 16U
void dedup_prefetch(const struct dedup *d, const struct pair *digests,
                    size_t count);
/* Adds a digest that is not there. `id` is for a new page, and rises from one
 * call to the next. The caller limits the count to DEDUP_KEYS_MAX. */
void dedup_add(struct dedup *d, struct pair digest, uint64_t id,
               uint64_t now_ms, struct holder_id user);
/* When dedup_expire() has something to do; UINT64_MAX: never. */
uint64_t dedup_next_expiry(const struct dedup *d);
void dedup_expire(struct dedup *d, uint64_t now_ms);

/* Loads rows in order of key. Returns 0 or ERR_CORRUPT. */
int dedup_load(struct dedup *d, uint64_t key, struct bytes value);
/* Visits every row, oldest first. */
void dedup_rows(const struct dedup *d, rows_visit_fn *fn, void *ctx);

#endif
