/* The served queues whose filters overlap that of a queue without consumers.
 * Only an operator knows whether one of them does the same work. Owner: the
 * cluster thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_OVERLAPS_H
#define ADMIN_HTTP_MONITORING_CHECKS_OVERLAPS_H

#include "admin/http/monitoring/findings/finding.h"

#define OVERLAPS_LISTED 5U
#define OVERLAPS_CACHED 512U

struct groups;
struct machine;

struct overlaps {
    uint64_t served[OVERLAPS_LISTED]; /* the ids of the newest ones */
    size_t count;
    bool may_have_more; /* served ones */
    bool any;           /* another queue, served or not, may get its jobs too */
};

/* Alarms are rebuilt every second, and a search is linear in the groups. So a
 * result is reused, the longer the more groups there are. Zero-initialised is
 * valid, and the struct may be copied. */
struct overlap_cache {
    struct cached_overlaps {
        uint64_t hash;       /* of the subscription */
        uint64_t expires_ms; /* boot time */
        struct overlaps found;
    } v[OVERLAPS_CACHED];
};

/* Names each of `served` in a step of the remedy. These groups exist and have
 * consumers. Finds none if `f` is NULL. */
struct overlaps overlaps_advise(struct finding *f, struct overlap_cache *cache,
                                const struct machine *m,
                                const struct groups *gs,
                                struct bytes subscription);

#endif
