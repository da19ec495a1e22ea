/* The thread that reads lanes from the disk, so that a slow read never delays
 * the cluster thread.
 *
 * Owner: the cluster thread. The simulator replaces this module. */
#ifndef BROKER_REPLICA_READER_H
#define BROKER_REPLICA_READER_H

#include "broker/state/ground/store/lane_read.h"

struct disk_reader;
struct event_base;

/* Called on the cluster thread after lane_read_fetch(), or with the status
 * ERR_CLOSED if the reader was stopped first. Never called from within
 * disk_reader_submit(). */
typedef void disk_reader_fn(void *ctx, struct lane_read *read);

/* `base` is the cluster thread's loop. `tables` stays open until the stop. */
struct disk_reader *disk_reader_start(struct event_base *base,
                                      struct tables *tables);
/* Reads are answered in order. The caller bounds their number. */
void disk_reader_submit(struct disk_reader *reader, struct lane_read *read,
                        disk_reader_fn *done, void *ctx);
/* Waits for the read that runs, answers all others, and frees. Accepts NULL. */
void disk_reader_stop(struct disk_reader *reader);

#endif
