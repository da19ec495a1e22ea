/* Decodes and checks an inbound PUBLISH, and chooses its path.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_PUBLISH_PUBLISH_H
#define BROKER_SESSION_PUBLISH_PUBLISH_H

#include "broker/session/core/session_state.h"

/* Clients held for their rate are looked at so often. */
#define RATE_LOOK_MS 50u

int publish_take(struct session *s, const struct packet_header *h,
                 struct bytes body);
/* The same for a PUBLISH whose payload was discarded for lack of memory. `head`
 * is its variable header. */
int publish_refuse_skipped(struct session *s, const struct packet_header *h,
                           struct bytes head);

#endif
