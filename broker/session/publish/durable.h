/* The durable path: a PUBLISH becomes a command in the log, and is
 * acknowledged when this node has applied it.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_PUBLISH_DURABLE_H
#define BROKER_SESSION_PUBLISH_DURABLE_H

#include "broker/session/publish/publishing.h"

/* Returns an enum session_taken, or a negated reason code. No message on its
 * topic may be on the mesh. For `is_carried`, see line.h. */
int publish_log(struct publishing *w, const struct router_match *match,
                bool is_carried);

#endif
