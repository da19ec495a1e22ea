#include "order_rig.h"

#include "broker/session/flow/backpressure.h"

TestSuite(line, .init = order_rig_setup, .fini = rig_teardown);

static const char *text_of(size_t bytes)
{
    static char text[256 << 10];
    memset(text, 'x', bytes);
    text[bytes] = 0;
    return text;
}

static void expect_pairs(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        expect_publish(watcher, "state", "on", 0);
        expect_publish(watcher, "event", "x", 0);
    }
    expect_nothing(watcher);
}

static void send_pairs(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        send_pair(0, 0);
    }
}

static void acknowledge_frames(void)
{
    for (size_t i = 0; i < rig.mesh_count; i++) {
        session_mesh_acked(&rig.host, rig.mesh[i].ticket);
    }
    rig_turn();
}

Test(line, a_stalled_commit_costs_one_wait)
{
    send_pairs(2);
    pass_time(SEQUENCER_STALL_MS - 1);
    expect_nothing(watcher);
    pass_time(SESSION_PAUSE_CHECK_MS);
    send_pair(0, 0);
    cr_assert_eq(count_packets(watcher), 3);
    commit();
    send_pair(0, 0);
    expect_nothing(watcher);
}

Test(line, a_message_at_another_qos_does_not_wait)
{
    send_state(1, 1);
    publish(device, "event", "x", 0, 0);
    expect_publish(watcher, "event", "x", 0);
}

Test(line, a_message_without_a_receiver_is_not_carried)
{
    for (int i = 0; i < 10; i++) {
        send_state(0, 0);
        publish(device, "unheard", "x", 0, 0);
    }
    cr_assert_eq(commit_all(), 1);
    cr_assert_eq(logged, 10);
}

Test(line, a_burst_of_pairs_costs_two_commits_and_keeps_its_order)
{
    watch("state", 0);
    send_pairs(5000);
    cr_assert_not(device->held);
    cr_assert_eq(commit_all(), 2);
    expect_pairs(5000);
    cr_assert_eq(carried, 4999);
    publish(device, "event", "direct again", 0, 0);
    expect_publish(watcher, "event", "direct again", 0);
    cr_assert_eq(sequenced_bytes(), 0);
}

Test(line, messages_for_a_group_are_carried_too)
{
    watch("state", 0);
    add_remote_subscriber();
    give_route(
        &(struct exchange_route){
            .kind = EXCHANGE_ROUTE_JOIN, .group = 1, .member = 1, .node = 2},
        "event");
    send_pairs(50);
    cr_assert_eq(commit_all(), 2);
    expect_pairs(50);
}

Test(line, nothing_is_carried_long_after_the_last_commit)
{
    send_pair(0, 0);
    commit();
    cr_assert_eq(count_packets(watcher), 1);
    pass_time(LINE_COMMIT_MS);
    send_pairs(2);
    pass_time(SEQUENCER_STALL_MS);
    cr_assert_eq(count_packets(watcher), 2, "they do not depend on the log");
}

Test(line, a_long_line_takes_the_ordinary_path_before_the_stored_message)
{
    watch("state", 0);
    send_state(0, 0);
    for (unsigned i = 0; i <= LINE_CARRY_BYTES / 100000; i++) {
        publish(device, "event", text_of(100000), 0, 0);
    }
    send_state(0, 0);
    commit();
    cr_assert_eq(count_packets(watcher), 2 + LINE_CARRY_BYTES / 100000);
    pass_time(PACE_MS);
    commit();
    expect_publish(watcher, "state", "on", 0);
    cr_assert_eq(carried, 0);
}

/* Returns how many of 5,000 readings were carried. */
static unsigned send_sparse_flood(uint64_t commit_ms)
{
    carried = 0;
    pass_time(SEQUENCER_STALL_MS);
    for (int i = 0; i < 5000; i++) {
        if (i % 1000 == 0) {
            send_state(0, 0);
        }
        publish(device, "event", "x", 0, 0);
    }
    do {
        pass_time(commit_ms);
    } while (commit());
    cr_assert_eq(count_packets(watcher), 5000);
    return carried;
}

Test(line, many_messages_are_carried_only_if_commits_are_slow)
{
    cr_assert_eq(send_sparse_flood(1), 0);
    cr_assert_geq(send_sparse_flood(20), 3000);
    cr_assert_eq(send_sparse_flood(1), 0);
}

Test(line, a_slow_subscriber_pauses_the_publisher_of_carried_messages)
{
    watcher->blocked = true;
    unsigned sent = 0;
    for (; device->s->backpressure != HOLD_SLOW; sent++) {
        cr_assert_lt(sent * 10000, 2 * LAG_BYTES);
        send_state(0, 0);
        publish(device, "event", text_of(10000), 0, 0);
        send_state(0, 0);
        commit();
    }
    cr_assert_geq(carried, sent - 1);
    watcher->blocked = false;
    unsigned received = count_packets(watcher);
    pass_time(SESSION_PAUSE_CHECK_MS);
    cr_assert_not(device->held);
    commit_all();
    cr_assert_eq(received + count_packets(watcher), sent);
}

Test(line, carried_messages_take_the_credit_of_other_workers)
{
    give_route(
        &(struct exchange_route){.kind = EXCHANGE_ROUTE_FILTER, .workers = 2},
        "far");
    for (int i = 0; i < 100; i++) {
        send_state(0, 0);
        publish(device, "far", text_of(10000), 0, 0);
    }
    commit_all();
    cr_assert_eq(device->s->backpressure, HOLD_FORWARD);
    cr_assert_eq(carried, FORWARD_BYTES_MAX / 10000 + 1);
    client_gone(device);
}

static size_t probes_for_carried(uint32_t level)
{
    rig.host.mesh = (struct mesh *)(void *)&rig; /* never looked into */
    rig.host.live = 0xE;
    rig.host.level = level;
    give_route(
        &(struct exchange_route){.kind = EXCHANGE_ROUTE_FILTER, .nodes = 4},
        "far");
    for (int i = 0; i < 50; i++) {
        send_state(0, 0);
        publish(device, "far", text_of(10000), 0, 0);
    }
    commit_all();
    size_t probes = 0;
    for (size_t i = 0; i < rig.mesh_count; i++) {
        probes += rig.mesh[i].group == MESH_PROBE_GROUP &&
                  rig.mesh[i].message->origin == client_session(device);
    }
    cr_assert_eq(carried, 49);
    return probes;
}

Test(line, carried_messages_probe_other_nodes_now_and_then)
{
    cr_assert_eq(probes_for_carried(MESH_LAG_LEVEL),
                 49 / (FORWARD_PROBE_BYTES / 10000 + 1));
}

Test(line, older_nodes_get_no_probe)
{
    cr_assert_eq(probes_for_carried(MESH_LAG_LEVEL - 1), 0);
}

Test(line, a_pause_for_a_subscriber_does_not_count_as_a_stall)
{
    watch("state", 0);
    send_pairs(3);
    (void)hold_session(device->s, HOLD_FORWARD, TAKEN_HOLD);
    commit();
    pass_time(UINT64_C(5) * SEQUENCER_STALL_MS);
    hold_release_backpressure(device->s);
    rig_turn();
    commit_all();
    expect_pairs(3);
}

Test(line, a_carried_message_does_not_overtake_a_frame)
{
    watch("state", 0);
    add_remote_subscriber();
    publish(device, "event", "first", 0, 0);
    expect_publish(watcher, "event", "first", 0);
    send_pairs(20);
    commit_all();
    cr_assert_eq(carried, 0);
    cr_assert_eq(rig.mesh_count, 1, "the line adds no frames meanwhile");
    pass_time(LINE_MESH_WAIT_MS - 1);
    acknowledge_frames();
    cr_assert_eq(commit_all(), 1);
    expect_pairs(20);
}

Test(line, a_frozen_node_delays_the_other_subscribers_only_briefly)
{
    watch("state", 0);
    add_remote_subscriber();
    publish(device, "event", "first", 0, 0);
    send_pairs(50);
    commit();
    pass_time(LINE_MESH_WAIT_MS);
    cr_assert_eq(commit_all(), 1);
    cr_assert_eq(carried, 0);
    unsigned states = 0;
    unsigned events = 0;
    expect_publish(watcher, "event", "first", 0);
    for (struct got g; (g = client_next(watcher)).h.type != 0;) {
        *(g.body.p[2] == 's' ? &states : &events) += 1;
        cr_assert_leq(events, states);
    }
    cr_assert_eq(events, 50);
    send_pairs(3);
    cr_assert_eq(commit_all(), 3, "a light load keeps its whole order");
    expect_pairs(3);
}

Test(line, beside_a_frozen_node_one_topic_keeps_its_order_and_flows)
{
    char text[8];
    watch("own", 0);
    add_remote_subscriber();
    publish(device, "event", "first", 0, 0);
    expect_publish(watcher, "event", "first", 0);
    for (int i = 0; i < 100; i++) {
        (void)snprintf(text, sizeof(text), "%d", i);
        publish_with(device, "own", text, 0, 0, i % 2 == 0, NULL);
    }
    for (unsigned ms = 0; ms < 2 * SEQUENCER_STALL_MS; ms += 200) {
        pass_time(200);
        commit();
    }
    for (int i = 0; i < 100; i++) {
        (void)snprintf(text, sizeof(text), "%d", i);
        expect_publish(watcher, "own", text, 0);
    }
}

Test(line, frames_on_many_topics_hold_up_no_stored_message)
{
    char topic[16];
    add_remote_subscriber();
    give_route(&(struct exchange_route){.kind = EXCHANGE_ROUTE_FILTER,
                                        .nodes = 1U << 2},
               "reading/+");
    for (int i = 0; i < 60; i++) {
        (void)snprintf(topic, sizeof(topic), "reading/%d", i);
        publish(device, topic, "x", 0, 0);
        send_state(1, (uint16_t)(i + 1));
    }
    cr_assert_not(device->s->sequencing);
    commit_all();
    cr_assert_eq(logged, 60);
}

Test(line, an_early_refusal_does_not_end_the_wait_for_an_earlier_message)
{
    send_state(0, 0);
    struct inbox_item *first = rig_take();
    send_pair(0, 0);
    struct exchange_batch *refused =
        container_of(rig_take(), struct exchange_batch, item);
    refused->results = mem_zalloc(1, sizeof(*refused->results));
    refused->results->unlogged = true;
    session_host_receive(&rig.host, &refused->item);
    rig_turn();
    expect_nothing(watcher);
    rig_answer(first);
    rig_turn();
    expect_publish(watcher, "event", "x", 0);
}

Test(line, a_topic_that_has_become_durable_is_stored_when_its_turn_comes)
{
    send_pair(1, 1);
    give_route(&(struct exchange_route){.kind = EXCHANGE_ROUTE_FILTER,
                                        .durable = true},
               "event");
    commit_all();
    cr_assert(logged == 2 && carried == 0);
    expect_ack(device, PACKET_PUBACK, 1, 0);
    expect_ack(device, PACKET_PUBACK, 2, 0);
}

Test(line, a_full_link_keeps_the_message_and_its_acknowledgement)
{
    add_remote_subscriber();
    send_pair(1, 1);
    rig.mesh_full = true;
    commit();
    cr_assert_eq(device->s->backpressure, HOLD_LINK);
    rig.mesh_full = false;
    session_mesh_room(&rig.host);
    rig_turn();
    expect_ack(device, PACKET_PUBACK, 1, 0);
    expect_nothing(device);
    acknowledge_frames();
    expect_ack(device, PACKET_PUBACK, 2, 0);
    cr_assert_eq(count_packets(watcher), 1);
}

Test(line, the_input_pauses_at_the_limit_and_nothing_is_lost)
{
    unsigned sent = 0;
    send_state(0, 0);
    for (; !device->held; sent++) {
        publish(device, "event", text_of(1000), 0, 0);
        cr_assert_leq(sequenced_bytes(), SEQUENCED_BYTES_MAX / 2 + 2000);
    }
    cr_assert_eq(device->s->hold, HOLD_ORDER);
    commit();
    unsigned received = 0;
    for (int i = 0; i < 10; i++) {
        received += count_packets(watcher);
        pass_time(SESSION_PAUSE_CHECK_MS);
    }
    cr_assert_eq(received, sent);
    cr_assert_not(device->held);
    cr_assert_eq(sequenced_bytes(), 0);
}

Test(line, many_floods_leave_room_for_another_client)
{
    for (int i = 0; i < 20; i++) {
        char id[8];
        (void)snprintf(id, sizeof(id), "c%d", i);
        struct client *flood = client_new(MQTT_3_1_1);
        const struct packet_connect p = connect_of(MQTT_3_1_1, id);
        client_connect(flood, &p);
        rig_answer(rig_take());
        publish_with(flood, "state", "on", 0, 0, true, NULL);
        exchange_free(rig_take()); /* it never commits */
    }
    for (bool grows = true; grows;) {
        grows = false;
        for (size_t i = 2; i < rig.client_count; i++) {
            if (!rig.clients[i]->held) {
                publish(rig.clients[i], "event", text_of(10000), 0, 0);
                grows = true;
            }
        }
    }
    cr_assert_leq(sequenced_bytes(), SEQUENCED_BYTES_MAX);
    send_pairs(100);
    cr_assert_not(device->held);
    client_gone(watcher);
}

Test(line, messages_that_were_read_with_a_lease_flow_after_it)
{
    rig.host.alone = false;
    rig.lease = UINT64_MAX;
    send_pairs(2);
    rig.lease = 0;
    pass_time(SESSION_PAUSE_CHECK_MS);
    cr_assert_eq(count_packets(watcher), 2);
    cr_assert_not(device->held);
}

Test(line, a_packet_that_awaits_its_permission_holds_up_no_earlier_message)
{
    send_pair(0, 0);
    rig.later_topic = "guarded";
    publish(device, "guarded", "x", 0, 0);
    cr_assert_eq(device->s->hold, HOLD_ACCESS);
    commit();
    expect_publish(watcher, "event", "x", 0);
    cr_assert(device->held);
}

/* The worker writes to the sockets after the flush, and then sets its timer. */
Test(line, a_wait_keeps_its_timer_when_a_subscriber_catches_up)
{
    send_pair(0, 0);
    expect_nothing(watcher);
    cr_assert(rig.host.pausing);
    watcher->s->lagging = true;
    session_writable(watcher->s);
    cr_assert_not(watcher->s->lagging);
    cr_assert(rig.host.pausing);
}

Test(line, carrying_ends_when_no_message_follows_a_stored_one_at_its_qos)
{
    send_pairs(3);
    for (uint16_t id = 1; id < 100; id++) {
        send_state(1, id);
        publish(device, "event", "x", 0, 0);
        if (id % 4 == 0) {
            commit();
        }
    }
    cr_assert_lt(carried, 12);
    cr_assert_eq(count_packets(watcher), 3 + 99);
}

Test(line, two_qos_levels_on_one_topic_share_their_commits)
{
    for (uint16_t id = 1; id < 100; id++) {
        publish_with(device, "event", "on", 1, id, true, NULL);
        publish(device, "event", "x", 0, 0);
    }
    cr_assert_leq(commit_all(), 2);
    cr_assert_eq(count_packets(watcher), 2 * 99);
}

Test(line, a_large_message_that_does_not_fit_waits_in_the_input)
{
    rig.host.memory = SESSION_MEMORY_TIGHT;
    for (int stalls = 0; stalls < 2; stalls++) {
        send_state(0, 0);
        publish(device, "event", text_of(200000), 0, 0);
        cr_assert_eq(device->s->hold, HOLD_ORDER);
        cr_assert_lt(sequenced_bytes(), 100);
        pass_time(SEQUENCER_STALL_MS - 1);
        expect_nothing(watcher);
        if (stalls) {
            pass_time(SESSION_PAUSE_CHECK_MS);
        } else {
            commit();
        }
        cr_assert_eq(count_packets(watcher), 1);
        cr_assert_not(device->held);
    }
}

Test(line, large_stored_messages_that_do_not_fit_still_carry)
{
    rig.host.memory = SESSION_MEMORY_TIGHT;
    for (int i = 0; i < 10; i++) {
        publish_with(device, "image", text_of(200000), 0, 0, true, NULL);
        publish(device, "event", "x", 0, 0);
    }
    cr_assert_lt(sequenced_bytes(), 1000);
    cr_assert_eq(commit_all(), 2);
    cr_assert_eq(count_packets(watcher), 10);
}
