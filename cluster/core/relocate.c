/* Members that return with their data at new addresses.
 *
 * A cluster_node line that differs from the stored address may just be out of
 * date. So the lines count only after some node has reached a member through
 * one of them, and only where the member and the leader have the same line. */
#include "base/log.h"
#include "cluster/core/internal.h"

void core_relocate(struct core *c)
{
    if (!c->relocating) {
        c->relocating = true;
        core_meet_again(c);
    }
}

static const char *agreed_address(const struct core *c, uint64_t node)
{
    const struct consensus_config *list = &c->formation.list;
    const char *claimed =
        node == c->opt.id ? c->opt.address : c->identity.peers[node].moved_to;
    for (size_t i = 0; i < list->n; i++) {
        if (list->servers[i].id == node && !core_is_foreign(c, node) &&
            strcmp(list->servers[i].address, claimed) == 0) {
            return claimed;
        }
    }
    return NULL;
}

static bool has_duplicate(const struct consensus_config *config)
{
    for (size_t i = 0; i < config->n; i++) {
        for (size_t k = 0; k < i; k++) {
            if (strcmp(config->servers[i].address,
                       config->servers[k].address) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* All in one change, because members may have swapped their addresses. */
uint64_t core_relocate_members(struct core *c)
{
    if (!c->relocating) {
        return 0;
    }
    struct consensus_config config;
    uint64_t moved = 0;
    consensus_configuration(c->raft, &config);
    for (size_t i = 0; i < config.n; i++) {
        struct consensus_server *s = &config.servers[i];
        const char *address = agreed_address(c, s->id);
        if (address != NULL && strcmp(address, s->address) != 0) {
            memcpy(s->address, address, sizeof s->address);
            moved |= CLUSTER_NODE_BIT(s->id);
        }
    }
    if (moved == 0 || has_duplicate(&config) ||
        consensus_change(c->raft, &config) != 0) {
        return moved;
    }
    CLUSTER_FOREACH_NODE (id, moved) {
        log_notice("cluster", "moving node %llu to address=%s",
                   (unsigned long long)id, agreed_address(c, id));
    }
    return 0;
}
