#include "cluster/common/types.h"

#include <assert.h>

static const struct {
    const char *name, *text;
} causes[CLUSTER_CAUSES] = {
    [CLUSTER_CAUSE_NONE] = {"ok", "it was strained"},
    [CLUSTER_CAUSE_DISK_SLOW] = {"disk_slow", "its disk is slow or hangs"},
    [CLUSTER_CAUSE_DISK_FULL] = {"disk_full", "its disk is full"},
    [CLUSTER_CAUSE_MEMORY] = {"memory", "it is near its memory_limit"},
    [CLUSTER_CAUSE_LATE] = {"late",
                            "it applies the log later than the other nodes"},
    [CLUSTER_CAUSE_DISTANT] = {"distant",
                               "its links to the other voters are slow"},
    [CLUSTER_CAUSE_LINK] = {"link_down", "it cannot reach another live node"},
};

const char *cluster_cause_name(enum cluster_cause cause)
{
    assert(cause < CLUSTER_CAUSES);
    return causes[cause].name;
}

const char *cluster_cause_text(enum cluster_cause cause)
{
    assert(cause < CLUSTER_CAUSES);
    return causes[cause].text;
}

const char *cluster_data_fault_name(enum cluster_data_fault fault)
{
    static const char *const names[CLUSTER_DATA_FAULTS] = {
        [CLUSTER_DATA_INTACT] = "ok",
        [CLUSTER_DATA_DAMAGED] = "damaged",
        [CLUSTER_DATA_UNREADABLE] = "unreadable",
        [CLUSTER_DATA_STALE] = "stale",
        [CLUSTER_DATA_DELETED] = "deleted",
    };
    assert(fault < CLUSTER_DATA_FAULTS);
    return names[fault];
}
