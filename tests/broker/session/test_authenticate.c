#include "harness.h"

#include "base/counter.h"

TestSuite(authenticate, .init = rig_setup, .fini = rig_teardown);

/* ---- answers that come later */

static struct client *connecting(uint8_t version)
{
    struct client *c = client_new(version);
    struct packet_connect p = connect_of(version, "c");
    p.has_username = true;
    p.username = bytes_str("user");
    p.has_password = true;
    p.password = bytes_str("secret");
    p.has_will = true;
    p.will_topic = bytes_str("w");
    p.will_payload = bytes_str("gone");
    client_connect(c, &p);
    return c;
}

Test(authenticate, a_late_yes_goes_on_with_the_connect_that_was_kept)
{
    rig.auth_reason = SESSION_ACCESS_LATER;
    struct client *c = connecting(MQTT_3_1_1);
    cr_assert(c->held);
    expect_nothing(c);
    cr_assert_eq(count_proposed(COMMAND_OPEN), 0);
    give_access(c, rig.ticket, 0, "");
    expect_connack(c, 0, NULL);
    cr_assert_not(c->held);
    const struct command_open *o = &last_proposed(COMMAND_OPEN)->open;
    cr_assert(bytes_equal_str(o->username, "user"));
    cr_assert(bytes_equal_str(o->will.topic, "w"));
    cr_assert(bytes_equal_str(o->will.payload, "gone"));
}

Test(authenticate, a_late_no_refuses_and_closes)
{
    rig.auth_reason = SESSION_ACCESS_LATER;
    struct client *c = connecting(MQTT_5_0);
    give_access(c, rig.ticket, REASON_BAD_USER_OR_PASSWORD, "");
    expect_connack(c, REASON_BAD_USER_OR_PASSWORD, NULL);
    cr_assert(c->closed);
    struct client *old = connecting(MQTT_3_1_1);
    give_access(old, rig.ticket, REASON_BAD_USER_OR_PASSWORD, "");
    expect_connack(old, REASON_BAD_USER_OR_PASSWORD, NULL);
    cr_assert_eq(count_proposed(COMMAND_OPEN), 0);
}

Test(authenticate, what_is_pipelined_behind_connect_waits_for_the_answer)
{
    rig.auth_reason = SESSION_ACCESS_LATER;
    struct client *c = client_new(MQTT_5_0);
    struct buf b = {0};
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    packet_connect_encode(&b, &p);
    packet_ping_encode(&b, PACKET_PINGREQ);
    client_send(c, &b);
    buf_close(&b);
    expect_nothing(c);
    give_access(c, rig.ticket, 0, "");
    expect_connack(c, 0, NULL);
    cr_assert_eq(client_next(c).h.type, PACKET_PINGRESP);
}

Test(authenticate, an_answer_with_another_ticket_or_to_nobody_is_ignored)
{
    rig.auth_reason = SESSION_ACCESS_LATER;
    struct client *c = connecting(MQTT_5_0);
    uint32_t ticket = rig.ticket;
    give_access(c, ticket - 1, 0, "");
    give_access(c, ticket + 1, REASON_NOT_AUTHORIZED, "");
    expect_nothing(c);
    cr_assert_not(c->closed);
    client_gone(c);
    give_access(c, ticket, 0, "");
    cr_assert_eq(count_proposed(COMMAND_OPEN), 0);
}

Test(authenticate, an_answer_that_does_not_come_ends_with_the_connect_timeout)
{
    rig.auth_reason = SESSION_ACCESS_LATER;
    struct client *c = connecting(MQTT_5_0);
    rig.host.now_ms += rig.host.limits.connect_timeout_ms - 1;
    session_host_tick(&rig.host);
    cr_assert_not(c->closed);
    rig.host.now_ms++;
    session_host_tick(&rig.host);
    expect_connack(c, REASON_SERVER_UNAVAILABLE, NULL);
    cr_assert(c->closed);
    give_access(c, rig.ticket, 0, "");
    expect_nothing(c);
}

Test(authenticate, the_right_to_the_will_may_be_told_late_too)
{
    rig.auth_reason = SESSION_ACCESS_LATER;
    rig.later_topic = "w";
    struct client *c = connecting(MQTT_5_0);
    give_access(c, rig.ticket, 0, "");
    expect_nothing(c);
    cr_assert_str_eq(rig.asked, "0:w:0");
    cr_assert_eq(count_proposed(COMMAND_OPEN), 0);
    rig.later_topic = NULL;
    give_access(c, rig.ticket, 0, "");
    expect_connack(c, 0, NULL);
    rig.auth_reason = 0;
    rig.later_topic = "w";
    struct client *d = connecting(MQTT_5_0);
    rig.later_topic = NULL;
    rig.denied_topic = "w";
    give_access(d, rig.ticket, 0, "");
    expect_connack(d, REASON_NOT_AUTHORIZED, NULL);
    cr_assert_eq(count_proposed(COMMAND_OPEN), 1);
}

Test(authenticate, a_user_name_proved_by_the_transport_replaces_connects)
{
    struct client *c = client_on(MQTT_5_0, 0, "certified");
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    p.has_username = true;
    p.username = bytes_str("pretended");
    client_connect(c, &p);
    expect_connack(c, 0, NULL);
    cr_assert_str_eq(rig.who, "c/certified");
    cr_assert(rig.credentials.proved);
    cr_assert(rig.credentials.has_username);
    cr_assert(bytes_equal_str(last_proposed(COMMAND_OPEN)->open.username,
                              "certified"));
}

Test(authenticate, access_hears_who_came_and_who_went_and_why)
{
    struct client *c = connected(MQTT_5_0, "c");
    cr_assert_str_eq(rig.events, "+c:00 ");
    session_disconnect(c->s, REASON_ADMINISTRATIVE_ACTION);
    client_gone(c);
    cr_assert_str_eq(rig.events, "+c:00 -c:98 ");
    rig.auth_reason = REASON_NOT_AUTHORIZED;
    struct client *d = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "d");
    client_connect(d, &p);
    client_gone(d);
    cr_assert_str_eq(rig.events, "+c:00 -c:98 ");
}

/* ---- exchanges */

static const uint8_t two_steps[] = {SESSION_ACCESS_CONTINUE, 0, 0xEE};

static void with_method(struct buf *props, const char *method, const char *data)
{
    property_put_bytes(props, PROPERTY_AUTHENTICATION_METHOD,
                       bytes_str(method));
    if (data != NULL) {
        property_put_bytes(props, PROPERTY_AUTHENTICATION_DATA,
                           bytes_str(data));
    }
}

static struct client *connect_with_method(const char *data)
{
    struct client *c = client_new(MQTT_5_0);
    struct buf props = {0};
    with_method(&props, "SCRAM", data);
    client_connect_with(c, "c", &props);
    return c;
}

static void send_auth(struct client *c, uint8_t reason, const char *method,
                      const char *data)
{
    struct buf props = {0};
    with_method(&props, method, data);
    struct buf b = {0};
    packet_auth_encode(&b, reason, buf_bytes(&props));
    client_send(c, &b);
    buf_close(&b);
    buf_close(&props);
}

static void expect_auth(struct client *c, uint8_t reason, const char *data)
{
    struct got g = client_next(c);
    cr_assert_eq(g.h.type, PACKET_AUTH, "type %u", g.h.type);
    struct packet_auth p;
    cr_assert_eq(packet_auth_decode(&p, g.body, false), 0);
    cr_assert_eq(p.reason, reason);
    cr_assert(bytes_equal_str(p.properties.authentication_method, "SCRAM"));
    cr_assert(bytes_equal_str(p.properties.authentication_data, data));
}

/* Connected by two steps. */
static struct client *exchanged(void)
{
    rig.steps = two_steps;
    struct client *c = connect_with_method("first");
    expect_auth(c, REASON_CONTINUE_AUTHENTICATION, "reply 18");
    send_auth(c, REASON_CONTINUE_AUTHENTICATION, "SCRAM", "second");
    expect_connack(c, 0, NULL);
    return c;
}

/* [MQTT-4.12.0-2] [MQTT-4.12.0-5] */
Test(authenticate, steps_go_to_and_fro_until_connack_has_the_last_word)
{
    rig.steps = two_steps;
    struct client *c = connect_with_method("first");
    cr_assert_str_eq(rig.step_data, "SCRAM=first");
    expect_auth(c, REASON_CONTINUE_AUTHENTICATION, "reply 18");
    expect_nothing(c);
    cr_assert_not(c->held);
    cr_assert_eq(session_idle_limit_ms(c->s), 10000);
    cr_assert_eq(rig.exchanges, 1);
    send_auth(c, REASON_CONTINUE_AUTHENTICATION, "SCRAM", "second");
    cr_assert_str_eq(rig.step_data, "SCRAM=second");
    struct properties props;
    expect_connack(c, 0, &props);
    cr_assert(bytes_equal_str(props.authentication_method, "SCRAM"));
    cr_assert(bytes_equal_str(props.authentication_data, "reply 00"));
    cr_assert_eq(rig.exchanges, 0);
    publish(c, "t", "x", 1, 1);
    expect_ack(c, PACKET_PUBACK, 1, REASON_NO_MATCHING_SUBSCRIBERS);
}

/* [MQTT-4.12.0-6] */
Test(authenticate, without_a_method_connack_has_none)
{
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    client_connect(c, &p);
    struct properties props;
    expect_connack(c, 0, &props);
    cr_assert_not(property_has(&props, PROPERTY_AUTHENTICATION_METHOD));
    send_auth(c, REASON_RE_AUTHENTICATE, "SCRAM", "x"); /* [MQTT-4.12.0-7] */
    expect_closed(c, REASON_PROTOCOL_ERROR);
}

Test(authenticate, the_exchange_may_find_out_who_it_is)
{
    static const uint8_t at_once[] = {0};
    rig.steps = at_once;
    rig.found_username = "found";
    struct client *c = connect_with_method("token");
    expect_connack(c, 0, NULL);
    const struct command_open *o = &last_proposed(COMMAND_OPEN)->open;
    cr_assert(bytes_equal_str(o->username, "found"));
    cr_assert(bytes_equal_str(o->client_id, "c"));
    rig.steps = at_once;
    rig.listeners[0].username_as_client_id = true;
    connect_with_method("token");
    cr_assert(
        bytes_equal_str(last_proposed(COMMAND_OPEN)->open.client_id, "found"));
}

/* [MQTT-4.12.0-1] [MQTT-4.12.0-4] */
Test(authenticate, a_refused_step_is_told_in_connack)
{
    static const uint8_t unknown[] = {REASON_BAD_AUTHENTICATION_METHOD};
    rig.steps = unknown;
    struct client *c = connect_with_method(NULL);
    expect_connack(c, REASON_BAD_AUTHENTICATION_METHOD, NULL);
    cr_assert(c->closed);
    static const uint8_t wrong[] = {SESSION_ACCESS_CONTINUE,
                                    REASON_NOT_AUTHORIZED};
    rig.steps = wrong;
    c = connect_with_method("a");
    expect_auth(c, REASON_CONTINUE_AUTHENTICATION, "reply 18");
    send_auth(c, REASON_CONTINUE_AUTHENTICATION, "SCRAM", "b");
    expect_connack(c, REASON_NOT_AUTHORIZED, NULL);
    cr_assert(c->closed);
    cr_assert_eq(count_proposed(COMMAND_OPEN), 0);
}

/* [MQTT-3.1.2-30] [MQTT-4.12.0-3] [MQTT-4.12.0-5] [MQTT-3.14.0-1] */
Test(authenticate, only_the_right_auth_may_come_before_connack)
{
    const struct {
        uint8_t reason, answer;
        const char *method;
    } cases[] = {
        {REASON_RE_AUTHENTICATE, REASON_PROTOCOL_ERROR, "SCRAM"},
        {REASON_CONTINUE_AUTHENTICATION, REASON_BAD_AUTHENTICATION_METHOD,
         "OTHER"},
    };
    for (size_t i = 0; i < 2; i++) {
        rig.steps = two_steps;
        struct client *c = connect_with_method("a");
        expect_auth(c, REASON_CONTINUE_AUTHENTICATION, "reply 18");
        send_auth(c, cases[i].reason, cases[i].method, "b");
        expect_connack(c, cases[i].answer, NULL);
        cr_assert(c->closed);
        client_gone(c);
        cr_assert_eq(rig.exchanges, 0);
    }
    rig.steps = two_steps;
    struct client *c = connect_with_method("a");
    expect_auth(c, REASON_CONTINUE_AUTHENTICATION, "reply 18");
    publish(c, "t", "x", 1, 1);
    expect_connack(c, REASON_PROTOCOL_ERROR, NULL);
    expect_nothing(c);
    cr_assert(c->closed);
}

Test(authenticate, a_client_may_give_up_between_steps)
{
    rig.steps = two_steps;
    struct client *c = connect_with_method("a");
    expect_auth(c, REASON_CONTINUE_AUTHENTICATION, "reply 18");
    struct buf b = {0};
    packet_disconnect_encode(&b, MQTT_5_0, 0, (struct bytes){0});
    client_send(c, &b);
    buf_close(&b);
    cr_assert(c->closed);
    expect_nothing(c);
    client_gone(c);
    cr_assert_eq(rig.exchanges, 0);
    cr_assert_eq(count_proposed(COMMAND_CLOSED), 0);
}

Test(authenticate, an_exchange_cannot_go_on_for_ever)
{
    rig.steps = two_steps;
    struct client *c = connect_with_method("a");
    expect_auth(c, REASON_CONTINUE_AUTHENTICATION, "reply 18");
    rig.host.now_ms += rig.host.limits.connect_timeout_ms;
    send_auth(c, REASON_CONTINUE_AUTHENTICATION, "SCRAM", "b");
    expect_connack(c, REASON_NOT_AUTHORIZED, NULL);
    rig.steps = two_steps;
    c = connect_with_method("a");
    expect_auth(c, REASON_CONTINUE_AUTHENTICATION, "reply 18");
    session_idle_expired(c->s);
    cr_assert(c->closed);
    expect_nothing(c);
}

Test(authenticate, steps_may_be_answered_late)
{
    static const uint8_t late[] = {SESSION_ACCESS_LATER, SESSION_ACCESS_LATER};
    rig.steps = late;
    struct client *c = connect_with_method("a");
    cr_assert(c->held);
    expect_nothing(c);
    give_access(c, rig.ticket, SESSION_ACCESS_CONTINUE, "challenge");
    expect_auth(c, REASON_CONTINUE_AUTHENTICATION, "challenge");
    cr_assert_not(c->held);
    send_auth(c, REASON_CONTINUE_AUTHENTICATION, "SCRAM", "b");
    cr_assert(c->held);
    rig.exchanges--; /* it ends with success */
    give_access(c, rig.ticket, 0, "final");
    struct properties props;
    expect_connack(c, 0, &props);
    cr_assert(bytes_equal_str(props.authentication_data, "final"));
}

Test(authenticate, a_connection_lost_in_mid_exchange_ends_it)
{
    static const uint8_t late[] = {SESSION_ACCESS_LATER};
    rig.steps = late;
    struct client *c = connect_with_method("a");
    uint32_t ticket = rig.ticket;
    client_gone(c);
    cr_assert_eq(rig.exchanges, 0);
    give_access(c, ticket, 0, "");
    cr_assert_eq(count_proposed(COMMAND_OPEN), 0);
}

/* ---- again */

Test(authenticate, a_client_authenticates_again_while_its_traffic_goes_on)
{
    struct client *c = exchanged();
    rig.steps = two_steps;
    send_auth(c, REASON_RE_AUTHENTICATE, "SCRAM", "third");
    expect_auth(c, REASON_CONTINUE_AUTHENTICATION, "reply 18");
    publish(c, "t", "x", 1, 1);
    expect_ack(c, PACKET_PUBACK, 1, REASON_NO_MATCHING_SUBSCRIBERS);
    send_auth(c, REASON_CONTINUE_AUTHENTICATION, "SCRAM", "fourth");
    expect_auth(c, REASON_SUCCESS, "reply 00");
    rig.steps = two_steps; /* and once more */
    send_auth(c, REASON_RE_AUTHENTICATE, "SCRAM", "fifth");
    expect_auth(c, REASON_CONTINUE_AUTHENTICATION, "reply 18");
    cr_assert_not(c->closed);
}

/* [MQTT-4.12.1-2] */
Test(authenticate, failing_again_disconnects)
{
    struct client *c = exchanged();
    static const uint8_t wrong[] = {REASON_BAD_USER_OR_PASSWORD};
    rig.steps = wrong;
    send_auth(c, REASON_RE_AUTHENTICATE, "SCRAM", "x");
    expect_closed(c, REASON_NOT_AUTHORIZED);
}

Test(authenticate, nobody_becomes_somebody_else_by_it)
{
    static const uint8_t at_once[] = {0};
    rig.steps = at_once;
    rig.found_username = "one";
    struct client *c = connect_with_method("a");
    expect_connack(c, 0, NULL);
    rig.steps = at_once;
    send_auth(c, REASON_RE_AUTHENTICATE, "SCRAM", "b");
    expect_auth(c, REASON_SUCCESS, "reply 00");
    rig.steps = at_once;
    rig.found_username = "two";
    send_auth(c, REASON_RE_AUTHENTICATE, "SCRAM", "c");
    expect_closed(c, REASON_NOT_AUTHORIZED);
}

/* [MQTT-4.12.1-1] */
Test(authenticate, again_it_must_be_the_same_method_and_in_turn)
{
    struct client *c = exchanged();
    send_auth(c, REASON_RE_AUTHENTICATE, "OTHER", "x");
    expect_closed(c, REASON_PROTOCOL_ERROR);
    c = exchanged();
    send_auth(c, REASON_CONTINUE_AUTHENTICATION, "SCRAM", "x");
    expect_closed(c, REASON_PROTOCOL_ERROR);
    c = exchanged();
    rig.steps = two_steps;
    send_auth(c, REASON_RE_AUTHENTICATE, "SCRAM", "x");
    expect_auth(c, REASON_CONTINUE_AUTHENTICATION, "reply 18");
    send_auth(c, REASON_RE_AUTHENTICATE, "SCRAM", "x");
    expect_closed(c, REASON_PROTOCOL_ERROR);
}

Test(authenticate, again_the_answer_may_come_late_and_holds_nothing)
{
    static const uint8_t late[] = {SESSION_ACCESS_LATER};
    struct client *c = exchanged();
    rig.steps = late;
    send_auth(c, REASON_RE_AUTHENTICATE, "SCRAM", "x");
    cr_assert_not(c->held);
    uint32_t ticket = rig.ticket;
    publish(c, "t", "x", 1, 1);
    expect_ack(c, PACKET_PUBACK, 1, REASON_NO_MATCHING_SUBSCRIBERS);
    rig.exchanges--;
    give_access(c, ticket, 0, "done");
    expect_auth(c, REASON_SUCCESS, "done");
    rig.steps = late;
    send_auth(c, REASON_RE_AUTHENTICATE, "SCRAM", "x");
    rig.exchanges--;
    give_access(c, rig.ticket, REASON_NOT_AUTHORIZED, "");
    expect_closed(c, REASON_NOT_AUTHORIZED);
}

Test(authenticate, an_exchange_and_a_question_may_be_open_together)
{
    static const uint8_t late[] = {SESSION_ACCESS_LATER};
    struct client *c = exchanged();
    rig.steps = late;
    send_auth(c, REASON_RE_AUTHENTICATE, "SCRAM", "x");
    uint32_t exchange = rig.ticket;
    rig.later_topic = "t";
    publish(c, "t", "x", 1, 1);
    cr_assert(c->held);
    uint32_t question = rig.ticket;
    rig.exchanges--;
    give_access(c, exchange, 0, "done");
    expect_auth(c, REASON_SUCCESS, "done");
    cr_assert(c->held);
    rig.later_topic = NULL;
    give_access(c, question, 0, "");
    expect_ack(c, PACKET_PUBACK, 1, REASON_NO_MATCHING_SUBSCRIBERS);
}
