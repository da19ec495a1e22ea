/* Retained messages for new subscriptions: at the pace of the reader, and
 * before later live messages.
 *
 * The cluster thread (broker/replica/replays.h) sends one slice of the matches
 * with the SUBACK, and the next when the client has consumed most of it. They
 * share the client's queue with live messages, but do not count towards its
 * limits. QoS 1 and 2 for a persistent session come from the state machine.
 *
 * Live messages are held here, in order, until the replays of the earlier
 * SUBSCRIBE packets are in that queue. Messages of groups are never held. At a
 * limit below, the connection interleaves until all its replays have ended: a
 * live message then waits only for a lookup of its own topic's retained value.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_REPLAY_H
#define BROKER_SESSION_FLOW_REPLAY_H

#include "broker/mqtt/message.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/delivery.h"
#include "broker/session/flow/job_report.h"
#include "broker/session/session.h"

#define REPLAY_HOLD_MS  5000U /* for one message */
#define REPLAY_STALL_MS 1000U /* without a message to the client */
/* Half of the backlog that pauses a publisher. */
#define REPLAY_HOLD_BYTES (512U << 10)
/* Held deliveries of the state machine occupy the window of its replay. */
#define REPLAY_HOLD_STORED (SESSION_ALLOWANCE_MIN / 2)
/* A SUBACK waits for every node. When a message for an older subscription has
 * been held for this long, the replay starts without the SUBACK. */
#define REPLAY_HURRY_MS 20U

/* Call before `x` is posted, and after its SUBACK is sent. */
void replay_subscribing(struct session *s, struct exchange_subscribe *x);
void replay_subscribed(struct session *s, const struct exchange_subscribe *x);

/* Queues or sends one retained message. */
void replay_give(struct session *s, struct message *m, uint8_t qos,
                 uint32_t subscription_id);
/* Handles an EXCHANGE_REPLACED. */
void replay_give_replaced(struct session *s, const struct exchange_delivery *x);
/* Takes an EXCHANGE_REPLAY from the cluster thread. */
void replay_take(struct session_host *h, struct exchange_replay *x);
/* Requests the next slice if the client is ready for it. */
void replay_continue(struct session *s);

/* These two require session.replaying. If they return false, the caller
 * delivers the message. `settled`: a matching subscription has its SUBACK. */
bool replay_holds(struct session *s, struct publication *p,
                  const struct delivery *d, bool settled);
bool replay_holds_stored(struct session *s, struct exchange_delivery *x);
/* Like replay_holds(), for a retained message or its deletion that may be older
 * than the subscription `to`, which this node has not applied yet. It is held
 * until then, and the topic's next candidate for `to` replaces it. */
bool replay_holds_candidate(struct session *s, struct publication *p,
                            const struct delivery *d,
                            const struct router_receiver *to);
/* The memory of the held messages. */
size_t replay_held_bytes(const struct session *s);

/* Call after job_tick(), whose timer it shares. */
void replay_tick(struct session_host *h);
/* Call before window_close(). */
void replay_close(struct session *s);

#endif
