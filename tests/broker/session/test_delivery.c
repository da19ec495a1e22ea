#include "harness.h"

TestSuite(delivery, .init = rig_setup, .fini = rig_teardown);

Test(delivery, every_version_and_qos_gets_its_own_form)
{
    struct client *c = connected(MQTT_5_0, "c");
    const uint8_t versions[] = {MQTT_3_1, MQTT_3_1_1, MQTT_5_0};
    struct client *s[9];
    for (size_t i = 0; i < 9; i++) {
        char id[8];
        snprintf(id, sizeof(id), "s%zu", i);
        s[i] = connected(versions[i % 3], id);
        subscribe(s[i], "t", (uint8_t)(i / 3));
    }
    struct buf props = {0};
    property_put_pair(&props, bytes_str("k"), bytes_str("v"));
    publish_with(c, "t", "payload", 2, 1, false, &props);
    for (size_t i = 0; i < 9; i++) {
        struct packet_publish p =
            expect_publish(s[i], "t", "payload", (uint8_t)(i / 3));
        cr_assert_eq(p.id, i / 3 > 0 ? 1 : 0);
        cr_assert_eq(p.properties.raw.len, i % 3 == 2 ? props.len : 0);
        cr_assert_not(p.dup || p.retain);
        expect_nothing(s[i]);
    }
    buf_close(&props);
}

Test(delivery, an_overlap_gives_one_copy_at_the_highest_qos_with_all_ids)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s = connected(MQTT_5_0, "s");
    subscribe_full(
        s, &(struct packet_filter){.filter = bytes_str("a/#"), .qos = 0}, 11);
    subscribe_full(
        s, &(struct packet_filter){.filter = bytes_str("a/+"), .qos = 2}, 12);
    subscribe(s, "a/b", 1);
    subscribe_full(
        s, &(struct packet_filter){.filter = bytes_str("+/b"), .qos = 1}, 11);
    publish(c, "a/b", "x", 1, 1);
    struct packet_publish p = expect_publish(s, "a/b", "x", 1);
    uint32_t seen[3] = {0};
    size_t n = 0;
    struct reader r = reader_of(p.properties.raw);
    struct property one;
    while (property_next(&r, &one)) {
        cr_assert_eq(one.id, PROPERTY_SUBSCRIPTION_ID);
        cr_assert_lt(n, 3);
        seen[n++] = one.number;
    }
    cr_assert_eq(n, 3);
    cr_assert_eq(seen[0] + seen[1] + seen[2], 11 + 12 + 11);
    expect_nothing(s);
}

Test(delivery, a_new_subscribe_replaces_id_and_options)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct packet_filter f = {.filter = bytes_str("t"), .qos = 1};
    subscribe_full(c, &f, 5);
    f.qos = 0;
    subscribe_full(c, &f, 0);
    publish(c, "t", "x", 1, 1);
    struct packet_publish p = expect_publish(c, "t", "x", 0);
    cr_assert_eq(p.properties.present, 0);
    expect_ack(c, PACKET_PUBACK, 1, 0);
    expect_nothing(c);
}

Test(delivery, no_local_is_judged_per_subscription)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct client *d = connected(MQTT_5_0, "d");
    struct packet_filter f = {
        .filter = bytes_str("t/#"), .qos = 0, .no_local = true};
    subscribe_full(c, &f, 0);
    publish(c, "t/1", "x", 0, 0);
    expect_nothing(c);
    publish(d, "t/1", "y", 0, 0);
    expect_publish(c, "t/1", "y", 0);
    subscribe_full(
        c, &(struct packet_filter){.filter = bytes_str("t/1"), .qos = 0}, 8);
    publish(c, "t/1", "z", 0, 0);
    struct packet_publish p = expect_publish(c, "t/1", "z", 0);
    cr_assert_eq(p.properties.subscription_id, 8);
}

static void give_publish(const char *topic, const char *payload, uint8_t qos,
                         bool retain)
{
    struct message *m =
        message_create(&(struct message_parts){.topic = bytes_str(topic),
                                               .payload = bytes_str(payload),
                                               .qos = qos,
                                               .retain = retain});
    give_delivery(&(struct exchange_delivery){
        .kind = EXCHANGE_PUBLISH, .message = m});
}

Test(delivery, retain_is_passed_on_only_as_published)
{
    struct client *a = connected(MQTT_5_0, "a");
    struct client *b = connected(MQTT_5_0, "b");
    struct client *old = connected(MQTT_3_1_1, "old");
    subscribe(a, "t", 0);
    subscribe(old, "t", 0);
    subscribe_full(b,
                   &(struct packet_filter){.filter = bytes_str("t"),
                                           .qos = 0,
                                           .retain_as_published = true},
                   0);
    give_publish("t", "x", 1, true);
    cr_assert_not(expect_publish(a, "t", "x", 0).retain);
    cr_assert_not(expect_publish(old, "t", "x", 0).retain);
    cr_assert(expect_publish(b, "t", "x", 0).retain);
}

Test(delivery, what_the_machine_delivers_is_not_delivered_again)
{
    struct client *s = connected_durable(MQTT_5_0, "s");
    subscribe(s, "t/1", 1);
    subscribe(s, "u", 0);
    give_publish("t/1", "x", 1, false);
    expect_nothing(s);
    give_publish("u", "x", 1, false);
    expect_publish(s, "u", "x", 0);
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t/1", "0", 0, 0); /* QoS 0 is not the machine's */
    expect_publish(s, "t/1", "0", 0);
}

/* [MQTT-3.3.4-2]: the machine's copy is the one for all its filters. */
Test(delivery, overlapping_filters_of_qos_0_and_more_get_one_copy)
{
    static const char *const filters[] = {"t/+", "t/1", "#"};
    struct client *s = connected_durable(MQTT_5_0, "s");
    struct client *other = connected(MQTT_5_0, "other");
    for (uint8_t i = 0; i < 3; i++) {
        subscribe(s, filters[i], i == 1 ? 2 : 0);
        subscribe(other, filters[i], i == 1 ? 2 : 0);
    }
    give_publish("t/1", "x", 2, false);
    expect_nothing(s);
    expect_publish(other, "t/1", "x", 2);
    /* Where none of them is the machine's the copy comes from here. */
    give_publish("t/2", "y", 2, false);
    expect_publish(s, "t/2", "y", 0);
    expect_publish(other, "t/2", "y", 0);
    give_publish("t/1", "z", 0, false);
    expect_publish(s, "t/1", "z", 0);
    expect_publish(other, "t/1", "z", 0);
    expect_nothing(s);
    expect_nothing(other);
}

/* Until the SUBSCRIBE is answered, publishers may not know that it takes the
 * log. */
Test(delivery, an_overlap_takes_nothing_away_before_its_suback)
{
    struct client *s = connected_durable(MQTT_5_0, "s");
    subscribe(s, "t/+", 0);
    rig.manual = true;
    const struct packet_filter f = {.filter = bytes_str("t/1"), .qos = 1};
    send_subscribe(s, 9, &f, 1, 0);
    give_publish("t/1", "x", 1, false);
    expect_publish(s, "t/1", "x", 0);
    rig.manual = false;
    rig_turn();
    expect_reasons(s, PACKET_SUBACK, 9, (const uint8_t[]){1}, 1);
    give_publish("t/1", "y", 1, false);
    expect_nothing(s);
}

Test(delivery, a_raised_subscription_gets_what_comes_late_past_the_log)
{
    struct client *raised = connected_durable(MQTT_5_0, "raised");
    struct client *fresh = connected_durable(MQTT_5_0, "fresh");
    struct message *late = message_made("t", "late", 1);
    subscribe(raised, "t", 0);
    subscribe(raised, "t", 1);
    for (int overlap = 0; overlap < 2; overlap++) {
        subscribe(fresh, overlap ? "+" : "t", 1);
        cr_assert(session_mesh_received(&rig.host, late, 0, 0, 0));
        expect_publish(raised, "t", "late", 0);
        give_publish("t", "the machine's", 1, false);
        expect_nothing(raised);
        expect_nothing(fresh);
    }
    message_unref(late);
}

Test(delivery, retained_copies_say_so_and_carry_the_subscription_id)
{
    struct client *s = connected(MQTT_5_0, "s");
    subscribe(s, "t", 1);
    give_delivery(
        &(struct exchange_delivery){.kind = EXCHANGE_RETAINED,
                                    .conn = s->conn,
                                    .session = client_session(s),
                                    .qos = 1,
                                    .retain = true,
                                    .subscription_id = 77,
                                    .message = message_made("t", "kept", 1)});
    struct packet_publish p = expect_publish(s, "t", "kept", 1);
    cr_assert(p.retain);
    cr_assert_eq(p.properties.subscription_id, 77);
}

/* ---- the window */

Test(delivery, no_more_is_under_way_than_the_client_takes)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s = connected(MQTT_3_1_1, "s");
    subscribe(s, "t", 1);
    char payload[] = "0";
    for (uint16_t i = 0; i < 6; i++) {
        payload[0] = (char)('0' + i);
        publish(c, "t", payload, 1, (uint16_t)(i + 1));
    }
    for (uint16_t i = 0; i < 4; i++) {
        payload[0] = (char)('0' + i);
        cr_assert_eq(expect_publish(s, "t", payload, 1).id, i + 1);
    }
    expect_nothing(s);
    publish(c, "t", "q0", 1, 9);
    send_ack(s, PACKET_PUBACK, 2, 0);
    cr_assert_eq(expect_publish(s, "t", "4", 1).id, 5);
    expect_nothing(s);
    send_ack(s, PACKET_PUBACK, 1, 0);
    expect_publish(s, "t", "5", 1);
    send_ack(s, PACKET_PUBACK, 3, 0);
    expect_publish(s, "t", "q0", 1);
}

Test(delivery, the_receive_maximum_of_the_client_rules)
{
    struct client *s = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "s");
    struct buf raw = {0};
    property_put_u16(&raw, PROPERTY_RECEIVE_MAXIMUM, 1);
    p.properties.raw = buf_bytes(&raw);
    client_connect(s, &p);
    buf_close(&raw);
    expect_connack(s, 0, NULL);
    subscribe(s, "t", 2);
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "1", 2, 1);
    publish(c, "t", "2", 2, 2);
    publish(c, "t", "3", 0, 0); /* takes no place */
    expect_publish(s, "t", "1", 2);
    expect_publish(s, "t", "3", 0);
    expect_nothing(s);
    send_ack(s, PACKET_PUBREC, 1, 0);
    expect_ack(s, PACKET_PUBREL, 1, 0);
    expect_nothing(s); /* the place is not free before PUBCOMP */
    send_ack(s, PACKET_PUBCOMP, 1, 0);
    cr_assert_eq(expect_publish(s, "t", "2", 2).id, 2);
    send_ack(s, PACKET_PUBREC, 2, REASON_UNSPECIFIED);
    expect_nothing(s);
    publish(c, "t", "4", 2, 4);
    cr_assert_eq(expect_publish(s, "t", "4", 2).id, 3);
}

Test(delivery, a_full_queue_drops_the_newest_and_counts)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s = connected(MQTT_3_1_1, "s");
    subscribe(s, "t", 1);
    give_publish("t", "first", 1, false);
    for (int i = 0; i < 20; i++) {
        give_publish("t", "more", 1, false);
    }
    struct session_info info;
    session_info(s->s, &info);
    cr_assert_eq(info.inflight, 4);
    cr_assert_eq(info.queued, 8);
    cr_assert_eq(info.dropped_queue_full, 21 - 4 - 8);
    (void)c;
}

Test(delivery, publishers_here_wait_before_a_queue_is_full)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s = connected(MQTT_3_1_1, "s");
    subscribe(s, "t", 1);
    uint16_t sent = 0;
    while (!c->held && sent < 15) {
        publish(c, "t", "x", 1, ++sent);
    }
    cr_assert(c->held);
    cr_assert_eq(sent, 8); /* four under way, half a queue of eight */
    publish(c, "t", "x", 1, ++sent);
    uint16_t got = 0;
    while (client_next(s).h.type == PACKET_PUBLISH) {
        send_ack(s, PACKET_PUBACK, ++got, 0);
        rig_turn();
    }
    cr_assert_eq(got, sent);
    cr_assert_not(c->held);
}

Test(delivery, a_receiver_that_never_reads_holds_nobody_for_long)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s = connected(MQTT_3_1_1, "s");
    subscribe(s, "t", 0);
    s->blocked = true;
    char *big = mem_zalloc(1, 200 * 1024);
    memset(big, 'x', 200 * 1024 - 1);
    for (int i = 0; i < 20 && !c->held; i++) {
        publish(c, "t", big, 0, 0);
    }
    cr_assert(c->held);
    size_t before = s->out.bytes;
    rig.host.now_ms += 5001;
    session_host_tick(&rig.host);
    rig_turn();
    cr_assert_not(c->held);
    publish(c, "t", big, 0, 0);
    cr_assert_not(c->held);
    cr_assert_eq(s->out.bytes, before); /* dropped */
    s->blocked = false;
    client_flush(s);
    session_writable(s->s);
    publish(c, "t", "again", 0, 0);
    cr_assert_gt(s->out.bytes, 0);
    mem_free(big);
}

Test(delivery, ids_in_use_are_passed_over)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s = connected(MQTT_3_1_1, "s");
    subscribe(s, "t", 1);
    publish(c, "t", "stays", 1, 1);
    cr_assert_eq(expect_publish(s, "t", "stays", 1).id, 1);
    uint16_t expected = 1;
    for (uint32_t i = 0; i < 65600; i++) {
        expected = expected == UINT16_MAX ? 2 : (uint16_t)(expected + 1);
        publish(c, "t", "x", 1, 1);
        cr_assert_eq(expect_publish(s, "t", "x", 1).id, expected);
        send_ack(s, PACKET_PUBACK, expected, 0);
        buf_clear(&s->output);
        s->read = 0;
        client_flush(c);
        buf_clear(&c->output);
    }
}

Test(delivery, what_is_too_large_for_the_client_counts_as_delivered)
{
    struct client *s = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "s");
    struct buf raw = {0};
    property_put_u32(&raw, PROPERTY_MAXIMUM_PACKET_SIZE, 40);
    p.properties.raw = buf_bytes(&raw);
    client_connect(s, &p);
    buf_close(&raw);
    expect_connack(s, 0, NULL);
    subscribe(s, "t", 1);
    struct client *big = connected(MQTT_5_0, "big");
    subscribe(big, "t", 1);
    struct client *c = connected(MQTT_5_0, "c");
    const char *payload = "0123456789012345678901234567890123456789";
    publish(c, "t", payload, 1, 1);
    publish(c, "t", "small", 1, 2);
    expect_publish(big, "t", payload, 1);
    cr_assert_eq(expect_publish(s, "t", "small", 1).id, 2);
    struct session_info info;
    session_info(s->s, &info);
    cr_assert_eq(info.inflight, 1);
    cr_assert_eq(info.dropped_too_large, 1);
}

Test(delivery, expiry_counts_down_and_ends_what_waits)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s = connected(MQTT_5_0, "s");
    subscribe(s, "t", 1);
    struct buf props = {0};
    property_put_u32(&props, PROPERTY_MESSAGE_EXPIRY, 10);
    for (uint16_t i = 1; i <= 6; i++) {
        publish_with(c, "t", "x", 1, i, false, &props);
    }
    buf_close(&props);
    for (int i = 0; i < 4; i++) {
        struct packet_publish p = expect_publish(s, "t", "x", 1);
        cr_assert_eq(p.properties.message_expiry, 10);
    }
    rig.host.now_ms += 7500;
    send_ack(s, PACKET_PUBACK, 1, 0);
    struct packet_publish p = expect_publish(s, "t", "x", 1);
    cr_assert_eq(p.properties.message_expiry, 3);
    rig.host.now_ms += 2500;
    send_ack(s, PACKET_PUBACK, 2, 0);
    expect_nothing(s);
    struct session_info info;
    session_info(s->s, &info);
    cr_assert_eq(info.dropped_expired, 1);
    cr_assert_eq(info.queued, 0);
}

Test(delivery, large_payloads_arrive_whole_for_all)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct client *a = connected(MQTT_5_0, "a");
    struct client *b = connected(MQTT_3_1_1, "b");
    subscribe_full(
        a, &(struct packet_filter){.filter = bytes_str("t"), .qos = 1}, 3);
    subscribe(b, "t", 0);
    char *big = mem_zalloc(1, 100000);
    memset(big, 'y', 99999);
    publish(c, "t", big, 1, 1);
    struct packet_publish p = expect_publish(a, "t", big, 1);
    cr_assert_eq(p.properties.subscription_id, 3);
    expect_publish(b, "t", big, 0);
    mem_free(big);
}

Test(delivery, acknowledgements_of_the_wrong_kind_close)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s = connected(MQTT_5_0, "s");
    subscribe(s, "t", 2);
    publish(c, "t", "x", 2, 1);
    expect_publish(s, "t", "x", 2);
    send_ack(s, PACKET_PUBACK, 1, 0);
    expect_closed(s, REASON_PROTOCOL_ERROR);
}

Test(delivery, unknown_acknowledgements_are_answered_as_the_standard_says)
{
    struct client *s = connected(MQTT_5_0, "s");
    send_ack(s, PACKET_PUBACK, 9, 0);
    send_ack(s, PACKET_PUBCOMP, 9, 0);
    expect_nothing(s);
    send_ack(s, PACKET_PUBREC, 9, 0);
    expect_ack(s, PACKET_PUBREL, 9, REASON_PACKET_ID_NOT_FOUND);
    send_ack(s, PACKET_PUBREL, 9, 0);
    expect_ack(s, PACKET_PUBCOMP, 9, REASON_PACKET_ID_NOT_FOUND);
    cr_assert_not(s->closed);
}

/* ---- runs */

static void add_publish(struct buf *b, uint8_t version, const char *topic,
                        const char *payload, bool padded)
{
    struct packet_publish p = {.topic = bytes_str(topic),
                               .payload = bytes_str(payload)};
    size_t at = b->len;
    packet_publish_encode(b, version, &p, (struct bytes){0});
    if (padded) { /* a length of two bytes where one would do */
        buf_add_u8(b, 0);
        memmove(b->data + at + 3, b->data + at + 2, b->len - at - 3);
        b->data[at + 1] |= 0x80;
        b->data[at + 2] = 0;
    }
}

/* Consecutive messages on a known topic, told apart by their payload. */
static void send_run(struct client *c, int count)
{
    struct buf b = {0};
    char payload[16];
    for (int i = 0; i < count; i++) {
        snprintf(payload, sizeof(payload), "m%d", i);
        add_publish(&b, c->version, "run", payload, i == 5);
    }
    add_publish(&b, c->version, "other", "end", false);
    client_send(c, &b);
    buf_close(&b);
}

Test(delivery, a_run_reaches_every_kind_of_receiver_whole_and_in_order)
{
    const uint8_t versions[] = {MQTT_3_1_1, MQTT_5_0};
    for (size_t v = 0; v < 2; v++) {
        struct client *c = connected(versions[v], "c");
        struct client *s[5];
        for (size_t i = 0; i < 5; i++) {
            s[i] = connected(i % 2 == 0 ? MQTT_3_1_1 : MQTT_5_0, "s");
        }
        subscribe(s[0], "run", 2);
        subscribe(s[1], "run", 0);
        subscribe(s[2], "run", 0);
        subscribe_full(s[3],
                       &(struct packet_filter){.filter = bytes_str("run")}, 9);
        subscribe(s[4], "run", 0);
        if (versions[v] == MQTT_5_0) {
            subscribe_full(c,
                           &(struct packet_filter){.filter = bytes_str("run"),
                                                   .no_local = true},
                           0);
        }
        publish(c, "run", "first", 0, 0);
        publish(c, "run", "second", 0, 0); /* from here on it is known */
        send_run(c, 12);
        for (size_t i = 0; i < 5; i++) {
            expect_publish(s[i], "run", "first", 0);
            expect_publish(s[i], "run", "second", 0);
            char payload[16];
            for (int k = 0; k < 12; k++) {
                snprintf(payload, sizeof(payload), "m%d", k);
                if (versions[v] == MQTT_5_0 && k == 5) {
                    break;
                }
                struct packet_publish p =
                    expect_publish(s[i], "run", payload, 0);
                cr_assert_eq(p.properties.subscription_id, i == 3 ? 9 : 0);
            }
            expect_nothing(s[i]);
        }
        struct session_info info;
        session_info(c->s, &info);
        cr_assert_eq(info.received_messages, versions[v] == MQTT_5_0 ? 7 : 15);
        cr_assert_eq(c->closed, versions[v] == MQTT_5_0); /* not minimal */
        for (size_t i = 0; i < 5; i++) {
            client_gone(s[i]);
        }
        client_gone(c);
    }
}

Test(delivery, a_run_ends_where_the_topic_is_refused)
{
    struct client *c = connected(MQTT_3_1_1, "c");
    struct client *s = connected(MQTT_3_1_1, "s");
    subscribe(s, "#", 0);
    publish(c, "run", "a", 0, 0);
    publish(c, "run", "b", 0, 0);
    rig.denied_topic = "run";
    rig.host.access_generation++;
    send_run(c, 4);
    expect_publish(s, "run", "a", 0);
    expect_publish(s, "run", "b", 0);
    expect_publish(s, "other", "end", 0);
    expect_nothing(s);
}

static struct {
    uint8_t hooks;
    size_t published, delivered;
} plugin;

static uint8_t plugin_hooks(void *ctx, unsigned listener)
{
    return plugin.hooks;
}

static void plugin_published(void *ctx, const struct session_identity *who,
                             const struct session_message *m)
{
    plugin.published++;
}

/* It lets through what has two letters. */
static bool plugin_delivers(void *ctx, const struct session_identity *who,
                            const struct session_message *m)
{
    plugin.delivered++;
    return m->payload.len == 2;
}

Test(delivery, a_plugin_sees_each_message_of_a_run)
{
    rig.host.access.hooks = plugin_hooks;
    rig.host.access.published = plugin_published;
    rig.host.access.deliver = plugin_delivers;
    const enum session_hook hooks[] = {SESSION_HOOK_PUBLISHED,
                                       SESSION_HOOK_DELIVER};
    for (size_t i = 0; i < 2; i++) {
        plugin.hooks = (uint8_t)(1u << hooks[i]);
        struct client *c = connected(MQTT_3_1_1, "c");
        struct client *s = connected(MQTT_3_1_1, "s");
        subscribe(s, "run", 0);
        publish(c, "run", "aa", 0, 0);
        publish(c, "run", "bb", 0, 0);
        send_run(c, 12);
        struct session_info info;
        session_info(s->s, &info);
        cr_assert_eq(info.sent_messages, i == 0 ? 14 : 12); /* not m10, m11 */
        client_gone(s);
        client_gone(c);
    }
    cr_assert_eq(plugin.published, 2 + 12 + 1);
    cr_assert_eq(plugin.delivered, 2 + 12);
}

Test(delivery, retained_copies_wait_beyond_the_queue_limit)
{
    struct client *s = connected(MQTT_3_1_1, "s");
    subscribe(s, "t", 1);
    for (int i = 0; i < 30; i++) {
        give_delivery(
            &(struct exchange_delivery){.kind = EXCHANGE_RETAINED,
                                        .conn = s->conn,
                                        .session = client_session(s),
                                        .qos = 1,
                                        .retain = true,
                                        .message = message_made("t", "x", 1)});
    }
    struct session_info info;
    session_info(s->s, &info);
    cr_assert_eq(info.queued, 26);
    for (int i = 0; i < 9; i++) { /* these have the whole limit of 8 */
        give_publish("t", "live", 1, false);
    }
    session_info(s->s, &info);
    cr_assert_eq(info.queued, 26 + 8);
    cr_assert_eq(info.dropped_queue_full, 1);
}

Test(delivery, a_run_reaches_receivers_of_another_worker)
{
    struct exchange_route route = {.kind = EXCHANGE_ROUTE_FILTER,
                                   .workers = 0x2};
    give_route(&route, "run");
    struct client *c = connected(MQTT_3_1_1, "c");
    publish(c, "run", "first", 0, 0);
    publish(c, "run", "second", 0, 0);
    send_run(c, 5);
    struct exchange_forward *f = rig.forwarded;
    rig.forwarded = NULL;
    cr_assert_not_null(f);
    cr_assert_eq(f->count, 1); /* five messages in one */
    /* What arrives there is what leaves here: this worker plays the other. */
    struct client *a = connected(MQTT_3_1_1, "a");
    struct client *b = connected(MQTT_5_0, "b");
    subscribe(a, "run", 1);
    subscribe(b, "run", 1);
    subscribe(b, "#", 0);
    f->v[0].conn = EXCHANGE_CONN(1, 5);
    session_host_receive(&rig.host, &f->item);
    char payload[16];
    for (int k = 0; k < 5; k++) {
        snprintf(payload, sizeof(payload), "m%d", k);
        expect_publish(a, "run", payload, 0);
        expect_publish(b, "run", payload, 0);
    }
    expect_nothing(a);
    expect_nothing(b);
}
