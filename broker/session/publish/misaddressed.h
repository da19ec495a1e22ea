/* A PUBLISH to $queue/..., $share/... or a malformed $delayed/... whose client
 * cannot be sent a reason code. It is authorized for the topic after those
 * prefixes, and kept in the list $misaddressed. See also mqtt/unforwarded.h.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_PUBLISH_MISADDRESSED_H
#define BROKER_SESSION_PUBLISH_MISADDRESSED_H

#include "broker/session/publish/publishing.h"

/* Call it for an invalid topic. If the message is to be kept, sets w->topic,
 * w->address and w->address_error, and returns true. Otherwise it may set the
 * reason string. */
bool misaddressed_redirect(struct publishing *w);
/* Call it for a valid topic without a subscriber. Raises an alarm if the topic
 * looks like a misspelt $delayed. */
void misaddressed_check_unmatched(struct bytes topic);

#endif
