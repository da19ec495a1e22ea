/* Ties a session to the listener whose max_connections it counts towards.
 * Owner: the worker. */
#ifndef BROKER_SESSION_LISTENER_SHARE_H
#define BROKER_SESSION_LISTENER_SHARE_H

struct session;

/* Call before CONNECT. For a listener that was added at run time, this index is
 * not session_peer.listener, which names the one whose policy it uses. */
void session_count_towards(struct session *s, unsigned listener);

#endif
