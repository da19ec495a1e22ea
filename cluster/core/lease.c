#include "cluster/core/lease.h"

#include "base/error.h"

#include <assert.h>
#include <stdlib.h>

/* An ask may lie this many D back to count as lately. */
enum { LATELY = 2 };

/* No clock says more: times are reckoned with as signed microseconds. */
#define CLOCK_MAX_MS (UINT64_C(1) << 50)

static uint64_t take_time(struct reader *in)
{
    uint64_t ms = reader_u64(in);
    in->failed = in->failed || ms > CLOCK_MAX_MS;
    return ms;
}

void lease_ask_encode(const struct lease_ask *a, struct buf *out)
{
    buf_add_u64(out, a->boot);
    buf_add_u64(out, a->term);
    buf_add_u64(out, a->heard);
    buf_add_u64(out, a->incarnation);
    buf_add_u64(out, a->wanted);
    buf_add_u64(out, a->sent);
    buf_add_u64(out, a->unlinked);
    buf_add_u64(out, a->wall);
    buf_add_u64(out, a->time);
    buf_add_u32(out, a->level);
    buf_add_u64(out, a->parted);
    resource_report_encode(&a->resources, out);
    buf_add_u8(out, a->wish);
    store_report_encode(&a->store, out);
    health_report_encode(&a->health, out);
    buf_add_u64(out, a->resources.disk_budget);
    buf_add_u64(out, a->resources.snapshot_room);
}

int lease_ask_decode(struct lease_ask *a, struct reader *in)
{
    a->boot = reader_u64(in);
    a->term = reader_u64(in);
    a->heard = reader_u64(in);
    a->incarnation = reader_u64(in);
    a->wanted = reader_u64(in);
    a->sent = reader_u64(in);
    a->unlinked = reader_u64(in);
    a->wall = take_time(in);
    a->time = take_time(in);
    a->level = reader_u32(in);
    a->parted = reader_u64(in);
    resource_report_decode(&a->resources, in);
    a->wish = reader_u8(in);
    store_report_decode(&a->store, in);
    health_report_decode(&a->health, in);
    if (reader_left(in) > 0) {
        a->resources.disk_budget = reader_u64(in);
        a->resources.snapshot_room = reader_u64(in);
    }
    return in->failed ? ERR_CORRUPT : 0;
}

void lease_answer_encode(const struct lease_answer *a, struct buf *out)
{
    buf_add_u64(out, a->boot);
    buf_add_u64(out, a->term);
    buf_add_u64(out, a->clock);
    buf_add_u64(out, a->incarnation);
    buf_add_u64(out, a->grant);
    buf_add_u64(out, a->next);
    buf_add_u64(out, a->sent);
    buf_add_u64(out, a->commit);
    buf_add_u64(out, a->time);
    buf_add_u64(out, a->config_index);
    buf_add_u8(out, a->member);
    resource_summary_encode(&a->resources, out);
    store_summary_encode(&a->stores, out);
    health_verdict_encode(&a->health, out);
    buf_add_u64(out, a->resources.disk_budget);
}

int lease_answer_decode(struct lease_answer *a, struct reader *in)
{
    a->boot = reader_u64(in);
    a->term = reader_u64(in);
    a->clock = reader_u64(in);
    a->incarnation = reader_u64(in);
    a->grant = reader_u64(in);
    a->next = reader_u64(in);
    a->sent = reader_u64(in);
    a->commit = reader_u64(in);
    a->time = take_time(in);
    a->config_index = reader_u64(in);
    a->member = reader_u8(in) != 0;
    resource_summary_decode(&a->resources, in);
    store_summary_decode(&a->stores, in);
    health_verdict_decode(&a->health, in);
    a->resources.disk_budget = reader_left(in) > 0 ? reader_u64(in) : 0;
    return in->failed ? ERR_CORRUPT : 0;
}

/* ---- at the node */

void lease_granted(struct lease *l, const struct lease_answer *a, uint64_t now)
{
    if (a->grant == 0 || a->boot == 0 || a->boot > now) {
        return;
    }
    uint64_t until = a->boot + a->grant;
    if (until > l->until) {
        l->until = until;
    }
}

void lease_drop(struct lease *l)
{
    l->until = 0;
}

/* ---- at the leader */

void lessor_init(struct lessor *s, uint64_t lease_ms, uint64_t now)
{
    *s = (struct lessor){.since = now, .seen = now};
    lessor_limit(s, lease_ms, 0);
}

void lessor_limit(struct lessor *s, uint64_t lease_ms, uint64_t limit_ms)
{
    s->d_max = limit_ms != 0 ? limit_ms : lease_ms;
    s->d = lease_ms < s->d_max ? lease_ms : s->d_max;
}

void lessor_awake(struct lessor *s, uint64_t now)
{
    if (now - s->seen > s->d / 4) {
        s->since = now;
    }
    s->seen = now;
}

/* A link counts as missing after D. A report about an incarnation that is
 * younger than that is about the previous one. */
static uint64_t recently_renewed(const struct lessor *s, uint64_t now)
{
    uint64_t nodes = 0;
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        uint64_t renewed = s->nodes[id].renewed;
        if (renewed != 0 && now - renewed < s->d) {
            nodes |= CLUSTER_NODE_BIT(id);
        }
    }
    return nodes;
}

void lessor_asked(struct lessor *s, uint64_t node, const struct lease_ask *a,
                  uint64_t term, uint64_t now)
{
    assert(node >= 1 && node <= CLUSTER_NODES_MAX);
    struct lessee *n = &s->nodes[node];
    if (a->term == term && a->heard <= now && a->heard > n->heard) {
        n->heard = a->heard;
    }
    int64_t wall = (int64_t)(a->wall - now);
    int64_t behind = n->wall_offset - wall;
    /* The quickest of the last asks says it best; one that differs by more has
     * another clock. */
    bool slower = n->asked != 0 && behind > 1 && behind <= TIME_LINK_MS;
    n->wall_offset = slower ? n->wall_offset - 1 : wall;
    n->asked = now;
    n->unlinked = a->unlinked & ~recently_renewed(s, now);
    n->level = a->level;
    n->time_known = a->time != 0;
    n->time_offset = (int64_t)(a->time - now);
    if (a->term == term && a->parted < now) {
        n->parted = now - a->parted;
    }
}

static int compare_down(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a;
    uint64_t y = *(const uint64_t *)b;
    return (x < y) - (x > y);
}

uint64_t lessor_horizon(const struct lessor *s, uint64_t voters, uint64_t self,
                        uint64_t now)
{
    uint64_t heard[CLUSTER_NODES_MAX + 1];
    size_t n = 0;
    CLUSTER_FOREACH_NODE (id, voters) {
        heard[n++] = id == self ? now : s->nodes[id].heard;
    }
    if (n == 0) {
        return 0;
    }
    qsort(heard, n, sizeof(heard[0]), compare_down);
    uint64_t start = heard[n / 2]; /* the majority-th */
    return start == 0 ? 0 : start + s->d;
}

uint64_t lessor_grant(struct lessor *s, uint64_t node, uint64_t horizon,
                      uint64_t now)
{
    struct lessee *n = &s->nodes[node];
    if (n->condemned || horizon <= now) {
        return 0;
    }
    n->granted = now;
    uint64_t grant = horizon - now;
    return grant < s->d ? grant : s->d;
}

bool lessor_expired(const struct lessor *s, uint64_t node, uint64_t now)
{
    uint64_t from = s->nodes[node].granted;
    from = from > s->since ? from : s->since;
    return s->nodes[node].returned || now > from + s->d_max + s->d_max / 100;
}

/* Every majority that let an earlier leader grant something has a node in
 * common with every majority that left it; so the latest parting of any such
 * bounds all grants, and the majority that parted first bounds them best. */
bool lessor_succeeded(const struct lessor *s, uint64_t voters, uint64_t now)
{
    uint64_t parted[CLUSTER_NODES_MAX + 1];
    size_t majority = (size_t)__builtin_popcountll(voters) / 2 + 1;
    size_t n = 0;
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        bool said = s->nodes[id].parted != 0;
        if (said && (voters & CLUSTER_NODE_BIT(id)) != 0) {
            parted[n++] = s->nodes[id].parted;
        }
    }
    if (n < majority) {
        return false;
    }
    qsort(parted, n, sizeof(parted[0]), compare_down);
    return now > parted[n - majority] + s->d_max + s->d_max / 50;
}

void lessor_condemn(struct lessor *s, uint64_t node)
{
    s->nodes[node].condemned = true;
}

void lessor_returned(struct lessor *s, uint64_t node)
{
    lessor_condemn(s, node);
    s->nodes[node].returned = true;
}

void lessor_renewed(struct lessor *s, uint64_t node, uint64_t now)
{
    s->nodes[node].condemned = false;
    s->nodes[node].returned = false;
    s->nodes[node].granted = now;
    s->nodes[node].renewed = now;
    s->nodes[node].unlinked = 0;
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        s->nodes[id].unlinked &= ~CLUSTER_NODE_BIT(node);
    }
}

/* Live nodes that cannot meet this one, whoever of the two noticed. */
static int missing_links(const struct lessor *s, uint64_t node, uint64_t live)
{
    uint64_t missing = s->nodes[node].unlinked & live;
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        bool tells = (s->nodes[id].unlinked & CLUSTER_NODE_BIT(node)) != 0;
        missing |= tells ? CLUSTER_NODE_BIT(id) & live : 0;
    }
    return __builtin_popcountll(missing);
}

static uint64_t outcast_of(const struct lessor *s, uint64_t a, uint64_t b,
                           uint64_t live)
{
    bool replica_a = (s->replicas & CLUSTER_NODE_BIT(a)) != 0;
    bool replica_b = (s->replicas & CLUSTER_NODE_BIT(b)) != 0;
    if (replica_a != replica_b) {
        return replica_a ? a : b;
    }
    int missing_a = missing_links(s, a, live);
    int missing_b = missing_links(s, b, live);
    if (missing_a != missing_b) {
        return missing_a > missing_b ? a : b;
    }
    /* A node that lags refuses the links of one that has just returned. */
    bool impaired_a = (s->impaired & CLUSTER_NODE_BIT(a)) != 0;
    bool impaired_b = (s->impaired & CLUSTER_NODE_BIT(b)) != 0;
    if (impaired_a != impaired_b) {
        return impaired_a ? a : b;
    }
    return a > b ? a : b;
}

static bool asked_lately(const struct lessor *s, uint64_t node, uint64_t now)
{
    const struct lessee *n = &s->nodes[node];
    return n->asked != 0 && now - n->asked <= s->d / 2;
}

uint64_t lessor_outcast(const struct lessor *s, uint64_t live, uint64_t self,
                        uint64_t now)
{
    uint64_t here = CLUSTER_NODE_BIT(self);
    uint64_t judged = live & ~here;
    for (uint64_t a = 1; a <= CLUSTER_NODES_MAX; a++) {
        /* Who is silent is probably dead, and will be declared so: nobody has
         * to go because it cannot be reached. */
        if (s->nodes[a].condemned || !asked_lately(s, a, now)) {
            judged &= ~CLUSTER_NODE_BIT(a);
        }
    }
    for (uint64_t a = 1; a <= CLUSTER_NODES_MAX; a++) {
        const struct lessee *n = &s->nodes[a];
        uint64_t broken = n->unlinked & judged & ~CLUSTER_NODE_BIT(a);
        bool counts = (judged & CLUSTER_NODE_BIT(a)) != 0;
        bool apart = ((n->unlinked & here) |
                      (s->nodes[self].unlinked & CLUSTER_NODE_BIT(a))) != 0;
        if (counts && apart) {
            return a;
        }
        if (counts && broken != 0) {
            uint64_t b = (uint64_t)__builtin_ctzll(broken);
            return outcast_of(s, a, b, live);
        }
    }
    return 0;
}

bool lessor_walls(const struct lessor *s, uint64_t voters, uint64_t self,
                  int64_t own_offset, uint64_t now, struct time_samples *out)
{
    size_t all = 0;
    out->n = 0;
    out->own_ms = own_offset;
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if ((voters & CLUSTER_NODE_BIT(id)) == 0) {
            continue;
        }
        all++;
        const struct lessee *n = &s->nodes[id];
        bool lately = n->asked != 0 && now - n->asked <= LATELY * s->d;
        if (id == self) {
            out->wall_offset_ms[out->n++] = own_offset;
        } else if (lately) {
            out->wall_offset_ms[out->n++] = n->wall_offset;
        }
    }
    return out->n > all / 2;
}
