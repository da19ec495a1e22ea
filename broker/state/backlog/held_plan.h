/* The leader's side of held topics (model/held_topics.h): which messages REFILL
 * returns to the head. A topic gets a batch when most of its last one has left
 * the head, and each batch is twice as large. So a topic that is still blocked
 * takes little room, and one that flows catches up.
 *
 * Nothing here changes replicated state. Owner: the machine's thread. */
#ifndef BROKER_STATE_BACKLOG_HELD_PLAN_H
#define BROKER_STATE_BACKLOG_HELD_PLAN_H

#include "broker/state/model/backlog_private.h"

/* Call regularly while the bridge is connected. At most `first_batches` topics
 * get their first batch. */
void held_plan_grant(struct machine *m, uint64_t session, uint64_t now_ms,
                     unsigned first_batches);
/* What may return from this lane of a held topic now. */
struct head_size held_plan_room(const struct machine *m,
                                const struct lane *lane);

#endif
