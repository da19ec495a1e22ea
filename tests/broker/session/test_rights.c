#include "harness.h"

#include "base/counter.h"

TestSuite(rights, .init = rig_setup, .fini = rig_teardown);

static void decide_deliveries(void)
{
    rig.deliver_decided = true;
    rig.host.access_generation++;
}

/* ---- publish */

Test(rights, a_publish_is_asked_for_with_qos_and_retain)
{
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "x", 0, 0);
    cr_assert_str_eq(rig.asked, "0:t:0");
    cr_assert_str_eq(rig.who, "c/");
    unsigned before = rig.access_asked;
    publish_with(c, "t", "x", 1, 1, true, NULL);
    cr_assert_str_eq(rig.asked, "0:t:1R");
    publish(c, "t", "x", 0, 0); /* both decisions are known now */
    publish_with(c, "t", "x", 1, 2, true, NULL);
    cr_assert_eq(rig.access_asked, before + 1);
    publish(c, "$delayed/5/later", "x", 1, 3);
    cr_assert_str_eq(rig.asked, "0:later:1");
}

Test(rights, a_denied_publish_is_authorized_again_after_a_second)
{
    struct client *c = connected(MQTT_5_0, "c");
    rig.denied_topic = "t";
    unsigned before = rig.access_asked;
    for (unsigned i = 0; i < 20; i++) {
        publish(c, "t", "x", 0, 0);
        publish(c, "t", "x", 1, 1);
        expect_ack(c, PACKET_PUBACK, 1, REASON_NOT_AUTHORIZED);
        rig.host.now_ms += 100;
    }
    cr_assert_eq(rig.access_asked, before + 4, "twice for each QoS");
    rig.denied_topic = NULL;
    publish(c, "t", "x", 1, 1);
    expect_ack(c, PACKET_PUBACK, 1, REASON_NO_MATCHING_SUBSCRIBERS);
}

Test(rights, where_nobody_decides_nobody_is_asked)
{
    rig.nothing_decided = true;
    struct client *c = connected(MQTT_5_0, "c");
    subscribe(c, "#", 1);
    publish(c, "t", "x", 1, 1);
    expect_publish(c, "t", "x", 1);
    cr_assert_eq(rig.access_asked, 0);
}

Test(rights, a_publish_waits_for_a_late_answer_in_its_place)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s = connected(MQTT_5_0, "s");
    subscribe(s, "#", 0);
    rig.later_topic = "slow";
    struct buf b = {0};
    const char *topics[] = {"one", "slow", "two"};
    for (uint16_t i = 0; i < 3; i++) {
        struct packet_publish p = {
            .qos = 1, .id = (uint16_t)(i + 1), .topic = bytes_str(topics[i])};
        packet_publish_encode(&b, MQTT_5_0, &p, (struct bytes){0});
    }
    client_send(c, &b);
    buf_close(&b);
    cr_assert(c->held);
    cr_assert_eq(session_idle_limit_ms(c->s), 0);
    expect_publish(s, "one", "", 0);
    expect_nothing(s);
    uint32_t ticket = rig.ticket;
    rig.later_topic = NULL;
    give_access(c, ticket, 0, "");
    expect_publish(s, "slow", "", 0);
    expect_publish(s, "two", "", 0);
    for (uint16_t id = 1; id <= 3; id++) {
        expect_ack(c, PACKET_PUBACK, id, 0);
    }
}

Test(rights, a_late_no_is_told_like_any_other)
{
    struct client *c = connected(MQTT_5_0, "c");
    rig.later_topic = "t";
    publish(c, "t", "x", 2, 1);
    rig.later_topic = NULL;
    rig.denied_topic = "t";
    give_access(c, rig.ticket, REASON_NOT_AUTHORIZED, "");
    expect_ack(c, PACKET_PUBREC, 1, REASON_NOT_AUTHORIZED);
    cr_assert_not(c->closed);
}

Test(rights, an_alias_survives_the_wait)
{
    struct client *c = connected(MQTT_5_0, "c");
    subscribe(c, "#", 0);
    struct buf props = {0};
    property_put_u16(&props, PROPERTY_TOPIC_ALIAS, 2);
    rig.later_topic = "t";
    publish_with(c, "t", "1", 0, 0, false, &props);
    rig.later_topic = NULL;
    give_access(c, rig.ticket, 0, "");
    publish_with(c, "", "2", 0, 0, false, &props);
    buf_close(&props);
    expect_publish(c, "t", "1", 0);
    expect_publish(c, "t", "2", 0);
}

Test(rights, a_connection_may_end_while_a_question_is_open)
{
    struct client *c = connected(MQTT_5_0, "c");
    rig.later_topic = "t";
    publish(c, "t", "x", 1, 1);
    client_gone(c);
    give_access(c, rig.ticket, 0, "");
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 0);
}

Test(rights, the_system_topics_are_for_those_who_have_the_right)
{
    struct client *c = connected(MQTT_5_0, "c");
    unsigned before = rig.access_asked;
    publish(c, "$SYS/a", "x", 1, 1);
    expect_ack(c, PACKET_PUBACK, 1, REASON_TOPIC_NAME_INVALID);
    cr_assert_eq(rig.access_asked, before);
    rig.host.limits.system_publish = true;
    rig.nothing_decided = true; /* these are asked for all the same */
    rig.host.access_generation++;
    subscribe(c, "$SYS/#", 0);
    publish(c, "$SYS/a", "x", 1, 2);
    expect_publish(c, "$SYS/a", "x", 0);
    expect_ack(c, PACKET_PUBACK, 2, 0);
    cr_assert_str_eq(rig.asked, "0:$SYS/a:1");
    rig.denied_topic = "$SYS/b";
    publish(c, "$SYS/b", "x", 1, 3);
    expect_ack(c, PACKET_PUBACK, 3, REASON_NOT_AUTHORIZED);
    publish(c, "$share/g/t", "x", 1, 4);
    expect_ack(c, PACKET_PUBACK, 4, REASON_TOPIC_NAME_INVALID);
}

/* ---- subscribe */

Test(rights, a_subscription_is_asked_for_by_its_inner_filter)
{
    struct client *c = connected(MQTT_5_0, "c");
    subscribe(c, "$share/g/a/+", 1);
    cr_assert_str_eq(rig.asked, "1:a/+:1");
    subscribe(c, "$queue/b/#", 0);
    cr_assert_str_eq(rig.asked, "1:b/#:0");
}

Test(rights, a_subscribe_waits_for_late_answers_and_then_acts_as_one)
{
    struct client *c = connected(MQTT_5_0, "c");
    const struct packet_filter f[] = {{.filter = bytes_str("a"), .qos = 1},
                                      {.filter = bytes_str("slow")},
                                      {.filter = bytes_str("no")},
                                      {.filter = bytes_str("$share//")},
                                      {.filter = bytes_str("z"), .qos = 2}};
    rig.denied_topic = "no";
    rig.later_topic = "slow";
    send_subscribe(c, 4, f, 5, 0);
    cr_assert(c->held);
    expect_nothing(c);
    struct session_info info;
    session_info(c->s, &info);
    cr_assert_eq(info.subscriptions, 0);
    unsigned before = rig.access_asked;
    rig.later_topic = "z";
    give_access(c, rig.ticket, 0, "");
    cr_assert(c->held);
    cr_assert_eq(rig.access_asked, before + 3); /* `a` was answered */
    rig.later_topic = NULL;
    give_access(c, rig.ticket, 0, "");
    const uint8_t reasons[] = {1, 0, REASON_NOT_AUTHORIZED,
                               REASON_TOPIC_FILTER_INVALID, 2};
    expect_reasons(c, PACKET_SUBACK, 4, reasons, 5);
    cr_assert_eq(rig.access_asked, before + 4);
    /* What was decided was for that packet only. */
    rig.denied_topic = "a";
    const uint8_t denied = REASON_NOT_AUTHORIZED;
    send_subscribe(c, 5, f, 1, 0);
    expect_reasons(c, PACKET_SUBACK, 5, &denied, 1);
}

Test(rights, rights_that_change_meanwhile_are_asked_for_again)
{
    struct client *c = connected(MQTT_5_0, "c");
    const struct packet_filter f[] = {{.filter = bytes_str("a")},
                                      {.filter = bytes_str("slow")}};
    rig.later_topic = "slow";
    send_subscribe(c, 4, f, 2, 0);
    rig.later_topic = NULL;
    rig.denied_topic = "a";
    rig.host.access_generation++;
    give_access(c, rig.ticket, 0, "");
    const uint8_t reasons[] = {REASON_NOT_AUTHORIZED, 0};
    expect_reasons(c, PACKET_SUBACK, 4, reasons, 2);
}

static uint8_t hooks_welcome_only(void *ctx, unsigned listener)
{
    return 1u << SESSION_HOOK_WELCOME;
}

static void welcome_to_no(void *ctx, const struct session_identity *who,
                          struct buf *filters)
{
    buf_add(filters, "\0\2no\1", 5);
}

Test(rights, what_a_plugin_subscribes_a_client_to_needs_no_right)
{
    rig.denied_topic = "no";
    rig.host.access.hooks = hooks_welcome_only;
    rig.host.access.welcome = welcome_to_no;
    struct client *c = connected(MQTT_5_0, "c");
    cr_assert_str_eq(rig.subscribed_filters, "no:1");
    const struct packet_filter f = {.filter = bytes_str("no"), .qos = 1};
    const uint8_t denied = REASON_NOT_AUTHORIZED;
    send_subscribe(c, 1, &f, 1, 0);
    expect_reasons(c, PACKET_SUBACK, 1, &denied, 1);
}

/* MQTT 3.1 has no code for a refusal in SUBACK. */
Test(rights, a_refused_subscribe_is_0x80_in_3_1_1_and_hidden_in_3_1)
{
    rig.denied_topic = "no";
    struct packet_filter f = {.filter = bytes_str("no"), .qos = 1};
    struct client *c = connected(MQTT_3_1_1, "c");
    send_subscribe(c, 1, &f, 1, 0);
    uint8_t failure = 0x80;
    expect_reasons(c, PACKET_SUBACK, 1, &failure, 1);
    struct client *old = connected(MQTT_3_1, "old");
    send_subscribe(old, 1, &f, 1, 0);
    uint8_t granted = 1;
    expect_reasons(old, PACKET_SUBACK, 1, &granted, 1);
    struct session_info info;
    session_info(old->s, &info);
    cr_assert_eq(info.subscriptions, 0);
    f.filter = bytes_str("a/#/b"); /* more is wrong than a right */
    send_subscribe(old, 2, &f, 1, 0);
    cr_assert(old->closed);
    expect_nothing(old);
}

/* ---- deliveries */

Test(rights, a_live_message_needs_the_right_of_each_receiver)
{
    decide_deliveries();
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s[3];
    for (size_t i = 0; i < 3; i++) {
        char id[] = {(char)('0' + i), '\0'};
        s[i] = connected(i == 0 ? MQTT_3_1_1 : MQTT_5_0, id);
        subscribe(s[i], "t/#", (uint8_t)i);
    }
    subscribe(s[1], "#", 0); /* by two filters */
    rig.denied_topic = "t/1";
    rig.denied_client = "1";
    uint64_t denied = counter_sum(COUNTER_DELIVERY_DROPPED_DENIED);
    publish(c, "t/1", "x", 2, 1);
    expect_publish(s[0], "t/1", "x", 0);
    expect_nothing(s[1]);
    expect_publish(s[2], "t/1", "x", 2);
    cr_assert_eq(counter_sum(COUNTER_DELIVERY_DROPPED_DENIED), denied + 1);
    publish(c, "t/2", "y", 0, 0);
    expect_publish(s[1], "t/2", "y", 0);
}

Test(rights, decisions_on_deliveries_are_kept_until_rights_change)
{
    decide_deliveries();
    struct client *c = connected(MQTT_3_1_1, "c");
    struct client *s = connected(MQTT_3_1_1, "s");
    subscribe(s, "#", 0);
    publish(c, "t", "1", 0, 0);
    unsigned before = rig.access_asked;
    for (int i = 0; i < 5; i++) {
        publish(c, "t", "2", 0, 0);
    }
    cr_assert_eq(rig.access_asked, before);
    for (int i = 0; i < 6; i++) {
        expect_publish(s, "t", i == 0 ? "1" : "2", 0);
    }
    rig.denied_topic = "t";
    rig.denied_client = "s";
    publish(c, "t", "3", 0, 0);
    expect_publish(s, "t", "3", 0);
    rig.host.access_generation++;
    publish(c, "t", "4", 0, 0);
    expect_nothing(s);
    cr_assert_eq(rig.access_asked, before + 2); /* one of each */
}

Test(rights, a_reload_that_brings_rights_finds_clients_that_had_none_to_ask_for)
{
    rig.nothing_decided = true;
    struct client *c = connected(MQTT_3_1_1, "c");
    struct client *s = connected(MQTT_3_1_1, "s");
    subscribe(s, "run", 0);
    publish(c, "run", "a", 0, 0);
    publish(c, "run", "b", 0, 0);
    expect_publish(s, "run", "a", 0);
    expect_publish(s, "run", "b", 0);
    rig.nothing_decided = false;
    rig.denied_topic = "run";
    rig.denied_client = "s";
    decide_deliveries();
    uint64_t denied = counter_sum(COUNTER_DELIVERY_DROPPED_DENIED);
    struct buf b = {0};
    for (int i = 0; i < 4; i++) { /* a run */
        struct packet_publish p = {.topic = bytes_str("run")};
        packet_publish_encode(&b, MQTT_3_1_1, &p, (struct bytes){0});
    }
    client_send(c, &b); /* decides on publishing anew */
    client_send(c, &b);
    buf_close(&b);
    expect_nothing(s);
    cr_assert_eq(counter_sum(COUNTER_DELIVERY_DROPPED_DENIED), denied + 8);
    rig.nothing_decided = true;
    rig.deliver_decided = false;
    rig.host.access_generation++;
    publish(c, "run", "free", 0, 0);
    expect_publish(s, "run", "free", 0);
}

Test(rights, what_waits_for_room_is_judged_when_it_is_sent)
{
    decide_deliveries();
    rig.host.limits.inflight_max = 1;
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s = connected(MQTT_5_0, "s");
    subscribe(s, "#", 1);
    publish(c, "a", "1", 1, 1);
    publish(c, "b", "2", 1, 2);
    publish(c, "c", "3", 1, 3);
    cr_assert_eq(expect_publish(s, "a", "1", 1).id, 1);
    rig.denied_topic = "b";
    rig.host.access_generation++;
    send_ack(s, PACKET_PUBACK, 1, 0);
    expect_publish(s, "c", "3", 1);
    expect_nothing(s);
}

Test(rights, retained_copies_need_the_right)
{
    decide_deliveries();
    struct client *s = connected(MQTT_5_0, "s");
    rig.denied_topic = "t";
    give_delivery(
        &(struct exchange_delivery){.kind = EXCHANGE_RETAINED,
                                    .conn = s->conn,
                                    .session = client_session(s),
                                    .retain = true,
                                    .message = message_made("t", "x", 0)});
    expect_nothing(s);
    cr_assert_str_eq(rig.asked, "2:t:0R");
}

static void deliver(struct client *c, uint64_t seq, uint8_t qos, bool dup)
{
    give_delivery(
        &(struct exchange_delivery){.kind = EXCHANGE_DELIVER,
                                    .conn = c->conn,
                                    .session = client_session(c),
                                    .seq = seq,
                                    .qos = qos,
                                    .dup = dup,
                                    .message = message_made("t", "x", qos)});
}

Test(rights, a_resend_needs_the_right)
{
    decide_deliveries();
    struct client *s = connected_durable(MQTT_5_0, "s");
    rig.denied_topic = "t";
    deliver(s, 1, 2, true);
    deliver(s, 2, 2, false);
    deliver(s, 3, 1, true);
    expect_nothing(s);
    rig_turn();
    const struct command *c = last_proposed(COMMAND_ACK);
    struct reader r = reader_of(c->ack.ranges);
    struct command_ack_range range;
    cr_assert(command_ack_next(&r, &range));
    cr_assert_eq(count_proposed(COMMAND_ACK), 3); /* one for each */
    cr_assert_eq(range.first, 3);
    cr_assert_eq(range.count, 1);
    cr_assert_eq(range.kind, COMMAND_ACK_REFUSED);
}

/* ---- members of groups */

static struct share_rotor *rotor;

static void join(struct client *c, uint64_t member, uint64_t node)
{
    rotor = rotor == NULL ? share_rotor_create() : rotor;
    give_route(&(struct exchange_route){.kind = EXCHANGE_ROUTE_JOIN,
                                        .group = 5,
                                        .member = member,
                                        .session = client_session(c),
                                        .node = node,
                                        .conn = c->conn,
                                        .qos = 1,
                                        .rotor = share_rotor_ref(rotor)},
               "t");
}

static void forget(void)
{
    share_rotor_unref(rotor);
    rotor = NULL;
}

Test(rights, a_message_goes_to_the_member_that_may_have_it)
{
    decide_deliveries();
    struct client *a = connected(MQTT_5_0, "a");
    struct client *b = connected(MQTT_5_0, "b");
    struct client *c = connected(MQTT_5_0, "c");
    join(a, 1, SELF_NODE);
    join(b, 2, SELF_NODE);
    rig.denied_topic = "t";
    rig.denied_client = "a";
    for (uint16_t i = 1; i <= 4; i++) {
        publish(c, "t", "x", 1, i);
        expect_publish(b, "t", "x", 1);
        expect_ack(c, PACKET_PUBACK, i, 0);
    }
    expect_nothing(a);
    rig.denied_client = NULL;
    rig.host.access_generation++;
    rig.later_topic = "t"; /* for the publisher it is allowed, and known */
    uint64_t denied = counter_sum(COUNTER_DELIVERY_DROPPED_DENIED);
    struct message *m = message_made("t", "y", 1);
    cr_assert(session_mesh_received(&rig.host, m, 5, 1, 0));
    message_unref(m);
    expect_nothing(a);
    expect_nothing(b);
    cr_assert_eq(counter_sum(COUNTER_DELIVERY_DROPPED_DENIED), denied + 1);
    forget();
}

/* Members that may not have a message must not send it round for ever. */
Test(rights, a_message_that_a_member_here_may_not_have_goes_elsewhere_once)
{
    decide_deliveries();
    rig.host.alone = false;
    rig.host.mesh = (struct mesh *)(void *)&rig;
    rig.host.live = 0x6; /* nodes 1 and 2 */
    struct client *a = connected(MQTT_5_0, "a");
    struct client *b = connected(MQTT_5_0, "b");
    join(a, 1, SELF_NODE);
    join(b, 2, 2);
    rig.denied_topic = "t";
    struct message *m = message_made("t", "x", 1);
    cr_assert(session_mesh_received(&rig.host, m, 5, 1, 0));
    expect_nothing(a);
    cr_assert_eq(rig.mesh_count, 1);
    cr_assert_eq(rig.mesh[0].nodes, 0x4);
    cr_assert_neq(rig.mesh[0].member, 2);
    /* It comes back as one that was refused there. */
    uint64_t mark = rig.mesh[0].member - 2;
    cr_assert(session_mesh_received(&rig.host, m, 5, 1 | mark, 0));
    cr_assert_eq(rig.mesh_count, 1);
    rig.denied_topic = NULL;
    rig.host.access_generation++;
    cr_assert(session_mesh_received(&rig.host, m, 5, 1 | mark, 0));
    expect_publish(a, "t", "x", 1);
    message_unref(m);
    forget();
}

static void give_entry(struct client *c, uint64_t entry)
{
    give_delivery(
        &(struct exchange_delivery){.kind = EXCHANGE_MEMBER,
                                    .conn = c->conn,
                                    .session = client_session(c),
                                    .group = 5,
                                    .seq = entry,
                                    .qos = 1,
                                    .message = message_made("t", "x", 1)});
}

Test(rights, an_entry_of_a_durable_group_is_refused)
{
    decide_deliveries();
    struct client *a = connected(MQTT_5_0, "a");
    join(a, 1, SELF_NODE);
    rig.denied_topic = "t";
    uint64_t denied = counter_sum(COUNTER_DELIVERY_DROPPED_DENIED);
    give_entry(a, 901);
    rig_turn();
    expect_nothing(a);
    const struct command *c = last_proposed(COMMAND_ACK);
    struct reader r = reader_of(c->ack.ranges);
    struct command_ack_range range;
    cr_assert(command_ack_next(&r, &range));
    cr_assert_eq(range.kind, COMMAND_ACK_GROUP_REFUSED);
    cr_assert_eq(range.session, 5);
    cr_assert_eq(range.first, 901);
    cr_assert_eq(range.count, client_session(a));
    cr_assert_eq(counter_sum(COUNTER_DELIVERY_DROPPED_DENIED), denied + 1);
    forget();
}

/* ---- wills */

static struct client *with_will(void)
{
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    p.has_will = true;
    p.will_qos = 1;
    p.will_retain = true;
    p.will_topic = bytes_str("w");
    client_connect(c, &p);
    expect_connack(c, 0, NULL);
    return c;
}

Test(rights, a_will_is_judged_again_at_the_end_if_rights_have_changed)
{
    struct client *c = with_will();
    cr_assert_str_eq(rig.asked, "0:w:1R");
    unsigned asked = rig.access_asked;
    rig.denied_topic = "w";
    client_gone(c); /* rights are as they were */
    cr_assert_eq(rig.access_asked, asked);
    cr_assert_not(last_proposed(COMMAND_CLOSED)->closed.discard_will);
    rig.denied_topic = NULL;
    c = with_will();
    rig.host.access_generation++;
    client_gone(c);
    cr_assert_not(last_proposed(COMMAND_CLOSED)->closed.discard_will);
    c = with_will();
    rig.denied_topic = "w";
    rig.host.access_generation++;
    uint64_t denied = counter_sum(COUNTER_DELIVERY_DROPPED_DENIED);
    client_gone(c);
    cr_assert(last_proposed(COMMAND_CLOSED)->closed.discard_will);
    cr_assert_str_eq(rig.asked, "0:w:1R");
    cr_assert_eq(counter_sum(COUNTER_DELIVERY_DROPPED_DENIED), denied + 1);
}

static uint8_t hooks_publish_only(void *ctx, unsigned listener)
{
    return 1u << SESSION_HOOK_PUBLISH;
}

/* Another topic, and the content type "t" instead of all properties. Refuses
 * what is without payload. */
static bool change_message(void *ctx, const struct session_identity *who,
                           struct session_message *m, struct buf *parts)
{
    cr_assert(bytes_equal(m->properties, bytes_str("\x01\x01")));
    buf_clear(&parts[0]);
    buf_add_str(&parts[0], "changed");
    m->topic = buf_bytes(&parts[0]);
    buf_clear(&parts[2]);
    buf_add(&parts[2], "\x03\0\1t", 4);
    m->properties = buf_bytes(&parts[2]);
    return m->payload.len > 0;
}

static struct client *with_hooked_will(const char *payload)
{
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    p.has_will = true;
    p.will_topic = bytes_str("w");
    p.will_payload = bytes_str(payload);
    p.will_properties.raw = bytes_of("\x18\0\0\0\x07\x01\x01", 7);
    client_connect(c, &p);
    return c;
}

Test(rights, a_will_is_what_plugins_make_of_it)
{
    rig.host.access.hooks = hooks_publish_only;
    rig.host.access.publish = change_message;
    rig.later_topic = "changed";
    struct client *c = with_hooked_will("x");
    cr_assert(c->held);
    rig.later_topic = NULL;
    give_access(c, rig.ticket, 0, "");
    expect_connack(c, 0, NULL);
    const struct command_will *w = &last_proposed(COMMAND_OPEN)->open.will;
    cr_assert(bytes_equal_str(w->topic, "changed"));
    cr_assert(bytes_equal_str(w->payload, "x"));
    cr_assert(bytes_equal(w->properties, bytes_of("\x03\0\1t", 4)));
    cr_assert_eq(w->delay_s, 7);
    expect_connack(with_hooked_will(""), REASON_NOT_AUTHORIZED, NULL);
}
