#include "plugins/host/private.h"

bool host_realm_is_bridge(const struct host *h, unsigned realm)
{
    return realm < h->realm_count && h->realms[realm].count > 0 &&
           h->realms[realm].v[0].load.poll_bridges != NULL;
}

bool host_has_bridges(const struct host *h)
{
    for (unsigned realm = 0; realm < h->realm_count; realm++) {
        if (host_realm_is_bridge(h, realm)) {
            return true;
        }
    }
    return false;
}

bool host_poll_bridges(struct host *h, const struct bridge_node *node)
{
    bool ready = true;
    for (unsigned realm = 0; realm < h->realm_count; realm++) {
        if (host_realm_is_bridge(h, realm) && !atomic_load(&h->stopping)) {
            const struct instance *i = &h->realms[realm].v[0];
            ready = i->load.poll_bridges(i->state, node) && ready;
        }
    }
    return ready;
}
