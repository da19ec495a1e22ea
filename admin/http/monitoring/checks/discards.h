/* Reports the messages that this node has recently discarded. Owner: any
 * thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_DISCARDS_H
#define ADMIN_HTTP_MONITORING_CHECKS_DISCARDS_H

#include "admin/http/monitoring/findings/finding.h"

void discards_check(struct findings *out);

#endif
