/* Authentication of a client, including enhanced authentication (AUTH).
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CONTROL_AUTHENTICATE_H
#define BROKER_SESSION_CONTROL_AUTHENTICATE_H

#include "broker/session/core/session_state.h"
#include "broker/session/session.h"

/* Asks who sent CONNECT: as struct session_access's authenticate() and
 * exchange(). */
uint8_t authenticate_begin(struct session *s, const struct packet_connect *p);
/* The user name that came with the accepted login; empty: CONNECT's stays. */
struct bytes authenticate_found_username(const struct session *s);
/* A packet between CONNECT and CONNACK. */
int authenticate_take(struct session *s, const struct packet_header *h,
                      struct bytes body);
/* AUTH of a connected client. */
int authenticate_again(struct session *s, const struct packet_header *h,
                       struct bytes body);
/* AUTH with a method and what the exchange has for the client; false when the
 * client cannot take it. */
bool authenticate_say(struct session *s, uint8_t reason);
/* True if the answer says that no backend could decide, which is no failed
 * login. The session's cause then says so. */
bool authenticate_is_unavailable(struct session *s, uint8_t answer);
/* A late answer. */
void authenticate_answered(struct session_host *h, struct exchange_access *x);
/* Gives up a login or an exchange that is under way. */
void authenticate_close(struct session *s);

#endif
