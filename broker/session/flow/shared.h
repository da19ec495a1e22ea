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
/* With SHARED_LAST: the message only avoids a full member, and may still go
 * back if it is refused. Version 0.2.0 sees an unknown member, and picks
 * another. */
#define SHARED_DETOUR (UINT64_C(1) << 60)
#define SHARED_MARKS  (SHARED_LAST | SHARED_COMING | SHARED_DETOUR)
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
/* Whether the group has members, and `s` is not one of them. */
bool shared_has_only_others(const struct session *s, uint64_t group);
/* Finds up to `max` members that could take over a transient group's messages
 * from `s`: those of this node that have room, or else those of other nodes.
 * There are none with a hash strategy or `sticky`. They are valid until the
 * router changes. */
size_t shared_takers(struct session *s, uint64_t group,
                     const struct router_member **out, size_t max);
/* Gives a message to one of those. False if that member cannot have it. */
bool shared_pass_to(struct session_host *h, struct message *m, uint64_t group,
                    const struct router_member *to);
/* A member has no right to this: another gets it, or nobody does. */
void shared_deny(struct session *s, const struct inflight_shared *sh);
/* A member keeps its turn until it has as many jobs as a concurrent consumer,
 * so that a burst is shared evenly. It loses its turn earlier if it has
 * stalled, unless the group has a hash strategy. */
enum room_load { ROOM_OPEN, ROOM_BUSY, ROOM_STALLED, ROOM_FULL };
void shared_room_tell(struct session *s);
/* The window or what waits behind it changed: members of groups say so. */
static inline void shared_room_update(struct session *s)
{
    if (s->room_count > 0) {
        shared_room_tell(s);
    }
}
/* The same after an acknowledgement. If that shrinks the window of an open
 * room, the next delivery reports it. */
static inline void shared_room_relieve(struct session *s)
{
    if (s->room_load != ROOM_OPEN || s->rooms_counted) {
        shared_room_update(s);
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
