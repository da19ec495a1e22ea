#include "cluster/core/roster.h"

#include "base/error.h"
#include "cluster/common/levels.h"

#include <assert.h>

static struct roster_node *node_of(struct roster *r, uint64_t node)
{
    assert(node >= 1 && node <= CLUSTER_NODES_MAX);
    return &r->nodes[node];
}

bool roster_up(struct roster *r, uint64_t node, uint64_t incarnation,
               uint64_t *closed)
{
    struct roster_node *n = node_of(r, node);
    *closed = 0;
    if (incarnation <= n->incarnation) {
        return false;
    }
    if (n->live) {
        *closed = n->incarnation;
    }
    *n = (struct roster_node){.incarnation = incarnation, .live = true};
    r->live |= CLUSTER_NODE_BIT(node);
    return true;
}

bool roster_down(struct roster *r, uint64_t node, uint64_t incarnation)
{
    struct roster_node *n = node_of(r, node);
    if (!n->live || n->incarnation != incarnation) {
        return false;
    }
    n->live = false;
    r->live &= ~CLUSTER_NODE_BIT(node);
    return true;
}

bool roster_take(struct roster *r, uint64_t node, uint64_t incarnation,
                 uint64_t number)
{
    struct roster_node *n = node_of(r, node);
    if (!n->live || n->incarnation != incarnation ||
        number != n->last_number + 1) {
        return false;
    }
    n->last_number = number;
    return true;
}

bool roster_is_live(const struct roster *r, uint64_t node)
{
    return node <= CLUSTER_NODES_MAX && (r->live & CLUSTER_NODE_BIT(node)) != 0;
}

uint64_t roster_open(const struct roster *r, uint64_t node)
{
    return roster_is_live(r, node) ? r->nodes[node].incarnation : 0;
}

void roster_encode(const struct roster *r, struct buf *out)
{
    unsigned known = 0;
    for (uint64_t i = 1; i <= CLUSTER_NODES_MAX; i++) {
        known += r->nodes[i].incarnation != 0;
    }
    buf_add_u32(out, r->level);
    if (r->level >= LEASE_LIMIT_LEVEL) {
        buf_add_u32(out, r->lease_max_ms);
    }
    buf_add_u8(out, (uint8_t)known);
    for (uint64_t i = 1; i <= CLUSTER_NODES_MAX; i++) {
        const struct roster_node *n = &r->nodes[i];
        if (n->incarnation == 0) {
            continue;
        }
        buf_add_u8(out, (uint8_t)i);
        buf_add_u8(out, n->live);
        buf_add_u64(out, n->incarnation);
        buf_add_u64(out, n->last_number);
    }
}

int roster_decode(struct roster *r, struct reader *in)
{
    *r = (struct roster){.level = reader_u32(in)};
    r->lease_max_ms = r->level >= LEASE_LIMIT_LEVEL ? reader_u32(in) : 0;
    unsigned known = reader_u8(in);
    for (unsigned i = 0; i < known; i++) {
        uint64_t id = reader_u8(in);
        struct roster_node n = {0};
        n.live = reader_u8(in) != 0;
        n.incarnation = reader_u64(in);
        n.last_number = reader_u64(in);
        if (in->failed || id < 1 || id > CLUSTER_NODES_MAX ||
            n.incarnation == 0 || r->nodes[id].incarnation != 0) {
            return ERR_CORRUPT;
        }
        r->nodes[id] = n;
        r->live |= n.live ? CLUSTER_NODE_BIT(id) : 0;
    }
    return in->failed ? ERR_CORRUPT : 0;
}
