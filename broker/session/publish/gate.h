/* The gate, in which a connection's messages wait for its earlier
 * subscriptions, and the rules for which other packets pass them:
 *
 *   SUBSCRIBE, UNSUBSCRIBE  unless it concerns a message that is not delivered
 *                           yet, or follows one that waits
 *   acknowledgements        unless they come from a consumer, and follow a QoS
 *                           1 or 2 message in the gate: that may be the result
 *   PINGREQ                 after GATE_PING_MS
 *   DISCONNECT              never
 *
 * The functions that take a packet return an enum session_taken, or a negated
 * reason code. Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_PUBLISH_GATE_H
#define BROKER_SESSION_PUBLISH_GATE_H

#include "broker/session/publish/publishing.h"

/* Some clients take a PINGRESP as a sign that their messages were handled. */
#define GATE_PING_MS 20U

/* A larger payload is copied into a queue only if it fits. Otherwise it stays
 * in its connection's buffer, whose memory broker/net bounds. */
#define GATE_COPY_BYTES (64U << 10)

/* Call before the plugins' `publish` hook. It may answer the message, so
 * earlier subscriptions must have begun. False if the input is paused instead.
 */
bool gate_admits_to_hooks(struct session *s);
/* Publishes an authorized message, or lets it wait. `match` is its route, or
 * NULL if that has not been looked up. */
int gate_take_message(struct publishing *w, const struct router_match *match);
/* The same for a request about a job, which is a kind of acknowledgement. */
int gate_take_job_request(struct publishing *w);
/* PUBACK, PUBREC, PUBREL or PUBCOMP. */
int gate_take_ack(struct session *s, const struct packet_header *h,
                  struct bytes body);
/* SUBSCRIBE or UNSUBSCRIBE. */
int gate_take_request(struct session *s, const struct packet_header *h,
                      struct bytes body);
int gate_take_ping(struct session *s, const struct packet_header *h,
                   struct bytes body);

/* Whether gate_run() is to be called every SESSION_PAUSE_CHECK_MS. */
static inline bool gate_needs_timer(const struct session_host *h)
{
    return !list_empty(&host_state(h)->sequencers_idle) ||
           !list_empty(&host_state(h)->held[HOLD_REQUESTS]);
}
/* Handles the packets of all sessions whose wait is over. Once a turn. */
void gate_run(struct session_host *h);
/* The connection ends: handles what waits, and drops what cannot be handled
 * now. Nothing waits afterwards. False if a retained message was dropped. */
bool gate_flush(struct session *s);

#endif
