/* Sends one snapshot to one node, or as plain bytes to a socket: a thread of
 * its own that opens a read transaction on the state and streams it with TCP's
 * back-pressure; blocking I/O, interruptible.
 *
 * Owner: the cluster thread. The state stays open until the stream was joined.
 * Limits: STREAM_STALL_MS without progress ends it. */
#ifndef CLUSTER_SNAPSHOT_STREAM_H
#define CLUSTER_SNAPSHOT_STREAM_H

#include "base/inbox.h"
#include "base/tls/channel.h"
#include "storage/table.h"

#define STREAM_STALL_MS 10000u
/* The receiver makes everything durable before it answers. */
#define STREAM_RESULT_MS 120000u

struct snapshot_stream_options {
    uint64_t node;          /* 0: without frames; the end closes the socket */
    struct channel channel; /* taken; a node has accepted its hello */
    struct bytes rest;      /* input after that hello; copied */
    struct tables *state;
    uint64_t at_least; /* the state's position must not be before this index */
    struct inbox *done;
};

/* Posted to `done` as CLUSTER_STREAM_ENDED when the thread is at its end. */
struct snapshot_stream {
    struct inbox_item item;
    uint64_t node;
    bool damaged; /* the state that it read */
    bool ok;        /* the peer has it, durable; the socket took it */
    uint64_t bytes; /* sent */
    uint64_t index; /* of the state sent; 0: did not get that far */
    char why[96];   /* when not ok */
    struct snapshot_stream_run *run;
};

struct snapshot_stream *
snapshot_stream_start(const struct snapshot_stream_options *opt);
/* The version of the state that it reads (tables_view_version()); 0 before and
 * after the reading. */
uint64_t snapshot_stream_version(const struct snapshot_stream *s);
/* Makes it end at once (it still posts). */
void snapshot_stream_interrupt(struct snapshot_stream *s);
/* Waits until it posted. */
void snapshot_stream_join(struct snapshot_stream *s);
/* After it posted and the post was taken: joins the thread and frees. */
void snapshot_stream_finish(struct snapshot_stream *s);

#endif
