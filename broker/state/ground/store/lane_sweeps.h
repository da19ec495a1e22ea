/* Sweeps: operators' commands that concern more side lanes of a group than one
 * command may visit. Each REFILL takes one sweep a slice further, in order of
 * lane number. Lanes that open later are not affected.
 *
 * Sweeps are stored in key 0 of ROW_LANE. Below machine level 4, no group has
 * enough lanes for one. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_STORE_LANE_SWEEPS_H
#define BROKER_STATE_GROUND_STORE_LANE_SWEEPS_H

#include "broker/state/ground/store/lanes.h"

#define LANE_SWEEP_SLICE 1000U

/* Stored by number. */
enum lane_sweep_kind {
    LANE_SWEEP_RELEASE, /* ends all back-offs */
    LANE_SWEEP_DISCARD, /* orphans the lanes */
    LANE_SWEEP_SEARCH,  /* waits until each slice has been searched */
    LANE_SWEEP_KINDS
};

struct lane_sweep {
    struct lane_sweep *next;
    enum lane_sweep_kind kind;
    uint64_t owner; /* the group, which may have ended */
    /* Lane numbers. The latest slice is (from, cursor]. */
    uint64_t from, cursor, last;
    struct lane_request search;   /* without `from` and `span` */
    struct lane_sides *discarded; /* what LANE_SWEEP_DISCARD has left to do */
};

/* Wherever a function takes `sides`, it may be NULL. */
static inline bool lane_sides_need_sweep(const struct lane_sides *sides)
{
    return sides != NULL && sides->all.count > LANE_SWEEP_SLICE;
}

/* ---- these do all at once if the lanes fit into one slice */

void lane_sides_release(const struct lane_sides *sides);
/* The group loses all its side lanes now. If they need a sweep, none may be in
 * a lane_queue. */
void lane_sides_discard(struct lane_sides *sides);
/* Searches these lanes and the main lane, which may be NULL. The caller keeps
 * to LANE_SEARCHES_MAX. */
void lane_sides_search(const struct lane_sides *sides, struct lane *main_lane,
                       const struct lane_request *search);

/* ---- searches */

/* Could the lane have a job that is to be retried, or else deleted? */
bool lane_is_searchable(const struct lane *lane, bool retry);
/* The group's LANE_SWEEP_SEARCH after this one; start with NULL. */
const struct lane_sweep *lane_sweeps_next_search(const struct lanes *ls,
                                                 uint64_t owner,
                                                 const struct lane_sweep *s);
/* The job was found in this lane, so all searches like `found` end. */
void lane_search_end(struct lane *lane, const struct lane_sides *sides,
                     struct lane *main_lane, struct lane_request found);

/* ---- progress */

/* The sweep that will orphan this lane, or NULL. Such a lane is no longer its
 * owner's, and must not be refilled. */
struct lane_sweep *lane_discarded_by(const struct lane *lane);
/* The oldest sweep; NULL: there is none. */
struct lane_sweep *lane_sweeps_first(const struct lanes *ls);
/* In these two, `sides` is its owner's. Advancing may free the sweep. */
bool lane_sweep_is_ready(const struct lane_sweep *s,
                         const struct lane_sides *sides);
void lane_sweep_advance(struct lanes *ls, struct lane_sweep *s,
                        const struct lane_sides *sides);

/* ---- private to the lanes */

void lane_sweeps_encode(const struct lanes *ls, struct buf *out);
/* Reads to the end. Errors set r->failed. */
void lane_sweeps_decode(struct lanes *ls, struct reader *r);
void lane_sweeps_close(struct lanes *ls);

#endif
