#include "broker/session/control/revocation.h"
#include "broker/session/core/host_state.h"
#include "harness.h"

#include <stdio.h>

#define CACHE_MS 60000U

static uint32_t cache_ms(void *ctx, unsigned listener)
{
    return CACHE_MS;
}

static bool trusts(void *ctx, unsigned listener)
{
    return true;
}

static void setup(void)
{
    rig_setup();
    rig.host.access.recheck_ms = cache_ms;
    rig.host.access.trusts_subscriptions = trusts;
}

TestSuite(revocation, .init = setup, .fini = rig_teardown);

static void wait_ms(uint64_t ms)
{
    rig.host.now_ms += ms;
    rig_turn();
}

static unsigned pending(void)
{
    return host_state(&rig.host)->revocations_pending;
}

static void answer_latest(uint8_t reason)
{
    cr_assert(revocation_answered(
        &rig.host, &(struct exchange_access){.ticket = rig.ticket,
                                             .reason = reason,
                                             .recheck = true}));
    rig_turn();
}

static struct client *reader(unsigned number, const char *filter)
{
    char id[16];
    (void)snprintf(id, sizeof id, "reader%u", number);
    struct client *c = connected(MQTT_5_0, id);
    subscribe(c, filter, 0);
    return c;
}

Test(revocation, only_a_subscription_that_receives_is_checked)
{
    struct client *c = reader(0, "idle/+");
    subscribe(c, "busy/+", 0);
    struct client *sender = connected(MQTT_5_0, "sender");
    rig.later_topic = "idle/+";
    wait_ms(CACHE_MS);
    publish(sender, "busy/1", "x", 0, 0);
    expect_publish(c, "busy/1", "x", 0);
    wait_ms(1);
    cr_assert_eq(pending(), 0);
    publish(sender, "idle/1", "x", 0, 0);
    expect_publish(c, "idle/1", "x", 0);
    wait_ms(1);
    cr_assert_eq(pending(), 1);
    answer_latest(REASON_SERVER_BUSY);
    expect_nothing(c);
    wait_ms(CACHE_MS / 4);
    publish(sender, "idle/1", "x", 0, 0);
    expect_publish(c, "idle/1", "x", 0);
    wait_ms(1);
    answer_latest(REASON_NOT_AUTHORIZED);
    expect_closed(c, REASON_NOT_AUTHORIZED);
}

Test(revocation, a_slow_source_gets_few_requests_and_delays_no_message)
{
    struct client *readers[REVOCATION_PENDING_MAX + 2];
    const unsigned count = sizeof readers / sizeof readers[0];
    for (unsigned i = 0; i < count; i++) {
        readers[i] = reader(i, "+");
    }
    struct client *sender = connected(MQTT_5_0, "sender");
    rig.later_topic = "+";
    uint32_t ticket = 0;
    for (unsigned round = 0; round < 3; round++) {
        wait_ms(CACHE_MS);
        publish(sender, "t", "x", 0, 0);
        for (unsigned i = 0; i < count; i++) {
            expect_publish(readers[i], "t", "x", 0);
        }
        wait_ms(1);
        cr_assert_eq(pending() * rig.host.workers, REVOCATION_PENDING_MAX);
        ticket = round == 0 ? rig.ticket : ticket;
    }
    rig.ticket = ticket;
    answer_latest(REASON_SUCCESS);
    cr_assert_neq(rig.ticket, ticket);
}
