/* The lists within REFILL and SHELVE. Private to this folder. */
#ifndef BROKER_STATE_BACKLOG_BACKLOG_REFILL_H
#define BROKER_STATE_BACKLOG_BACKLOG_REFILL_H

#include "broker/state/model/backlog_private.h"

/* Positions that the leader reads in one round. */
#define ROUND_RECORDS 4096u
/* One command stops after shelving this many bytes. */
#define SHELVE_BYTES (4u << 20)

/* What happens to the records of one run of a REFILL. */
enum refill_action {
    REFILL_HEAD,     /* they enter the owner's head */
    REFILL_CATCH_UP, /* the same, and the head has room for more than that */
    REFILL_TRIM,     /* they have expired, or their lane is an orphan */
    REFILL_REQUEST,  /* the lane's oldest request deletes or replays them */
    /* These two are for a group's lanes, from level 3 on. */
    REFILL_SEARCH, /* the run has only the job of the oldest request, if any */
    REFILL_OVERFLOW, /* drop_oldest drops them while the group is over a limit
                      */
    /* As REFILL_TRIM, for records within their stream's own limits; level 7. */
    REFILL_EVICT,
    /* As REFILL_TRIM, for some records anywhere in a list; letter_shares.h. */
    REFILL_PRUNE,
    REFILL_ACTIONS,
    /* These are only the purposes of ranges. */
    REFILL_COPY,  /* see stream_copy.h */
    REFILL_INDEX, /* these two: see letter_shares.h */
    REFILL_ROTATE,
    REFILL_CANCELLED /* a REFILL_HEAD of only the jobs of cancelled sets */
};
/* struct command_refill.runs is a list of these, each followed by `count`
 * records: a receipt and, if the message is needed, the value. */
struct refill_run {
    uint32_t lane;
    enum refill_action action;
    uint32_t from, span; /* the positions that the leader has read */
    uint32_t count;
};
void refill_put_run(struct buf *out, const struct refill_run *run);
void refill_put_record(struct buf *out, const struct lane_receipt *receipt,
                       struct bytes value);
/* struct command_refill.shelves is a list of these. */
void refill_put_shelf(struct buf *out, const struct shelf_receipt *receipt,
                      struct bytes value);

/* Is this record of a group's lane the job that this search is for? */
bool refill_is_sought(const struct lane *lane, const struct lane_record *record,
                      const struct lane_request *search);

/* What the leader may add to the group's head now; all 0 if it is too full. */
struct head_size backlog_group_room(const struct machine *m,
                                    const struct group *g);
/* The entry of this group that SHELVE would move next; NULL if none. */
struct group_entry *backlog_group_shelvable(const struct machine *m,
                                            const struct group *g);

#endif
