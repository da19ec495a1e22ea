/* Reads records of lanes without blocking the machine's thread:
 *
 *   machine's thread   lane_read_begin(), lane_read_add()
 *   any one thread     lane_read_fetch()   copies rows from the disk
 *   machine's thread   lane_read_walk()    merges them with the unwritten rows
 *                      lane_read_end()
 *
 * The result is exact while lanes_epoch() still equals `epoch`. No unwritten
 * row leaves memory between begin and end, so keep that time short. */
#ifndef BROKER_STATE_GROUND_STORE_LANE_READ_H
#define BROKER_STATE_GROUND_STORE_LANE_READ_H

#include "broker/state/ground/store/lanes.h"
#include "broker/state/ground/store/row_cache.h"

/* One read copies about this many bytes, and always at least one message. */
#define LANE_READ_BYTES (2u << 20)

struct lane_range {
    uint32_t lane;
    uint32_t from, span; /* positions */
    uint64_t max_bytes;  /* the fetch stops once it has this much */
    uint32_t fetched;    /* leading positions that the fetch has covered */
    unsigned purpose;    /* the caller's */
    uint64_t owner;      /* the caller's */
    size_t shelves_end;  /* its part of lane_read.shelves ends here */
};

struct lane_read {
    struct lanes *lanes;
    uint64_t epoch;
    struct lane_range *ranges;
    size_t count, cap;
    /* Shelves of records that have just left a write buffer. Those records are
     * not on the disk yet, so the fetch would not come across their shelves. */
    uint64_t *shelves;
    size_t shelf_count, shelf_cap;
    int status; /* of the fetch: 0, ERR_CORRUPT or ERR_IO */
    struct buf values;
    struct u64map offsets[ROW_CACHE_TABLES]; /* of runs in `values` */
};

/* One record that a walk has found. The views live until the next change of
 * the lanes. */
struct lane_item {
    struct lane_receipt receipt;
    struct lane_record record; /* with its message, also if that is shelved */
    struct bytes value;
    uint32_t shelf_refs; /* these two only if record.shelf is not 0 */
    struct bytes shelf_value;
};
/* Returns false to stop before this record. */
typedef bool lane_item_fn(void *ctx, const struct lane_item *item);

struct lane_read *lane_read_begin(struct lanes *ls);
/* The range must lie within the lane. It is cut where positions wrap. */
void lane_read_add(struct lane_read *read, const struct lane_range *range);
void lane_read_fetch(struct lane_read *read, struct tables_view *view);
/* Visits the records of a range in order, as far as they were fetched or are
 * in memory. Sets *covered to the number of leading positions whose records
 * were all accepted. Returns 0, or ERR_CORRUPT if a row is missing or
 * malformed, which means damage only while the epoch is the same. */
int lane_read_walk(const struct lane_read *read, const struct lane_range *range,
                   lane_item_fn *fn, void *ctx, uint32_t *covered);
void lane_read_end(struct lane_read *read);

#endif
