#include "broker/replica/bound_rules.h"

#include "base/saturating.h"
#include "broker/state/ground/ended/ended.h"
#include "broker/state/model/backlog.h"
#include "cluster/space.h"

#include <assert.h>

#define MIB (UINT64_C(1) << 20)

/* The heads get this share of the memory. They are stored too, so a small disk
 * limits them to a part of its bound. As dead letters they can take as much
 * again, which must fit into the reserve. */
#define HEADS_MEMORY_PERCENT 25U
#define HEADS_DISK_DIVISOR   8U
#define HEADS_DISK_MIN       (8 * MIB)
/* The same for the ended names, which take less than half as much on disk. */
#define NAMES_MEMORY_DIVISOR 10U
#define NAMES_DISK_DIVISOR   2U
/* A ZFS dataset changes its size all the time. */
#define CEILING_NOISE_DIVISOR 32U

/* Small changes are left out: a disk's size may vary from look to look. */
static uint64_t rounded(uint64_t bytes)
{
    return bytes < MIB ? bytes : bytes / MIB * MIB;
}

/* ---- the disk */

static bool all_have_reported(const struct bound_facts *f)
{
    if (f->has_standby) {
        return false;
    }
    CLUSTER_FOREACH_NODE (id, f->voters) {
        if (f->storage[id] == 0) {
            return false;
        }
    }
    return true;
}

static uint64_t next_ceiling(uint64_t old, const struct bound_facts *f)
{
    uint64_t now = rounded(space_backlog_bound(f->least_storage, 0));
    uint64_t change = now > old ? now - old : old - now;
    return all_have_reported(f) && change > old / CEILING_NOISE_DIVISOR ? now
                                                                        : old;
}

/* A rise cannot be taken back. So it goes only as far as the reports prove, and
 * does not pass a small voter that is merely the last to start. */
static uint64_t proven_disk(const struct bounds *old,
                            const struct bound_facts *f)
{
    uint64_t disk = rounded(space_backlog_bound(f->least_storage, f->usable));
    return all_have_reported(f) || old->ceiling == 0
               ? disk
               : min_u64(disk, old->ceiling);
}

static uint64_t fit_disk(uint64_t disk, uint64_t newcomers,
                         const struct bound_facts *f)
{
    CLUSTER_FOREACH_NODE (id, newcomers) {
        uint64_t fits = rounded(space_backlog_bound(f->storage[id], 0));
        if (fits < disk && f->stored < fits / BOUND_STORED_FACTOR &&
            !f->deletes(f->ctx, fits)) {
            disk = fits;
        }
    }
    return disk;
}

/* ---- the memory */

static uint64_t heads_bound(const struct bound_facts *f, uint64_t disk)
{
    uint64_t by_memory = f->least_memory / 100 * HEADS_MEMORY_PERCENT;
    uint64_t by_disk =
        max_u64(disk / HEADS_DISK_DIVISOR,
                min_u64(HEADS_DISK_MIN, space_reserve(f->least_storage) / 2));
    return rounded(
        min_u64(min_u64(by_memory, by_disk), BACKLOG_MEMORY_DEFAULT));
}

static uint64_t names_bound(uint64_t memory, uint64_t disk)
{
    return rounded(
        min_u64(memory / NAMES_MEMORY_DIVISOR, disk / NAMES_DISK_DIVISOR));
}

/* A majority of the voters has at most this much. A voter that is down may
 * return with any amount. */
static uint64_t majority_memory(const struct bound_facts *f)
{
    uint64_t possible[CLUSTER_NODES_MAX + 1];
    CLUSTER_FOREACH_NODE (id, f->voters) {
        bool is_known = (f->current & CLUSTER_NODE_BIT(id)) != 0;
        possible[id] =
            is_known && f->memory[id] != 0 ? f->memory[id] : UINT64_MAX;
    }
    return cluster_most_of(possible, f->voters,
                           (__builtin_popcountll(f->voters) + 1) / 2);
}

static uint64_t next_names(const struct bounds *old, uint64_t disk,
                           const struct bound_facts *f)
{
    uint64_t least = names_bound(f->least_memory, disk);
    bool is_founding = old->ceiling == 0 && old->fitted != 0 &&
                       (f->voters & ~old->fitted) != 0;
    if (old->names == 0 ||
        (is_founding && f->stored < least / BOUND_STORED_FACTOR)) {
        return least;
    }
    bool may_rise = all_have_reported(f) || disk > old->disk;
    return min_u64(may_rise ? max_u64(old->names, least) : old->names,
                   names_bound(majority_memory(f), disk));
}

/* It is at least 1, and at most twice what the memory can index. */
static uint64_t names_disk_bound(uint64_t names_memory, uint64_t disk)
{
    uint64_t indexed = names_memory / ENDED_NAME_MEMORY_BYTES;
    uint64_t bytes =
        min_u64(disk / NAMES_DISK_DIVISOR, 2 * indexed * ENDED_NAME_DISK_BYTES);
    return max_u64(bytes / MIB * MIB, 1);
}

struct bounds bounds_next(const struct bounds *old, const struct bound_facts *f)
{
    assert(f->least_storage != 0 && (f->current & ~f->voters) == 0);
    /* The bound of an earlier version stays as it is. */
    uint64_t fitted = old->fitted == 0 && old->disk != 0
                          ? f->voters
                          : old->fitted & ~f->departed;
    uint64_t newcomers = f->current & ~fitted;
    uint64_t disk =
        max_u64(fit_disk(old->disk, newcomers, f), proven_disk(old, f));
    if (disk > old->disk) {
        fitted &= f->voters; /* the others have not seen this bound */
    }
    uint64_t names = next_names(old, disk, f);
    return (struct bounds){.disk = disk,
                           .heads = heads_bound(f, disk),
                           .names = names,
                           .names_disk = names_disk_bound(names, disk),
                           .keys = names_bound(f->least_memory, disk),
                           .ceiling = next_ceiling(old->ceiling, f),
                           .fitted = fitted | newcomers};
}
