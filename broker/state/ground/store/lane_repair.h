/* Removes lost messages from the lanes of a stopped node, and recomputes all
 * counters and shelf references from the records that are left.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_STORE_LANE_REPAIR_H
#define BROKER_STATE_GROUND_STORE_LANE_REPAIR_H

#include "base/hashmap.h"
#include "broker/state/ground/store/lanes.h"

struct lane_repair {
    struct tables *tables;
    bool (*is_lost)(void *ctx, const struct message_parts *message);
    /* Once for each lane that has lost records; it still has its owner. */
    void (*on_loss)(void *ctx, const struct lane *lane, uint64_t count);
    void *ctx;
    struct u64map suspects; /* private; by lane number */
};

/* After loading a damaged page of the write buffers' journal. The buffered
 * records are then kept only in lanes whose checksum is right. */
void lane_repair_suspect_buffers(struct lane_repair *r, const struct lanes *ls);
/* Flushes all write buffers and unpins all tails. */
void lane_repair_prepare(struct lanes *ls);
/* After lane_repair_prepare() and a checkpoint. Rewrites records and shelves in
 * r->tables; a missing one counts as lost. It reports the marks of each record
 * that is left as added. Afterwards the lanes are good for one more checkpoint,
 * and nothing else. Returns as tables_commit(). */
int lane_repair_run(struct lane_repair *r, struct lanes *ls);
void lane_repair_close(struct lane_repair *r);

#endif
