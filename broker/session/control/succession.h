/* Orders the end of a connection: its messages come before its will, and its
 * "disconnected" event before the "connected" event of its successor.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CONTROL_SUCCESSION_H
#define BROKER_SESSION_CONTROL_SUCCESSION_H

#include "broker/session/core/session_state.h"
#include "broker/state/ground/command.h"

/* A will waits at most so long for messages on the mesh. */
#define SUCCESSION_WILL_WAIT_MS 2000U
/* The same for a takeover, while a further message waits for those. */
#define SUCCESSION_TAKEOVER_WAIT_MS 50U

/* Proposes the session's CLOSED. If that publishes a will, it first waits until
 * the other nodes have the connection's messages on the will's topic. */
void succession_post_closed(struct session *s, const struct command_closed *c);
/* Ends that wait for `conn`, if there is one: a successor needs the session. */
void succession_hurry(struct session_host *h, uint64_t conn);

/* For a session that is being taken over. True if ending it now could drop a
 * message that must follow earlier ones on the mesh. */
bool succession_postpones_takeover(struct session *s);
/* The next of those sessions that the caller has to end now, or NULL. */
struct session *succession_next_takeover(struct session_host *h);

/* Takes an item with a `predecessor` on this worker, and passes it to its own
 * worker once that session has ended. */
void succession_take_opened(struct session_host *h, struct exchange_opened *o);

/* Posts what need not wait any longer. Once a turn, after forward_post(). */
void succession_flush(struct session_host *h);
void succession_close(struct session_host *h);

#endif
