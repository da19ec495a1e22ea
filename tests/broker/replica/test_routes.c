/* What the node counts per filter and worker has to come back to nothing. */
#include "tests/broker/broker_fixture.h"

#include "base/rand.h"
#include "broker/config/switch.h"
#include "broker/net/worker.h"
#include "broker/replica/internal.h"

#include <stdatomic.h>

TestSuite(replica_routes, .init = fixture_open, .fini = fixture_close,
          .timeout = 60);

struct counting {
    struct exchange_call call;
    _Atomic int64_t filters;
};

static void count_filters(void *owner, struct exchange_call *call)
{
    struct counting *c = (struct counting *)call;
    const struct replica *r = owner;
    /* Of groups it keeps rotors, and of its own members their rooms. */
    atomic_store(&c->filters,
                 (int64_t)(filter_index_count(r->routes.index) +
                           r->routes.rotors.count + r->routes.rooms.count));
}

static int64_t filters_of_the_node(void)
{
    struct counting c = {
        .call = {.item.type = EXCHANGE_CALL, .fn = count_filters}};
    atomic_init(&c.filters, -1);
    inbox_post(replica_inbox(broker_replica(broker)), &c.call.item);
    while (atomic_load(&c.filters) < 0) {
        (void)sched_yield(); /* bounded by the suite's timeout */
    }
    return c.filters;
}

static void one_life(struct rand *rng, unsigned who, bool keep)
{
    struct mqtt_client c;
    char id[16];
    char filter[16];
    (void)snprintf(id, sizeof id, "c%u", who);
    connect_as(&c, id, keep);
    for (unsigned i = 0; i < 4; i++) {
        unsigned n = (unsigned)rand_below(rng, 6);
        (void)snprintf(filter, sizeof filter, "%sf/%u",
                       rand_below(rng, 4) == 0 ? "$share/g/" : "", n);
        subscribe(&c, filter, (uint8_t)rand_below(rng, 3));
    }
    if (rand_below(rng, 2) == 0) {
        mqtt_client_disconnect(&c);
    } else {
        mqtt_client_close(&c);
    }
}

Test(replica_routes, nothing_is_left_of_sessions_that_came_and_went)
{
    struct rand rng;
    rand_seed(&rng, 7);
    config.worker_threads = 2;
    config.durable_queues = CONFIG_SWITCH_OFF; /* or groups stay for an hour */
    broker_up();
    broker_await();
    for (unsigned i = 0; i < 120; i++) {
        one_life(&rng, (unsigned)rand_below(&rng, 8), rand_below(&rng, 2) == 0);
    }
    cr_assert_gt(filters_of_the_node(), 0, "kept sessions are still there");
    for (unsigned who = 0; who < 8; who++) {
        one_life(&rng, who, false);
    }
    while (filters_of_the_node() > 0) {
        (void)sched_yield(); /* the last ends are on their way */
    }
}

struct flushing {
    struct exchange_call call;
    _Atomic int done;
    uint64_t before, published;
};

/* As if two entries had been applied in this turn, the first with a route. */
static void flush_two(void *owner, struct exchange_call *call)
{
    struct flushing *f = (struct flushing *)call;
    struct replica *r = owner;
    f->before = cluster_applied(r->cluster) - 2;
    r->routes.flushed = f->before;
    r->routes.published = f->before;
    replica_route_changed(r, bytes_str("a"), 0, true);
    replica_routes_flush(r);
    f->published = r->routes.published;
    replica_route_changed(r, bytes_str("a"), 0, false);
    atomic_store(&f->done, 1);
}

Test(replica_routes, nothing_counts_as_routed_before_the_workers_know)
{
    broker_up();
    broker_await();
    struct flushing f = {.call = {.item.type = EXCHANGE_CALL, .fn = flush_two}};
    inbox_post(replica_inbox(broker_replica(broker)), &f.call.item);
    while (atomic_load(&f.done) == 0) {
        (void)sched_yield(); /* bounded by the suite's timeout */
    }
    cr_assert_eq(f.published, f.before);
}

struct barrier_check {
    struct exchange_call call;
    struct replica_ticket ticket;
    bool reached;
    atomic_bool done;
};

static void check_barrier(void *owner, struct exchange_call *call)
{
    struct barrier_check *b = (struct barrier_check *)call;
    b->reached = replica_routes_reached(owner, b->ticket);
    atomic_store(&b->done, true);
}

/* As if the last entry had added a route, which no worker has confirmed. */
static void begin_barrier(void *owner, struct exchange_call *call)
{
    struct replica *r = owner;
    r->routes.flushed = cluster_applied(r->cluster) - 1;
    r->routes.published = r->routes.flushed;
    replica_route_changed(r, bytes_str("a"), 0, true);
    replica_routes_flush(r);
    ((struct barrier_check *)call)->ticket = replica_routes_barrier(r);
    check_barrier(owner, call);
}

static bool is_reached(struct barrier_check *b,
                       void (*fn)(void *, struct exchange_call *))
{
    b->call = (struct exchange_call){.item.type = EXCHANGE_CALL, .fn = fn};
    atomic_store(&b->done, false);
    inbox_post(replica_inbox(broker_replica(broker)), &b->call.item);
    while (!atomic_load(&b->done)) {
        (void)sched_yield();
    }
    return b->reached;
}

Test(replica_routes, a_barrier_waits_for_the_workers_of_its_own_node)
{
    struct barrier_check b = {.done = false};
    broker_up();
    broker_await();
    cr_assert_not(is_reached(&b, begin_barrier));
    while (!is_reached(&b, check_barrier)) {
        (void)sched_yield(); /* bounded by the suite's timeout */
    }
}

/* On a single node, the key has no log entry, and no worker routes by it. */
static void begin_call(void *owner, struct exchange_call *call)
{
    struct replica *r = owner;
    struct awaited_key key;
    awaited_key_init(&key, bytes_str("reply"), (struct bytes){0});
    replica_calls_set_nodes(r, awaited_key_bytes(&key),
                            CLUSTER_NODE_BIT(r->self));
    ((struct barrier_check *)call)->ticket = replica_routes_barrier(r);
    check_barrier(owner, call);
}

Test(replica_routes, a_barrier_waits_until_the_workers_have_the_key_of_a_call)
{
    struct barrier_check b = {.done = false};
    broker_up();
    broker_await();
    cr_assert_not(is_reached(&b, begin_call));
    while (!is_reached(&b, check_barrier)) {
        (void)sched_yield(); /* bounded by the suite's timeout */
    }
}

struct blocking {
    struct exchange_call call;
    atomic_bool began, may_end;
};

static void block_worker(void *owner, struct exchange_call *call)
{
    struct blocking *b = (struct blocking *)call;
    atomic_store(&b->began, true);
    while (!atomic_load(&b->may_end)) {
        (void)usleep(1000); /* bounded by the suite's timeout */
    }
}

enum { CLIENTS = 32 }; /* the kernel spreads them over the workers */

static struct blocking blocking = {
    .call = {.item.type = EXCHANGE_CALL, .fn = block_worker}};

static void connect_and_block_a_worker(struct mqtt_client clients[CLIENTS])
{
    config.worker_threads = 2;
    broker_up();
    broker_await();
    for (unsigned i = 0; i < CLIENTS; i++) {
        connect_as(&clients[i], "", false);
    }
    inbox_post(worker_inbox(broker_worker(broker, 1)), &blocking.call.item);
    while (!atomic_load(&blocking.began)) {
        (void)sched_yield();
    }
}

/* Returns a client of the other worker, once it has its message. */
static struct mqtt_client *subscribe_and_publish(struct mqtt_client *clients)
{
    static const char packets[] = "\x82\x07\0\1\0\0\1a\0"
                                  "\x30\x04\0\1a\0";
    const size_t size = sizeof packets - 1;
    for (unsigned i = 0; i < CLIENTS; i++) {
        cr_assert_eq(write(clients[i].fd, packets, size), (ssize_t)size);
    }
    struct mqtt_packet m;
    for (unsigned i = 0; i < 10000; i++) {
        if (mqtt_client_message(&clients[i % CLIENTS], &m, 1) == 1) {
            return &clients[i % CLIENTS];
        }
    }
    return NULL;
}

/* The blocked worker could read the answer before it has the route. */
Test(replica_routes, a_message_after_subscribe_waits_once_for_a_blocked_worker)
{
    enum { STORED = 20 };
    struct mqtt_client clients[CLIENTS];
    connect_and_block_a_worker(clients);
    uint64_t began_ms = clock_boot_ms();
    struct mqtt_client *c = subscribe_and_publish(clients);
    uint64_t first_ms = clock_boot_ms();
    unsigned acknowledged = 0;
    for (unsigned i = 0; c != NULL && i < STORED; i++) {
        acknowledged += mqtt_client_publish(c, "b", "x", 1, true) >= 0;
    }
    uint64_t last_ms = clock_boot_ms();
    atomic_store(&blocking.may_end, true);

    cr_assert_eq(acknowledged, STORED);
    cr_assert_geq(first_ms - began_ms, 900, "it did not wait");
    cr_assert_lt(last_ms - first_ms, STORED * 500, "each one waited again");
    for (unsigned i = 0; i < CLIENTS; i++) {
        mqtt_client_close(&clients[i]);
    }
}
