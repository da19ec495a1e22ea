/* How the names of delayed messages have ended. Needs feature level 4.
 *
 * Each owner appends its ends to a page, which is one row of ROW_ENDED. A page
 * takes ends for a minute and then keeps them unchanged, so a checkpoint writes
 * only near the end of the table. A later end of a name hides the earlier one.
 * A page is removed when all its ends are hidden, when it expires, or at the
 * limit, where the largest owner loses its oldest page.
 *
 * Once a checkpoint has written a page, only its header and its entries in a
 * small index stay in memory. A lookup reads the rows that the index names, and
 * compares whole digests. So no answer depends on what a node has in memory.
 *
 * Times are cluster time in milliseconds. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_ENDED_ENDED_H
#define BROKER_STATE_GROUND_ENDED_ENDED_H

#include "broker/mqtt/timeout_state.h"
#include "broker/state/ground/delayed_owners.h"
#include "broker/state/ground/store/rows.h"

#define ENDED_KEEP_MS       (UINT64_C(7) * 24 * 3600 * 1000)
#define ENDED_SPAN_MS       60000U /* for which a page takes ends */
#define ENDED_NAMES_DEFAULT 1000000U
#define ENDED_NAMES_MAX     1000000000U
/* The leader stores the bytes of memory that the names may take by default,
 * and from level 9 on the bytes of disk space. */
#define ENDED_MEMORY_SETTING "ended_memory_auto"
#define ENDED_DISK_SETTING   "ended_disk_auto"
/* The default limit has one name for so many bytes of that memory. */
#define ENDED_NAME_BYTES 64U
/* What a name in a full page really takes, rounded up. */
#define ENDED_NAME_MEMORY_BYTES 9U
#define ENDED_NAME_DISK_BYTES   32U

#define ENDED_PAGE_NAMES 64U
/* A page counts as at least so many names, which pays for its header. */
#define ENDED_PAGE_WEIGHT_MIN 4U
/* The bits that `settled_by` may use. */
#define ENDED_KEY_MASK (UINT64_MAX >> 2)

struct ended;

/* Of a name with its owner and mount point. `high` is 0 below level 9, and
 * never 0 from then on. A stored digest without it matches by `low` alone. */
struct name_digest {
    uint64_t low;
    uint32_t high;
};

struct name_end {
    enum timeout_state state;
    uint64_t settled_by; /* fingerprint of the step's key; 0: none */
    uint64_t schedule;   /* see struct delayed_view */
    /* Of a settled time-out's name and topic; 0: none. With it, only the low 32
     * bits of `schedule` are stored. Needs TIMEOUT_GUARDS_LEVEL. */
    uint32_t subject;
    /* ended_get() sets this to the last time at which the end is remembered. */
    uint64_t until_ms;
};

static inline bool name_end_has_schedule(struct name_end end, uint64_t schedule)
{
    return end.schedule == (end.subject != 0 ? (uint32_t)schedule : schedule);
}

/* Reads a row that a finished checkpoint has; see struct delayed_options. If
 * `read` is NULL, all rows stay in memory. Any error but ERR_CLOSED is fatal.
 */
struct row_source {
    int (*read)(void *ctx, uint8_t table, uint64_t key, struct bytes *out);
    void *ctx;
};

struct ended *ended_create(struct rows *rs);
void ended_destroy(struct ended *e);
/* There is none at first. One that can read must not become one that cannot. */
void ended_set_source(struct ended *e, struct row_source source);

/* 0 selects the default. A lower limit is reached as further names end. */
void ended_set_limit(struct ended *e, uint64_t names);
/* Allows additional names beyond that limit, as long as all names fit into
 * these bytes of disk space, and into ENDED_NAME_BYTES of memory for each name
 * of the limit. 0 allows none. */
void ended_set_disk(struct ended *e, uint64_t bytes);

/* From now on, the rows record that names were forgotten. Off at first. Needs
 * TIMEOUT_GUARDS_LEVEL. */
void ended_record_losses(struct ended *e, bool enabled);

/* Starts to load the memory that a call with this name will need. */
void ended_prefetch(const struct ended *e, struct name_digest name);
/* This never fails. It also removes a few pages that have expired or exceed the
 * limit. */
void ended_put(struct ended *e, struct delayed_owner owner,
               struct name_digest name, struct name_end end, uint64_t now_ms);
/* The state is TIMEOUT_UNKNOWN if no end is remembered, and TIMEOUT_NONE if
 * the source has returned ERR_CLOSED, which it never does during apply. */
struct name_end ended_get(const struct ended *e, struct name_digest name,
                          uint64_t now_ms);

/* Visits every owner that has an end with this subject, until `fn` returns
 * false. It also visits a few others, in an order that differs between nodes.
 * `fn` may look names up, but must change nothing. */
typedef bool ended_owner_fn(void *ctx, struct delayed_owner owner);
void ended_owners_of_subject(const struct ended *e, uint32_t subject,
                             ended_owner_fn *fn, void *ctx);

/* The time of the oldest remembered name: the owner's, if the limit has cost it
 * names. Otherwise it is that of any owner, but at least ENDED_RECENT_MS ago,
 * because a quiet cluster may have only a name from the last minute. 0 if no
 * name has been forgotten. */
#define ENDED_RECENT_MS (UINT64_C(24) * 3600 * 1000)
uint64_t ended_remembers_since(const struct ended *e,
                               struct delayed_owner owner, uint64_t now_ms);

/* Must additional names give way, without waiting for further ends? */
bool ended_needs_trim(const struct ended *e);
/* Removes up to so many pages while that is so. */
void ended_trim(struct ended *e, size_t pages);

struct ended_usage {
    uint64_t names;
    /* The present names and those that still fit, if additional ones may. */
    uint64_t limit;
    uint64_t basic_limit; /* without the additional names */
    bool lacks_disk;      /* more disk space would allow more of those */
    /* For each name of the limit, in pages like the present ones. */
    uint64_t name_memory_bytes;
    /* The age at which the largest owner's names are forgotten. */
    uint64_t horizon_ms;
    /* The horizon that the rate of new names will lead to, once the newest ones
     * have taken half of the limit; until then, and at most, ENDED_KEEP_MS.
     * Not replicated. */
    uint64_t forecast_ms;
    struct delayed_owner largest; /* valid until the next change */
};
struct ended_usage ended_usage(const struct ended *e, uint64_t now_ms);

/* ---- this node's memory */

/* Frees some rows that are written. True if it should be called again. */
bool ended_step(struct ended *e);
bool ended_any_on_disk(const struct ended *e);
/* How many rows the lookups have read from the source. */
uint64_t ended_reads(const struct ended *e);
/* Appends the keys (u64) of the rows that a call with this name would read.
 * Returns false if the name has certainly not ended. */
bool ended_rows_to_read(const struct ended *e, struct name_digest name,
                        struct buf *keys);
/* Reads such a row, to bring it into the page cache. Returns its size. */
size_t ended_preload(const struct ended *e, uint64_t key);

/* ---- rows */

/* Loads rows in order of key, and may read earlier ones from the source.
 * Returns 0 or ERR_CORRUPT. */
int ended_load(struct ended *e, uint64_t key, struct bytes value);
/* The sum of rows_hash() over all rows. Reads none of them. */
uint64_t ended_hash(const struct ended *e);
/* Visits every row, oldest first. False if the source is closed. */
typedef void ended_row_fn(void *ctx, uint64_t key, struct bytes value);
bool ended_rows(const struct ended *e, ended_row_fn *fn, void *ctx);

#endif
