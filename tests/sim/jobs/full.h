/* The last part of a jobs run: one group fills queue_disk_max while nodes
 * restart. Only its own time-outs wait, and each fires once when there is room
 * again. Misaddressed messages are kept, or refused on the full disk. */
#ifndef TESTS_SIM_JOBS_FULL_H
#define TESTS_SIM_JOBS_FULL_H

#include "broker/state/model/events.h"

struct jobs;

/* Counts what the log has accepted. Zero-initialised is valid. */
struct full_disk {
    uint64_t fillers, misaddressed;
    uint64_t held, passing; /* time-outs of the full group, and of the other */
};

/* The phases, in order. Call each every 100 ms, until it returns true. */
bool full_disk_fill(struct jobs *j);
bool full_disk_hold(struct jobs *j);
bool full_disk_release(struct jobs *j);
/* Notes a command of the log. True if it is a message of these phases. */
bool full_disk_note(struct full_disk *full, const struct command *c,
                    const struct machine_result *result);

#endif
