/* Many packets in one read: PUBACKs, and publishes into a large router. */
#include "harness.h"

#include "base/counter.h"
#include "broker/route/prefetch.h"

TestSuite(bursts, .init = rig_setup, .fini = rig_teardown);

static struct session_info info_of(const struct client *c)
{
    struct session_info info;
    session_info(c->s, &info);
    return info;
}

static void send_bytes(struct client *c, const void *p, size_t len)
{
    struct buf b = {0};
    buf_add(&b, p, len);
    client_send(c, &b);
    buf_close(&b);
}

/* It has packet ids 1 to 4 in flight at QoS 1, and 5 at QoS 2. */
static struct client *subscriber_with_deliveries(void)
{
    rig.host.limits.inflight_max = 10;
    struct client *c = connected(MQTT_5_0, "subscriber");
    subscribe(c, "t", 2);
    for (unsigned id = 1; id <= 5; id++) {
        give_delivery(&(struct exchange_delivery){
            .kind = EXCHANGE_PUBLISH,
            .message = message_made("t", "x", id < 5 ? 1 : 2)});
        cr_assert_eq(expect_publish(c, "t", "x", id < 5 ? 1 : 2).id, id);
    }
    return c;
}

Test(bursts, pubacks_of_every_form_are_counted_once)
{
    struct client *c = subscriber_with_deliveries();
    struct session_info before = info_of(c);
    static const char acks[] = "\x40\x02\0\x01"
                               "\x40\x02\0\x63"   /* unknown id */
                               "\x40\x03\0\x02\0" /* with a reason code */
                               "\x40\x02\0\x03"
                               "\x40\x02\0"; /* incomplete */
    send_bytes(c, acks, sizeof acks - 1);
    cr_assert_eq(info_of(c).inflight, 2);
    send_bytes(c, "\x04", 1);
    cr_assert_eq(info_of(c).inflight, 1);
    cr_assert_eq(info_of(c).received_packets, before.received_packets + 5);
    cr_assert_eq(info_of(c).received_bytes, before.received_bytes + 21);
    cr_assert_eq(counter_sum(COUNTER_PACKETS_PUBACK_RECEIVED), 5);
    cr_assert_eq(counter_sum(COUNTER_ACKS_MISSED), 1);
}

Test(bursts, a_puback_for_qos_2_is_a_protocol_error)
{
    struct client *c = subscriber_with_deliveries();
    send_bytes(c, "\x40\x02\0\x01\x40\x02\0\x05", 8);
    expect_closed(c, REASON_PROTOCOL_ERROR);
}

Test(bursts, a_puback_with_packet_id_0_is_a_protocol_error)
{
    struct client *c = subscriber_with_deliveries();
    send_bytes(c, "\x40\x02\0\x01\x40\x02\0\0", 8);
    expect_closed(c, REASON_PROTOCOL_ERROR);
}

static void add_publish(struct buf *out, const char *topic)
{
    struct packet_publish p = {.topic = bytes_str(topic),
                               .payload = bytes_str("payload")};
    packet_publish_encode(out, MQTT_5_0, &p, (struct bytes){0});
}

Test(bursts, a_large_router_delivers_up_to_a_malformed_packet)
{
    char topic[32];
    for (unsigned i = 0; i < PREFETCH_FILTERS_MIN; i++) {
        (void)snprintf(topic, sizeof topic, "t/%u", i);
        give_route(&(struct exchange_route){.kind = EXCHANGE_ROUTE_FILTER,
                                            .durable = true},
                   topic);
    }
    cr_assert_geq(router_filters(rig.host.router), PREFETCH_FILTERS_MIN);
    struct client *subscriber = connected(MQTT_5_0, "subscriber");
    struct client *publisher = connected(MQTT_5_0, "publisher");
    subscribe(subscriber, "t/+", 0);
    struct buf burst = {0};
    for (unsigned i = 0; i < 50; i++) {
        (void)snprintf(topic, sizeof topic, "t/%u", i);
        add_publish(&burst, topic);
    }
    buf_add(&burst, "\x30\x03\xFF\xFFt", 5); /* the topic exceeds the packet */
    client_send(publisher, &burst);
    buf_close(&burst);
    for (unsigned i = 0; i < 50; i++) {
        (void)snprintf(topic, sizeof topic, "t/%u", i);
        (void)expect_publish(subscriber, topic, "payload", 0);
    }
    expect_closed(publisher, REASON_MALFORMED_PACKET);
}

Test(bursts, a_prefetch_scans_a_limited_number_of_whole_packets)
{
    struct buf burst = {0};
    for (unsigned i = 0; i < 2 * FILTER_PREFETCH_MAX; i++) {
        add_publish(&burst, i % 2 == 0 ? "a" : "b");
    }
    for (size_t len = 1; len <= burst.len; len++) {
        uint8_t *exact = mem_dup(burst.data, len); /* for the sanitizer */
        cr_assert_eq(prefetch_routes(rig.host.router, bytes_of(exact, len)),
                     len < burst.len / 2 ? len : burst.len / 2);
        mem_free(exact);
    }
    buf_close(&burst);
}
