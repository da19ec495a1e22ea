#include "cluster/core/distance.h"

#include <assert.h>

void distance_note(struct distance *d, uint64_t node, uint64_t sent_ms,
                   uint64_t now_ms)
{
    assert(node >= 1 && node <= CLUSTER_NODES_MAX);
    if (sent_ms > now_ms || now_ms - sent_ms >= DISTANCE_UNKNOWN) {
        return;
    }
    struct distance_peer *p = &d->peers[node];
    p->samples[p->count++ % DISTANCE_SAMPLES] = (uint32_t)(now_ms - sent_ms);
    p->sampled_ms = now_ms;
}

uint32_t distance_to(const struct distance *d, uint64_t node)
{
    assert(node >= 1 && node <= CLUSTER_NODES_MAX);
    const struct distance_peer *p = &d->peers[node];
    uint32_t best = p->samples[0];
    for (size_t i = 1; i < DISTANCE_SAMPLES && i < p->count; i++) {
        best = p->samples[i] < best ? p->samples[i] : best;
    }
    return best;
}

uint32_t distance_to_majority(const struct distance *d, uint64_t voters,
                              uint64_t self, uint64_t now_ms)
{
    uint32_t sorted[CLUSTER_NODES_MAX];
    size_t n = 0;
    CLUSTER_FOREACH_NODE (id, voters) {
        const struct distance_peer *p = &d->peers[id];
        bool fresh =
            p->count > 0 && now_ms - p->sampled_ms <= DISTANCE_FRESH_MS;
        if (id != self && !fresh) {
            continue;
        }
        uint32_t ms = id == self ? 0 : distance_to(d, id);
        size_t at = n++;
        for (; at > 0 && sorted[at - 1] > ms; at--) {
            sorted[at] = sorted[at - 1];
        }
        sorted[at] = ms;
    }
    size_t last = (size_t)__builtin_popcountll(voters) / 2;
    return last < n ? sorted[last] : DISTANCE_UNKNOWN;
}

bool distance_is_far(uint32_t own_ms, uint32_t other_ms)
{
    return own_ms != DISTANCE_UNKNOWN && own_ms > DISTANCE_FAR_MS &&
           own_ms > (uint64_t)DISTANCE_FACTOR * other_ms;
}
