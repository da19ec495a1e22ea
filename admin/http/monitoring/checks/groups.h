/* Checks for shared groups that stall, or that miss or refuse jobs. Times are
 * cluster time. Owner: the cluster thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_GROUPS_H
#define ADMIN_HTTP_MONITORING_CHECKS_GROUPS_H

#include "admin/http/monitoring/findings/finding.h"

struct group;
struct machine;

/* Tracks progress, so it must see every group. `silence_s` is
 * consumer_silence_alarm. */
void group_alarms_sample_group(struct findings *out, const struct machine *m,
                               struct group *g, uint64_t now_ms,
                               uint32_t silence_s);
/* Reports the groups' recent incidents. */
void group_alarms_sample(struct findings *out, struct machine *m,
                         uint64_t now_ms);

#endif
