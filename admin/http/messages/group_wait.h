/* The words in which the API and the alarms say why jobs wait. Pure. */
#ifndef ADMIN_HTTP_MESSAGES_GROUP_WAIT_H
#define ADMIN_HTTP_MESSAGES_GROUP_WAIT_H

#include "broker/mqtt/share.h"
#include "broker/state/ground/groups/wait_reason.h"

#define WAIT_REMEDY_SIZE 256U

/* Both return NULL for WAIT_NONE. */
const char *wait_reason_name(enum wait_reason reason);
/* The cause, the values of the effective policy that matter, and what to do.
 * The result is `out` or a constant. */
const char *wait_remedy(char out[WAIT_REMEDY_SIZE], enum wait_reason reason,
                        const struct share_policy *p);

#endif
