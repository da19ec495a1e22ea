/* Control links as byte streams with latency and bandwidth. The product's link
 * queue writes to a socket, which sends at the link's rate. */
#include "tests/sim/hardware/hardware.h"

/* Unsent bytes in a socket, as cluster/net/link.c limits them. */
#define SOCKET_BYTES (64u << 10)

static uint64_t min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t max(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static const struct hardware_spec *spec_of(const struct sim *s, uint64_t node)
{
    return &s->nodes[node].hardware->spec;
}

static uint64_t rate_between(const struct sim *s, uint64_t a, uint64_t b)
{
    return min(spec_of(s, a)->link_rate, spec_of(s, b)->link_rate);
}

static void link_close(struct hardware_link *l)
{
    link_queue_close(&l->queue);
    buf_close(&l->input);
    *l = (struct hardware_link){0};
}

/* A new connection starts with empty queues. */
static struct hardware_link *link_to(struct sim_node *n, uint64_t peer)
{
    struct hardware_link *l = &n->hardware->process.links[peer];
    const struct sim_link *wire = &n->sim->links[n->id][peer];
    if (wire->up && (!l->open || l->life != wire->life)) {
        link_close(l);
        link_queue_init(&l->queue);
        link_queue_announce(&l->queue);
        l->open = true;
        l->life = wire->life;
    } else if (!wire->up && l->open) {
        link_close(l);
    }
    return l;
}

/* A slow simulated clock steps back once a second, which a real one never does.
 * The queue would reject an echo as coming from the future. */
static uint64_t link_now_ms(const struct sim_node *n, struct hardware_link *l)
{
    l->now_ms = max(l->now_ms, sim_boot_ms(n));
    return l->now_ms;
}

static uint64_t waiting(void *ctx, uint64_t peer)
{
    const struct hardware_link *l = link_to(ctx, peer);
    return l->open ? link_queue_backlog(&l->queue) : 0;
}

static void add_frame(struct sim_node *n, uint64_t peer,
                      enum link_priority priority, struct bytes frame)
{
    struct hardware_link *l = link_to(n, peer);
    if (l->open && !link_queue_add(&l->queue, priority, WIRE_CORE,
                                   (struct bytes){0}, frame)) {
        l->overflowed = true;
    }
}

static void send_control(void *ctx, uint64_t peer, struct bytes frame)
{
    add_frame(ctx, peer, LINK_CONTROL, frame);
}

static void send_ordered(void *ctx, uint64_t peer, struct bytes frame)
{
    add_frame(ctx, peer, LINK_ORDERED, frame);
}

void hardware_link_connect(struct core_world *world)
{
    world->send = send_control;
    world->send_ordered = send_ordered;
    world->waiting = waiting;
}

static void transmit(struct sim_node *n, uint64_t peer, struct bytes segment)
{
    struct sim *s = n->sim;
    struct hardware_link *l = link_to(n, peer);
    struct sim_link *wire = &s->links[n->id][peer];
    uint64_t latency_us =
        max(spec_of(s, n->id)->latency_us, spec_of(s, peer)->latency_us);
    l->idle_at = max(l->idle_at, s->now) +
                 segment.len * SIM_SECOND / rate_between(s, n->id, peer);
    uint64_t at = l->idle_at + latency_us - sim_below(s, latency_us / 8 + 1);
    wire->last_at = max(at, wire->last_at + 1);
    struct sim_event e = {
        .kind = SIM_FRAME, .node = peer, .peer = n->id, .life = wire->life};
    struct sim_node *account = hardware_memory_account(NULL);
    buf_add(&e.data, segment.p, segment.len);
    sim_schedule(s, wire->last_at - s->now, e);
    (void)hardware_memory_account(account);
}

static void flush(struct sim_node *n, uint64_t peer)
{
    struct sim *s = n->sim;
    struct hardware_link *l = link_to(n, peer);
    uint64_t socket_us =
        SOCKET_BYTES * SIM_SECOND / rate_between(s, n->id, peer);
    while (link_queue_is_ready(&l->queue) && l->idle_at < s->now + socket_us) {
        struct bytes next = link_queue_peek(&l->queue, link_now_ms(n, l));
        next.len = min(next.len, SOCKET_BYTES);
        transmit(n, peer, next);
        link_queue_consume(&l->queue, next.len);
    }
    if (link_queue_is_ready(&l->queue) && l->writable_at <= s->now) {
        l->writable_at = l->idle_at - socket_us / 2;
        sim_schedule(s, l->writable_at - s->now,
                     (struct sim_event){.kind = SIM_HARDWARE,
                                        .node = n->id,
                                        .life = n->life,
                                        .a = HARDWARE_WRITABLE});
    }
}

void hardware_links_flush(struct sim_node *n)
{
    for (uint64_t peer = 1; peer <= n->sim->opt.nodes; peer++) {
        const struct hardware_link *l = link_to(n, peer);
        if (l->overflowed) {
            sim_trace(n->sim, "node %d: send queue limit exceeded for node %d",
                      (int)n->id, (int)peer);
            sim_links_reset(n->sim, n->id, peer, 1);
        } else if (l->open) {
            flush(n, peer);
        }
    }
}

struct arrival {
    struct core *core;
    uint64_t peer;
};

static bool on_frame(void *ctx, const struct wire_frame *frame)
{
    const struct arrival *a = ctx;
    core_receive(a->core, a->peer, frame->body);
    return frame->kind == WIRE_CORE;
}

static void on_fragment(void *ctx)
{
    const struct arrival *a = ctx;
    core_receiving(a->core, a->peer);
}

void hardware_link_receive(struct sim_node *n, const struct sim_event *e)
{
    struct hardware_link *l = link_to(n, e->peer);
    struct arrival arrival = {.core = n->core, .peer = e->peer};
    const struct link_receiver receiver = {
        .frame = on_frame, .progress = on_fragment, .ctx = &arrival};
    buf_add(&l->input, e->data.data, e->data.len);
    long used = link_queue_receive(&l->queue, buf_bytes(&l->input),
                                   link_now_ms(n, l), &receiver);
    if (used < 0) {
        sim_fail("node %d rejects the stream from node %d", (int)n->id,
                 (int)e->peer);
    } else if (used > 0) {
        buf_consume(&l->input, (size_t)used);
    }
}

/* A snapshot has a connection of its own. A slow disk at the receiver delays
 * it, but no longer than that fault lasts. */
uint64_t hardware_stream_snapshot(struct sim_node *n, uint64_t peer)
{
    const struct sim *s = n->sim;
    const struct hardware *to = s->nodes[peer].hardware;
    uint64_t byte_us = n->disk.state.len * SIM_SECOND;
    uint64_t disk_us = to->fault_until > s->now ? to->fault_until - s->now : 0;
    if (to->spec.disk_rate != 0) {
        disk_us = min(disk_us, byte_us / to->spec.disk_rate);
    }
    return 10 * SIM_MILLISECOND + disk_us +
           byte_us / rate_between(s, n->id, peer);
}

void hardware_links_close(struct sim_node *n)
{
    for (size_t peer = 1; peer <= SIM_NODES_MAX; peer++) {
        link_close(&n->hardware->process.links[peer]);
    }
}
