/* Checks for a queue that has jobs but no worker. Owner: the
 * cluster thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_ABANDONED_H
#define ADMIN_HTTP_MONITORING_CHECKS_ABANDONED_H

#include "admin/http/monitoring/findings/finding.h"

struct group;
struct machine;
struct overlap_cache;

/* `now_ms` is cluster time. `silence_s` is consumer_silence_alarm; 0 turns off
 * the notice, but not the warnings. */
void abandoned_check(struct findings *out, struct overlap_cache *overlaps,
                     const struct machine *m, const struct group *g,
                     uint64_t now_ms, uint32_t silence_s);

#endif
