/* A shop beside a jobs run. The two services of one tenant set, pay and cancel
 * time-outs on any node, and repeat each request at any time. Every answer must
 * agree with the one way in which the order has ended. */
#ifndef TESTS_SIM_JOBS_SHOP_H
#define TESTS_SIM_JOBS_SHOP_H

#include "broker/mqtt/timeout_state.h"
#include "broker/state/model/events.h"
#include "tests/sim/jobs/renewals.h"

#define SHOP_ORDERS 128U

struct jobs;

/* Zero-initialised is valid. */
struct shop {
    uint32_t ticks;
    bool declared;
    uint64_t fires; /* FIRE commands in the log */
    struct shop_order {
        bool scheduled;
        uint64_t fires_before;
        enum timeout_state end; /* TIMEOUT_NONE: no answer has shown one */
        uint8_t payment;        /* that has settled it */
    } orders[SHOP_ORDERS];
    struct renewals renewals;
};

/* Every 100 ms. */
void shop_step(struct jobs *j);
/* Checks a command of the log. True if it is one of the shop's requests. */
bool shop_check(struct shop *shop, const struct command *c,
                const struct machine_result *result);

#endif
