/* A node out of touch with the quorum. Clients of whom nobody else has
 * anything stay, and talk at QoS 0 among themselves; the others are sent away,
 * since other nodes may serve them. When the node is back, those who stayed are
 * opened again: they do not notice, unless their client id is in use elsewhere
 * by then. Who comes meanwhile, and asks for nothing that others keep, is let
 * in as one of them.
 *
 * A session is `bound` when others count on it: it has SUBACK for QoS >= 1, or
 * is a member of a group. It is `apart` while the registry does not know its
 * connection (any more).
 *
 * Who has `stayed` while the registry did not know it publishes nothing that
 * has to be acknowledged or stored for a while: its client may have been
 * elsewhere meanwhile, and what it sent here before, and gave up, would come
 * behind what it said there. It is sent away when it tries.
 *
 * That mark ends when the connection has been registered again for
 * STAYED_MIN_MS. If it predates the outage, the outage's length is added,
 * because TCP's back-off can delay a retransmission by as much.
 *
 * With limits.refuse_without_quorum a member tells nobody to use another server
 * for that, and once clients were sent away no publish is held: it is refused,
 * and who can be told so stays.
 *
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CONTROL_APART_H
#define BROKER_SESSION_CONTROL_APART_H

#include "broker/route/exchange.h"
#include "broker/session/core/session_state.h"
#include "broker/session/session.h"

struct packet_connect;
struct packet_subscribe;
struct session;
struct session_host;

/* A node without a lease sends clients away after this (and a tick); and then
 * who waits for as long to publish at QoS >= 1. */
#define FENCE_GRACE_MS 1500u
#define STAYED_MIN_MS  5000U
/* The longest pause between two retransmissions of TCP. */
#define STAYED_MAX_MS 120000U
/* See apart_subscribe(). */
#define SUBACK_PATIENCE_MS 15000u

/* Once a second. */
void apart_look(struct session_host *h);
/* The own incarnation was opened or closed. */
void apart_incarnation(struct session_host *h, const struct exchange_node *n);
/* Is the node out of touch, and has sent clients away for it? */
bool apart_now(const struct session_host *h);
/* Is it so, and does it refuse what it would otherwise hold? */
bool apart_refuses(const struct session_host *h);
/* For the CONNACK or DISCONNECT of one whom the node cannot serve. */
uint8_t apart_reason(const struct session *s);
/* It publishes what cannot be promised: TAKEN_NOT (held), or minus a reason. */
int apart_publish(struct session *s);
/* Returns 0, or minus a reason. A starting node sends a subscriber of a group
 * or a stream away at once, because it could refuse the subscription for an
 * outdated feature level, time or list of streams. While it hears no leader, it
 * closes any other subscriber at QoS 1 or 2 once, after SUBACK_PATIENCE_MS
 * without a SUBACK or a message, because the other nodes may be serving. */
int apart_subscribe(struct session *s, const struct packet_subscribe *p);
/* For a client that has logged in meanwhile: the reason to refuse it, or 0 if
 * its OPEN goes to the cluster thread. */
uint8_t apart_refusal(const struct session *s, const struct packet_connect *p);
/* The registry knows it again. */
void apart_opened(struct session *s, const struct exchange_opened *o);

#endif
