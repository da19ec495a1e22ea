#include "broker/replica/node_name.h"

#include "base/mem.h"
#include "broker/replica/internal.h"
#include "broker/state/model/presence_sinks.h"

void replica_node_name_step(struct replica *r)
{
    if (r->incarnation == 0 || r->incarnation == r->named_incarnation ||
        r->node_name == NULL || !presence_is_wanted(r->machine)) {
        return;
    }
    r->named_incarnation = r->incarnation;
    char *setting = mem_printf(PRESENCE_NODE_SETTING "%u", (unsigned)r->self);
    if (!bytes_equal_str(machine_setting(r->machine, bytes_str(setting)),
                         r->node_name)) {
        replica_propose_setting(r, setting, r->node_name);
    }
    mem_free(setting);
}
