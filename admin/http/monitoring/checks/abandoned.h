/* Checks for a queue that has jobs but no worker. Owner: the
 * cluster thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_ABANDONED_H
#define ADMIN_HTTP_MONITORING_CHECKS_ABANDONED_H

#include "admin/http/monitoring/findings/finding.h"

struct group;
struct machine;
struct overlap_cache;

/* One pass over all groups. Zero it, and then set the first two members. */
struct abandoned_sample {
    struct overlap_cache *overlaps;
    /* consumer_silence_alarm; 0 turns off the notice, but not the warnings. */
    uint32_t silence_s;
    unsigned named[SEVERITIES];   /* leftovers with a finding of their own */
    uint64_t unnamed[SEVERITIES]; /* the other leftovers */
};

/* `now_ms` is cluster time. */
void abandoned_check(struct findings *out, struct abandoned_sample *s,
                     const struct machine *m, const struct group *g,
                     uint64_t now_ms);
/* After the last group: adds one finding for the unnamed leftovers. */
void abandoned_sum_up(struct findings *out, const struct abandoned_sample *s);

#endif
