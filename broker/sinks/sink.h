/* One sink on the leader. It starts and stops the sink's runner, feeds it the
 * entries that wait in the sink's group, and proposes COMMAND_SINK for its
 * results. Private to broker/sinks. Owner: the cluster thread. */
#ifndef BROKER_SINKS_SINK_H
#define BROKER_SINKS_SINK_H

#include "broker/sinks/sinks.h"
#include "broker/state/model/sinks.h"

/* The fresh messages that a runner has at most, so that the next batches are at
 * hand. One message may exceed the bytes. The head bounds the held ones. */
#define SINK_WINDOW       8192u
#define SINK_WINDOW_BYTES (16u << 20)
/* How long a batch may go on after a pause, a change or a shutdown. */
#define SINK_STOP_GRACE_MS 2000u

struct sink;

struct sink *sink_create(struct replica *r, struct bytes name);
/* Follows the sink's record. A runner with another definition is replaced once
 * its results are committed, which avoids duplicates and keeps the order. */
void sink_configure(struct sink *s, const struct sink_record *record);
/* Stops it until the next sink_configure(). Its current batch is interrupted
 * after `grace_ms`. */
void sink_withdraw(struct sink *s, uint32_t grace_ms);
/* Reopens the destination after the current batch. */
void sink_reopen(struct sink *s);
/* Once in each event-loop iteration. */
void sink_step(struct sink *s);

const char *sink_name(const struct sink *s);
const struct sink_status *sink_status(const struct sink *s);
bool sink_has_runner(const struct sink *s);
/* Withdrawn, without a runner or a pending proposal. */
bool sink_is_finished(const struct sink *s);
void sink_destroy(struct sink *s); /* a finished one */

#endif
