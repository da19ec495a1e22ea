/* The functions of replica.h that only read. */
#include "base/clock.h"
#include "base/saturating.h"
#include "broker/replica/internal.h"

const _Atomic uint64_t *replica_lease(const struct replica *r)
{
    return cluster_lease(r->cluster);
}

const _Atomic int64_t *replica_time_offset(const struct replica *r)
{
    return cluster_time_offset(r->cluster);
}

const _Atomic uint64_t *replica_retained(const struct replica *r)
{
    return &r->retained;
}

struct machine *replica_machine(struct replica *r)
{
    return r->machine;
}

struct cluster *replica_cluster(struct replica *r)
{
    return r->cluster;
}

void replica_status(const struct replica *r, struct cluster_status *out)
{
    cluster_status(r->cluster, out);
    out->waited_ms = (uint32_t)min_u64(
        max_u64(out->waited_ms, replica_paused_wait_ms(r)), UINT32_MAX);
}

uint64_t replica_now_ms(const struct replica *r)
{
    int64_t offset = atomic_load_explicit(cluster_time_offset(r->cluster),
                                          memory_order_relaxed);
    return (uint64_t)((int64_t)clock_boot_ms() + offset);
}
