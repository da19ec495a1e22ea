/* The alarms for messages that are stored but undelivered: new dead letters,
 * dead letters that may soon be deleted, and held delayed messages. */
#ifndef ADMIN_HTTP_MONITORING_UNDELIVERED_H
#define ADMIN_HTTP_MONITORING_UNDELIVERED_H

#include "admin/http/monitoring/alarms.h"

struct lane;
struct machine;

/* Zero-initialised is valid. The caller closes `alarms`. */
struct undelivered {
    struct buf alarms;
    uint64_t letter_bytes;
    size_t groups; /* with new dead letters */
};

/* On the cluster thread: call the first for each list of dead letters, and then
 * the second. `now_ms` is cluster time. */
void undelivered_sample_letters(struct undelivered *u, struct machine *m,
                                const struct lane *lane, uint64_t now_ms);
void undelivered_sample(struct undelivered *u, struct machine *m);
/* On the admin thread: calls alarms_see() for each alarm of a sample. */
void undelivered_check(struct bytes sample, struct alarms *alarms);

#endif
