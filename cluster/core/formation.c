#include "cluster/core/formation.h"

#include <assert.h>

void formation_greeting_encode(const struct formation_greeting *g,
                               struct buf *out)
{
    buf_add_u32(out, g->list_hash);
    buf_add_u8(out, g->replica);
    buf_add_blob(out, bytes_str(g->join_address));
    buf_add_u8(out, (uint8_t)g->holdings.members);
    buf_add_u64(out, g->holdings.entries);
    buf_add_u64(out, g->holdings.state_bytes);
}

void formation_greeting_decode(struct formation_greeting *g, struct reader *in)
{
    *g = (struct formation_greeting){0};
    g->list_hash = reader_u32(in);
    g->replica = reader_u8(in) != 0;
    struct bytes address = reader_blob(in);
    if (address.len >= sizeof g->join_address) {
        in->failed = true;
    } else if (address.len > 0) {
        memcpy(g->join_address, address.p, address.len);
    }
    g->holdings.members = reader_u8(in);
    g->holdings.entries = reader_u64(in);
    g->holdings.state_bytes = reader_u64(in);
}

static uint32_t config_hash(const struct consensus_config *config)
{
    struct buf encoded = {0};
    consensus_config_encode(config, &encoded);
    uint32_t hash = consensus_origin(buf_bytes(&encoded));
    buf_close(&encoded);
    return hash;
}

void formation_init(struct formation *f, const struct consensus_config *list,
                    uint64_t self, bool replica, bool may_found)
{
    *f = (struct formation){.list = *list,
                            .list_hash = list->n > 0 ? config_hash(list) : 0,
                            .self = self,
                            .replicas = replica ? CLUSTER_NODE_BIT(self) : 0,
                            .may_found = may_found && list->n > 0};
}

void formation_heard(struct formation *f, uint64_t node,
                     const struct formation_peer *peer)
{
    assert(node >= 1 && node <= CLUSTER_NODES_MAX && node != f->self);
    f->peers[node] = *peer;
    f->peers[node].present = true;
    f->replicas &= ~CLUSTER_NODE_BIT(node);
    f->replicas |= peer->said.replica ? CLUSTER_NODE_BIT(node) : 0;
    f->cluster_seen = f->cluster_seen || peer->origin != 0;
    /* What this node promised in that cluster is lost with its disk. */
    f->may_found = f->may_found && !peer->knows_us;
}

void formation_link_down(struct formation *f, uint64_t node)
{
    f->peers[node] = (struct formation_peer){0};
}

uint64_t formation_missing(const struct formation *f)
{
    uint64_t missing = 0;
    for (size_t i = 0; i < f->list.n; i++) {
        uint64_t id = f->list.servers[i].id;
        if (id != f->self && f->peers[id].said.list_hash != f->list_hash) {
            missing |= CLUSTER_NODE_BIT(id);
        }
    }
    return missing;
}

static bool some_peer_is_of(const struct formation *f, uint32_t origin)
{
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if (f->peers[id].origin == origin) {
            return true;
        }
    }
    return false;
}

bool formation_founds(const struct formation *f, struct consensus_config *first,
                      uint32_t *origin)
{
    if (!f->may_found || (f->replicas & CLUSTER_NODE_BIT(f->self)) != 0) {
        return false;
    }
    first->n = 0;
    for (size_t i = 0; i < f->list.n; i++) {
        if ((f->replicas & CLUSTER_NODE_BIT(f->list.servers[i].id)) == 0) {
            first->servers[first->n++] = f->list.servers[i];
        }
    }
    *origin = config_hash(first);
    return f->cluster_seen ? some_peer_is_of(f, *origin)
                           : formation_missing(f) == 0;
}
