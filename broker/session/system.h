/* The broker's own messages, under $SYS: what it says of itself is kept for
 * those who subscribe later, and what happens to clients is told at once. At
 * QoS 0, past the log.
 * Owner: one worker. */
#ifndef BROKER_SESSION_SYSTEM_H
#define BROKER_SESSION_SYSTEM_H

#include "broker/session/session.h"

/* Who the node is in $SYS/brokers/<name>/…; without it clients' coming and
 * going is not told. */
void session_host_system_name(struct session_host *h, const char *name);
/* Records the name of another node, for the events of its clients should it go
 * down. Without it the node is called "node<ID>". Any thread. */
void system_set_peer_name(uint64_t node, const char *name);
/* Replayed to later subscriptions, instead of an earlier one on its topic. */
void session_host_system_keep(struct session_host *h, struct message *m);
/* Gives it to every subscription and group of this node, or everywhere. Not
 * while a message is being routed. */
void session_host_system_publish(struct session_host *h, struct message *m,
                                 bool everywhere);

#endif
