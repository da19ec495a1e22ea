#include "broker/replica/fanouts.h"

#include "base/error.h"
#include "base/mem.h"
#include "base/planted.h"
#include "broker/replica/internal.h"
#include "broker/state/stalls/stalls.h"

struct fanout_waiter {
    struct exchange_fanout *answer;
    struct machine_result result;
};

/* Fan-outs yield before publishers have to: they stop while a node is busy
 * with the copies that it has. A second slice in flight would add a tenth to
 * their rate, and double the wait of other clients. */
void replica_fanouts_lead(struct replica *r)
{
    struct replica_fanouts *f = &r->fanouts;
    struct buf command = {0};
    uint64_t resume_ms = stall_resume_ms(
        r->machine, (struct stall_key){STALL_COMMAND, COMMAND_FANOUT});
    if (f->in_flight == 0 &&
        (resume_ms == 0 || replica_now_ms(r) >= resume_ms) &&
        !(PLANTED(fanouts_need_waiter) && f->waiting.count == 0) &&
        cluster_refusal(r->cluster) == CLUSTER_ACCEPTS &&
        !*cluster_paused(r->cluster) && !cluster_any_busy(r->cluster) &&
        machine_propose_fanout(r->machine, &command)) {
        f->in_flight++;
        replica_propose_part(r, REPLICA_PART_DUTY, buf_bytes(&command), 1,
                             &f->in_flight, NULL);
    }
    buf_close(&command);
}

void replica_fanouts_await(struct replica *r, const struct exchange_batch *b,
                           size_t i, const struct machine_result *result)
{
    struct fanout_waiter *w = mem_alloc(sizeof *w);
    w->result = *result;
    w->answer = mem_alloc(sizeof *w->answer);
    *w->answer = (struct exchange_fanout){.item.type = EXCHANGE_FANOUT,
                                          .waiter = b->waiters[i],
                                          .bytes = result->fanout_bytes};
    (void)u64map_put(&r->fanouts.waiting, result->id, w);
}

void replica_fanout_done(void *replica, uint64_t id, bool matched, bool missed)
{
    struct replica *r = replica;
    buf_add_u64(&r->fanouts.done, id);
    buf_add_u8(&r->fanouts.done, matched);
    buf_add_u8(&r->fanouts.done, missed);
}

static void answer(struct replica *r, struct fanout_waiter *w)
{
    struct exchange_fanout *x = w->answer;
    replica_copy_result(&x->result, &w->result);
    x->result.fanout_bytes = 0;
    replica_answer(r, EXCHANGE_CONN_WORKER(x->waiter.conn), &x->item);
    mem_free(w);
}

void replica_fanouts_answer(struct replica *r, uint64_t index)
{
    struct reader done = reader_of(buf_bytes(&r->fanouts.done));
    while (reader_left(&done) > 0) {
        struct fanout_waiter *w =
            u64map_remove(&r->fanouts.waiting, reader_u64(&done));
        bool matched = reader_u8(&done) != 0;
        bool missed = reader_u8(&done) != 0;
        if (w != NULL) {
            machine_result_resolve(&w->result, matched, missed);
            w->answer->index = index;
            answer(r, w);
        }
    }
    buf_clear(&r->fanouts.done);
}

void replica_fanouts_drop(struct replica *r)
{
    size_t cursor = 0;
    uint64_t id = 0;
    struct fanout_waiter *w = NULL;
    while ((w = u64map_next(&r->fanouts.waiting, &cursor, &id)) != NULL) {
        w->answer->status = ERR_UNKNOWN;
        answer(r, w);
    }
    u64map_close(&r->fanouts.waiting);
    buf_close(&r->fanouts.done);
}
