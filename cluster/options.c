#include "cluster/options.h"

#include "base/budget.h"
#include "base/error.h"
#include "cluster/net/link.h"

#include <stdio.h>

#define ELECTION_MS        500u
#define HEARTBEAT_MS       50u
#define LEASE_MS           1200u
#define LEASE_ASK_MS       200u /* at most */
#define PROPOSAL_BYTES_MAX (16u << 20)
#define PROPOSAL_COUNT_MAX 16384u
#define CACHE_BYTES_MAX    (64u << 20)
#define CACHE_BYTES_MIN    (1u << 20)
#define CACHE_BUDGET_SHARE 16u

static unsigned or_default(unsigned value, unsigned otherwise)
{
    return value == 0 ? otherwise : value;
}

static unsigned lease_ask_ms(const struct cluster_options *opt)
{
    unsigned ms = or_default(opt->lease_ms, LEASE_MS) / CORE_ASKS_PER_LEASE;
    return ms < LEASE_ASK_MS ? ms : LEASE_ASK_MS;
}

unsigned options_election_ms(const struct cluster_options *opt)
{
    return or_default(opt->election_ms, ELECTION_MS);
}

const char *options_address(const struct cluster_options *opt)
{
    for (size_t i = 0; i < opt->bootstrap_n; i++) {
        if (opt->bootstrap[i].id == opt->id) {
            return opt->bootstrap[i].address;
        }
    }
    return opt->advertise != NULL ? opt->advertise : opt->listen;
}

static int refuse(char *error, const char *why)
{
    (void)snprintf(error, 256, "%s", why);
    return ERR_INVALID;
}

static int check_bootstrap(const struct cluster_options *opt, char *error)
{
    uint64_t seen = 0;
    for (size_t i = 0; i < opt->bootstrap_n; i++) {
        uint64_t id = opt->bootstrap[i].id;
        if (id == 0 || id > CLUSTER_NODES_MAX) {
            return refuse(error, "every member's id must be between 1 and 63");
        }
        if ((seen & CLUSTER_NODE_BIT(id)) != 0) {
            return refuse(error, "two members have the same id");
        }
        seen |= CLUSTER_NODE_BIT(id);
    }
    if (opt->bootstrap_n > 0 && (seen & CLUSTER_NODE_BIT(opt->id)) == 0) {
        return refuse(error,
                      "this node's id is not in the member list: add a "
                      "cluster_node line for it, or set cluster_join true");
    }
    return 0;
}

int options_check(const struct cluster_options *opt, char *error)
{
    if (opt->id == 0 || opt->id > CLUSTER_NODES_MAX) {
        return refuse(error, "the node id must be between 1 and 63");
    }
    unsigned election_ms = options_election_ms(opt);
    if (or_default(opt->heartbeat_ms, HEARTBEAT_MS) > election_ms / 2) {
        return refuse(error, "the heartbeat interval must be at most half of "
                             "the election timeout");
    }
    if (or_default(opt->lease_ms, LEASE_MS) <= election_ms) {
        return refuse(error, "the lease must be longer than the election "
                             "timeout");
    }
    if (opt->entry_bytes_max > CLUSTER_ENTRY_BYTES_MAX) {
        return refuse(error, "a command must not exceed 16 MiB");
    }
    return opt->listen == NULL ? 0 : check_bootstrap(opt, error);
}

static void fill_self(struct cluster_member *self,
                      const struct cluster_options *opt)
{
    *self = (struct cluster_member){.id = opt->id, .voter = true};
    (void)snprintf(self->address, sizeof self->address, "%s",
                   opt->advertise != NULL ? opt->advertise
                                          : CLUSTER_NO_ADDRESS);
}

static size_t cache_bytes_max(const struct cluster_options *opt)
{
    if (opt->cache_bytes_max != 0) {
        return opt->cache_bytes_max;
    }
    uint64_t share = budget_limit() / CACHE_BUDGET_SHARE;
    share = share > CACHE_BYTES_MIN ? share : CACHE_BYTES_MIN;
    return share < CACHE_BYTES_MAX ? (size_t)share : CACHE_BYTES_MAX;
}

struct core_options options_core(const struct cluster_options *opt,
                                 struct cluster_member *self)
{
    bool alone = opt->listen == NULL;
    if (alone) {
        fill_self(self, opt);
    }
    struct core_options core = {
        .id = opt->id,
        .election_ms = options_election_ms(opt),
        .heartbeat_ms = or_default(opt->heartbeat_ms, HEARTBEAT_MS),
        .lease_ms = or_default(opt->lease_ms, LEASE_MS),
        .lease_ask_ms = lease_ask_ms(opt),
        .proposal_bytes_max = PROPOSAL_BYTES_MAX,
        .proposal_count_max = PROPOSAL_COUNT_MAX,
        .entry_bytes_max = opt->entry_bytes_max != 0 ? opt->entry_bytes_max
                                                     : CLUSTER_ENTRY_BYTES_MAX,
        .cache_bytes_max = cache_bytes_max(opt),
        .first_dial_ms = LINK_YIELD_MS + LINK_YIELD_MS / 2,
        .level = opt->level,
        .serving_level = opt->serving_level,
        .replica = !alone && opt->replica,
        .bootstrap = alone ? self : opt->bootstrap,
        .bootstrap_n = alone ? 1 : opt->bootstrap_n,
        .events = opt->events,
        .events_ctx = opt->events_ctx,
    };
    if (!alone) {
        (void)snprintf(core.address, sizeof core.address, "%s",
                       options_address(opt));
    }
    return core;
}
