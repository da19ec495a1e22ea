/* The time-out of a queue without ack_timeout_s. */
#include "job_rig.h"

#include "broker/mqtt/share_acks.h"

TestSuite(default_timeout, .init = job_rig_setup, .fini = rig_teardown);

#define DEFAULT_MS (SHARE_DEFAULT_ACK_TIMEOUT_S * 1000U)

static struct membership member(struct client *c)
{
    struct membership m = membership_of(c);
    c->s->keep_alive = 0;
    m.job.default_ack_timeout = true;
    m.job.prefetch = 1;
    return m;
}

static void jump_ms(uint32_t ms)
{
    forget_events();
    rig.host.now_ms += ms - 2 * JOB_TICK_MS;
    pass_ms(2 * JOB_TICK_MS);
}

static void expect_time_out(struct membership *m)
{
    jump_ms(DEFAULT_MS - 1000);
    cr_assert_eq(count_reports(REPORT_TIMED_OUT), 0);
    jump_ms(2000);
    cr_assert(last_report(REPORT_TIMED_OUT, m->job.member).excused);
    m->job.epoch++;
}

Test(default_timeout, a_long_job_keeps_its_connection_and_can_be_finished)
{
    struct membership m = member(connected(MQTT_3_1_1, "c"));
    for (uint64_t id = 1; id <= 5; id++) {
        assign(&m, id, id);
        expect_time_out(&m);
    }
    cr_assert_not(m.client->closed);
    puback(m.client, expect_job(m.client, 1));
    pass_ms(100);
    cr_assert_geq(range_at(COMMAND_ACK_GROUP, 1), 0);
}

Test(default_timeout, so_it_does_at_a_receive_maximum_of_one)
{
    struct membership m = member(connected_receiving(1));
    assign(&m, 1, 1);
    expect_time_out(&m);
    cr_assert_not(m.client->closed);
}

static size_t deliveries_of_an_overdue_job(uint8_t version)
{
    struct membership m = member(connected(version, "c"));
    assign(&m, 1, 1);
    expect_time_out(&m);
    m.job.overdue = true;
    assign(&m, 1, 1);
    size_t count = count_jobs(m.client);
    cr_assert_eq(range_at(COMMAND_ACK_GROUP_REFUSED, 1) >= 0, count == 1);
    return count;
}

Test(default_timeout, an_mqtt_5_connection_refuses_the_job_that_it_holds)
{
    cr_assert_eq(deliveries_of_an_overdue_job(MQTT_5_0), 1);
}

Test(default_timeout, an_mqtt_3_connection_gets_it_again)
{
    cr_assert_eq(deliveries_of_an_overdue_job(MQTT_3_1_1), 2);
}

Test(default_timeout, extending_postpones_it)
{
    struct membership m = member(connected(MQTT_5_0, "c"));
    assign(&m, 1, 1);
    expect_job(m.client, 1);
    jump_ms(DEFAULT_MS - 1000);
    publish(m.client, "$job/extend", "", 0, 0);
    expect_time_out(&m);
}

Test(default_timeout, qos_2_and_bridges_are_spared)
{
    struct membership m = member(connected(MQTT_5_0, "c"));
    struct membership bridge = member(connected(MQTT_3_1_1, "b"));
    m.qos = 2;
    bridge.client->s->bridge = true;
    assign(&m, 1, 1);
    assign(&bridge, 2, 2);
    jump_ms(2 * DEFAULT_MS);
    cr_assert_eq(count_reports(REPORT_TIMED_OUT), 0);
}
