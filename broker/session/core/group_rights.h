/* Rules with a group's prefix, which can bar a client from a shared group whose
 * topics it may read. A subscription that is older than the rule stays, but its
 * messages are denied, so the group keeps them for other members.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CORE_GROUP_RIGHTS_H
#define BROKER_SESSION_CORE_GROUP_RIGHTS_H

#include "broker/mqtt/topic.h"
#include "broker/session/core/rights.h"

/* Does a rule refuse this subscription? False unless it is a shared one. */
bool group_rights_bar(const struct session *s, const struct topic_filter *f,
                      uint8_t qos);

/* Is it a shared subscription that only a member of the group's tenant may
 * make, if the group has one? See broker/state/model/queue_access.h. */
bool group_rights_need_tenant(const struct session *s,
                              const struct topic_filter *f, uint8_t qos);

/* Is the session barred from this group, by a rule or by the group's tenant? */
bool group_rights_deny(struct session *s, uint64_t group);
/* Call it when a shared subscription or the grant has changed. */
void group_rights_forget(struct session *s);

/* rights_may_have() for a message that comes from `group`; 0: from none. */
static inline bool group_rights_may_have(struct session *s,
                                         struct publication *p, uint8_t qos,
                                         bool retain, uint64_t group)
{
    return s->plain || ((group == 0 || !group_rights_deny(s, group)) &&
                        rights_deliver(s, p, qos, retain));
}

#endif
