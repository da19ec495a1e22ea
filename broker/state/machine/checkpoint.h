/* The checkpoint thread: writes frozen generations to the state environment,
 * and loads staged snapshots into a second machine.
 *
 * Cluster thread: checkpoint_step() in each turn. Cut at 8 MiB of surviving
 * rows, 64 MiB of log, or 10 s after the first change; or when asked.
 *
 * A write that does not fit is repeated after 1 s, doubling up to 30 s. If
 * later deletions shrink it (rows_refreeze_shrinks()), a checkpoint of the
 * current state replaces it, and `done` reports only the later position. */
#ifndef BROKER_STATE_MACHINE_CHECKPOINT_H
#define BROKER_STATE_MACHINE_CHECKPOINT_H

#include "broker/state/machine/machine.h"

struct checkpoint;
struct event_base;

#define CHECKPOINT_ROW_BYTES (8u << 20)
#define CHECKPOINT_LOG_BYTES (64u << 20)
#define CHECKPOINT_MS        10000u

struct checkpoint_events {
    /* Cluster thread: appends the position blob (cluster_position()) for the
     * state as it is right now. */
    void (*position)(void *ctx, struct buf *out);
    /* Cluster thread: a checkpoint with this position is durable. */
    void (*done)(void *ctx, struct bytes position);
    /* Cluster thread: result of checkpoint_load_staged(): `m` is loaded and
     * `t` open on the swapped-in environment, or error is a sentence. */
    void (*loaded)(void *ctx, struct machine *m, struct tables *t,
                   const char *error);
    void *ctx;
};

/* `base` is the cluster thread's loop: answers arrive there. The machine is not
 * destroyed and the tables are not closed before checkpoint_stop(). */
struct checkpoint *checkpoint_start(struct event_base *base, struct machine *m,
                                    struct tables *t,
                                    const struct checkpoint_events *events);
/* Waits for a write or load that runs (one that waits for space is given up),
 * hands over what it answers (done, loaded), makes no new one, and frees. */
void checkpoint_stop(struct checkpoint *c);
/* A last checkpoint of everything, synchronously (graceful stop); `done` is
 * called from within. Only checkpoint_stop() may follow. Returns 0; ERR_NOSPACE
 * (logged: the log still has what is missing); ERR_CLOSED when the machine was
 * about to be replaced. */
int checkpoint_final(struct checkpoint *c);

/* Each turn: freezes when it is time, encodes a slice. `log_bytes`: size of
 * the log since the last checkpoint; `hold`: cut nothing (snapshot streams).
 * True when it wants another turn soon. */
bool checkpoint_step(struct checkpoint *c, uint64_t now_ms, uint64_t log_bytes,
                     bool hold);
/* The state cannot be written for want of space. Cluster thread. */
bool checkpoint_full(const struct checkpoint *c);
/* There is space again: a write that waits for it is retried in the next step.
 * checkpoint_full() is false until that attempt fails. */
void checkpoint_retry(struct checkpoint *c);
/* A write that fails takes all free space, which a snapshot may need. */
enum checkpoint_retries {
    CHECKPOINT_RETRIES_KEEP,   /* it stays for the next retry */
    CHECKPOINT_RETRIES_TRIM,   /* a retry that fails gives it back */
    CHECKPOINT_RETRIES_PAUSED, /* none begins while checkpoint_full() */
};
void checkpoint_set_retries(struct checkpoint *c, enum checkpoint_retries how);
/* Cut one as soon as possible. */
void checkpoint_ask(struct checkpoint *c);
/* Unless `pages` is 0, checkpoints follow each other until the tables that have
 * lost rows are repacked (storage/repack.h), so many pages at a time. */
void checkpoint_set_repack(struct checkpoint *c, uint64_t pages);

/* Install: closes the current environment once writes are over (one that waits
 * for space is given up), swaps the staging directory in (snapshot_swap), opens
 * it, loads into a new machine made with `opt` on the checkpoint thread; then
 * events.loaded. After it the checkpoint works on the new machine and tables;
 * the caller destroys the old machine (the old tables are closed already) and
 * owns the new ones. Nobody reads the old tables meanwhile. Strings of
 * state_env and what opt points to live until then. After an error no tables
 * are open and checkpoint_step() does nothing.
 */
void checkpoint_load_staged(struct checkpoint *c, const char *staging,
                            const struct env_options *state_env,
                            const struct machine_options *opt);

/* meta record = blob(position) + machine format version u32. The state has
 * the first format until the cluster reaches feature level 3, so that a node
 * can be rolled back until then. From there on each level has a format of its
 * own, by which an older version refuses a backup before it restores it. */
#define CHECKPOINT_FORMAT     3u
#define CHECKPOINT_FORMAT_MAX 11u
/* The format that the machine's state needs. */
uint32_t checkpoint_format(const struct machine *m);
/* The lowest feature level that stores this format, which must be known. */
uint32_t checkpoint_format_level(uint32_t format);
void checkpoint_meta_encode(struct buf *out, struct bytes position,
                            uint32_t format);
/* Takes a meta record apart; the view points into it. Returns 0, ERR_CORRUPT,
 * or ERR_VERSION for one that another version of the program wrote. */
int checkpoint_meta(struct bytes meta, struct bytes *position);

#endif
