/* The log mover thread: moves a full journal file into LMDB and trims the log,
 * while the log thread appends to the other file. See entry_log_move_begin().
 * Owner: the log thread. The log and `done` outlive the mover. */
#ifndef CLUSTER_LOG_MOVER_H
#define CLUSTER_LOG_MOVER_H

#include "base/inbox.h"
#include "storage/log.h"

struct log_mover;

struct log_mover *log_mover_start(struct entry_log *log, struct inbox *done);
/* Calls entry_log_move_run() on the thread, and then posts `item` to `done`.
 * The item's type is not negative. */
void log_mover_run(struct log_mover *m, struct inbox_item *item);
/* Finishes a running move first. */
void log_mover_stop(struct log_mover *m);

#endif
