/* Delivery to the members of shared groups.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_SHARED_H
#define BROKER_SESSION_FLOW_SHARED_H

#include "broker/mqtt/message.h"
#include "broker/session/containers/inflight.h"
#include "broker/session/core/publication.h"
#include "broker/session/core/session_state.h"
#include "broker/session/session.h"

/* Gives a message to one member of each group of the matched filters; whether
 * any got it. Frames to other nodes are expected by `*slot` (NULL: by
 * nobody). */
bool shared_route(struct session_host *h, struct publication *p,
                  const struct router_match *match, struct session *from,
                  const uint32_t *slot);
/* To a member on this node, that one if it is still there. `member` may have
 * SHARED_LAST: a member had no right to it, or no room; whom it reaches now is
 * the last to be tried; and SHARED_COMING: it is counted as coming. (Bit 63 is
 * the machine's.) */
#define SHARED_LAST   (UINT64_C(1) << 62)
#define SHARED_COMING (UINT64_C(1) << 61)
void shared_to_member(struct session_host *h, struct message *m, uint64_t group,
                      uint64_t member, bool from_node);
/* The node of the member is gone before it told that it has this; `sent`: the
 * member perhaps has it. */
void shared_lost(struct session_host *h, struct message *m, uint64_t group,
                 uint64_t member, bool sent);
/* From the machine. */
void shared_deliver(struct session *s, struct exchange_delivery *d);
/* A member ended with this unacknowledged: another gets it. False, and not
 * counted as dropped, if the group has no other member. */
bool shared_pass_on(struct session_host *h, struct inflight_shared *sh);
/* A member has no right to this: another gets it, or nobody does. */
void shared_deny(struct session *s, const struct inflight_shared *sh);
void shared_room_tell(struct session *s);
/* The window or what waits behind it changed: members of groups say so. */
static inline void shared_room_update(struct session *s)
{
    if (s->room_count > 0) {
        shared_room_tell(s);
    }
}
void shared_rooms_close(struct session *s);

/* Sends a message to a member elsewhere; what its link cannot take now goes
 * later. `ticket` 0: nobody waits. */
void publish_to_member(struct session_host *h, struct message *m,
                       const struct router_group *g,
                       const struct router_member *to, uint64_t after,
                       uint64_t ticket);
void publish_retry(struct session_host *h);

#endif
