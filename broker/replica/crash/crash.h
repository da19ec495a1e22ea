/* Names the command that is being applied when the process crashes.
 *
 * A signal handler prints the command's place and type, and never its content.
 * It also leaves them in a file, so that the next run can tell a repeat. It
 * then passes the signal on, so a core dump shows the original fault.
 *
 * A process can watch one machine. Until then, all of this does nothing. */
#ifndef BROKER_REPLICA_CRASH_CRASH_H
#define BROKER_REPLICA_CRASH_CRASH_H

#include "broker/state/stalls/observer.h"

/* Call one of these before any thread starts. The first logs the previous run's
 * crash, if there was one. */
void crash_watch_node(const char *data_dir);
/* A crash in apply then ends the process with status 1. */
void crash_watch_salvage(void);

/* The rest is for the machine's thread, which calls this first. */
void crash_attach_thread(void);
void crash_begin_entry(uint64_t index);
/* For machine_observe(). */
extern const struct machine_observer crash_observer;
void crash_end_entry(void);
/* The process is about to stop for a cause that is not in the command. */
void crash_acquit(void);

/* Parses "INDEX.NUMBER[.MESSAGE]" at the start of `text`, and returns the rest.
 * Returns NULL if it is malformed. The number is 0 for a crash outside any
 * command. */
const char *crash_place_parse(struct command_place *out, const char *text);

#endif
