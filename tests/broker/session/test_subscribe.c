#include "harness.h"

TestSuite(subscribe, .init = rig_setup, .fini = rig_teardown);

Test(subscribe, suback_waits_for_the_other_nodes)
{
    struct client *c = connected(MQTT_5_0, "c");
    rig.manual = true;
    struct packet_filter f = {.filter = bytes_str("t"), .qos = 1};
    send_subscribe(c, 3, &f, 1, 0);
    expect_nothing(c);
    rig.manual = false;
    rig_turn();
    uint8_t granted = 1;
    expect_reasons(c, PACKET_SUBACK, 3, &granted, 1);
}

/* [MQTT-3.8.4-4]: until all publishers know that the machine serves it now,
 * some go past the log. */
Test(subscribe, one_of_qos_0_serves_until_that_in_its_place_does)
{
    struct client *c = connected_durable(MQTT_5_0, "c");
    subscribe(c, "t", 0);
    rig.manual = true;
    struct packet_filter f = {.filter = bytes_str("t"), .qos = 1};
    send_subscribe(c, 3, &f, 1, 0);
    struct message *m = message_made("t", "x", 1);
    cr_assert(session_mesh_received(&rig.host, m, 0, 0, 0));
    expect_publish(c, "t", "x", 0);
    rig.manual = false;
    rig_turn();
    uint8_t granted = 1;
    expect_reasons(c, PACKET_SUBACK, 3, &granted, 1);
    give_delivery(&(struct exchange_delivery){
        .kind = EXCHANGE_PUBLISH, .message = m});
    expect_nothing(c);
}

/* Before the first is answered. */
Test(subscribe, the_last_of_several_for_a_filter_counts)
{
    struct client *c = connected_durable(MQTT_5_0, "c");
    subscribe(c, "t", 0);
    rig.manual = true;
    struct packet_filter f = {.filter = bytes_str("t"), .qos = 1};
    send_subscribe(c, 3, &f, 1, 0);
    struct buf b = {0};
    packet_unsubscribe_encode(&b, MQTT_5_0, 4, &f.filter, 1, (struct bytes){0});
    client_send(c, &b);
    buf_close(&b);
    f.qos = 0;
    send_subscribe(c, 5, &f, 1, 7);
    rig.manual = false;
    rig_turn();
    for (int i = 0; i < 3; i++) {
        (void)client_next(c);
    }
    struct message *m = message_made("t", "x", 1);
    cr_assert(session_mesh_received(&rig.host, m, 0, 0, 0));
    expect_publish(c, "t", "x", 0);
    message_unref(m);
}

Test(subscribe, every_filter_gets_its_own_answer_in_order)
{
    rig.denied_topic = "no";
    struct client *c = connected(MQTT_5_0, "c");
    const struct packet_filter f[] = {
        {.filter = bytes_str("a"), .qos = 2},
        {.filter = bytes_str("b/#/c"), .qos = 1},
        {.filter = bytes_str("no"), .qos = 1},
        {.filter = bytes_str("$share/g/no"), .qos = 1},
        {.filter = bytes_str("$share//x"), .qos = 1},
        {.filter = bytes_str("$share/g/x"), .qos = 1},
        {.filter = bytes_str("a"), .qos = 0},
    };
    send_subscribe(c, 4, f, 7, 0);
    const uint8_t reasons[] = {2, 0x8F, 0x87, 0x87, 0x8F, 1, 0};
    expect_reasons(c, PACKET_SUBACK, 4, reasons, 7);
    struct session_info info;
    session_info(c->s, &info);
    cr_assert_eq(info.subscriptions, 2);
}

Test(subscribe, what_is_wholly_refused_bothers_nobody)
{
    struct client *c = connected(MQTT_3_1_1, "c");
    struct packet_filter f = {.filter = bytes_str("a/#/b"), .qos = 1};
    rig.manual = true;
    send_subscribe(c, 4, &f, 1, 0);
    uint8_t failure = 0x80;
    expect_reasons(c, PACKET_SUBACK, 4, &failure, 1);
    cr_assert_null(rig_take());
}

Test(subscribe, qos_is_granted_up_to_the_limit)
{
    rig.listeners[0].qos_max = 1;
    struct client *c = connected(MQTT_5_0, "c");
    struct packet_filter f = {.filter = bytes_str("t"), .qos = 2};
    send_subscribe(c, 1, &f, 1, 0);
    uint8_t granted = 1;
    expect_reasons(c, PACKET_SUBACK, 1, &granted, 1);
}

Test(subscribe, a_refusal_of_the_machine_takes_the_subscription_back)
{
    rig.refuse_filter = REASON_QUOTA_EXCEEDED;
    struct client *c = connected_durable(MQTT_5_0, "c");
    struct packet_filter f = {.filter = bytes_str("t"), .qos = 0};
    send_subscribe(c, 1, &f, 1, 0);
    expect_reasons(c, PACKET_SUBACK, 1, &rig.refuse_filter, 1);
    cr_assert_str_eq(rig.subscribed_filters, "-t:0"); /* interest withdrawn */
    publish(c, "t", "x", 0, 0);
    expect_nothing(c);
}

Test(subscribe, the_number_of_subscriptions_is_limited)
{
    rig.host.limits.subscriptions_max = 20;
    struct client *c = connected(MQTT_5_0, "c");
    char filter[16];
    for (int i = 0; i < 20; i++) {
        snprintf(filter, sizeof(filter), "t/%d", i);
        subscribe(c, filter, 0);
    }
    struct packet_filter f = {.filter = bytes_str("t/20"), .qos = 0};
    send_subscribe(c, 1, &f, 1, 0);
    uint8_t quota = REASON_QUOTA_EXCEEDED;
    expect_reasons(c, PACKET_SUBACK, 1, &quota, 1);
    subscribe(c, "t/7", 1); /* replacing is no new one */
    publish(c, "t/19", "x", 0, 0);
    expect_publish(c, "t/19", "x", 0);
}

Test(subscribe, unsubscribe_ends_delivery_and_tells_what_existed)
{
    struct client *c = connected(MQTT_5_0, "c");
    subscribe(c, "a", 0);
    subscribe(c, "b", 0);
    const struct bytes filters[] = {bytes_str("a"), bytes_str("x"),
                                    bytes_str("a/#/b"), bytes_str("a")};
    struct buf b = {0};
    packet_unsubscribe_encode(&b, MQTT_5_0, 7, filters, 4, (struct bytes){0});
    client_send(c, &b);
    buf_close(&b);
    const uint8_t reasons[] = {0, 0x11, 0x8F, 0x11};
    expect_reasons(c, PACKET_UNSUBACK, 7, reasons, 4);
    cr_assert_str_eq(rig.subscribed_filters, "-a:0,-x:17,-a/#/b:143,-a:17");
    publish(c, "a", "x", 0, 0);
    publish(c, "b", "y", 0, 0);
    expect_publish(c, "b", "y", 0);
    expect_nothing(c);
}

Test(subscribe, unsubscribe_finishes_what_was_begun)
{
    struct client *s = connected(MQTT_5_0, "s");
    struct client *c = connected(MQTT_5_0, "c");
    subscribe(s, "t", 2);
    publish(c, "t", "x", 2, 1);
    expect_publish(s, "t", "x", 2);
    const struct bytes filter = bytes_str("t");
    struct buf b = {0};
    packet_unsubscribe_encode(&b, MQTT_5_0, 7, &filter, 1, (struct bytes){0});
    client_send(s, &b);
    buf_close(&b);
    const uint8_t done = 0;
    expect_reasons(s, PACKET_UNSUBACK, 7, &done, 1);
    send_ack(s, PACKET_PUBREC, 1, 0);
    expect_ack(s, PACKET_PUBREL, 1, 0);
    send_ack(s, PACKET_PUBCOMP, 1, 0);
    struct session_info info;
    session_info(s->s, &info);
    cr_assert_eq(info.inflight, 0);
}

Test(subscribe, no_local_on_a_shared_subscription_closes)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct packet_filter f = {.filter = bytes_str("$share/g/t"),
                              .no_local = true};
    send_subscribe(c, 1, &f, 1, 0);
    expect_closed(c, REASON_PROTOCOL_ERROR);
}

static struct exchange_subscribe *
subscribe_item(struct client *c, const char *filter, uint8_t handling)
{
    struct packet_filter f = {.filter = bytes_str(filter),
                              .retain_handling = handling};
    rig.manual = true;
    send_subscribe(c, 1, &f, 1, 0);
    struct inbox_item *item = rig_take_type(EXCHANGE_SUBSCRIBE);
    cr_assert_not_null(item);
    rig.manual = false;
    return (struct exchange_subscribe *)(void *)item;
}

Test(subscribe, retained_messages_are_wanted_as_retain_handling_says)
{
    const struct {
        const char *filter;
        uint8_t handling;
        bool existed, wanted;
    } cases[] = {{"a", 0, false, true},  {"a", 0, true, true},
                 {"b", 1, false, true},  {"b", 1, true, false},
                 {"c", 2, false, false}, {"$share/g/d", 0, false, false}};
    struct client *c = connected(MQTT_5_0, "c");
    for (size_t i = 0; i < 6; i++) {
        struct exchange_subscribe *x =
            subscribe_item(c, cases[i].filter, cases[i].handling);
        cr_assert_eq(x->send_retained, cases[i].wanted, "case %zu", i);
        cr_assert_eq(x->filters[0].existed, cases[i].existed, "case %zu", i);
        rig_answer(&x->item);
    }
}

Test(subscribe, an_unknown_outcome_closes)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct exchange_subscribe *x = subscribe_item(c, "t", 0);
    x->status = ERR_UNKNOWN;
    session_host_receive(&rig.host, &x->item);
    expect_closed(c, REASON_SERVER_BUSY);
}

Test(subscribe, an_answer_for_a_connection_that_is_gone_is_no_harm)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct exchange_subscribe *x = subscribe_item(c, "t", 0);
    client_gone(c);
    cr_assert_str_eq(rig.subscribed_filters, "-t:0");
    rig_answer(&x->item);
}

Test(subscribe, a_flood_of_subscribes_is_held)
{
    struct client *c = connected(MQTT_3_1_1, "c");
    rig.manual = true;
    struct buf b = {0};
    struct packet_filter f = {.filter = bytes_str("t")};
    for (uint16_t i = 1; i <= 4000; i++) {
        packet_subscribe_encode(&b, MQTT_3_1_1, i, &f, 1, (struct bytes){0});
    }
    client_send(c, &b);
    buf_close(&b);
    cr_assert(c->held);
    rig.manual = false;
    rig_turn();
    cr_assert_not(c->held);
    uint8_t granted = 0;
    for (uint16_t i = 1; i <= 4000; i++) {
        expect_reasons(c, PACKET_SUBACK, i, &granted, 1);
    }
}

static void subscribe_many(struct client *c, uint32_t count)
{
    char text[4000][100];
    struct packet_filter filters[4000];
    struct buf b = {0};
    for (uint32_t i = 0; i < count; i++) {
        (void)snprintf(text[i], sizeof(text[i]), "%090u", i);
        filters[i] = (struct packet_filter){.filter = bytes_str(text[i])};
    }
    packet_subscribe_encode(&b, c->version, 1, filters, count,
                            (struct bytes){0});
    client_send(c, &b);
    buf_clear(&b);
    buf_add_u8(&b, PACKET_PINGREQ << 4);
    buf_add_u8(&b, 0);
    client_send(c, &b);
    buf_close(&b);
}

Test(subscribe, large_subscribes_of_many_clients_are_held)
{
    struct client *c[60];
    struct exchange_subscribe *asked[60];
    size_t count = 0;
    for (size_t i = 0; i < 60; i++) {
        char id[8];
        (void)snprintf(id, sizeof(id), "c%zu", i);
        c[i] = connected(MQTT_3_1_1, id);
    }
    rig.manual = true;
    for (size_t i = 0; i < 60; i++) {
        subscribe_many(c[i], 4000);
    }
    cr_assert_not(c[0]->held);
    cr_assert(c[59]->held);
    struct inbox_item *item;
    while ((item = rig_take()) != NULL) {
        cr_assert_eq(item->type, EXCHANGE_SUBSCRIBE);
        asked[count++] = (struct exchange_subscribe *)(void *)item;
    }
    cr_assert_lt(count, 60);
    for (size_t i = 0; i < count; i++) {
        session_host_receive(&rig.host, &asked[i]->item);
    }
    cr_assert_not(c[59]->held);
    rig.manual = false;
}

static bool note(void *ctx, const struct exchange_filter *f)
{
    cr_assert(bytes_equal_str(f->full, "a/#"));
    cr_assert_eq(f->qos, 1);
    cr_assert_eq(f->subscription_id, 9);
    ++*(int *)ctx;
    return true;
}

Test(subscribe, subscriptions_can_be_listed)
{
    struct client *c = connected(MQTT_5_0, "c");
    subscribe_full(
        c, &(struct packet_filter){.filter = bytes_str("a/#"), .qos = 1}, 9);
    int n = 0;
    session_subscriptions(c->s, 0, note, &n);
    session_subscriptions(c->s, 1, note, &n);
    cr_assert_eq(n, 1);
}

Test(subscribe, the_administrator_subscribes_a_client_that_is_not_told)
{
    rig.denied_topic = "t";
    struct client *c = connected(MQTT_5_0, "c");
    struct packet_filter f = {.filter = bytes_str("t"), .qos = 1};
    struct packet_filter wrong = {.filter = bytes_str("t/#/x"), .qos = 1};
    struct session_info info;
    rig.manual = true;
    cr_assert_eq(session_subscribe(c->s, &f), 1);
    session_info(c->s, &info);
    cr_assert(info.asking && info.subscriptions == 1);
    rig.manual = false;
    rig_turn();
    session_info(c->s, &info);
    cr_assert_not(info.asking);
    expect_nothing(c);
    cr_assert_eq(session_subscribe(c->s, &wrong), 0x8F);
    cr_assert_eq(session_unsubscribe(c->s, f.filter), 0);
    rig_turn();
    cr_assert_eq(session_unsubscribe(c->s, f.filter), 0x11);
    expect_nothing(c);
    session_info(c->s, &info);
    cr_assert(!info.asking && info.subscriptions == 0);
}
