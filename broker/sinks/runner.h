/* The thread of one sink. It opens the destination, writes the messages that it
 * is fed, retries them, and reports the results. It never touches the state
 * machine. Owner of these functions: the cluster thread. */
#ifndef BROKER_SINKS_RUNNER_H
#define BROKER_SINKS_RUNNER_H

#include "broker/route/exchange.h"
#include "broker/sinks/window.h"

struct sink_runner;

/* Sent after opening, after each batch, and at the end. */
struct sink_report {
    struct exchange_call call; /* first; `arg` is the runner's `ctx` */
    struct buf delivered;      /* entry ids, as uvarints */
    struct buf rejected; /* for each: its entry id, and a blob of its error */
    size_t retry_count;
    size_t released, released_bytes; /* messages that have left the window */
    bool failing; /* it cannot be opened, or messages wait for a retry */
    bool ended;   /* the last report: destroy the runner */
    char retry_error[SINK_ERROR_SIZE];  /* empty: nothing has failed */
    char reject_error[SINK_ERROR_SIZE]; /* of the first rejected message */
};
void sink_report_free(struct sink_report *report);

struct sink_runner_options {
    const char *name;     /* copied */
    struct bytes options; /* of struct sink_record; copied */
    /* Reports go to this inbox, as calls of `on_report`, which frees them. */
    struct inbox *inbox;
    void (*on_report)(void *owner, struct exchange_call *call);
    void *ctx;
};

struct sink_runner *sink_runner_start(const struct sink_runner_options *opt);
/* The group has no entry below `first_entry`, and the cluster time is `now_ms`.
 * Call it regularly, and before each sink_runner_feed(). */
void sink_runner_update(struct sink_runner *r, uint64_t first_entry,
                        uint64_t now_ms);
/* Takes the references of the items. The caller bounds the total. */
void sink_runner_feed(struct sink_runner *r, const struct sink_item *items,
                      size_t count);
/* The runner ends after its current batch. */
void sink_runner_stop(struct sink_runner *r);
/* After sink_runner_stop(): abandons that batch. Idempotent. */
void sink_runner_interrupt(struct sink_runner *r);
/* After the report with `ended`. */
void sink_runner_destroy(struct sink_runner *r);

#endif
