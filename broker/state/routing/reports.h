/* Applies what a worker thread reports about its connection's deliveries (see
 * command_report.h). Private to broker/state/. Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_REPORTS_H
#define BROKER_STATE_ROUTING_REPORTS_H

#include "broker/state/model/machine_internal.h"

/* `encoded` is a valid report. Call it from machine_groups_finish(), in order
 * with the acknowledgements. */
void reports_apply(struct machine *m, struct bytes encoded);
/* Is this valid report a REPORT_FAILED that would end no assignment? */
bool reports_is_late_failure(const struct machine *m, struct bytes encoded);
/* Call before the session is detached: takes back the jobs that its connection
 * has not sent. */
void reports_apply_closed(struct machine *m, struct session *s,
                          const struct command_closed *closed);

#endif
