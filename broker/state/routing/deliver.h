/* Gives a message to one receiver. Private to broker/state/.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_DELIVER_H
#define BROKER_STATE_ROUTING_DELIVER_H

#include "broker/state/model/backlog_private.h"

/* A message on its way; the body is made when the first receiver needs it. */
struct routing {
    struct machine *m;
    struct message *msg;
    /* Unless NULL, `msg` is a copy at QoS 1 of this message at QoS 0. Only the
     * groups that store it get the copy; see route_context.is_job. */
    struct message *plain;
    uint64_t id;
    enum backlog_admission admission;
    struct body *body;     /* a reference, or NULL */
    struct body *upgraded; /* a QoS 0 message at QoS 1, for sinks; likewise */
    bool matched;          /* a receiver that all replicas know has it */
    bool streamed;         /* a stream has it; only from machine level 4 on */
    bool missed;           /* a queue was at its bound */
    bool awaited;          /* a time-out, or the result of a conditional step */
    bool in_reserve;       /* see admission_offers_reserve() */
    bool retained_full;    /* as in struct route_result */
    uint8_t reason;
    /* The session or group that gets the message even if it is full by now,
     * because it had room when the message was accepted; 0: none. */
    uint64_t promised;
    uint64_t refuser; /* as in struct route_result */
};

/* The message as it was published. */
static inline struct message *routing_plain(const struct routing *r)
{
    return r->plain != NULL ? r->plain : r->msg;
}
/* Returns a copy with another QoS, which the caller releases. */
struct message *routing_copy_at_qos(const struct message *msg, uint8_t qos);

struct body *routing_body(struct routing *r);
/* Releases the bodies. */
void routing_close(struct routing *r);

/* Does the message reach the session through this subscription? */
bool deliver_applies(const struct routing *r, const struct subscription *sub);
/* To the session of the `count` subscriptions that receivers_next() found. */
void deliver_to_session(struct routing *r, size_t count);
void deliver_to_group(struct routing *r, struct group *g,
                      const struct group_origin *origin);

/* Does the group store the message, at QoS 1 or 2, even without a consumer? */
bool deliver_is_durable(const struct routing *r, const struct group *g);
/* Is the disk too full for a message whose publisher cannot be refused? */
bool deliver_skips_best_effort(const struct routing *r, const struct group *g);
/* Would deliver_to_session() put a message of QoS 1 or 2 into the queue? */
bool deliver_queues(const struct routing *r, size_t count);
/* What such a delivery would do with a new message of QoS 1 or 2. A leftover
 * group does not count as a queue. */
enum deliver_outlook { DELIVER_NOT_QUEUED, DELIVER_NO_ROOM, DELIVER_QUEUED };
/* May drop expired messages to make room. */
enum deliver_outlook deliver_session_outlook(struct routing *r, size_t count);
enum deliver_outlook deliver_group_outlook(const struct routing *r,
                                           const struct group *g);

#endif
