#include "base/counter.h"
#include "base/list.h"
#include "base/log.h"
#include "base/mem.h"
#include "cluster/common/message.h"
#include "cluster/internal.h"

#include <assert.h>

/* ---- the core's world */

static void world_write(void *ctx, const struct core_write *w)
{
    cluster_round_write(ctx, w);
}

static void world_send(void *ctx, uint64_t node, struct bytes frame)
{
    struct cluster *c = ctx;
    links_send_control(c->links, node, WIRE_CORE, frame);
}

static void world_send_ordered(void *ctx, uint64_t node, struct bytes frame)
{
    struct cluster *c = ctx;
    links_send(c->links, node, WIRE_CORE, frame);
}

static uint64_t world_waiting(void *ctx, uint64_t node)
{
    struct cluster *c = ctx;
    return links_waiting(c->links, node);
}

static void world_stream_snapshot(void *ctx, uint64_t node, uint64_t at_least)
{
    struct cluster *c = ctx;
    if ((core_stores(c->core)->snapshot_paused & CLUSTER_NODE_BIT(node)) != 0 ||
        core_fault(c->core) != CLUSTER_DATA_INTACT) {
        snapshots_skip(c->snapshots, node);
        return;
    }
    snapshots_send(c->snapshots, node, links_address(c->links, node), at_least);
}

static void world_read_log(void *ctx, uint64_t node, uint64_t from, uint64_t to,
                           size_t bytes_max)
{
    struct cluster *c = ctx;
    if (c->reader == NULL) {
        c->reader = log_reader_start(c->log, c->inbox);
    }
    log_reader_read(c->reader, node, from, to, bytes_max);
}

static void world_store_incarnation(void *ctx, uint64_t incarnation)
{
    struct cluster *c = ctx;
    log_writer_incarnation(c->writer, incarnation);
}

struct core_world cluster_world(struct cluster *c)
{
    return (struct core_world){
        .write = world_write,
        .send = world_send,
        .send_ordered = world_send_ordered,
        .waiting = world_waiting,
        .stream_snapshot = world_stream_snapshot,
        .read_log = world_read_log,
        .store_incarnation = world_store_incarnation,
        .store_fault = cluster_store_fault,
        .ctx = c,
    };
}

/* ---- messages of other threads */

static void on_log_done(struct cluster *c, struct log_done *d)
{
    if (!c->closing && d->deleted) {
        cluster_enter(c);
        core_report_fault(c->core, CLUSTER_DATA_DELETED);
    } else if (!c->closing) {
        cluster_enter(c);
        if (d->op != 0) {
            core_written(c->core, d->op);
        }
        if (d->incarnation != 0) {
            atomic_store(&c->incarnation, d->incarnation);
            core_incarnation_stored(c->core, d->incarnation);
        }
    }
    mem_free(d);
}

static void on_log_read(struct cluster *c, struct log_read *read)
{
    if (!c->closing) {
        cluster_enter(c);
        core_log_read(c->core, read->node, read->records, read->n);
        if (read->damaged) {
            core_bypass_log(c->core, read->node);
        }
    }
    log_read_free(read);
}

static void on_arrived(struct cluster *c, struct gate_arrival *a)
{
    const struct hello_intro *intro = &a->intro;
    struct bytes rest = buf_bytes(&a->rest);
    cluster_enter(c);
    if (intro->purpose != HELLO_CONTROL &&
        core_is_foreign(c->core, intro->from)) {
        return;
    }
    switch (intro->purpose) {
    case HELLO_CONTROL:
        links_adopt(c->links, &a->channel, intro->from, rest);
        break;
    case HELLO_SNAPSHOT:
        snapshots_receive(c->snapshots, &a->channel, intro->from, rest);
        /* It may need the space of the ballast file before the next
         * measurement. */
        cluster_measure_state(c, NULL);
        break;
    case HELLO_MESH:
        c->meshed |= CLUSTER_NODE_BIT(intro->from);
        c->events->mesh_accept(c->events_ctx, &a->channel, intro->from,
                               intro->incarnation, intro->worker, rest);
        a->channel = (struct channel){.fd = -1};
        break;
    }
}

void cluster_on_message(void *ctx, struct inbox_item *item)
{
    struct cluster *c = ctx;
    switch ((enum cluster_message)item->type) {
    case CLUSTER_LOG_DONE:
        on_log_done(c, (struct log_done *)(void *)item);
        return;
    case CLUSTER_LOG_READ:
        on_log_read(c, container_of(item, struct log_read, item));
        return;
    case CLUSTER_STREAM_ENDED:
    case CLUSTER_RECEIVE_ENDED:
        snapshots_message(c->snapshots, item);
        return;
    case CLUSTER_ARRIVED: {
        struct gate_arrival *a = (struct gate_arrival *)(void *)item;
        if (!c->closing) {
            on_arrived(c, a);
        }
        gate_arrival_free(a);
        return;
    }
    }
    fatal("cluster", "message of unknown type=%d", item->type);
}

/* ---- links */

static void on_link_up(void *ctx, uint64_t node)
{
    struct cluster *c = ctx;
    cluster_enter(c);
    core_link(c->core, node, true);
}

static void on_link_down(void *ctx, uint64_t node)
{
    struct cluster *c = ctx;
    cluster_enter(c);
    requests_lost(c->requests, node);
    core_link(c->core, node, false);
}

/* REQUEST and ANSWER; also of this node to itself. */
static bool on_question(struct cluster *c, uint64_t node,
                        const struct wire_frame *f)
{
    struct reader r = reader_of(f->body);
    uint64_t number = reader_u64(&r);
    struct bytes body = reader_bytes(&r, reader_left(&r));
    if (r.failed) {
        return false;
    }
    if (f->kind == WIRE_REQUEST) {
        c->events->request(c->events_ctx, node, number, body);
    } else {
        requests_answer(c->requests, node, number, body);
    }
    return true;
}

static bool on_link_frame(void *ctx, uint64_t node, const struct wire_frame *f)
{
    struct cluster *c = ctx;
    cluster_enter_now(c); /* others' commands are stamped here */
    switch (f->kind) {
    case WIRE_CORE:
        core_receive(c->core, node, f->body);
        return true;
    case WIRE_REQUEST:
    case WIRE_ANSWER:
        return core_is_foreign(c->core, node) || on_question(c, node, f);
    default:
        return false;
    }
}

static void on_link_progress(void *ctx, uint64_t node)
{
    struct cluster *c = ctx;
    cluster_enter(c);
    core_receiving(c->core, node);
}

const struct links_events cluster_link_events = {
    .up = on_link_up,
    .down = on_link_down,
    .frame = on_link_frame,
    .progress = on_link_progress,
};

bool cluster_deliver_to_self(struct cluster *c)
{
    struct buf frames = c->to_self;
    c->to_self = (struct buf){0};
    struct bytes in = buf_bytes(&frames);
    while (in.len > 0) {
        struct wire_frame f;
        long used = wire_decode(&f, in, WIRE_FRAME_MAX);
        assert(used > 0);
        bool ok = on_question(c, c->self.id, &f);
        assert(ok);
        in = bytes_of(in.p + used, in.len - (size_t)used);
    }
    buf_close(&frames);
    return c->to_self.len > 0;
}

/* ---- snapshots */

static void on_checkpoint_wanted(void *ctx)
{
    struct cluster *c = ctx;
    cluster_enter(c);
    c->events->checkpoint_wanted(c->events_ctx);
}

static void on_sent(void *ctx, uint64_t node, bool ok)
{
    struct cluster *c = ctx;
    cluster_enter(c);
    core_snapshot_sent(c->core, node, ok);
}

static void on_damaged(void *ctx)
{
    (void)cluster_report_damage(ctx);
}

static struct bytes meta_position(struct bytes meta)
{
    struct reader r = reader_of(meta);
    return reader_blob(&r);
}

static void on_staged(void *ctx, struct bytes meta)
{
    struct cluster *c = ctx;
    cluster_enter(c);
    struct bytes position = meta_position(meta);
    uint64_t index = core_position_index(position);
    if (index == 0 || !core_install(c->core, position)) {
        log_notice("cluster",
                   "discarded a snapshot that is not needed index=%llu",
                   (unsigned long long)index);
        snapshots_discard(c->snapshots);
        return;
    }
    /* The user is going to replace the environment that streams read. */
    snapshots_interrupt(c->snapshots);
    buf_clear(&c->install_meta);
    buf_add(&c->install_meta, meta.p, meta.len);
    c->install = INSTALL_WAITS;
}

void cluster_install_step(struct cluster *c)
{
    if (c->install == INSTALL_WAITS && !snapshots_sending(c->snapshots)) {
        c->install = INSTALL_RUNS;
        cluster_verify(c, NULL);
        c->events->install(c->events_ctx, c->staging,
                           buf_bytes(&c->install_meta));
    }
}

void cluster_installed(struct cluster *c, struct tables *state)
{
    assert(c->install == INSTALL_RUNS);
    cluster_enter(c);
    uint64_t index =
        core_position_index(meta_position(buf_bytes(&c->install_meta)));
    buf_close(&c->install_meta);
    c->install = INSTALL_NONE;
    snapshots_unstage(c->snapshots);
    snapshots_state(c->snapshots, state);
    c->state = state;
    cluster_verify(c, state);
    cluster_measure_state(c, state);
    counter_add(COUNTER_CLUSTER_SNAPSHOTS_INSTALLED, 1);
    log_notice("cluster", "snapshot installed index=%llu",
               (unsigned long long)index);
    core_installed(c->core);
}

const struct snapshots_events cluster_snapshot_events = {
    .checkpoint_wanted = on_checkpoint_wanted,
    .sent = on_sent,
    .damaged = on_damaged,
    .staged = on_staged,
};
