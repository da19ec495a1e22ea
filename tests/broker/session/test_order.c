/* What becomes of the packets that wait when their connection ends. */
#include "order_rig.h"

#include "broker/session/control/succession.h"

TestSuite(order, .init = order_rig_setup, .fini = rig_teardown);

Test(order, a_client_that_is_disconnected_loses_no_message_at_qos_0)
{
    send_pair(0, 0);
    session_disconnect(device->s, REASON_SERVER_SHUTTING_DOWN);
    client_gone(device);
    expect_publish(watcher, "event", "x", 0);
}

Test(order, a_disconnect_and_a_closed_socket_wait_for_both_queues)
{
    struct buf disconnect = {0};
    buf_add(&disconnect, "\xE0", 2);
    send_subscription();
    send_pair(0, 0);
    client_send(device, &disconnect);
    buf_close(&disconnect);
    for (int i = 0; i < 2; i++) {
        cr_assert(session_postpones_end(device->s));
        cr_assert_not(device->closed);
        commit();
    }
    cr_assert(device->closed);
    expect_publish(watcher, "event", "x", 0);
}

Test(order, a_malformed_packet_costs_no_earlier_message)
{
    send_subscription();
    send_pair(1, 1);
    publish(device, "a/#", "x", 0, 0);
    cr_assert(device->closed);
    expect_publish(watcher, "event", "x", 0);
    commit();
    cr_assert_eq(logged, 1);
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

Test(order, a_takeover_loses_no_waiting_message)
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

Test(order, a_takeover_sends_on_the_mesh_while_the_log_is_paused)
{
    static const _Atomic bool paused = true;
    add_remote_subscriber();
    send_subscription();
    publish(device, "event", "x", 0, 0);
    rig.host.paused = &paused;
    take_over();
    cr_assert_eq(rig.mesh_count, 1);
    expect_publish(watcher, "event", "x", 0);
}

Test(order, on_one_node_a_takeover_lets_no_message_overtake_a_carried_one)
{
    watch("other", 0);
    send_pair(0, 0);
    send_state(0, 0);
    publish(device, "other", "x", 0, 0);
    commit();
    take_over();
    client_gone(device);
    commit_all();
    expect_publish(watcher, "event", "x", 0);
    expect_publish(watcher, "other", "x", 0);
}

Test(order, a_kick_or_a_shutdown_loses_no_waiting_retained_message)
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
