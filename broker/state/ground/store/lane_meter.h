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

struct lane_meter {
    struct holder *holder; /* a reference */
    uint64_t own_bytes;    /* its part of lanes_totals.disk_bytes */
    uint64_t shared_bytes; /* its weight: message sizes */
    bool exact;            /* the row has both */
};

/* Named lanes and side lanes store their holder. One from below feature level 4
 * stays without. */
void lane_set_holder(struct lane *lane, struct holder *holder);
/* The part of lanes_totals.disk_bytes that these sums of meters stand for. */
uint64_t lanes_metered_bytes(const struct lanes *ls, uint64_t own_bytes,
                             uint64_t shared_bytes);

/* The rest is private to the lanes. */
struct metered_record {
    uint64_t disk_bytes, message_size;
    bool shared;
};
void lane_meter_add(struct lane *lane, struct metered_record record);
void lane_meter_remove(struct lane *lane, struct metered_record record);
void lane_meter_clear(struct lane *lane);
void lane_meter_encode(const struct lane *lane, struct buf *out);
/* Call after the counters and `exact` are loaded. Errors set r->failed. */
void lane_meter_decode(struct lane *lane, struct reader *r);

#endif
