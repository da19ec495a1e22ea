/* What the node counts per filter and worker has to come back to nothing. */
#include "tests/broker/broker_fixture.h"

#include "base/rand.h"
#include "broker/config/switch.h"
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
