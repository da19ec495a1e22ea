/* Subscriptions beside the shop. Each uses one name for all its time-outs, and
 * its payments repeat after their keys have expired. A payment must be a
 * duplicate exactly if it is one of the last two that were accepted. */
#ifndef TESTS_SIM_JOBS_RENEWALS_H
#define TESTS_SIM_JOBS_RENEWALS_H

#include "broker/state/model/events.h"

#define RENEWAL_NAMES 3U

struct jobs;

/* Zero-initialised is valid. */
struct renewals {
    uint64_t payments; /* that were sent */
    struct renewal {
        bool pending;
        uint8_t paid[2]; /* payloads, the latest first */
    } names[RENEWAL_NAMES];
};

/* Every 100 ms. */
void renewals_step(struct jobs *j);
/* Checks a command of the log. True if it is one of these requests. */
bool renewals_check(struct renewals *all, const struct command *c,
                    const struct machine_result *result);

#endif
