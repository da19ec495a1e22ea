#include "tests/sim/recount.h"

#include "broker/state/machine/machine.h"
#include "broker/state/stalls/stalls.h"
#include "tests/sim/sim.h"
#include "tests/support/state_invariants.h"

static void fail_on_stall(void *ctx, const struct stall *stall)
{
    sim_fail("the leader repeats work without progress: scope %u, id %llu",
             (unsigned)stall->key.scope, (unsigned long long)stall->key.id);
}

/* The product contains these bugs, so no other check would notice them. */
static void check_stalls(const struct machine *m)
{
    stalls_each(m, 0, fail_on_stall, NULL);
    if (stalls_unusable(m)->count > 0) {
        sim_fail("a refill could not use a stored record");
    }
}

uint64_t recount_and_hash(struct machine *m)
{
    const char *violation = state_violation(m);
    if (violation != NULL) {
        sim_fail("%s", violation);
    }
    check_stalls(m);
    return machine_hash(m);
}
