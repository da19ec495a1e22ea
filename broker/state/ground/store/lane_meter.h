/* Charges a lane to its holder. Its records count exactly. All other bytes of
 * the lanes are divided by weight: the shared messages, and the lanes that were
 * opened below feature level 4. So a broadcast is not charged once for each
 * receiver. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_STORE_LANE_METER_H
#define BROKER_STATE_GROUND_STORE_LANE_METER_H

#include "broker/state/ground/store/holdings.h"

/* What a record takes beyond its message, roughly. */
#define LANE_RECORD_BYTES 80U

struct lane;
struct lanes;

struct lane_charge {
    struct holder *holder; /* a reference */
    uint64_t own_bytes;    /* its part of lanes_totals.disk_bytes */
    uint64_t shared_bytes; /* its weight: message sizes */
};

struct lane_meter {
    struct lane_charge current;
    /* If it has a holder: the records before the position `split`. */
    struct lane_charge earlier;
    uint32_t split;
    bool exact; /* the row has the charges */
};

/* Named lanes and side lanes store their holder. One from below feature level 4
 * stays without. */
void lane_set_holder(struct lane *lane, struct holder *holder);
/* Charges the present records of a named lane to `holder` until they leave.
 * lane_set_holder() then concerns only later records. */
void lane_split_charge(struct lane *lane, struct holder *holder);
/* The holder of the oldest records. Only its purge deletes the lane. */
const struct holder *lane_first_holder(const struct lane *lane);
/* The part of lanes_totals.disk_bytes that these sums of meters stand for. */
uint64_t lanes_metered_bytes(const struct lanes *ls, uint64_t own_bytes,
                             uint64_t shared_bytes);

/* The rest is private to the lanes. */
struct metered_record {
    uint64_t disk_bytes, message_size;
    bool shared;
    uint32_t position;
};
void lane_meter_add(struct lane *lane, struct metered_record record);
void lane_meter_remove(struct lane *lane, struct metered_record record);
void lane_meter_clear(struct lane *lane);
/* Charges all records to the current holder again. */
void lane_meter_join(struct lane *lane);
void lane_meter_encode(const struct lane *lane, struct buf *out);
/* Call after the counters and `exact` are loaded. Errors set r->failed. */
void lane_meter_decode(struct lane *lane, bool is_split, struct reader *r);

#endif
