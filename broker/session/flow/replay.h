/* Retained messages for new subscriptions, at the pace of the reader.
 *
 * The cluster thread sends one slice of the matches with the SUBACK. If there
 * are more, it also sends an exchange_replay, which waits here until the client
 * has consumed most of the slice and then goes back for the next one.
 *
 * Retained messages share the client's queue with live ones, so an update never
 * overtakes the retained message that it replaces. They do not count towards
 * the limits of that queue. QoS 1 and 2 for a persistent session come from the
 * state machine instead.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_REPLAY_H
#define BROKER_SESSION_FLOW_REPLAY_H

#include "broker/mqtt/message.h"
#include "broker/session/core/session_state.h"
#include "broker/session/session.h"

/* Queues or sends one retained message. */
void replay_give(struct session *s, struct message *m, uint8_t qos,
                 uint32_t subscription_id);
/* Takes an EXCHANGE_REPLAY from the cluster thread. */
void replay_take(struct session_host *h, struct exchange_replay *x);
/* Requests the next slice if the client is ready for it. */
void replay_continue(struct session *s);
/* The client has ended a subscription: no more slices are read for it. */
void replay_unsubscribed(struct session *s);
void replay_close(struct session *s);

#endif
