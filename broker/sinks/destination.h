/* Loads the shared objects of destinations, and lets another thread interrupt
 * an instance of one. */
#ifndef BROKER_SINKS_DESTINATION_H
#define BROKER_SINKS_DESTINATION_H

#include "plugins/sinks/sink.h"

#include <stdatomic.h>

/* Loads ../lib/avocet/sink_TYPE.so, relative to the program, for good. Returns
 * NULL with a message in `error` (SINK_ERROR_SIZE bytes). Any thread. */
const struct sink_destination *sink_destination_load(const char *type,
                                                     char *error);

/* An open destination. Zero-initialized is closed. One thread opens, uses and
 * closes it. */
struct sink_connection {
    const struct sink_destination *destination;
    void *instance;
    _Atomic int state;
    atomic_bool interrupted;
};

/* Returns 0, or -1 with a message in `error` (SINK_ERROR_SIZE bytes). */
int sink_connection_open(struct sink_connection *c,
                         const struct sink_destination *destination,
                         const char *name, const json_t *settings, char *error);
/* Ends the wait of a destination's pool. Only the thread that interrupts may
 * call it, and not after that. */
void sink_connection_wake(struct sink_connection *c);
/* Any thread, at any time. Running and later calls of the instance return
 * promptly, also if it is opened later. */
void sink_connection_interrupt(struct sink_connection *c);
void sink_connection_close(struct sink_connection *c); /* idempotent */

#endif
