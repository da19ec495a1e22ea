/* A group's messages for a new member whose SUBACK is pending. */
#include "job_rig.h"

#include "base/counter.h"
#include "broker/mqtt/levels.h"
#include "broker/session/flow/shared.h"

#define QUEUE  "$queue/job"
#define SHARE  "$share/g/job"
#define MEMORY 5U /* the id of SHARE */

static struct share_rotor *rotor;

static void setup(void)
{
    job_rig_setup();
    rig.host.level = MACHINE_LEVEL_MAX;
    rotor = share_rotor_create();
}

static void teardown(void)
{
    share_rotor_unref(rotor);
    rig_teardown();
}

TestSuite(joining, .init = setup, .fini = teardown);

/* Takes the request that the worker has just posted, so that it stays pending.
 */
static struct inbox_item *intercept(void)
{
    struct inbox_item *request = rig_take_type(EXCHANGE_SUBSCRIBE);
    cr_assert_not_null(request);
    give_no_retained(request);
    rig.manual = false;
    return request;
}

static struct inbox_item *begin_subscribe(struct client *c, const char *filter,
                                          uint8_t qos)
{
    const struct packet_filter f = {.filter = bytes_str(filter), .qos = qos};
    rig.manual = true;
    send_subscribe(c, 9, &f, 1, 0);
    return intercept();
}

static void expect_suback(struct client *c, struct inbox_item *request,
                          uint8_t reason)
{
    rig_answer(request);
    rig_turn();
    expect_reasons(c, PACKET_SUBACK, 9, &reason, 1);
}

static void route_member(const struct client *c, uint64_t group,
                         const char *full, uint8_t qos)
{
    give_route(&(struct exchange_route){.kind = EXCHANGE_ROUTE_JOIN,
                                        .group = group,
                                        .full = bytes_str(full),
                                        .durable = group != MEMORY,
                                        .member = c->conn,
                                        .node = SELF_NODE,
                                        .conn = c->conn,
                                        .qos = qos,
                                        .rotor = share_rotor_ref(rotor),
                                        .room = share_room_create()},
               "job");
}

/* ---- jobs of durable groups */

Test(joining, jobs_follow_the_suback_at_once)
{
    for (uint8_t i = 0; i < 4; i++) {
        struct client *c = i < 2 ? connected(MQTT_3_1_1, "clean")
                                 : connected_durable(MQTT_5_0, "persistent");
        struct membership m = membership_of(c);
        m.qos = 1 + i % 2;
        struct inbox_item *request = begin_subscribe(c, QUEUE, m.qos);
        assign(&m, 1, 1); /* it overtakes the route */
        route_member(c, m.group, QUEUE, m.qos);
        assign(&m, 2, 3);
        expect_nothing(c);
        expect_suback(c, request, m.qos);
        expect_job(c, 1);
        expect_job(c, 2);
    }
}

Test(joining, jobs_do_not_time_out_meanwhile_and_can_be_recalled)
{
    struct membership m = membership_of(connected(MQTT_3_1_1, "c"));
    m.job.ack_timeout_s = 1;
    struct inbox_item *request = begin_subscribe(m.client, QUEUE, 1);
    assign(&m, 1, 3);
    pass_ms(5000);
    cr_assert_eq(count_reports(REPORT_TIMED_OUT), 0);
    cr_assert(last_report(REPORT_PACE, m.job.member).stalled);
    notify(&m, EXCHANGE_JOB_RECALL);
    cr_assert_eq(last_report(REPORT_RETURN, m.job.member).number, 0);
    pass_ms(1000);
    cr_assert(last_report(REPORT_PACE, m.job.member).stalled);
    expect_suback(m.client, request, 1);
    expect_nothing(m.client);
    cr_assert_not(last_report(REPORT_PACE, m.job.member).stalled);
}

Test(joining, other_groups_of_the_connection_go_on)
{
    struct client *c = connected(MQTT_3_1_1, "c");
    struct membership old = membership_of(c);
    struct membership new = membership_of(c);
    subscribe(c, "$queue/+", 1);
    route_member(c, old.group, "$queue/+", 1);
    struct inbox_item *request = begin_subscribe(c, "$share/$queue/job", 1);
    route_member(c, new.group, QUEUE, 1);
    assign(&new, 1, 1);
    assign(&old, 2, 2);
    expect_job(c, 2);
    expect_suback(c, request, 1);
    expect_job(c, 1);
}

Test(joining, each_of_two_pending_subscriptions_waits_for_its_own_suback)
{
    struct membership m = membership_of(connected(MQTT_3_1_1, "c"));
    struct inbox_item *first = begin_subscribe(m.client, "$queue/other", 1);
    struct inbox_item *second = begin_subscribe(m.client, QUEUE, 1);
    route_member(m.client, m.group, QUEUE, 1);
    assign(&m, 1, 1);
    expect_suback(m.client, first, 1);
    expect_nothing(m.client);
    expect_suback(m.client, second, 1);
    expect_job(m.client, 1);
}

Test(joining, a_refused_subscription_withholds_nothing_afterwards)
{
    struct membership m = membership_of(connected(MQTT_5_0, "c"));
    struct inbox_item *request = begin_subscribe(m.client, SHARE, 1);
    rig.refuse_filter = REASON_QUOTA_EXCEEDED;
    expect_suback(m.client, request, REASON_QUOTA_EXCEEDED);
    assign(&m, 1, 1);
    expect_job(m.client, 1);
}

static void expect_job_before_answer(struct client *c,
                                     struct inbox_item *request)
{
    struct membership m = membership_of(c);
    assign(&m, 1, 1);
    expect_job(c, 1);
    rig_answer(request);
}

Test(joining, repeated_and_api_subscriptions_and_job_concurrency_do_not_wait)
{
    const struct packet_filter f = {.filter = bytes_str(QUEUE), .qos = 1};
    struct client *c = connected(MQTT_5_0, "repeats");
    subscribe(c, QUEUE, 1);
    expect_job_before_answer(c, begin_subscribe(c, QUEUE, 1));

    c = connected(MQTT_5_0, "api");
    cr_assert_eq(session_subscribe(c->s, &f), 1);
    expect_job_before_answer(c, intercept());

    c = connected(MQTT_5_0, "library");
    struct buf properties = {0};
    property_put_pair(&properties, bytes_str("job-concurrency"),
                      bytes_str("4"));
    packet_subscribe_encode(&c->input, MQTT_5_0, 9, &f, 1,
                            buf_bytes(&properties));
    buf_close(&properties);
    rig.manual = true;
    rig_turn();
    expect_job_before_answer(c, intercept());
}

/* ---- entries at QoS 0 */

static void give_entry(const struct client *c, enum exchange_delivery_kind kind,
                       uint64_t entry)
{
    bool has_message = kind == EXCHANGE_MEMBER;
    give_delivery(&(struct exchange_delivery){
        .kind = (uint8_t)kind,
        .conn = c->conn,
        .session = client_session(c),
        .group = 700,
        .seq = entry,
        .message = has_message ? message_made("job", "stored", 1) : NULL});
}

Test(joining, an_entry_at_qos_0_is_finished_only_after_the_suback)
{
    struct client *c = connected(MQTT_3_1_1, "c");
    struct inbox_item *request = begin_subscribe(c, QUEUE, 0);
    give_entry(c, EXCHANGE_MEMBER, 1);
    give_entry(c, EXCHANGE_MEMBER, 2);
    give_entry(c, EXCHANGE_REVOKE, 2);
    cr_assert_eq(range_at(COMMAND_ACK_GROUP, 1), -1);
    expect_suback(c, request, 0);
    expect_publish(c, "job", "stored", 0);
    expect_nothing(c);
    cr_assert_geq(range_at(COMMAND_ACK_GROUP, 1), 0);
}

Test(joining, a_lost_connection_returns_it_as_unsent)
{
    struct client *c = connected(MQTT_3_1_1, "c");
    struct inbox_item *request = begin_subscribe(c, QUEUE, 0);
    give_entry(c, EXCHANGE_MEMBER, 1);
    client_gone(c);
    cr_assert_geq(range_at(COMMAND_ACK_GROUP_UNSENT, 1), 0);
    rig_answer(request);
}

/* ---- groups in memory */

Test(joining, messages_wait_in_order_and_unshared_ones_pass)
{
    struct client *publisher = connected(MQTT_5_0, "publisher");
    struct client *c = connected(MQTT_3_1_1, "c");
    struct inbox_item *unshared = begin_subscribe(c, "news", 0);
    struct inbox_item *request = begin_subscribe(c, SHARE, 1);
    route_member(c, MEMORY, SHARE, 1);
    for (uint8_t qos = 0; qos <= 1; qos++) {
        publish(publisher, "job", "first", qos, 1);
        publish(publisher, "job", "second", qos, 2);
    }
    publish(publisher, "news", "today", 0, 0);
    expect_publish(c, "news", "today", 0);
    expect_suback(c, unshared, 0);
    expect_suback(c, request, 1);
    for (uint8_t qos = 0; qos <= 1; qos++) {
        expect_publish(c, "job", "first", qos);
        expect_publish(c, "job", "second", qos);
    }
}

Test(joining, another_member_gets_what_exceeds_the_limit_or_is_left_behind)
{
    static char payload[40000];
    memset(payload, '1', sizeof payload - 1);
    rig.host.limits.outbox_bytes_max = 100000;
    struct client *publisher = connected(MQTT_5_0, "publisher");
    struct client *c = connected(MQTT_3_1_1, "c");
    struct client *other = connected(MQTT_3_1_1, "other");
    struct inbox_item *request = begin_subscribe(c, SHARE, 0);
    route_member(c, MEMORY, SHARE, 0);
    subscribe(other, SHARE, 0);
    route_member(other, MEMORY, SHARE, 0);
    for (int i = 0; i < 10; i++) {
        publish(publisher, "job", payload, 0, 0);
        client_flush(other);
    }
    cr_assert_eq(info_of(other).sent_messages, 7);
    rig.host.limits.outbox_bytes_max = 1000000;
    client_gone(c);
    cr_assert_eq(info_of(other).sent_messages, 10);
    rig_answer(request);
}

static void publish_jobs(struct client *publisher, uint16_t first,
                         uint16_t last)
{
    for (uint16_t id = first; id <= last; id++) {
        char text[8];
        (void)snprintf(text, sizeof text, "%u", id);
        publish(publisher, "job", text, 1, id);
    }
}

/* 100 jobs wait for the SUBACK, and the member is then too slow to pause the
 * publisher. Returns it. */
static struct client *member_after_a_long_wait(struct client *publisher)
{
    struct client *c = connected(MQTT_3_1_1, "c");
    struct inbox_item *request = begin_subscribe(c, SHARE, 1);
    route_member(c, MEMORY, SHARE, 1);
    publish_jobs(publisher, 1, 49);
    pass_ms(1000);
    publish_jobs(publisher, 50, 100);
    expect_suback(c, request, 1);
    return c;
}

static void expect_no_loss_while_it_catches_up(void)
{
    struct client *publisher = connected(MQTT_5_0, "publisher");
    struct client *c = member_after_a_long_wait(publisher);
    for (uint16_t id = 1; id <= 150; id++) {
        puback(c, expect_job(c, id));
        if (id <= 50) {
            publish_jobs(publisher, 100 + id, 100 + id);
        }
    }
}

Test(joining, withheld_jobs_do_not_count_against_max_queued_messages)
{
    rig.host.limits.queued_max = 10;
    expect_no_loss_while_it_catches_up();
}

Test(joining, withheld_jobs_do_not_count_against_max_queued_bytes)
{
    rig.host.limits.queued_bytes_max = 100;
    expect_no_loss_while_it_catches_up();
}

Test(joining, later_jobs_count_against_the_limit)
{
    rig.host.limits.queued_max = 10;
    struct client *publisher = connected(MQTT_5_0, "publisher");
    struct client *c = member_after_a_long_wait(publisher);
    uint32_t withheld = info_of(c).jobs_reserved;
    publish_jobs(publisher, 101, 150);
    cr_assert_eq(info_of(c).jobs_reserved, withheld + 10);
}

Test(joining, a_message_without_room_tries_one_more_node)
{
    rig.host.limits.outbox_bytes_max = 1;
    struct client *c = connected(MQTT_3_1_1, "c");
    struct inbox_item *request = begin_subscribe(c, SHARE, 0);
    route_member(c, MEMORY, SHARE, 0);
    rig.host.mesh = (struct mesh *)(void *)&rig; /* never looked into */
    rig.host.live = 0x6;
    give_route(&(struct exchange_route){.kind = EXCHANGE_ROUTE_JOIN,
                                        .group = MEMORY,
                                        .full = bytes_str(SHARE),
                                        .member = 77,
                                        .node = 2,
                                        .conn = 77,
                                        .rotor = share_rotor_ref(rotor)},
               "job");
    struct message *m = message_made("job", "1", 0);
    for (int i = 0; i < 2; i++) { /* the first one fits */
        session_mesh_received(&rig.host, m, MEMORY, c->conn, 0);
    }
    cr_assert_eq(rig.mesh_count, 1);
    cr_assert_eq(rig.mesh[0].member, 77 | SHARED_LAST);

    uint64_t dropped = counter_sum(COUNTER_DELIVERY_DROPPED_QOS0);
    session_mesh_received(&rig.host, m, MEMORY, c->conn | SHARED_LAST, 0);
    cr_assert_eq(rig.mesh_count, 1);
    cr_assert_eq(counter_sum(COUNTER_DELIVERY_DROPPED_QOS0), dropped + 1);
    message_unref(m);
    rig_answer(request);
}
