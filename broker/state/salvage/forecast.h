/* What a stored state would fire or discard if a node started with it now.
 * For a stopped node; it loads the state into memory and changes nothing. */
#ifndef BROKER_STATE_SALVAGE_FORECAST_H
#define BROKER_STATE_SALVAGE_FORECAST_H

#include "storage/table.h"

struct forecast {
    uint64_t date_ms;        /* of the state's last log entry */
    bool needs_confirmation; /* it is too old for the time to count at once */
    bool frozen;
    uint64_t delayed, delayed_due;
    uint64_t sessions, session_messages; /* that expire, and their backlogs */
    uint64_t groups; /* with a backlog, whose wait for a consumer is over */
    /* These two leave out the few records that are in write buffers. */
    uint64_t expired; /* queued and retained messages */
    uint64_t trimmed; /* stream messages and dead letters beyond retention */
};

/* `stamp_ms` is the cluster time of the state, and `wall_ms` the UNIX time now.
 * Returns 0, or an error with a message in `error` (256 bytes). */
int forecast_make(struct forecast *out, struct tables_view *view,
                  uint64_t stamp_ms, uint64_t wall_ms, char *error);

#endif
