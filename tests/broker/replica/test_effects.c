/* What waits for a worker is bounded, whoever publishes. */
#include "tests/broker/broker_fixture.h"

#include "base/counter.h"
#include "broker/replica/internal.h"

TestSuite(replica_effects, .init = fixture_open, .fini = fixture_close,
          .timeout = 60);

/* Publishes as if the worker were so far behind; returns how many deliveries
 * were dropped. */
static uint64_t publish_behind(struct mqtt_client *c, size_t mib,
                               const char *payload)
{
    _Atomic size_t *backlog = &broker_replica(broker)->out[0].backlog;
    uint64_t before = counter_sum(COUNTER_DELIVERY_DROPPED_QUEUE_FULL);
    atomic_fetch_add(backlog, mib << 20);
    publish(c, "t", payload, 1);
    atomic_fetch_sub(backlog, mib << 20);
    return counter_sum(COUNTER_DELIVERY_DROPPED_QUEUE_FULL) - before;
}

Test(replica_effects, a_worker_far_behind_gets_only_what_is_kept)
{
    enum { KEPT, TRANSIENT, MEMBER, PUBLISHER, CLIENTS };
    static const char *const ids[] = {"kept", "transient", "member", "pub"};
    struct mqtt_client c[CLIENTS];
    broker_up();
    broker_await();
    for (int i = 0; i < CLIENTS; i++) {
        connect_as(&c[i], ids[i], i == KEPT);
    }
    for (int i = 0; i < PUBLISHER; i++) {
        subscribe(&c[i], i == MEMBER ? "$share/g/t" : "t", 1);
    }
    cr_assert_eq(publish_behind(&c[PUBLISHER], 257, "beyond"), 2);
    cr_assert_eq(publish_behind(&c[PUBLISHER], 255, "within"), 0);
    (void)expect_message(&c[KEPT], "t", "beyond");
    for (int i = 0; i < PUBLISHER; i++) {
        (void)expect_message(&c[i], "t", "within");
    }
    for (int i = 0; i < CLIENTS; i++) {
        mqtt_client_close(&c[i]);
    }
}
