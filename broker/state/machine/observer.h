/* Lets a caller follow the commands of a log entry as they are applied. Owner:
 * the machine's thread. */
#ifndef BROKER_STATE_MACHINE_OBSERVER_H
#define BROKER_STATE_MACHINE_OBSERVER_H

#include "broker/state/machine/machine.h"

struct command_place {
    uint64_t index;  /* of the log entry */
    uint32_t number; /* within that entry, from 1 */
};

struct machine_observer {
    /* Returns false to skip the command. Only a salvage may do that, because
     * the replicas would differ. */
    bool (*begin)(void *ctx, struct command_place place,
                  const struct command *c);
    /* Follows each `begin`. */
    void (*end)(void *ctx);
    void *ctx;
};

/* The observer must outlive the machine; NULL removes it. It does not see the
 * commands of machine_apply_volatile(). */
void machine_observe(struct machine *m,
                     const struct machine_observer *observer);

#endif
