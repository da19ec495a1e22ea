/* The alarms for shared groups that lose, miss or refuse jobs.
 * Owner: the admin thread, except where stated. */
#ifndef ADMIN_HTTP_MONITORING_GROUP_ALARMS_H
#define ADMIN_HTTP_MONITORING_GROUP_ALARMS_H

#include "admin/http/monitoring/alarms.h"
#include "base/bytes.h"

struct group;
struct machine;

/* On the cluster thread: appends the conditions that hold at `now_ms` (cluster
 * time), for at most GROUP_INCIDENTS_MAX groups of each kind. */
void group_alarms_sample(struct buf *out, struct machine *m, uint64_t now_ms);
/* The part of a sample that is taken from each group in turn. *found counts its
 * findings, and begins at 0. */
void group_alarms_sample_group(struct buf *out, const struct group *g,
                               size_t *found);
/* Calls alarms_see() for a sample, and for this node's dropped QoS 0 jobs. */
void group_alarms_check(struct bytes sample, struct alarms *alarms);

#endif
