#include "cluster/core/store_report.h"

enum {
    FLAG_SNAPSHOT_NO_SPACE = 1,
    FLAG_SNAPSHOT_PAUSED = 2,
    FLAG_SNAPSHOT_READY = 4,
};

void store_report_encode(const struct store_report *r, struct buf *out)
{
    buf_add_u64(out, r->usable);
    buf_add_u16(out, r->page_percent);
    buf_add_u8(out,
               (uint8_t)((r->snapshot_no_space ? FLAG_SNAPSHOT_NO_SPACE : 0) |
                         (r->snapshot_paused ? FLAG_SNAPSHOT_PAUSED : 0) |
                         (r->snapshot_ready ? FLAG_SNAPSHOT_READY : 0)));
}

void store_report_decode(struct store_report *r, struct reader *in)
{
    *r = (struct store_report){0};
    r->usable = reader_u64(in);
    r->page_percent = reader_u16(in);
    uint8_t flags = reader_u8(in);
    r->snapshot_no_space = (flags & FLAG_SNAPSHOT_NO_SPACE) != 0;
    r->snapshot_paused = (flags & FLAG_SNAPSHOT_PAUSED) != 0;
    r->snapshot_ready = (flags & FLAG_SNAPSHOT_READY) != 0;
}

void store_summary_encode(const struct cluster_stores *s, struct buf *out)
{
    buf_add_u64(out, s->snapshot_no_space);
}

void store_summary_decode(struct cluster_stores *s, struct reader *in)
{
    *s = (struct cluster_stores){.snapshot_no_space = reader_u64(in)};
}

struct cluster_stores
store_summarize(const struct store_report reports[CLUSTER_NODES_MAX + 1],
                uint64_t voters, uint64_t current)
{
    int count = __builtin_popcountll(voters);
    struct cluster_stores s = {.voters = voters};
    uint64_t usable[CLUSTER_NODES_MAX + 1] = {0}; /* without a current report */
    CLUSTER_FOREACH_NODE (id, voters & current) {
        usable[id] = reports[id].usable;
        s.reporting |= usable[id] != 0 ? CLUSTER_NODE_BIT(id) : 0;
    }
    s.usable_min = cluster_most_of(usable, voters, count / 2 + 1);
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        const struct store_report *r = &reports[id];
        uint64_t bit = CLUSTER_NODE_BIT(id);
        s.snapshot_no_space |= r->snapshot_no_space ? bit : 0;
        s.snapshot_paused |= r->snapshot_paused ? bit : 0;
        if ((voters & bit) != 0 && r->page_percent > s.page_percent) {
            s.page_percent = r->page_percent;
        }
    }
    return s;
}
