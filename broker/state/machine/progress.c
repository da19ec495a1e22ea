#include "broker/state/machine/progress.h"

#include "broker/state/commands/propose.h"
#include "broker/state/stalls/stalls.h"

/* REFILL reports on each of its lanes and readers, and a sink on itself. */
struct progress_mark progress_mark(struct machine *m, enum command_type type)
{
    struct progress_mark mark = {true, rows_changes(m->rows), 0};
    if (type == COMMAND_EXPIRE) {
        /* A timer that comes up early is only set again. */
        mark.work = machine_next_expire(m);
    } else if (type == COMMAND_REPLAY) {
        mark.work = wheel_count(m->ready);
    } else if (type == COMMAND_SHELVE || type == COMMAND_SHELVE_BLOCKED ||
               type == COMMAND_SET_ASIDE) {
        /* These may end the epoch without moving a message. */
        mark.changes = lanes_totals(m->lanes)->queued;
    } else {
        mark.tracked = type == COMMAND_FIRE || type == COMMAND_SETTLE ||
                       type == COMMAND_FANOUT || type == COMMAND_REVOKE ||
                       type == COMMAND_CLOCK;
    }
    return mark;
}

void progress_review(struct machine *m, enum command_type type,
                     struct progress_mark before)
{
    if (!before.tracked) {
        return;
    }
    const struct progress_mark after = progress_mark(m, type);
    /* A replica that has loaded its state lacks the leader's early timers. */
    bool is_done = type == COMMAND_EXPIRE && after.work > m->at.stamp_ms;
    stall_note(m, (struct stall_key){STALL_COMMAND, type},
               is_done || after.changes != before.changes ||
                   after.work != before.work);
}
