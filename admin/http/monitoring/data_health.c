#include "admin/http/monitoring/data_health.h"

#include "admin/http/core/node_names.h"
#include "admin/http/monitoring/alarms.h"

static const char *const causes[CLUSTER_DATA_FAULTS] = {
    [CLUSTER_DATA_DAMAGED] = "its stored data is damaged",
    [CLUSTER_DATA_UNREADABLE] = "its stored data is too damaged to load",
    [CLUSTER_DATA_STALE] = "its data directory is an old copy",
    [CLUSTER_DATA_DELETED] = "its data directory was deleted or replaced",
};

const char *data_health_obstacle(const struct cluster_status *s)
{
    if (s->lease) {
        return NULL;
    }
    if (s->halted) {
        return "another member has a different history";
    }
    return causes[s->data_faults[s->id]];
}

bool data_health_explains(const struct cluster_status *s, uint64_t node)
{
    return s->data_faults[node] != CLUSTER_DATA_INTACT ||
           (s->foreign & CLUSTER_NODE_BIT(node)) != 0;
}
