/* Which snapshots are on their way: at most one stream to each node, each
 * waiting for its checkpoint, its connection, then its thread; and at most one
 * incoming, which holds the staging directory until it is installed or
 * dropped.
 *
 * Owner: the cluster thread. */
#ifndef CLUSTER_SNAPSHOTS_H
#define CLUSTER_SNAPSHOTS_H

#include "base/tls/channel.h"
#include "cluster/net/hello.h"
#include "storage/table.h"

#include <stdatomic.h>

/* A checkpoint must come within this time, or the stream counts as failed. */
#define SNAPSHOT_CHECKPOINT_MS 60000u

/* After a snapshot did not fit, none is accepted for a time that doubles. */
#define SNAPSHOT_PAUSE_MIN_MS 10000u
#define SNAPSHOT_PAUSE_MAX_MS 600000u

struct event_base;
struct inbox;
struct inbox_item;
struct snapshots;

/* Called from snapshots_message() and snapshots_tick() only. */
struct snapshots_events {
    void (*checkpoint_wanted)(void *ctx);
    /* A stream of snapshots_send() ended. */
    void (*sent)(void *ctx, uint64_t node, bool ok);
    /* A snapshot or backup failed because the state is damaged. */
    void (*damaged)(void *ctx);
    /* A snapshot lies in the staging directory; snapshots_unstage() gives the
     * directory back. `meta` is borrowed. */
    void (*staged)(void *ctx, struct bytes meta);
};

struct snapshots_options {
    struct event_base *base;
    struct inbox *done; /* see snapshots_message() */
    const struct hello_self *self;
    const _Atomic uint64_t *incarnation;
    struct channel_context *tls; /* NULL: none */
    const char *staging;
    size_t map_bytes;
    const struct snapshots_events *events;
    void *ctx;
};

struct snapshots *snapshots_create(const struct snapshots_options *opt);
/* Interrupts and joins everything (prompt); no events from here on. What was
 * posted must still go through snapshots_message() before snapshots_destroy().
 */
void snapshots_stop(struct snapshots *s);
void snapshots_destroy(struct snapshots *s);

/* For streams that begin from now on. */
void snapshots_set_tls(struct snapshots *s, struct channel_context *tls);
/* The state that is sent; nothing streams when it changes. */
void snapshots_state(struct snapshots *s, struct tables *state);
/* A checkpoint of this index became durable in it. */
void snapshots_checkpointed(struct snapshots *s, uint64_t index);
/* `address` NULL: unknown (fails). Ignored while one to this node runs. */
void snapshots_send(struct snapshots *s, uint64_t node, const char *address,
                    uint64_t at_least);
/* Instead of snapshots_send(): fails at once, without a log line. */
void snapshots_skip(struct snapshots *s, uint64_t node);
/* Writes a fresh checkpoint to a socket, as the stream of storage/snapshot.h;
 * takes fd, and closes it at the end. One at a time, ERR_BUSY else. */
int snapshots_export(struct snapshots *s, int fd, uint64_t at_least);
/* Ends an export that waits for its checkpoint, and logs the reason. */
void snapshots_fail_export(struct snapshots *s, const char *why);
bool snapshots_sending(const struct snapshots *s);
/* One cannot begin without another checkpoint. */
bool snapshots_waiting(const struct snapshots *s);
/* Ends all outgoing ones: `sent` is called for each, in time. */
void snapshots_interrupt(struct snapshots *s);
/* The oldest version of the state that a stream reads; 0: none does. */
uint64_t snapshots_oldest_version(const struct snapshots *s);
/* Cancels the backup, or else the oldest stream to a node, because the store
 * needs the pages that they pin. `pinned_bytes` is for the log line. */
void snapshots_unpin(struct snapshots *s, uint64_t pinned_bytes);

/* An incoming connection; takes the channel (closes it when busy). */
void snapshots_receive(struct snapshots *s, struct channel *channel,
                       uint64_t node, struct bytes rest);
void snapshots_unstage(struct snapshots *s);
/* The same for one that is not installed: frees its space in the background. */
void snapshots_discard(struct snapshots *s);
bool snapshots_receiving(const struct snapshots *s);
/* Of the one that is arriving; otherwise 0. */
uint64_t snapshots_received_bytes(const struct snapshots *s);
/* An incoming one did not fit, and none has fitted since. */
bool snapshots_no_space(const struct snapshots *s);
/* Incoming ones are refused for that reason. */
bool snapshots_paused(const struct snapshots *s);
/* Ends the pause, because there is more space now. */
void snapshots_resume(struct snapshots *s);
/* The node has caught up without a snapshot. */
void snapshots_forget_no_space(struct snapshots *s);

/* CLUSTER_STREAM_ENDED, CLUSTER_RECEIVE_ENDED. */
void snapshots_message(struct snapshots *s, struct inbox_item *item);

/* When snapshots_tick() wants to be called (clock_mono_ms). */
uint64_t snapshots_next(const struct snapshots *s);
void snapshots_tick(struct snapshots *s, uint64_t now_ms);

#endif
