/* When the leader retries a bridge's stored incoming messages
 * (routing/incoming.h). Each attempt costs a log entry, so a topic waits until
 * the group that refused it has room. A refusal can end in other ways too, so
 * the topics also take turns to try anyway.
 *
 * Nothing here changes replicated state. Owner: the machine's thread. */
#ifndef BROKER_STATE_BACKLOG_INCOMING_PLAN_H
#define BROKER_STATE_BACKLOG_INCOMING_PLAN_H

#include "broker/state/model/backlog_private.h"

/* Call regularly for each bridge. Linear in its lanes. */
void incoming_plan_grant(struct machine *m, struct bytes local_id,
                         uint64_t now_ms);
/* Must the lanes of this session wait, whatever they were granted? */
bool incoming_plan_is_suspended(const struct machine *m,
                                const struct session *s);
/* Call after an attempt, and held_topics_update(). A topic from which records
 * were `removed` goes on without a further grant. */
void incoming_plan_note(const struct session *s, uint64_t key,
                        uint32_t removed);

#endif
