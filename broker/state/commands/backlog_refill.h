/* The lists within REFILL and SHELVE. Private to this folder. */
#ifndef BROKER_STATE_COMMANDS_BACKLOG_REFILL_H
#define BROKER_STATE_COMMANDS_BACKLOG_REFILL_H

#include "broker/state/model/backlog_private.h"

/* What happens to the records of one run of a REFILL. */
enum refill_action {
    REFILL_HEAD,     /* they enter the owner's head */
    REFILL_CATCH_UP, /* the same, and the head has room for more than that */
    REFILL_TRIM,     /* they have expired, or their lane is an orphan */
    REFILL_REQUEST,  /* the lane's oldest request deletes or replays them */
    REFILL_ACTIONS
};
/* struct command_refill.runs is a list of these, each followed by `count`
 * records: a receipt and, if the message is needed, the value. */
struct refill_run {
    uint32_t lane;
    enum refill_action action;
    uint32_t from, span; /* positions that hold no record afterwards */
    uint32_t count;
};
void refill_put_run(struct buf *out, const struct refill_run *run);
void refill_put_record(struct buf *out, const struct lane_receipt *receipt,
                       struct bytes value);
/* struct command_refill.shelves is a list of these. */
void refill_put_shelf(struct buf *out, const struct shelf_receipt *receipt,
                      struct bytes value);

/* The entry of this group that SHELVE would move next; NULL if none. */
struct group_entry *backlog_group_shelvable(const struct machine *m,
                                            const struct group *g);

#endif
