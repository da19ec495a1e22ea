/* The thread of one sink. It opens the destination, writes the messages that it
 * is fed, retries them, and reports the results. It never touches the state
 * machine. Owner of these functions: the cluster thread. */
#ifndef BROKER_SINKS_RUNNER_H
#define BROKER_SINKS_RUNNER_H

#include "broker/mqtt/share.h"
#include "broker/route/exchange.h"
#include "broker/sinks/window.h"

struct sink_runner;

/* Sent after opening, after one or more batches, and at the end. */
struct sink_report {
    struct exchange_call call; /* first; `arg` is the runner's `ctx` */
    struct buf delivered;      /* entry ids, as uvarints */
    struct buf rejected; /* for each: its entry id, and a blob of its error */
    struct buf filtered; /* entry ids that do not match `where`, as uvarints */
    bool screened;       /* by `where`: it says nothing about the destination */
    size_t retry_count;
    /* For SET_ASIDE; see broker/state/backlog/set_aside.h. */
    struct sink_spill *spills;
    size_t spill_count;
    struct buf blockers;             /* of sink_window_leavers() */
    size_t held, held_bytes;         /* the window's, unless `screened` */
    size_t released, released_bytes; /* messages that have left the window */
    bool failing; /* it cannot be opened, or messages wait for a retry */
    bool ended;   /* the last report: destroy the runner */
    char retry_error[SINK_ERROR_SIZE];  /* empty: nothing has failed */
    char reject_error[SINK_ERROR_SIZE]; /* of the first rejected message */
};
void sink_report_free(struct sink_report *report);
/* Adds an entry to `rejected`. */
void sink_report_reject(struct sink_report *report, uint64_t entry,
                        const char *error);

struct sink_runner_options {
    const char *name;     /* copied */
    struct bytes options; /* of struct sink_record; copied */
    /* Reports go to this inbox, as calls of `on_report`, which frees them. */
    struct inbox *inbox;
    void (*on_report)(void *owner, struct exchange_call *call);
    void *ctx;
};

/* NULL if its thread cannot be started. */
struct sink_runner *sink_runner_start(const struct sink_runner_options *opt);
/* The group has no entry below `first_entry`, and the cluster time is `now_ms`.
 * Call it regularly, and before each sink_runner_feed(). */
void sink_runner_update(struct sink_runner *r, uint64_t first_entry,
                        uint64_t now_ms);
/* See sink_batch.cluster. */
void sink_runner_name_cluster(struct sink_runner *r, uint64_t identity);
/* Applies the rate and max_inflight of the group's policy, within a second. */
void sink_runner_limit(struct sink_runner *r, const struct share_policy *p);
/* Likewise for the messages that it cannot write now. */
void sink_runner_hold_limit(struct sink_runner *r,
                            struct sink_hold_limit limit);
/* Does the group have messages after those that were fed? */
void sink_runner_note_backlog(struct sink_runner *r, bool has_backlog);
/* Of the entries that were fed, the group has only these, in ascending order.
 * Takes the array. */
void sink_runner_retain(struct sink_runner *r, uint64_t *entries, size_t count);
/* Takes the references of the items. The caller bounds the total. */
void sink_runner_feed(struct sink_runner *r, const struct sink_item *items,
                      size_t count);
/* The runner reopens its destination after its current batches. */
void sink_runner_reopen(struct sink_runner *r);
/* The runner ends after its current batches. */
void sink_runner_stop(struct sink_runner *r);
/* After sink_runner_stop(): abandons those batches. Idempotent. */
void sink_runner_interrupt(struct sink_runner *r);
/* After the report with `ended`. */
void sink_runner_destroy(struct sink_runner *r);

#endif
