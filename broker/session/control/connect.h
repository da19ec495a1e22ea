/* Handles CONNECT, and registers the start and the end of a connection.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CONTROL_CONNECT_H
#define BROKER_SESSION_CONTROL_CONNECT_H

#include "broker/session/core/session_state.h"
#include "broker/session/session.h"
#include "broker/state/ground/command.h"

int connect_take(struct session *s, const struct packet_header *h,
                 struct bytes body);
/* Goes on with the CONNECT that is kept, as the answer on who sent it says. */
int connect_go_on(struct session *s, uint8_t answer);
/* The same while no packet is being taken. */
void connect_resume(struct session *s, uint8_t answer);
/* Checks the login of a session in HOLD_STARTUP. */
void connect_after_startup(struct session *s);
/* Refuses and closes. */
int connect_refuse(struct session *s, uint8_t version, uint8_t reason);
void connect_close(struct session *s);
void connect_free(struct session *s);
void connect_post_closed(struct session_host *h,
                         const struct command_closed *c);
/* Another connection has taken a client id over from one here. */
void connect_taken_over(struct session *s);

/* OPEN once more, for a session that stayed; its input waits. */
void connect_open_again(struct session *s);

#endif
