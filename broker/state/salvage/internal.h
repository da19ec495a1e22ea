/* Private to broker/state/salvage. */
#ifndef BROKER_STATE_SALVAGE_INTERNAL_H
#define BROKER_STATE_SALVAGE_INTERNAL_H

#include "broker/state/ground/store/lane_repair.h"
#include "broker/state/salvage/salvage.h"

#define SALVAGE_MARKER_BYTES 8u
#define SALVAGE_ERROR_SIZE   256u
/* The topic of a blank placeholder starts with this. The marker in its payload
 * is followed by the topic that the damaged row seemed to have. */
#define SALVAGE_BLANK_TOPIC "$salvage/"

struct salvage {
    uint8_t marker[SALVAGE_MARKER_BYTES];
    struct tables *tables;    /* the copy */
    struct tables_view *view; /* for the machine's reads; may be NULL */
    struct machine *machine;
    const struct machine_observer *observer; /* may be NULL */
    struct lane_repair lanes;
    bool inexact;
    bool lacks_rows;               /* to which others may refer; see mend.h */
    struct u64map damaged_buffers; /* a set of keys of ROW_LANE */
    uint64_t missing[TABLE_MAX];   /* rows */
    /* Keys of ROW_RECORD that hold a blank placeholder. */
    uint64_t *blank_records;
    size_t blank_count, blank_cap;
    int status;
    char error[SALVAGE_ERROR_SIZE];
    struct salvage_report report;
    size_t loss_cap;
};

static inline bool salvage_is_marked(const struct salvage *s,
                                     struct bytes payload)
{
    return payload.len >= sizeof s->marker &&
           memcmp(payload.p, s->marker, sizeof s->marker) == 0;
}

/* ---- losses.c */
void salvage_add_loss(struct salvage *s, enum salvage_place place,
                      struct bytes name, uint64_t count);
/* Sorts the losses, and adds up those of one queue. */
void salvage_merge_losses(struct salvage *s);

/* ---- copy.c. ERR_CORRUPT comes with a message in s->error. */
int salvage_copy(struct salvage *s, struct tables *from);

/* ---- mend.c */
int salvage_mend(struct salvage *s);

/* ---- prune.c */
/* Removes the placeholders that are still to be routed: wills and fan-outs. */
void salvage_prune_unrouted(struct salvage *s);
/* Removes all placeholders outside the lanes. False if some remain. */
bool salvage_prune(struct salvage *s);
/* Sets up s->lanes to remove the others. */
void salvage_init_lanes(struct salvage *s);

#endif
