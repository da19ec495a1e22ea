#include "cluster/core/read_index.h"

#include "cluster/core/internal.h"

#include <assert.h>

void read_index_init(struct read_index *x)
{
    list_init(&x->asking);
    list_init(&x->applying);
}

void core_read(struct core *c, struct cluster_read *r)
{
    assert(r->done != NULL);
    r->round = c->reads.round + 1;
    c->reads.round_due = true;
    list_push_back(&c->reads.asking, &r->link);
}

static bool has_wrong_data(const struct core *c)
{
    return repair_isolates(c) || identity_halts(c);
}

static struct read_reply own_reply(const struct core *c, uint64_t round)
{
    struct read_reply reply = {.round = round, .term = consensus_term(c->raft)};
    if (core_is_leader(c) && c->ready) {
        reply.commit = consensus_commit(c->raft);
        reply.voters = consensus_voters(c->raft);
    }
    return reply;
}

void read_index_receive_request(struct core *c, uint64_t node,
                                struct reader *in)
{
    const struct read_reply reply = own_reply(c, reader_u64(in));
    if (in->failed || has_wrong_data(c)) {
        return;
    }
    struct buf *frame = core_frame_begin(c, CORE_FRAME_READ_REPLY);
    buf_add_u64(frame, reply.round);
    buf_add_u64(frame, reply.term);
    buf_add_u64(frame, reply.commit);
    buf_add_u64(frame, reply.voters);
    core_frame_send(c, node);
}

void read_index_receive_reply(struct core *c, uint64_t node, struct reader *in)
{
    struct read_reply reply;
    reply.round = reader_u64(in);
    reply.term = reader_u64(in);
    reply.commit = reader_u64(in);
    reply.voters = reader_u64(in);
    if (!in->failed && reply.round <= c->reads.round) {
        c->reads.replies[node] = reply;
    }
}

static void send_round(struct core *c)
{
    struct read_index *x = &c->reads;
    x->round_due = false;
    x->round++;
    x->replies[c->opt.id] = own_reply(c, x->round);
    buf_add_u64(core_frame_begin(c, CORE_FRAME_READ), x->round);
    CLUSTER_FOREACH_NODE (id, consensus_voters(c->raft) & c->met) {
        core_frame_send(c, id);
    }
}

/* The index that the read must wait for, or 0 if it is not known yet. */
static uint64_t index_by_majority(const struct core *c,
                                  const struct cluster_read *r)
{
    const struct read_reply *replies = c->reads.replies;
    const struct read_reply *leader =
        &replies[core_is_leader(c) ? c->opt.id : c->leader];
    int confirmed = 0;
    CLUSTER_FOREACH_NODE (id, leader->round >= r->round ? leader->voters : 0) {
        confirmed +=
            replies[id].round >= r->round && replies[id].term == leader->term;
    }
    return 2 * confirmed > __builtin_popcountll(leader->voters) ? leader->commit
                                                                : 0;
}

static void finish(struct cluster_read *r, bool current)
{
    list_remove(&r->link);
    r->done(r, current);
}

static void expire(struct list *reads, uint64_t until_ms)
{
    LIST_FOREACH_SAFE (it, reads) {
        struct cluster_read *r = container_of(it, struct cluster_read, link);
        if (r->deadline_ms <= until_ms) {
            finish(r, false);
        }
    }
}

/* A read waits through an ordinary election. */
static bool expects_leader(const struct core *c)
{
    return core_is_leader(c) || core_linked(c, c->leader) ||
           c->now - c->contact < c->opt.lease_ms;
}

void read_index_step(struct core *c)
{
    struct read_index *x = &c->reads;
    if (list_empty(&x->asking) && list_empty(&x->applying)) {
        return;
    }
    if (!expects_leader(c) || has_wrong_data(c)) {
        expire(&x->asking, UINT64_MAX);
    } else if (x->round_due) {
        send_round(c);
    }
    LIST_FOREACH_SAFE (it, &x->asking) {
        struct cluster_read *r = container_of(it, struct cluster_read, link);
        r->index = index_by_majority(c, r);
        if (r->index == 0) {
            break;
        }
        list_remove(it);
        list_push_back(&x->applying, it);
    }
    LIST_FOREACH_SAFE (it, &x->applying) {
        struct cluster_read *r = container_of(it, struct cluster_read, link);
        if (r->index > c->applied || c->installing || repair_suspends(c)) {
            core_want_prompt(c);
            break;
        }
        finish(r, true);
    }
}

void read_index_tick(struct core *c)
{
    expire(&c->reads.asking, c->now);
    expire(&c->reads.applying, c->now);
    c->reads.round_due = !list_empty(&c->reads.asking);
}
