/* How the names of delayed messages have ended. Needs feature level 4.
 *
 * Each owner appends its ends to a page, which is one row of ROW_ENDED. A page
 * takes ends for a minute and then never changes, so a checkpoint writes only
 * near the end of the table. A later end of a name hides the earlier one. A
 * page is removed when all its ends are hidden, when it expires, or at the
 * limit, where the largest owner loses its oldest page.
 *
 * Times are cluster time in milliseconds. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_ENDED_H
#define BROKER_STATE_GROUND_ENDED_H

#include "broker/mqtt/timeout_state.h"
#include "broker/state/ground/delayed_owners.h"
#include "broker/state/ground/store/rows.h"

#define ENDED_KEEP_MS       (UINT64_C(7) * 24 * 3600 * 1000)
#define ENDED_SPAN_MS       60000U /* for which a page takes ends */
#define ENDED_NAMES_DEFAULT 1000000U
/* The leader stores the bytes that the names may take by default. */
#define ENDED_MEMORY_SETTING "ended_memory_auto"
#define ENDED_NAMES_MAX      1000000000U
/* Memory for one name, with its share of the index. */
#define ENDED_NAME_BYTES 64U
#define ENDED_PAGE_NAMES 64U
/* A page counts as at least so many names, which pays for its header. */
#define ENDED_PAGE_WEIGHT_MIN 4U
/* The bits that `settled_by` may use. */
#define ENDED_KEY_MASK (UINT64_MAX >> 2)

struct ended;

struct name_end {
    enum timeout_state state;
    uint64_t settled_by; /* fingerprint of the step's key; 0: none */
    uint64_t schedule;   /* see struct delayed_view */
    /* ended_get() sets this to the last time at which the end is remembered. */
    uint64_t until_ms;
};

struct ended *ended_create(struct rows *rs);
void ended_destroy(struct ended *e);
/* 0 selects the default. A lower limit is reached as further names end. */
void ended_set_limit(struct ended *e, uint64_t names);

/* Starts to load the memory that a call with this name will need. */
void ended_prefetch(const struct ended *e, uint64_t name);
/* `name` is a digest that includes the owner. This never fails. It also removes
 * a few pages that have expired or exceed the limit. */
void ended_put(struct ended *e, struct delayed_owner owner, uint64_t name,
               struct name_end end, uint64_t now_ms);
/* The state is TIMEOUT_UNKNOWN if no end is remembered. */
struct name_end ended_get(const struct ended *e, uint64_t name,
                          uint64_t now_ms);

struct ended_usage {
    uint64_t names, limit;
    /* The age at which the largest owner's names are forgotten. */
    uint64_t horizon_ms;
    /* The horizon that the rate of new names will lead to, once the newest ones
     * have taken half of the limit; until then, and at most, ENDED_KEEP_MS.
     * Not replicated. */
    uint64_t forecast_ms;
    struct delayed_owner largest; /* valid until the next change */
};
struct ended_usage ended_usage(const struct ended *e, uint64_t now_ms);

/* Loads rows in order of key. Returns 0 or ERR_CORRUPT. */
int ended_load(struct ended *e, uint64_t key, struct bytes value);
/* Visits every row, oldest first. */
void ended_rows(const struct ended *e, rows_visit_fn *fn, void *ctx);

#endif
