/* Private to lanes.c, lane_buffer.c, lane_rows.c, lane_read.c,
 * lane_measure.c, lane_repair.c, lane_side.c, lane_stubs.c, lane_sweeps.c. */
#ifndef BROKER_STATE_GROUND_STORE_LANES_PRIVATE_H
#define BROKER_STATE_GROUND_STORE_LANES_PRIVATE_H

#include "broker/state/ground/store/lane_buffer.h"
#include "broker/state/ground/store/lane_stubs.h"
#include "broker/state/ground/store/lane_sweeps.h"
#include "broker/state/ground/store/lanes.h"
#include "broker/state/ground/store/ordered.h"
#include "broker/state/ground/store/row_cache.h"

#define LANE_PAGE_BYTES 4096u /* of the state environment */

struct lanes {
    struct row row; /* ROW_LANE, key 0; exists once enabled_ms is set */
    uint64_t enabled_ms;
    uint64_t epoch;
    uint32_t last_number;
    uint64_t last_shelf;
    uint64_t shelf_crc_sum;
    struct lanes_totals totals;
    uint64_t tag_limit;
    struct lane *spare;        /* may be NULL */
    struct lane_sweep *sweeps; /* the oldest first */

    struct rows *rows;
    struct holdings *holdings;
    struct row_cache cache;
    struct lane_buffers buffers;
    struct u64map by_number;
    struct ordered by_name;
    /* Large messages that this command has stored, by message id: the row of
     * ROW_SHELF_REFS, or this struct while there is only one inline copy. */
    struct u64map stored;
    struct list awake;
    uint64_t round;
    struct list sides;   /* struct lane_side.ranged, in no order */
    size_t ranged_count; /* of those */
    size_t side_count;
    struct u64map stubs; /* by job id */
    struct ordered stubs_by_record;
    struct wheel *timers;
    struct buf scratch;
    lane_marks_fn *on_marks; /* may be NULL */
    void *marks_ctx;
};

/* Allocates and indexes a lane. The caller sets up its row. */
struct lane *lanes_insert(struct lanes *ls, uint32_t number,
                          enum lane_kind kind, struct bytes name);
void lanes_encode_row(void *ctx, const struct row *row, struct buf *out);
/* Decodes key 0 of ROW_LANE. Errors set r->failed. */
void lanes_decode_totals(struct lanes *ls, struct reader *r);
/* Calls the function of lanes_on_marks(), if the record has a mark. */
void lane_report_marks(const struct lane *lane, uint32_t position,
                       struct job_marks marks, bool is_added);
/* Allocates lane->side. */
void lane_side_create(struct lane *lane);
/* Call when the front of a side lane has moved forward, or is new. */
void lane_side_advance(struct lane *lane);
/* Call when a side lane's counters have changed. */
void lane_side_recount(struct lane *lane);
/* Frees lane->side at lanes_destroy(), and touches no group. */
void lane_side_destroy(struct lane *lane);
/* Takes a side lane out of its group's index, and frees lane->side. */
void lane_side_unlink(struct lane *lane);
void lane_side_encode(const struct lane_side *side, struct buf *out);
void lane_side_decode(struct lane_side *side, struct reader *r);
/* What a record or a shelf of `length` bytes, without its tag, adds to
 * totals.disk_bytes. */
uint64_t lanes_disk_charge(uint64_t length, bool shelf);
/* The part of a lane's row between its name and `pinned`. */
void lane_decode_counters(struct lane *lane, struct reader *r);
/* The bits of the byte that follows the counters. */
#define LANE_ROW_PINNED  1U
#define LANE_ROW_METERED 2U /* needs machine level 4 */
#define LANE_ROW_SPLIT   4U /* the same; see lane_split_charge() */
#define LANE_ROW_TOPIC   8U /* needs machine level 5 */

#endif
