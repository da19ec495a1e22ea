#include "cluster/connected.h"

#include "cluster/internal.h"

bool cluster_is_connected(const struct cluster *c,
                          const struct cluster_status *status)
{
    for (size_t i = 0; i < status->member_count; i++) {
        const struct cluster_member *m = &status->members[i];
        if (m->id != status->id && m->live &&
            (!m->linked || (c->meshed & CLUSTER_NODE_BIT(m->id)) == 0)) {
            return false;
        }
    }
    return true;
}
