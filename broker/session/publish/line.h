/* The line, in which a connection's transient messages wait for its earlier
 * stored ones, and then take the ordinary path.
 *
 * A later stored message does not pass them. It carries them into the log ahead
 * of itself, so that alternating messages share their commits. A carried
 * message is neither stored nor refused, and obeys its subscribers'
 * backpressure. Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_PUBLISH_LINE_H
#define BROKER_SESSION_PUBLISH_LINE_H

#include "broker/session/publish/queued.h"

/* A line is not carried if writing it to the log takes longer than the commit
 * that it waits for. That is assumed beyond so many bytes, or so many messages
 * for each millisecond that a commit of the connection begins. */
#define LINE_CARRY_BYTES           (1U << 20)
#define LINE_CARRY_MESSAGES_PER_MS 200U
/* A carried message is late or lost if the log has stalled, so a commit of its
 * connection must be this recent. */
#define LINE_COMMIT_MS 20U
/* It could also overtake the connection's frames on the mesh. This is how long
 * a node that does not acknowledge those may delay the other subscribers. */
#define LINE_MESH_WAIT_MS 75U
/* A connection's waiting messages leave in slices of so many bytes for each
 * event-loop iteration. That is two reads, so that they outrun its input. */
#define LINE_SLICE_BYTES (512U << 10)

/* Whether a transient message has to enter the line. */
bool line_must_wait(struct publishing *w, const struct router_match *match);
/* Moves it there from the front of the gate. */
void line_add(const struct publishing *w, const struct router_match *match,
              struct queued *m);
/* Whether some transient message would have to wait for the log. */
bool line_awaits_log(const struct session *s);
/* Publishes a transient message that need not wait, or may wait no longer.
 * Returns an enum session_taken, or a negated reason code. */
int line_send(struct publishing *w, const struct router_match *match);

/* For the stored message at the front of the gate: carries the line if it can.
 * Returns whether that message may enter the log now. Looks routes up. */
bool line_clear_for(struct session *s, struct queued *stored);

/* Publishes the first message of the line. False if that has to wait. */
bool line_step(struct session *s);
/* Repeats that, until the slice is used up or backpressure begins. Returns
 * whether a message has left. */
bool line_drain(struct session *s);
/* Whether more of the session's waiting packets may be handled now. */
bool line_may_go_on(const struct session *s);

/* The connection ends, and no message waits any longer. Decides whether they
 * take the log. `has_stored`: a stored message waits among them. */
void line_end(struct session *s, bool has_stored);

/* For the result of publishing a message that has waited: frees it unless it
 * has to be tried again, which makes this return false. */
bool line_conclude(struct session *s, struct queued *m, int taken);

#endif
