/* Gives a message to its receivers: the retained store, persistent sessions,
 * groups and this node's connections. No function consumes a reference. Private
 * to broker/state/. Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_ROUTE_H
#define BROKER_STATE_ROUTING_ROUTE_H

#include "broker/state/model/events.h"

struct route_context {
    struct bytes publisher; /* its client id; empty if the command lacks it */
    uint64_t skip_group;    /* does not get the message; 0: none */
    bool keep_unmatched; /* it is kept for a replay if no subscriber gets it */
    bool replay;         /* it is kept already */
    bool streamed;       /* with `replay`: the streams have it already */
    bool delayed;        /* the source of its fan-out is FANOUT_OF_DELAYED */
    uint64_t due_ms;     /* of a delayed message */
    /* Of an atomic step, whose outcome must be known at once. It is refused if
     * only full queues match. Otherwise one queue is sure to store it. */
    bool step;
    /* It is refused likewise, because its bridge can store it. */
    bool can_wait;
    /* When the bridge stored it, or 0. machine_route_retain() has then handled
     * its retain flag. */
    uint64_t stored_ms;
    /* With `step` or `can_wait`: a connected subscriber may get it instead. */
    bool needs_no_queue;
    bool needs_group;   /* with `step`: that queue must be a durable group */
    bool completes_job; /* with `step` */
    uint64_t set;       /* with `step`: the id of its job set, or 0 */
    bool settles;       /* it cancels a time-out, and may use the reserve */
    bool conditional;   /* with `step`: it has job-ack or delayed-cancel */
    /* Of POST /request, whose caller is told "has not run" if it is unmatched.
     */
    bool is_request;
    /* If it has QoS 0, queues, sinks and streams get it at QoS 1. Ignored below
     * BROKER_JOBS_LEVEL. */
    bool is_job;
    /* A will or a delayed message gets its publisher's names only now, if it
     * reaches a sink. */
    bool adds_publisher;
    struct bytes username;
    struct holder_id login; /* owns it if it is retained or unmatched */
};

struct route_result {
    uint8_t reason;        /* for the publisher */
    bool routed;           /* false: refused as a whole */
    bool missed;           /* a queue was at its bound */
    bool received;         /* a receiver has it already */
    bool only_unretained;  /* a limit on retained messages caused `reason` */
    bool retained_full;    /* refused at the cluster's limit on those */
    bool lacks_group;      /* refused because of `needs_group` or `set` */
    bool is_too_old;       /* refused; see job_set.is_too_old */
    bool is_ambiguous;     /* refused, because a set counts only one queue */
    uint32_t fanout_bytes; /* see struct machine_result */
    uint64_t refuser;      /* the group whose own limit refused it, or 0 */
};

/* Routes a message whose publisher can still be refused. With `whole`, every
 * limit refuses it for all receivers. */
struct route_result machine_route_new(struct machine *m, struct message *msg,
                                      uint64_t id,
                                      const struct route_context *context,
                                      bool whole);
/* Only sets or deletes the retained value, if the message has that flag. */
void machine_route_retain(struct machine *m, struct message *msg, uint64_t id,
                          const struct route_context *context);
/* Routes a message that was accepted earlier to this group alone. Returns the
 * reason code. */
uint8_t machine_route_group(struct machine *m, struct message *msg, uint64_t id,
                            struct group *g);
/* Routes a message that was accepted earlier (delayed, a will, a dead letter):
 * sets a retained value, queues it for sessions and groups, and emits
 * publish(). Consumes no reference. Returns whether a receiver that all
 * replicas know has it, or a fan-out, or whether it was kept. */
bool machine_route(struct machine *m, struct message *msg, uint64_t id,
                   struct route_context context);
/* The size of the topic's retained message, if the login's tenant holds it or
 * its publisher is unknown; else 0. */
uint64_t machine_retained_size(const struct machine *m, struct bytes topic,
                               struct holder_id login);
/* Fills m->matches and m->group_ids. Returns the number of groups. */
size_t machine_route_match(struct machine *m, struct bytes topic);
/* Has every durable group that matches the message room for it? */
bool machine_route_fits(struct machine *m, const struct message *msg);
/* A will cannot be refused, so its CONNECT is. True if the fan-outs of wills
 * are full, and this one would add to them. `session`: 0 for a new one. */
bool machine_blocks_will(struct machine *m, uint64_t session,
                         struct bytes topic);
/* Has the topic a connected subscriber? Not for apply: see below. */
bool machine_route_is_subscribed(struct machine *m, struct bytes topic);
/* A cluster of one keeps the subscriptions of clean sessions out of the log.
 * So a command that publishes stored messages lists the ids (uvarints) of those
 * that such a subscription matches. The proposer appends to the list with the
 * first function, and apply asks the second. */
void machine_note_wanted(const struct machine *m, uint64_t id,
                         struct bytes topic, struct buf *list);
bool machine_is_wanted(struct bytes *wanted, uint64_t id);
/* A copy whose times start at this entry's stamp. */
struct message *machine_restamp(const struct machine *m,
                                const struct message *msg, uint32_t expiry_s);
/* Do the retained limits, and the login's share of them, admit this message? */
bool machine_may_retain(const struct machine *m, const struct message *msg,
                        const struct route_context *context);

#endif
