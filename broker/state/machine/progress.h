/* Decides whether one of the leader's own commands has made progress, for
 * stalls/stalls.h. Private to this folder. */
#ifndef BROKER_STATE_MACHINE_PROGRESS_H
#define BROKER_STATE_MACHINE_PROGRESS_H

#include "broker/state/model/machine_internal.h"

struct progress_mark {
    bool tracked;
    uint64_t changes; /* of the rows that count for this command */
    uint64_t work;    /* changes if it ends work that has no row */
};

/* Call these before and after each command. */
struct progress_mark progress_mark(struct machine *m, enum command_type type);
void progress_review(struct machine *m, enum command_type type,
                     struct progress_mark before);

#endif
