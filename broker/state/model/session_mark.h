/* Where a listing of all sessions' subscriptions has paused, so that its next
 * page need not pass over the earlier sessions again. The mark stays exact
 * while sessions and subscriptions change, and is local to the node.
 * Private to broker/state. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_SESSION_MARK_H
#define BROKER_STATE_MODEL_SESSION_MARK_H

#include "broker/state/model/sessions.h"

/* Its plain and shared subscriptions; none if it has ended. */
uint64_t session_count_subscriptions(const struct session *s);

/* Call these after a session has entered `all`, and before it leaves. */
void session_mark_note_added(struct sessions *ss, struct session *s);
void session_mark_note_removed(struct sessions *ss, const struct session *s);
/* Call it for each change of session_count_subscriptions(). */
void session_mark_note_change(struct sessions *ss, const struct session *s,
                              int64_t change);

/* Moves the mark by at most `steps` sessions, towards the last place that has
 * at most `rank` subscriptions before it. */
void session_mark_move(struct sessions *ss, uint64_t rank, size_t steps);

#endif
