#include "broker/replica/repair.h"

#include "base/error.h"
#include "broker/state/machine/checkpoint.h"
#include "cluster/offline/rejoin.h"

static bool rejoin_if_damaged(const struct replica_options *opt)
{
    const struct cluster_options *c = &opt->cluster;
    const struct offline_options offline = {
        .data_dir = opt->data_dir,
        .id = c->id,
        .map_bytes = c->map_bytes,
        .state_format = CHECKPOINT_FORMAT,
        .state_format_max = CHECKPOINT_FORMAT_MAX,
    };
    return c->listen != NULL &&
           offline_rejoin_if_damaged(&offline, c->bootstrap, c->bootstrap_n);
}

int replica_open_or_rejoin(struct replica **out,
                           const struct replica_options *opt, char *error)
{
    (void)rejoin_if_damaged(opt); /* an earlier run may have found damage */
    int rc = replica_open(out, opt, error);
    if (rc == ERR_CORRUPT && rejoin_if_damaged(opt)) {
        rc = replica_open(out, opt, error);
    }
    return rc;
}
