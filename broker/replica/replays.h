/* The retained messages that this node's connections have yet to get.
 *
 * A SUBSCRIBE whose filters match a retained message has a replay. It starts at
 * the SUBACK, and continues in slices that the worker requests. The worker is
 * told of every change, because it holds back live messages meanwhile, and it
 * limits the memory of a connection's replays (broker/session/flow/replay.h).
 *
 * The state machine queues the copies that a persistent session gets at QoS 1
 * or 2. This module only follows its progress, and changes no replicated state.
 * Private to broker/replica. Owner: the cluster thread. */
#ifndef BROKER_REPLICA_REPLAYS_H
#define BROKER_REPLICA_REPLAYS_H

#include "broker/replica/subscribe.h"

struct retained_item;

struct replica_replays *replica_replays_create(void);
/* Call before the pending subscriptions are freed. */
void replica_replays_destroy(struct replica *r);

/* ---- the stages of a SUBSCRIBE or UNSUBSCRIBE */

void replica_replay_proposed(struct replica *r, struct subscribing *s);
void replica_replay_applied(struct replica *r, struct subscribing *s);
/* It has failed, or it waits for the next incarnation. */
void replica_replay_abandon(struct replica *r, struct subscribing *s);
/* Call after the SUBACK is posted. `s` may be freed afterwards. */
void replica_replay_answered(struct replica *r, struct subscribing *s);
/* Call before the UNSUBACK is posted. */
void replica_replay_unsubscribed(struct replica *r,
                                 const struct exchange_subscribe *x);

/* Takes a worker's request. */
void replica_take_replay(struct replica *r, struct exchange_replay *x);
/* Call once per iteration of the event loop. */
void replica_replays_step(struct replica *r);

/* ---- events of the state machine; `ctx` is the replica */

void replica_on_replayed(void *ctx, uint64_t node, uint64_t conn);
void replica_on_retained_replaced(void *ctx, const struct message *successor);
/* Sets `later` and `sent_ahead` of an EXCHANGE_DELIVER of the message `id`. */
void replica_replay_classify(struct replica *r, struct exchange_delivery *d,
                             uint64_t id);

#endif
