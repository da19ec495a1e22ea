/* A bridge's subscriptions on one broker. A refused filter affects no other,
 * and is requested again later. Owner: the bridge's thread. */
#ifndef BROKER_BRIDGE_SUBSCRIBER_H
#define BROKER_BRIDGE_SUBSCRIBER_H

#include "broker/bridge/peer.h"

/* Which retained messages a SUBSCRIBE asks for. */
enum retained_wish {
    RETAINED_ALL,
    RETAINED_OF_NEW_FILTERS,
    RETAINED_OF_ONE_WAY_RULES,
    RETAINED_OF_TWO_WAY_RULES,
};

struct subscriber {
    bool requested; /* on this connection */
    bool is_ready;  /* the first request on it has been answered */
    size_t pending; /* filters without an answer */

    /* Private. */
    struct peer *peer;
    const struct topics *topics;
    struct subscription_state {
        uint16_t id;     /* of the unanswered SUBSCRIBE, or 0 */
        uint8_t refusal; /* a reason code, or 0 */
    } *states;           /* by rule */
    enum retained_wish wish;
    uint16_t last_id;
    uint64_t retry_ms;
    uint16_t removal_id; /* of the unanswered UNSUBSCRIBE, or 0 */
    struct buf removal;  /* its filter */
};

/* `peer` and `topics` must outlive it. */
void subscriber_init(struct subscriber *s, struct peer *peer,
                     const struct topics *topics);
/* Subscribes to all filters that are carried from the peer's side. */
void subscriber_request(struct subscriber *s, enum retained_wish wish);
/* Requests the refused filters again when that is due. */
void subscriber_step(struct subscriber *s);
/* Unsubscribes, unless another removal is pending. */
void subscriber_remove(struct subscriber *s, struct bytes filter);
/* Handles SUBACK or UNSUBACK. Returns the filter that was removed, if any. */
struct bytes subscriber_on_ack(struct subscriber *s, uint16_t id,
                               struct bytes reasons);
/* The first refused filter and its reason code, or NULL. */
const char *subscriber_refused(const struct subscriber *s, uint8_t *reason);
void subscriber_on_down(struct subscriber *s);
void subscriber_close(struct subscriber *s);

#endif
