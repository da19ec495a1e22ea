#include "cluster/core/resources.h"

enum {
    FLAG_BEHIND = 1,
    FLAG_DISK_LOW = 2,
    FLAG_MEMORY_LOW = 4,
    FLAG_BUSY = 8,
    FLAG_MEMORY_HIGH = 16,
    FLAG_MEMORY_FULL = 32,
    /* Version 0.9.0 sets 64. */
};

void resource_report_encode(const struct resource_report *r, struct buf *out)
{
    buf_add_u64(out, r->storage_capacity);
    buf_add_u64(out, r->memory_capacity);
    buf_add_u8(out, (uint8_t)((r->behind ? FLAG_BEHIND : 0) |
                              (r->busy ? FLAG_BUSY : 0) |
                              (r->memory_high ? FLAG_MEMORY_HIGH : 0) |
                              (r->memory_full ? FLAG_MEMORY_FULL : 0) |
                              (r->disk_low ? FLAG_DISK_LOW : 0) |
                              (r->memory_low ? FLAG_MEMORY_LOW : 0)));
}

void resource_report_decode(struct resource_report *r, struct reader *in)
{
    *r = (struct resource_report){0};
    r->storage_capacity = reader_u64(in);
    r->memory_capacity = reader_u64(in);
    uint8_t flags = reader_u8(in);
    r->busy = (flags & FLAG_BUSY) != 0;
    r->memory_high = (flags & FLAG_MEMORY_HIGH) != 0;
    r->memory_full = (flags & FLAG_MEMORY_FULL) != 0;
    r->behind = (flags & FLAG_BEHIND) != 0;
    r->disk_low = (flags & FLAG_DISK_LOW) != 0;
    r->memory_low = (flags & FLAG_MEMORY_LOW) != 0;
}

void resource_summary_encode(const struct resource_summary *s, struct buf *out)
{
    buf_add_u64(out, s->storage_capacity);
    buf_add_u64(out, s->memory_capacity);
    buf_add_u64(out, s->behind);
    buf_add_u64(out, s->disk_low);
    buf_add_u64(out, s->memory_low);
}

void resource_summary_decode(struct resource_summary *s, struct reader *in)
{
    *s = (struct resource_summary){0};
    s->storage_capacity = reader_u64(in);
    s->memory_capacity = reader_u64(in);
    s->behind = reader_u64(in);
    s->disk_low = reader_u64(in);
    s->memory_low = reader_u64(in);
}

/* The smaller of two capacities, of which 0 is unknown. */
static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a == 0 || (b != 0 && b < a) ? b : a;
}

/* The most that enough live voters have to be a majority, or that all have. */
static uint64_t majority_budget(const struct resource_report *reports,
                                uint64_t voters, uint64_t live)
{
    int present = __builtin_popcountll(voters & live);
    int needed = __builtin_popcountll(voters) / 2 + 1;
    uint64_t budgets[CLUSTER_NODES_MAX + 1];
    CLUSTER_FOREACH_NODE (id, voters & live) {
        uint64_t budget = reports[id].disk_budget;
        budgets[id] = budget != 0 ? budget : UINT64_MAX;
    }
    uint64_t most = cluster_most_of(budgets, voters & live,
                                    needed < present ? needed : present);
    return most != UINT64_MAX ? most : 0;
}

void resource_summarize(struct resource_summary *s,
                        const struct resource_report *reports, uint64_t voters,
                        uint64_t live, uint64_t omissible)
{
    struct resource_summary now = {0};
    bool complete = true;
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        const struct resource_report *r = &reports[id];
        uint64_t bit = CLUSTER_NODE_BIT(id);
        if ((voters & bit) != 0) {
            complete = complete && r->storage_capacity != 0;
            now.storage_capacity =
                smaller(now.storage_capacity, r->storage_capacity);
            now.memory_capacity =
                smaller(now.memory_capacity, r->memory_capacity);
        }
        if ((live & bit) != 0) {
            now.busy |= r->busy ? bit : 0;
            now.behind |= r->behind ? bit : 0;
            now.disk_low |= r->disk_low ? bit : 0;
            now.memory_low |= r->memory_low ? bit : 0;
        }
    }
    if (!complete) {
        now.storage_capacity =
            smaller(now.storage_capacity, s->storage_capacity);
        now.memory_capacity = smaller(now.memory_capacity, s->memory_capacity);
    }
    uint64_t stuck = now.behind & now.disk_low;
    int healthy = __builtin_popcountll(voters & live & ~now.disk_low);
    if (healthy > __builtin_popcountll(voters) / 2) {
        stuck &= ~omissible;
        now.disk_low = stuck;
    }
    now.behind &= ~stuck;
    now.disk_budget = majority_budget(reports, voters, live);
    *s = now;
}
