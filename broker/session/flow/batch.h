/* Collects the worker's commands for the log, and handles their results.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_BATCH_H
#define BROKER_SESSION_FLOW_BATCH_H

#include "broker/session/session.h"
#include "broker/state/ground/command.h"

/* A batch is posted before the end of the gather at this size. */
#define BATCH_BYTES_POST (256u << 10)
/* Or at so many commands, which bounds the work of one log entry. */
#define BATCH_COMMANDS_POST 1000u
/* With this many on their way the next one gathers until one is back: in a
 * cluster each wakes up every node several times. */
#define BATCHES_GATHER 8u

enum batch_waiter {
    BATCH_PUBLISH,    /* slot of acks.c */
    BATCH_UNANSWERED, /* QoS 0: hash of the topic */
    BATCH_RELEASE,    /* packet id */
    BATCH_REFUSAL,    /* slot of acks.c; the command is a RELEASE */
    BATCH_PASS,       /* nobody: a message that goes back to its group */
    BATCH_SENT,       /* slot of job_store.c */
    BATCH_RECORD,     /* slot of acks.c, which gets success in any case */
};
/* Adds a command; `slot` and `kind` come back with it. */
void batch_add(struct session_host *h, uint64_t conn, const struct command *c,
               enum batch_waiter kind, uint32_t slot);
void batch_add_for(struct session_host *h, const struct command *c,
                   struct exchange_waiter waiter);
/* Whether publishers must wait; see hold_for_log(). */
bool batch_full(const struct session_host *h);
/* What is gathered waits for more, even at the end of a turn. */
bool batch_gathers(const struct session_host *h);
void batch_post(struct session_host *h);
void batch_back(struct session_host *h, struct exchange_batch *b);
struct exchange_batch *batch_create(const struct session_host *h);
/* Acknowledges a message whose fan-out has ended. */
void batch_fanout_done(struct session_host *h, const struct exchange_fanout *x);

#endif
