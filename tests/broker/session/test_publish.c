#include "harness.h"

TestSuite(publish, .init = rig_setup, .fini = rig_teardown);

static void set_route(const char *filter, bool durable, uint64_t nodes)
{
    struct exchange_route r = {
        .kind = EXCHANGE_ROUTE_FILTER, .durable = durable, .nodes = nodes};
    give_route(&r, filter);
}

Test(publish, qos_1_is_acknowledged_with_whether_anybody_listens)
{
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "x", 1, 1);
    expect_ack(c, PACKET_PUBACK, 1, REASON_NO_MATCHING_SUBSCRIBERS);
    struct client *s = connected(MQTT_5_0, "s");
    subscribe(s, "t", 0);
    publish(c, "t", "x", 1, 2);
    expect_ack(c, PACKET_PUBACK, 2, 0);
    expect_publish(s, "t", "x", 0);
}

Test(publish, the_log_is_not_touched_by_what_only_transient_receivers_match)
{
    struct client *c = connected(MQTT_3_1_1, "c");
    subscribe(c, "#", 2);
    for (uint16_t qos = 0; qos < 3; qos++) {
        publish(c, "t", "x", (uint8_t)qos, (uint16_t)(qos + 1));
    }
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 0);
}

Test(publish, retained_and_durable_matches_take_the_log)
{
    struct client *c = connected(MQTT_5_0, "c");
    publish_with(c, "t", "x", 0, 0, true, NULL);
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 1);
    cr_assert(last_proposed(COMMAND_PUBLISH)->publish.message.retain);
    set_route("d", true, 0);
    publish(c, "d", "x", 0, 0);
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 1);
    publish(c, "d", "x", 1, 1);
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 2);
    expect_ack(c, PACKET_PUBACK, 1, 0);
    const struct command_publish *p = &last_proposed(COMMAND_PUBLISH)->publish;
    cr_assert_eq(p->session, rig.next_session);
    cr_assert_eq(p->packet_id, 0);
    cr_assert_eq(p->expiry_s, UINT32_MAX);
}

Test(publish, qos_2_of_a_durable_session_takes_the_log_with_its_id)
{
    struct client *c = connected_durable(MQTT_5_0, "c");
    publish(c, "t", "x", 2, 7);
    cr_assert_eq(last_proposed(COMMAND_PUBLISH)->publish.packet_id, 7);
    expect_ack(c, PACKET_PUBREC, 7, 0);
    publish(c, "t", "x", 2, 7); /* again, before PUBREL */
    expect_ack(c, PACKET_PUBREC, 7, 0);
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 1);
    send_ack(c, PACKET_PUBREL, 7, 0);
    cr_assert_eq(last_proposed(COMMAND_RELEASE)->release.packet_id, 7);
    expect_ack(c, PACKET_PUBCOMP, 7, 0);
    publish(c, "t", "x", 2, 7);
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 2);
}

Test(publish, qos_2_of_a_transient_session_is_routed_once)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s = connected(MQTT_5_0, "s");
    subscribe(s, "t", 0);
    publish(c, "t", "x", 2, 7);
    expect_ack(c, PACKET_PUBREC, 7, 0);
    publish(c, "t", "x", 2, 7);
    expect_ack(c, PACKET_PUBREC, 7, 0);
    expect_publish(s, "t", "x", 0);
    expect_nothing(s);
    send_ack(c, PACKET_PUBREL, 7, 0);
    expect_ack(c, PACKET_PUBCOMP, 7, 0);
    send_ack(c, PACKET_PUBREL, 7, 0);
    expect_ack(c, PACKET_PUBCOMP, 7, REASON_PACKET_ID_NOT_FOUND);
    publish(c, "t", "y", 2, 7);
    expect_ack(c, PACKET_PUBREC, 7, 0);
    expect_publish(s, "t", "y", 0);
}

Test(publish, acknowledgements_keep_the_order_of_the_messages)
{
    struct client *c = connected(MQTT_5_0, "c");
    set_route("d", true, 0);
    rig.manual = true;
    publish(c, "d", "1", 1, 1); /* waits for the log */
    publish(c, "t", "2", 1, 2); /* ready at once */
    publish(c, "d", "3", 2, 3);
    publish(c, "t", "4", 2, 4);
    expect_nothing(c);
    rig.manual = false;
    rig_turn();
    expect_ack(c, PACKET_PUBACK, 1, 0);
    expect_ack(c, PACKET_PUBACK, 2, REASON_NO_MATCHING_SUBSCRIBERS);
    expect_ack(c, PACKET_PUBREC, 3, 0);
    expect_ack(c, PACKET_PUBREC, 4, REASON_NO_MATCHING_SUBSCRIBERS);
}

Test(publish, what_is_said_of_a_topic_in_the_log_stays_behind_it)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s = connected(MQTT_5_0, "s");
    subscribe(s, "t", 0);
    rig.manual = true;
    publish_with(c, "t", "1", 0, 0, true, NULL);
    publish(c, "t", "2", 0, 0); /* would be faster past the log */
    publish(c, "u", "3", 0, 0);
    expect_nothing(s);
    rig.manual = false;
    rig_turn();
    expect_publish(s, "t", "2", 0);
    publish(c, "t", "4", 0, 0);
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 1);
}

Test(publish, a_refusal_of_the_log_is_told_to_5_0_and_closes_3_1_1)
{
    rig.publish_reason = REASON_QUOTA_EXCEEDED;
    struct client *c = connected(MQTT_5_0, "c");
    publish_with(c, "t", "1", 1, 1, true, NULL);
    expect_ack(c, PACKET_PUBACK, 1, REASON_QUOTA_EXCEEDED);
    publish_with(c, "t", "1", 2, 2, true, NULL);
    expect_ack(c, PACKET_PUBREC, 2, REASON_QUOTA_EXCEEDED);
    send_ack(c, PACKET_PUBREL, 2, 0); /* the id is free again */
    expect_ack(c, PACKET_PUBCOMP, 2, REASON_PACKET_ID_NOT_FOUND);
    struct client *old = connected(MQTT_3_1_1, "d");
    publish_with(old, "t", "1", 1, 1, true, NULL);
    expect_closed(old, 0);
}

/* Else it would send it again, and the others would get it twice. */
Test(publish, what_was_routed_but_not_kept_is_acknowledged_to_3_1_1)
{
    rig.publish_reason = REASON_QUOTA_EXCEEDED;
    rig.publish_routed = true;
    struct client *c = connected(MQTT_5_0, "c");
    publish_with(c, "t", "1", 1, 1, true, NULL);
    expect_ack(c, PACKET_PUBACK, 1, REASON_QUOTA_EXCEEDED);
    struct client *old = connected(MQTT_3_1_1, "d");
    publish_with(old, "t", "1", 1, 1, true, NULL);
    expect_ack(old, PACKET_PUBACK, 1, 0);
}

Test(publish, an_unknown_outcome_closes_without_an_acknowledgement)
{
    rig.batch_status = ERR_UNKNOWN;
    struct client *c = connected(MQTT_5_0, "c");
    publish_with(c, "t", "1", 1, 1, true, NULL);
    expect_closed(c, REASON_SERVER_BUSY);
}

Test(publish, refused_topics_are_told_to_5_0_and_acknowledged_to_3_1_1)
{
    rig.denied_topic = "no";
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "no", "x", 1, 1);
    expect_ack(c, PACKET_PUBACK, 1, REASON_NOT_AUTHORIZED);
    publish(c, "no", "x", 2, 2);
    expect_ack(c, PACKET_PUBREC, 2, REASON_NOT_AUTHORIZED);
    publish(c, "$SYS/x", "x", 1, 3);
    expect_ack(c, PACKET_PUBACK, 3, REASON_TOPIC_NAME_INVALID);
    publish(c, "$delayed/x/t", "x", 1, 4);
    expect_ack(c, PACKET_PUBACK, 4, REASON_TOPIC_NAME_INVALID);
    struct client *old = connected(MQTT_3_1_1, "d");
    publish(old, "no", "x", 1, 1);
    expect_ack(old, PACKET_PUBACK, 1, 0);
    publish(old, "no", "x", 2, 2);
    expect_ack(old, PACKET_PUBREC, 2, 0);
    send_ack(old, PACKET_PUBREL, 2, 0);
    expect_ack(old, PACKET_PUBCOMP, 2, 0);
}

Test(publish, the_decision_on_a_topic_is_asked_once_until_rights_change)
{
    struct client *c = connected(MQTT_5_0, "c");
    unsigned before = rig.access_asked;
    publish(c, "t", "x", 0, 0);
    publish(c, "t", "x", 0, 0);
    publish(c, "t", "x", 0, 0);
    cr_assert_eq(rig.access_asked, before + 1);
    rig.denied_topic = "t";
    rig.host.access_generation++;
    publish(c, "t", "x", 1, 1);
    expect_ack(c, PACKET_PUBACK, 1, REASON_NOT_AUTHORIZED);
    cr_assert_eq(rig.access_asked, before + 2);
}

Test(publish, a_cached_route_follows_the_router)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s = connected(MQTT_5_0, "s");
    for (uint16_t i = 1; i <= 3; i++) {
        publish(c, "t", "x", 1, i);
        expect_ack(c, PACKET_PUBACK, i, REASON_NO_MATCHING_SUBSCRIBERS);
    }
    subscribe(s, "t", 0);
    publish(c, "t", "x", 1, 4);
    expect_ack(c, PACKET_PUBACK, 4, 0);
    expect_publish(s, "t", "x", 0);
}

Test(publish, delayed_messages_carry_topic_time_and_publisher)
{
    struct client *c = connected(MQTT_5_0, "timer");
    publish(c, "$delayed/15/orders/7", "x", 1, 1);
    const struct command_publish *p = &last_proposed(COMMAND_PUBLISH)->publish;
    cr_assert(p->delayed);
    cr_assert_not(p->delay_absolute);
    cr_assert_eq(p->delay, 15000);
    cr_assert(bytes_equal_str(p->message.topic, "orders/7"));
    cr_assert(bytes_equal_str(p->client_id, "timer"));
    expect_ack(c, PACKET_PUBACK, 1, 0);
}

Test(publish, a_delayed_message_may_have_a_name_and_come_again)
{
    struct client *c = connected(MQTT_3_1_1, "old");
    publish(c, "$delayed/15;id=order-7;every=60;times=3/orders/7", "x", 1, 1);
    const struct command_publish *p = &last_proposed(COMMAND_PUBLISH)->publish;
    cr_assert(bytes_equal_str(p->delayed_id, "order-7"));
    cr_assert_eq(p->every_s, 60);
    cr_assert_eq(p->times, 3);
    cr_assert_eq(p->until_ms, 0);
    cr_assert_not(p->expiry_from_publish);
    cr_assert(bytes_equal_str(p->message.topic, "orders/7"));
    expect_ack(c, PACKET_PUBACK, 1, 0);
}

Test(publish, properties_name_a_delayed_message_and_are_not_forwarded)
{
    struct client *c = connected(MQTT_5_0, "new");
    struct buf props = {0};
    rig.host.limits.delayed_expiry_from_publish = true;
    property_put_pair(&props, bytes_str("delayed-id"), bytes_str("order-7"));
    property_put_pair(&props, bytes_str("a"), bytes_str("1"));
    publish_with(c, "$delayed/15/orders/7", "", 1, 1, false, &props);
    const struct command_publish *p = &last_proposed(COMMAND_PUBLISH)->publish;
    cr_assert(bytes_equal_str(p->delayed_id, "order-7"));
    cr_assert(p->expiry_from_publish);
    cr_assert_eq(p->message.properties.len, 7);
    expect_ack(c, PACKET_PUBACK, 1, 0);
    publish_with(c, "$delayed/15;id=order-8/orders/7", "", 1, 2, false, &props);
    expect_ack(c, PACKET_PUBACK, 2, REASON_TOPIC_NAME_INVALID);
    /* On any other topic it is the client's own. */
    publish_with(c, "orders/7", "", 1, 3, true, &props);
    cr_assert_gt(last_proposed(COMMAND_PUBLISH)->publish.message.properties.len,
                 7);
    buf_close(&props);
}

Test(publish, properties_go_on_but_alias_and_expiry_do_not)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct buf props = {0};
    property_put_u32(&props, PROPERTY_MESSAGE_EXPIRY, 60);
    property_put_pair(&props, bytes_str("a"), bytes_str("1"));
    property_put_u16(&props, PROPERTY_TOPIC_ALIAS, 1);
    property_put_pair(&props, bytes_str("a"), bytes_str("2"));
    publish_with(c, "t", "x", 0, 0, true, &props);
    buf_close(&props);
    const struct command_publish *p = &last_proposed(COMMAND_PUBLISH)->publish;
    cr_assert_eq(p->expiry_s, 60);
    cr_assert_eq(p->message.properties.len, 14);
}

static void publish_alias(struct client *c, const char *topic, uint16_t alias,
                          const char *payload)
{
    struct buf props = {0};
    property_put_u16(&props, PROPERTY_TOPIC_ALIAS, alias);
    publish_with(c, topic, payload, 0, 0, false, &props);
    buf_close(&props);
}

Test(publish, aliases_stand_for_topics_and_may_be_set_anew)
{
    struct client *c = connected(MQTT_5_0, "c");
    subscribe(c, "#", 0);
    publish_alias(c, "one", 5, "1");
    expect_publish(c, "one", "1", 0);
    publish_alias(c, "", 5, "2");
    expect_publish(c, "one", "2", 0);
    publish_alias(c, "two", 5, "3");
    expect_publish(c, "two", "3", 0);
    publish_alias(c, "", 5, "4");
    struct packet_publish p = expect_publish(c, "two", "4", 0);
    cr_assert_not(property_has(&p.properties, PROPERTY_TOPIC_ALIAS));
}

Test(publish, wrong_aliases_close)
{
    struct client *c = connected(MQTT_5_0, "a");
    publish_alias(c, "t", 6, "x");
    expect_closed(c, REASON_TOPIC_ALIAS_INVALID);
    c = connected(MQTT_5_0, "b");
    publish_alias(c, "", 2, "x");
    expect_closed(c, REASON_PROTOCOL_ERROR);
    rig.listeners[0].topic_alias_max = 0;
    c = connected(MQTT_5_0, "c");
    publish_alias(c, "t", 1, "x");
    expect_closed(c, REASON_TOPIC_ALIAS_INVALID);
}

Test(publish, more_than_the_receive_maximum_closes)
{
    rig.host.limits.receive_max = 2;
    struct client *c = connected(MQTT_5_0, "c");
    rig.manual = true;
    publish_with(c, "t", "x", 1, 1, true, NULL);
    publish_with(c, "t", "x", 2, 2, true, NULL);
    publish_with(c, "t", "x", 2, 2, true, NULL); /* again: not one more */
    cr_assert_not(c->closed);
    publish_with(c, "t", "x", 1, 3, true, NULL);
    expect_closed(c, REASON_RECEIVE_MAXIMUM_EXCEEDED);
}

Test(publish, qos_2_is_open_until_its_pubcomp)
{
    rig.host.limits.receive_max = 1;
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "x", 2, 1);
    expect_ack(c, PACKET_PUBREC, 1, REASON_NO_MATCHING_SUBSCRIBERS);
    send_ack(c, PACKET_PUBREL, 1, 0);
    expect_ack(c, PACKET_PUBCOMP, 1, 0);
    publish(c, "t", "x", 2, 2);
    expect_ack(c, PACKET_PUBREC, 2, REASON_NO_MATCHING_SUBSCRIBERS);
    publish(c, "t", "x", 2, 3);
    expect_closed(c, REASON_RECEIVE_MAXIMUM_EXCEEDED);
}

Test(publish, qos_and_retain_beyond_the_limits_close)
{
    rig.listeners[0].qos_max = 1;
    rig.listeners[0].retain_available = false;
    struct client *c = connected(MQTT_5_0, "a");
    publish(c, "t", "x", 2, 1);
    expect_closed(c, REASON_QOS_NOT_SUPPORTED);
    c = connected(MQTT_5_0, "b");
    publish_with(c, "t", "x", 0, 0, true, NULL);
    expect_closed(c, REASON_RETAIN_NOT_SUPPORTED);
}

/* ---- in a cluster */

static void in_cluster(void)
{
    rig.host.alone = false;
    rig.host.mesh = (struct mesh *)(void *)&rig; /* never looked into */
    rig.host.live = 0xE;                         /* nodes 1, 2, 3 */
    atomic_store(&rig.lease, UINT64_MAX);
}

Test(publish, without_a_lease_qos_0_goes_on_and_qos_1_waits)
{
    in_cluster();
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s = connected(MQTT_5_0, "s");
    subscribe(s, "t", 0);
    atomic_store(&rig.lease, clock_boot_ms() - 1);
    publish(c, "t", "0", 0, 0);
    expect_publish(s, "t", "0", 0);
    publish(c, "t", "1", 1, 1);
    expect_nothing(s);
    expect_nothing(c);
    cr_assert(c->held);
    cr_assert_eq(session_idle_limit_ms(c->s), 0);
    atomic_store(&rig.lease, clock_boot_ms() + 60000);
    session_host_tick(&rig.host);
    rig_turn();
    expect_publish(s, "t", "1", 0);
    expect_ack(c, PACKET_PUBACK, 1, 0);
}

Test(publish, a_node_long_without_a_lease_sends_persistent_clients_away)
{
    in_cluster();
    struct client *c = connected_durable(MQTT_5_0, "c");
    atomic_store(&rig.lease, 0); /* as the cluster says it once it ended */
    session_host_tick(&rig.host);
    rig.host.now_ms += 1499;
    session_host_tick(&rig.host);
    expect_nothing(c);
    rig.host.now_ms++;
    session_host_tick(&rig.host);
    expect_closed(c, REASON_USE_ANOTHER_SERVER);
}

Test(publish, a_node_that_gets_a_lease_in_time_keeps_its_clients)
{
    in_cluster();
    struct client *c = connected_durable(MQTT_5_0, "c");
    atomic_store(&rig.lease, 0);
    session_host_tick(&rig.host);
    rig.host.now_ms += 1499;
    atomic_store(&rig.lease, UINT64_MAX);
    session_host_tick(&rig.host);
    atomic_store(&rig.lease, 0);
    session_host_tick(&rig.host); /* counts anew */
    rig.host.now_ms += 1499;
    session_host_tick(&rig.host);
    expect_nothing(c);
}

Test(publish, qos_1_for_other_nodes_is_acknowledged_when_they_have_it)
{
    in_cluster();
    set_route("t", false, 0xC);
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "x", 1, 1);
    cr_assert_eq(rig.mesh_count, 1);
    cr_assert_eq(rig.mesh[0].nodes, 0xC);
    cr_assert_neq(rig.mesh_count, 0);
    expect_nothing(c);
    publish(c, "u", "x", 1, 2);
    expect_nothing(c); /* behind the first */
    session_mesh_acked(&rig.host, rig.mesh[0].ticket);
    expect_ack(c, PACKET_PUBACK, 1, 0);
    expect_ack(c, PACKET_PUBACK, 2, REASON_NO_MATCHING_SUBSCRIBERS);
}

Test(publish, dead_nodes_are_not_sent_to)
{
    in_cluster();
    rig.host.live = 0x2;
    set_route("t", false, 0xC);
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "x", 1, 1);
    cr_assert_eq(rig.mesh_count, 0);
    expect_ack(c, PACKET_PUBACK, 1, REASON_NO_MATCHING_SUBSCRIBERS);
}

Test(publish, the_log_waits_for_frames_on_the_same_topic)
{
    in_cluster();
    set_route("t", false, 0x4);
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "1", 1, 1);
    publish_with(c, "u", "2", 1, 2, true, NULL); /* another topic */
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 1);
    publish_with(c, "t", "3", 1, 3, true, NULL);
    cr_assert_not(c->held);
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 1);
    session_mesh_acked(&rig.host, rig.mesh[0].ticket);
    rig_turn();
    cr_assert_not(c->held);
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 2);
    for (uint16_t id = 1; id <= 3; id++) {
        expect_ack(c, PACKET_PUBACK, id, 0);
    }
}

Test(publish, qos_0_keeps_its_order_over_a_change_of_path_too)
{
    in_cluster();
    set_route("t", false, 0x4);
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "1", 0, 0);
    publish(c, "u", "2", 1, 1); /* waits for nobody */
    expect_ack(c, PACKET_PUBACK, 1, REASON_NO_MATCHING_SUBSCRIBERS);
    publish_with(c, "t", "3", 0, 0, true, NULL);
    cr_assert_not(c->held);
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 0);
    session_mesh_acked(&rig.host, rig.mesh[0].ticket);
    rig_turn();
    cr_assert_not(c->held);
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 1);
}

Test(publish, frames_name_the_last_log_position_of_their_publisher)
{
    in_cluster();
    set_route("t", false, 0x4);
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "1", 0, 0);
    cr_assert_eq(rig.mesh[0].after, 0);
    publish_with(c, "u", "2", 0, 0, true, NULL);
    publish(c, "t", "3", 0, 0);
    cr_assert_eq(rig.mesh[1].after, rig.index);
}

Test(publish, a_full_link_holds_the_publisher_and_nothing_is_doubled)
{
    in_cluster();
    set_route("t", false, 0x4);
    struct client *s = connected(MQTT_5_0, "s");
    subscribe(s, "t", 0);
    struct client *c = connected(MQTT_5_0, "c");
    rig.mesh_full = true;
    publish(c, "t", "1", 1, 1);
    cr_assert(c->held);
    expect_nothing(s);
    rig.mesh_full = false;
    session_mesh_room(&rig.host);
    rig_turn();
    expect_publish(s, "t", "1", 0);
    expect_nothing(s);
    cr_assert_eq(rig.mesh_count, 1);
    session_mesh_acked(&rig.host, rig.mesh[0].ticket);
    expect_ack(c, PACKET_PUBACK, 1, 0);
}

Test(publish, frames_of_other_nodes_wait_until_this_one_has_applied_as_much)
{
    in_cluster();
    struct client *s = connected(MQTT_5_0, "s");
    subscribe(s, "t", 1);
    struct message *m = message_made("t", "x", 1);
    rig.manual = true;
    cr_assert_not(session_mesh_received(&rig.host, m, 0, 0, 50));
    expect_nothing(s);
    rig.manual = false;
    rig_turn();
    cr_assert_eq(rig.mesh_resumed, 1);
    cr_assert(session_mesh_received(&rig.host, m, 0, 0, 50));
    expect_publish(s, "t", "x", 1);
    message_unref(m);
}

Test(publish, other_workers_get_one_reference)
{
    struct exchange_route r = {.kind = EXCHANGE_ROUTE_FILTER, .workers = 0x2};
    give_route(&r, "t");
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "x", 1, 1);
    expect_ack(c, PACKET_PUBACK, 1, 0);
    cr_assert_not_null(rig.forwarded);
    cr_assert_eq(rig.forwarded->count, 1);
    cr_assert_eq(rig.forwarded->v[0].conn, c->conn);
    cr_assert_eq(rig.forwarded->v[0].group, 0);
    cr_assert(
        bytes_equal_str(message_payload(rig.forwarded->v[0].message), "x"));
}

Test(publish, publishers_are_held_while_too_much_is_proposed)
{
    rig.host.limits.receive_max = UINT16_MAX;
    struct client *c = connected(MQTT_5_0, "c");
    char *big = mem_zalloc(1, 600 * 1024);
    memset(big, 'x', 600 * 1024 - 1);
    rig.manual = true;
    for (uint16_t id = 1; id <= 8; id++) {
        publish_with(c, "t", big, 1, id, true, NULL);
    }
    cr_assert(c->held);
    cr_assert_geq(rig.host.batch_bytes_in_flight, 4u << 20);
    rig.manual = false;
    rig_turn();
    cr_assert_not(c->held);
    for (uint16_t id = 1; id <= 8; id++) {
        expect_ack(c, PACKET_PUBACK, id, 0);
    }
    mem_free(big);
}

static struct exchange_forward *forward_of(uint64_t conn, struct message *m,
                                           uint64_t bytes)
{
    struct exchange_forward *f = mem_zalloc(1, sizeof(*f));
    f->item.type = EXCHANGE_FORWARD;
    f->v = mem_zalloc(1, sizeof(*f->v));
    f->cap = 1;
    f->count = 1;
    f->v[0] = (struct exchange_forwarded){
        .message = m, .conn = conn, .member = bytes};
    return f;
}

Test(publish, a_publisher_is_held_when_another_worker_has_much_of_it)
{
    struct exchange_route r = {.kind = EXCHANGE_ROUTE_FILTER, .workers = 0x2};
    give_route(&r, "t");
    struct client *c = connected(MQTT_5_0, "c");
    char *big = mem_zalloc(1, 100 * 1024);
    memset(big, 'x', 100 * 1024 - 1);
    int sent = 0;
    while (!c->held && sent < 20) {
        publish(c, "t", big, 0, 0);
        sent++;
    }
    cr_assert_eq(sent, 6); /* the first that goes beyond 512 KiB */
    uint64_t size = message_size(rig.forwarded->v[0].message);
    session_host_receive(&rig.host, &forward_of(c->conn, NULL, 3 * size)->item);
    cr_assert(c->held);
    session_host_receive(&rig.host, &forward_of(c->conn, NULL, size)->item);
    cr_assert_not(c->held);
    mem_free(big);
}

Test(publish, other_nodes_wait_when_another_worker_has_much_of_theirs)
{
    struct exchange_route r = {.kind = EXCHANGE_ROUTE_FILTER, .workers = 0x2};
    give_route(&r, "t");
    char *big = mem_zalloc(1, 1 << 20);
    memset(big, 'x', (1 << 20) - 1);
    struct message *m = message_made("t", big, 0);
    int taken = 0;
    while (taken < 20 && session_mesh_received(&rig.host, m, 0, 0, 0)) {
        taken++;
    }
    cr_assert_eq(taken, 4); /* the first that goes beyond 4 MiB */
    rig_turn();
    uint64_t conn = rig.forwarded->v[0].conn;
    uint64_t size = message_size(m);
    session_host_receive(&rig.host, &forward_of(conn, NULL, size)->item);
    cr_assert_eq(rig.mesh_resumed, 0);
    session_host_receive(&rig.host, &forward_of(conn, NULL, 2 * size)->item);
    cr_assert_eq(rig.mesh_resumed, 1);
    cr_assert(session_mesh_received(&rig.host, m, 0, 0, 0));
    message_unref(m);
    mem_free(big);
}

Test(publish, events_are_reserved)
{
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "$events/mine", "x", 1, 2);
    expect_ack(c, PACKET_PUBACK, 2, REASON_TOPIC_NAME_INVALID);
}
