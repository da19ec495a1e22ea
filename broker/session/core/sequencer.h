/* The two queues in which a connection's decoded and authorized packets wait
 * for their order, while the connection is still read. They are in series:
 *
 *   gate  every message, until the connection's earlier subscriptions are
 *         applied, and the packets that must not pass it (publish/gate.h)
 *   line  transient messages, until its earlier stored messages are applied
 *         (publish/line.h)
 *
 * This file has the queues, their bound, and the events that end a wait.
 * "Order" in docs/contributing/architecture/front-end.md explains the design.
 * Times are session_host.now_ms. Private to broker/session. Owner: the worker.
 */
#ifndef BROKER_SESSION_CORE_SEQUENCER_H
#define BROKER_SESSION_CORE_SEQUENCER_H

#include "broker/session/core/session_state.h"

/* A message waits for a commit for so long. Then the connection's messages flow
 * without waiting, until one of its commands commits. */
#define SEQUENCER_STALL_MS 1000U

enum sequenced_kind {
    SEQUENCED_MESSAGE,
    SEQUENCED_ACK,
    SEQUENCED_REQUEST,      /* a SUBSCRIBE or UNSUBSCRIBE that has not begun */
    SEQUENCED_SUBSCRIPTION, /* marks the place of one that is in progress */
    SEQUENCED_PLACEHOLDER,  /* of a PUBLISH that stays in the paused input */
};

/* The start of each entry, which is one allocation. */
struct sequenced {
    struct list link;
    uint64_t since_ms; /* when it entered its queue */
    uint32_t bytes;    /* of memory */
    uint8_t kind;      /* enum sequenced_kind */
    /* In the gate, it holds up a consumer's later acknowledgements. */
    bool precedes_acks;
    bool is_in_line;
};

/* Created when a session first needs it. session.sequencing says whether a
 * queue has an entry. */
struct sequencer {
    struct list link; /* in host_state.sequencers_ready or .sequencers_idle */
    struct session *session;
    struct list gate, line;
    size_t bytes;
    size_t line_bytes, request_bytes; /* parts of `bytes` */
    uint32_t preceding_acks;          /* entries with precedes_acks */
    uint32_t acks;                    /* SEQUENCED_ACK entries */

    bool has_placeholder;

    bool is_ready;   /* its first entries are to be tried again */
    uint64_t due_ms; /* otherwise, they are tried then at the latest */
    size_t handled;  /* bytes of messages that have left in this turn */

    /* Number -> SEQUENCED_SUBSCRIPTION entry. The session's other subscriptions
     * in progress precede all entries. */
    struct u64map subscriptions;
    uint64_t last_subscription;
    struct list *place; /* the next such entry goes before this one */

    uint64_t gate_due_ms; /* its first entry stops waiting then; 0: no wait */
    bool is_stalled; /* a wait timed out, and nothing has committed since */
    /* The same for a subscription. A message's commit does not end that,
     * because the cause may be a blocked worker. */
    bool is_unrouted;
    uint32_t pings; /* that are not answered yet */
    uint64_t ping_due_ms;
    uint64_t compared_ms, compared; /* see control/subscribe_request.c */

    /* See publish/line.c. */
    uint64_t commit_ms; /* of its latest message; 0 after a refusal */
    /* Since its last pause. Later commits would include the time for what they
     * carry. */
    uint64_t fastest_commit_ms;
    uint64_t mesh_due_ms;
    uint64_t silent_ticket;
    /* The latest stored message that the line has waited for: until now, and
     * until the last carry. */
    uint64_t awaited, awaited_by_carried;
    uint64_t floor, floor_ms;
    bool carries_all;
};

/* NULL if the session has never needed one. */
static inline struct sequencer *sequencer_of(const struct session *s)
{
    return s->publisher != NULL ? s->publisher->sequencer : NULL;
}

static inline struct sequenced *sequencer_first(const struct list *queue)
{
    return list_empty(queue)
               ? NULL
               : container_of(queue->next, struct sequenced, link);
}

/* The session must have a publisher. */
struct sequencer *sequencer_get(struct session *s);
/* Takes an entry with its `bytes`, `kind` and `precedes_acks`, and appends it
 * to the gate. */
void sequencer_add(struct session *s, struct sequenced *e);
/* Moves an entry from the gate to the end of the line. */
void sequencer_move_to_line(struct sequencer *q, struct sequenced *e);
/* Frees it. */
void sequencer_remove(struct sequencer *q, struct sequenced *e);

/* Whether, with `more` bytes, it has at most what is then left of
 * `worker_bytes`. So one connection gets half of them, and n connections leave
 * one part in n + 1. */
bool sequencer_fits(const struct session *s, size_t more, size_t worker_bytes);

/* Something that the session may be waiting for has happened. */
void sequencer_wake(struct session *s);
/* Lowers `due_ms`. */
void sequencer_wake_at(struct sequencer *q, uint64_t due_ms);
/* Its first entries have been tried, and have to wait. */
void sequencer_rest(struct sequencer *q);

/* A SUBSCRIBE or a resume begins that later messages must wait for. Returns the
 * number for sequencer_subscribed(). */
uint64_t sequencer_subscribing(struct session *s);
/* It is over. `index` is where the log has it, or 0 if it failed. */
void sequencer_subscribed(struct session *s, uint64_t number, uint64_t index);
/* Whether one is in progress that precedes all entries. */
static inline bool sequencer_awaits_subscription(const struct session *s)
{
    const struct sequencer *q = sequencer_of(s);
    return s->subscribing > (q != NULL ? q->subscriptions.count : 0);
}

/* The session's message with this exchange_waiter.sequence has returned from
 * the log, or was refused. Its batch was posted at `sent_ms`. */
void sequencer_returned(struct session *s, uint64_t sequence, uint64_t sent_ms,
                        bool committed);

/* The queues must be empty. */
void sequencer_close(struct session *s);

#endif
