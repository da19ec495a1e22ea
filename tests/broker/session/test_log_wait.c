/* A batch reports how long its publishers were paused for the log. */
#include "harness.h"

#include "broker/session/core/hold.h"

static _Atomic bool paused;
static struct client *device;

static void setup(void)
{
    rig_setup();
    rig.host.paused = &paused;
    device = connected_durable(MQTT_5_0, "device");
    rig.manual = true;
}

TestSuite(log_wait, .init = setup, .fini = rig_teardown);

static void publish_retained(uint16_t id)
{
    publish_with(device, "state", "x", 1, id, true, NULL);
}

static uint64_t held_ms_of_next_batch(void)
{
    struct inbox_item *item = rig_take_type(EXCHANGE_BATCH);
    uint64_t held_ms = ((struct exchange_batch *)(void *)item)->held_ms;
    rig_answer(item);
    return held_ms;
}

Test(log_wait, only_the_batch_after_a_pause_has_its_length)
{
    paused = true;
    publish_retained(1);
    rig.host.now_ms += 1500;
    paused = false;
    session_host_tick(&rig.host);
    rig_turn();
    cr_assert_eq(held_ms_of_next_batch(), 1500);
    publish_retained(2);
    cr_assert_eq(held_ms_of_next_batch(), 0);
}

Test(log_wait, a_full_log_counts_like_a_pause)
{
    rig.host.batch_bytes_in_flight += BATCH_BYTES_MAX;
    publish_retained(1);
    rig.host.now_ms += 1200;
    rig.host.batch_bytes_in_flight -= BATCH_BYTES_MAX;
    session_host_tick(&rig.host);
    rig_turn();
    cr_assert_eq(held_ms_of_next_batch(), 1200);
}

Test(log_wait, a_much_later_batch_did_not_wait)
{
    paused = true;
    publish_retained(1);
    rig.host.now_ms += 5000;
    paused = false;
    session_host_tick(&rig.host);
    rig.host.now_ms += 60000;
    rig_turn();
    cr_assert_eq(held_ms_of_next_batch(), 0);
}
