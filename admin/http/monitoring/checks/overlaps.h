/* The served queues whose filters overlap that of a queue without consumers.
 * Only an operator knows whether one of them does the same work. Owner: the
 * cluster thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_OVERLAPS_H
#define ADMIN_HTTP_MONITORING_CHECKS_OVERLAPS_H

#include "admin/http/monitoring/findings/finding.h"
#include "admin/http/walk/ranking.h"

#define OVERLAPS_LISTED 5U
/* Each alarm searches once a second, so it looks at no more groups than this.
 */
#define OVERLAPS_SEARCHED 10000U

struct groups;
struct machine;

struct overlaps {
    struct ranking served; /* the ids of the newest ones */
    bool any; /* another queue may get its jobs too, even one without consumers
               */
};

/* Names each of `served` in a step of the remedy. Finds none if `f` is NULL. */
struct overlaps overlaps_advise(struct finding *f, const struct machine *m,
                                const struct groups *gs,
                                struct bytes subscription);

#endif
