/* Holds a turn's log writes and appends back, so that they go out together. On
 * the leader they may wait for more; see log/round_pacer.h. */
#include "base/clock.h"
#include "cluster/internal.h"

#include <assert.h>
#include <time.h>

void cluster_round_write(struct cluster *c, const struct core_write *w)
{
    size_t bytes = 0;
    for (size_t i = 0; i < w->n; i++) {
        bytes += w->records[i].payload.len;
    }
    if (w->n > 0) {
        round_pacer_add(&c->round.pacer, w->records[w->n - 1].index, w->n,
                        bytes);
    }
    log_writer_write(c->writer, w);
}

static void send_held(struct cluster *c, uint64_t node)
{
    struct buf *held = &c->round.appends[node];
    struct reader r = reader_of(buf_bytes(held));
    while (reader_left(&r) > 0) {
        links_send(c->links, node, WIRE_CORE, reader_blob(&r));
    }
    assert(!r.failed);
    cluster_round_forget(c, node);
}

bool cluster_round_append(struct cluster *c, uint64_t node, struct bytes frame)
{
    struct buf *held = &c->round.appends[node];
    if (!c->round.paced ||
        held->len + frame.len > (size_t)2 * ROUND_BYTES_MAX) {
        send_held(c, node);
        links_send(c->links, node, WIRE_CORE, frame);
        return false;
    }
    buf_add_blob(held, frame);
    c->round.peers |= CLUSTER_NODE_BIT(node);
    return true;
}

void cluster_round_forget(struct cluster *c, uint64_t node)
{
    buf_clear(&c->round.appends[node]);
    c->round.peers &= ~CLUSTER_NODE_BIT(node);
}

void cluster_round_step(struct cluster *c)
{
    struct cluster_round *r = &c->round;
    if (r->paced && !c->sole && core_role(c->core) == CLUSTER_LEADER) {
        r->due_us =
            round_pacer_step(&r->pacer, core_applied(c->core), clock_mono_us());
    } else {
        r->pacer = (struct round_pacer){0};
        r->due_us = 0;
    }
    if (r->due_us != 0) {
        return;
    }
    for (uint64_t node = 1; r->peers != 0; node++) {
        send_held(c, node);
    }
    log_writer_flush(c->writer);
}

/* Sleeping deaf saves a wake-up for each command that arrives meanwhile. */
bool cluster_round_sleep(struct cluster *c)
{
    const struct cluster_round *r = &c->round;
    if (r->due_us == 0 || !round_pacer_idle(&r->pacer, core_applied(c->core)) ||
        core_owes_commit(c->core)) {
        return false;
    }
    uint64_t now_us = clock_mono_us();
    if (now_us < r->due_us) {
        struct timespec pause = {.tv_nsec = (long)(r->due_us - now_us) * 1000};
        (void)nanosleep(&pause, NULL);
    }
    return true;
}

void cluster_round_close(struct cluster *c)
{
    for (size_t node = 0; node <= CLUSTER_NODES_MAX; node++) {
        buf_close(&c->round.appends[node]);
    }
}
