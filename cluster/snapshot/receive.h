/* Receives one snapshot into the staging directory: a thread of its own with
 * blocking, interruptible I/O on a connection that passed the gate.
 *
 * Owner: the cluster thread; one at a time. Limits: frames of
 * WIRE_SNAPSHOT_MAX; STREAM_STALL_MS without progress ends it. */
#ifndef CLUSTER_SNAPSHOT_RECEIVE_H
#define CLUSTER_SNAPSHOT_RECEIVE_H

#include "base/inbox.h"
#include "base/tls/channel.h"
#include "storage/env.h"

struct snapshot_receive_options {
    uint64_t node;              /* sender */
    struct env_options staging; /* borrowed strings: until it is finished */
    struct inbox *done;
};

/* Posted to `done` as CLUSTER_RECEIVE_ENDED when the thread is at its end. */
struct snapshot_receive {
    struct inbox_item item;
    uint64_t node;
    bool ok;         /* staged, verified, durable */
    bool no_space;   /* it does not fit on the disk */
    _Atomic uint64_t bytes; /* received; may be read at any time */
    struct buf meta; /* the staged state's meta record, when ok */
    char why[300];   /* when not ok */
    struct snapshot_receive_run *run;
};

/* Takes the channel; `rest` are bytes already read from it. */
struct snapshot_receive *
snapshot_receive_start(const struct snapshot_receive_options *opt,
                       struct channel *channel, struct bytes rest);
/* Makes it end at once (it still posts). */
void snapshot_receive_interrupt(struct snapshot_receive *r);
/* Waits until it posted. */
void snapshot_receive_join(struct snapshot_receive *r);
/* After it posted and the post was taken: joins the thread and frees. */
void snapshot_receive_finish(struct snapshot_receive *r);

#endif
