#include "harness.h"

#include "broker/session/control/succession.h"
#include "broker/session/flow/batch.h"
#include "broker/session/publish/order.h"

static struct client *device, *watcher;

/* The log answers only at commit(). */
static void setup(void)
{
    rig_setup();
    device = connected(MQTT_3_1_1, "device");
    watcher = connected(MQTT_3_1_1, "watcher");
    subscribe(watcher, "event", 0);
    rig.manual = true;
}

TestSuite(order, .init = setup, .fini = rig_teardown);

static void commit(void)
{
    rig_answer(rig_take_type(EXCHANGE_BATCH));
    rig_turn();
}

static void pass_time(uint64_t ms)
{
    rig.host.now_ms += ms;
    rig_turn();
}

static void send_pair(uint8_t qos, uint16_t id)
{
    publish_with(device, "state", "on", qos, id, true, NULL);
    publish(device, "event", "x", qos, (uint16_t)(id + 1));
}

static void send_ping(void)
{
    struct buf ping = {0};
    packet_ping_encode(&ping, PACKET_PINGREQ);
    client_send(device, &ping);
    buf_close(&ping);
}

static void send_subscription(void)
{
    send_subscribe(device, 1, &(struct packet_filter){.filter = bytes_str("r")},
                   1, 0);
}

static unsigned count_packets(struct client *c)
{
    unsigned count = 0;
    while (client_next(c).h.type != 0) {
        count++;
    }
    return count;
}

static void give_subscribed(uint64_t index)
{
    struct exchange_subscribed *x = mem_zalloc(1, sizeof(*x));
    x->item.type = EXCHANGE_SUBSCRIBED;
    x->conn = device->s->conn;
    x->index = index;
    session_host_receive(&rig.host, &x->item);
    rig_turn();
}

Test(order, a_message_waits_for_its_own_node_but_not_for_the_suback)
{
    send_subscription();
    publish(device, "event", "x", 0, 0);
    expect_nothing(watcher);
    struct inbox_item *item = rig_take_type(EXCHANGE_SUBSCRIBE);
    container_of(item, struct exchange_subscribe, item)->awaited = false;
    give_subscribed(4711);
    expect_publish(watcher, "event", "x", 0);
    expect_nothing(device);
    cr_assert_eq(device->s->publisher->log_index, 4711);
    rig_answer(item);
}

Test(order, a_stalled_commit_costs_one_wait)
{
    send_pair(0, 0);
    send_pair(0, 0);
    pass_time(ORDER_STALL_MS - 1);
    expect_nothing(watcher);
    pass_time(SESSION_PAUSE_CHECK_MS);
    send_pair(0, 0);
    cr_assert_eq(count_packets(watcher), 3);
    commit();
    send_pair(0, 0);
    expect_nothing(watcher);
}

Test(order, a_message_at_another_qos_does_not_wait)
{
    publish_with(device, "state", "on", 1, 1, true, NULL);
    publish(device, "event", "x", 0, 0);
    expect_publish(watcher, "event", "x", 0);
}

Test(order, each_ping_is_answered_once_however_long_the_wait_is)
{
    send_pair(0, 0);
    send_ping();
    send_ping();
    expect_nothing(device);
    pass_time(DEFERRED_PING_MS);
    cr_assert_eq(count_packets(device), 2);
    send_ping();
    commit();
    cr_assert_eq(count_packets(device), 1);
}

Test(order, a_dense_mix_does_not_cost_a_commit_for_each_pair)
{
    for (int i = 0; i < 50; i++) {
        send_pair(0, 0);
    }
    for (int i = 0; i < 4; i++) {
        commit();
    }
    cr_assert_eq(count_packets(watcher) + count_proposed(COMMAND_PUBLISH), 100);
    pass_time(100);
    publish(device, "event", "direct again", 0, 0);
    expect_publish(watcher, "event", "direct again", 0);
}

Test(order, the_input_pauses_at_the_limit_and_nothing_is_lost)
{
    char payload[1024] = {0};
    memset(payload, 'x', sizeof(payload) - 1);
    send_pair(0, 0);
    for (int i = 0; i < 200; i++) {
        publish(device, "event", payload, 0, 0);
    }
    cr_assert(device->held);
    cr_assert_leq(host_state(&rig.host)->deferred_bytes, DEFERRED_BYTES_MAX);
    commit();
    cr_assert_eq(count_packets(watcher), 201);
    cr_assert_eq(host_state(&rig.host)->deferred_bytes, 0);
}

Test(order, a_client_that_is_disconnected_loses_no_message_at_qos_0)
{
    send_pair(0, 0);
    session_disconnect(device->s, REASON_SERVER_SHUTTING_DOWN);
    client_gone(device);
    expect_publish(watcher, "event", "x", 0);
}

Test(order, a_stored_message_is_not_acknowledged_before_an_earlier_result)
{
    rig.manual = false;
    device = connected_durable(MQTT_3_1_1, "consumer");
    give_delivery(
        &(struct exchange_delivery){.kind = EXCHANGE_DELIVER,
                                    .conn = device->s->conn,
                                    .seq = 1,
                                    .qos = 1,
                                    .message = message_made("job", "j", 1)});
    uint16_t id = expect_publish(device, "job", "j", 1).id;
    rig.manual = true;
    send_pair(1, 1);
    send_ack(device, PACKET_PUBACK, id, 0);
    cr_assert_eq(device->s->unacked, 1);
    commit();
    cr_assert_eq(device->s->unacked, 0);
}

Test(order, a_ping_passes_a_subscription_that_waits)
{
    send_pair(0, 0);
    send_subscribe(device, 1,
                   &(struct packet_filter){.filter = bytes_str("event")}, 1, 0);
    send_ping();
    pass_time(DEFERRED_PING_MS);
    cr_assert_eq(client_next(device).h.type, PACKET_PINGRESP);
    rig.manual = false;
    rig_turn();
    cr_assert_eq(client_next(device).h.type, PACKET_SUBACK);
    expect_nothing(device);
}

Test(order, messages_that_were_read_with_a_lease_flow_after_it)
{
    rig.host.alone = false;
    rig.lease = UINT64_MAX;
    send_pair(0, 0);
    send_pair(0, 0);
    rig.lease = 0;
    pass_time(SESSION_PAUSE_CHECK_MS);
    cr_assert_eq(count_packets(watcher), 2);
    cr_assert_not(device->held);
}

/* Another node subscribes to "event", and acknowledges no frame. */
static void add_remote_subscriber(void)
{
    rig.host.alone = false;
    rig.host.mesh = (struct mesh *)(void *)&rig; /* never dereferenced */
    rig.host.live = 0xE;
    rig.lease = UINT64_MAX;
    give_route(&(struct exchange_route){.kind = EXCHANGE_ROUTE_FILTER,
                                        .nodes = 1U << 2},
               "event");
}

/* It has a plain subscriber too, so its messages wait and take no detour. */
static void subscribe_grouped_topic(void)
{
    rig.manual = false;
    subscribe(watcher, "grouped", 0);
    rig.manual = true;
    give_route(
        &(struct exchange_route){
            .kind = EXCHANGE_ROUTE_JOIN, .group = 1, .member = 1, .node = 2},
        "grouped");
}

static void commit_slowly_for(unsigned total_ms)
{
    const unsigned commit_ms = 200;
    for (unsigned ms = 0; ms < total_ms; ms += commit_ms) {
        pass_time(commit_ms);
        struct inbox_item *batch = rig_take();
        if (batch != NULL) {
            rig_answer(batch);
        }
        rig_turn();
    }
}

Test(order, the_waits_of_a_backlog_without_detours_are_bounded)
{
    add_remote_subscriber();
    for (int i = 0; i < 50; i++) {
        send_pair(0, 0);
    }
    commit_slowly_for(2 * ORDER_STALL_MS);
    cr_assert_eq(count_packets(watcher), 50);
    send_pair(0, 0);
    expect_nothing(watcher);
}

Test(order, detours_between_the_waits_of_a_backlog_do_not_prolong_it)
{
    subscribe_grouped_topic();
    for (int i = 0; i < 50; i++) {
        send_pair(0, 0);
        publish(device, "grouped", "x", 0, 0);
    }
    commit_slowly_for(2 * ORDER_STALL_MS);
    cr_assert_eq(device->s->publisher->messages, 150);
}

Test(order, a_burst_that_pauses_the_input_keeps_its_order_for_a_second)
{
    char payload[2048] = {0};
    memset(payload, 'x', sizeof(payload) - 1);
    subscribe_grouped_topic();
    for (int i = 0; i < 250; i++) {
        publish_with(device, "state", "on", 0, 0, true, NULL);
        publish(device, "grouped", payload, 0, 0);
    }
    const unsigned commit_ms = 10;
    for (unsigned ms = 0; ms < ORDER_STALL_MS - commit_ms; ms += commit_ms) {
        pass_time(commit_ms);
        commit();
        cr_assert_eq(count_packets(watcher), 1, "after %u ms", ms);
    }
    commit_slowly_for(ORDER_STALL_MS);
    cr_assert_eq(device->s->publisher->messages, 500);
}

static void take_over(void)
{
    struct exchange_close *x = mem_zalloc(1, sizeof(*x));
    x->item.type = EXCHANGE_CLOSE;
    x->conn = device->conn;
    x->session = device->s->id;
    x->reason = REASON_SESSION_TAKEN_OVER;
    session_host_receive(&rig.host, &x->item);
}

static void send_transient_and_retained(void)
{
    publish(device, "event", "busy", 0, 0);
    publish_with(device, "event", "done", 0, 0, true, NULL);
}

Test(order, a_takeover_loses_no_deferred_message)
{
    add_remote_subscriber();
    send_subscription();
    send_transient_and_retained();
    take_over();
    cr_assert(device->drained, "a DISCONNECT must still discard the will");
    rig.manual = false;
    client_gone(device);
    cr_assert_eq(rig.mesh_count, 0);
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 2);
    cr_assert(last_proposed(COMMAND_PUBLISH)->publish.message.retain);
}

Test(order, a_takeover_loses_none_to_the_limit_for_batches)
{
    add_remote_subscriber();
    send_subscription();
    send_transient_and_retained();
    rig.host.batch_bytes_in_flight += BATCH_BYTES_MAX;
    take_over();
    rig.host.batch_bytes_in_flight -= BATCH_BYTES_MAX;
    rig.manual = false;
    client_gone(device);
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 2);
}

Test(order, a_kick_or_a_shutdown_loses_no_deferred_retained_message)
{
    add_remote_subscriber();
    send_subscription();
    send_transient_and_retained();
    session_disconnect(device->s, REASON_SERVER_SHUTTING_DOWN);
    rig.manual = false;
    client_gone(device);
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 2);
}

Test(order, a_takeover_lets_a_message_finish_its_wait_for_the_mesh)
{
    add_remote_subscriber();
    send_subscription();
    send_transient_and_retained();
    rig.manual = false;
    rig_turn();
    rig_turn();
    cr_assert_eq(rig.mesh_count, 1);
    take_over();
    rig_turn();
    cr_assert_not(device->closed);
    session_mesh_acked(&rig.host, rig.mesh[0].ticket);
    rig_turn();
    cr_assert(device->closed);
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 1);
}

Test(order, a_takeover_does_not_wait_long_for_a_frozen_node)
{
    add_remote_subscriber();
    send_transient_and_retained();
    take_over();
    pass_time(SUCCESSION_TAKEOVER_WAIT_MS);
    cr_assert(device->closed);
}

Test(order, a_burst_after_a_subscribe_is_read_before_the_suback_is_sent)
{
    char payload[1024] = {0};
    memset(payload, 'x', sizeof(payload) - 1);
    send_subscription();
    for (int i = 0; i < 2000; i++) {
        publish(device, "other", payload, 0, 0);
    }
    cr_assert_not(device->held);
    for (int i = 0; i < 3000; i++) {
        publish(device, "other", payload, 0, 0);
    }
    cr_assert(device->held);
    cr_assert_leq(host_state(&rig.host)->deferred_bytes,
                  DEFERRED_HOST_BYTES_MAX / 2);
    rig.manual = false;
    rig_turn();
    rig_turn();
    cr_assert_eq(device->s->publisher->messages, 5000);
}
