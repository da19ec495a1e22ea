/* What waits for a worker is bounded, whoever publishes. */
#include "tests/broker/broker_fixture.h"

#include "base/budget.h"
#include "base/counter.h"
#include "broker/config/switch.h"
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
    struct mqtt_client other;
    config.durable_queues = CONFIG_SWITCH_OFF; /* the group is in memory */
    broker_up();
    broker_await();
    for (int i = 0; i < CLIENTS; i++) {
        connect_as(&c[i], ids[i], i == KEPT);
    }
    for (int i = 0; i < PUBLISHER; i++) {
        subscribe(&c[i], i == MEMBER ? "$share/g/t" : "t", 1);
    }
    connect_as(&other, "other", false);
    subscribe(&other, "elsewhere", 1);
    uint64_t quarter = budget_limit() / 4 / broker_replica(broker)->workers;
    size_t limit_mib = quarter >> 20 < 256 ? quarter >> 20 : 256;
    cr_assert_eq(publish_behind(&c[PUBLISHER], limit_mib - 1, "within"), 0);
    for (int i = 0; i < PUBLISHER; i++) {
        (void)expect_message(&c[i], "t", "within");
    }
    uint64_t closed = counter_sum(COUNTER_CLIENT_CLOSED_QUEUE_FULL);
    cr_assert_eq(publish_behind(&c[PUBLISHER], limit_mib + 2, "beyond"), 2);
    (void)expect_message(&c[KEPT], "t", "beyond");
    /* The two that missed it are disconnected, and no one else. */
    publish(&c[PUBLISHER], "elsewhere", "unaffected", 1);
    (void)expect_message(&other, "elsewhere", "unaffected");
    cr_assert_eq(counter_sum(COUNTER_CLIENT_CLOSED_QUEUE_FULL) - closed, 2);
    mqtt_client_close(&other);
    for (int i = 0; i < CLIENTS; i++) {
        mqtt_client_close(&c[i]);
    }
}
