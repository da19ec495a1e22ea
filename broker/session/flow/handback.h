/* Deliveries of shared groups that a member does not complete: the state
 * machine revokes them after a time-out, or the connection ends first.
 *
 * A revoked delivery that was sent keeps its packet id until the client
 * acknowledges it, and counts against the client's Receive Maximum, but not
 * against the window. A client is disconnected (0x97) when revoked deliveries
 * reach REVOKED_MAX or half of its Receive Maximum, or when the packet id of
 * one is needed again. Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_HANDBACK_H
#define BROKER_SESSION_FLOW_HANDBACK_H

#include "broker/session/core/session_state.h"

#define REVOKED_MAX 1000u

/* Handles an EXCHANGE_REVOKE. */
void handback_revoke(struct session *s, const struct exchange_delivery *x);
/* Marks a delivery that has left the window as revoked. */
void handback_count_revoked(struct session *s, struct inflight_entry *e);
/* The same for a job that has failed or has had the default time-out, to which
 * only JOB_FAILED_MAX applies. False if that ends the connection. */
bool handback_count_spared(struct session *s, struct inflight_entry *e);
/* Ends a connection that revoked deliveries would stall. */
void handback_disconnect(struct session *s);
/* Reports the queued deliveries of durable groups as unsent, so that other
 * members get them even at QoS 2. Call before CLOSED is proposed. A delivery in
 * the outbox counts as sent: a closing connection still writes it. */
void handback_unsent(struct session *s);

#endif
