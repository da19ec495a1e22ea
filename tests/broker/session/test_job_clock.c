/* Time-outs of the jobs that a member was sent, and $job/extend. */
#include "job_rig.h"

TestSuite(job_clock, .init = job_rig_setup, .fini = rig_teardown);

#define TIMEOUT_MS 2000U
#define LATE_MS    (TIMEOUT_MS + JOB_TICK_MS)

static struct membership timed(struct client *c, uint16_t prefetch)
{
    struct membership m = membership_of(c);
    m.job.ack_timeout_s = TIMEOUT_MS / 1000;
    m.job.prefetch = prefetch;
    return m;
}

static struct membership member(uint16_t prefetch)
{
    return timed(connected(MQTT_5_0, "c"), prefetch);
}

/* The time-outs since the last call: job ids, with "e" if excused. */
static void expect_time_outs(const char *expected)
{
    char text[128] = "";
    size_t len = 0;
    collect();
    for (size_t i = 0; i < job_rig.count; i++) {
        const struct ack_event *e = &job_rig.events[i];
        if (is_report(e, REPORT_TIMED_OUT)) {
            len += (size_t)snprintf(text + len, sizeof text - len, "%s%llu%s",
                                    len > 0 ? " " : "",
                                    (unsigned long long)e->report.job,
                                    e->report.excused ? "e" : "");
        }
    }
    forget_events();
    cr_assert_str_eq(text, expected, "time-outs \"%s\", not \"%s\"", text,
                     expected);
}

/* After a time-out, whose RETURN has raised the epoch. */
static void probe(struct membership *m, uint64_t id)
{
    m->job.epoch++;
    assign(m, id, id);
}

static void extend(struct client *c, const char *payload, uint8_t reason)
{
    publish(c, "$job/extend", payload, 1, 9);
    expect_ack(c, PACKET_PUBACK, 9, reason);
}

Test(job_clock, a_serial_consumer_never_times_out_on_prefetched_jobs)
{
    struct membership m = member(10);
    assign(&m, 1, 20);
    for (uint64_t id = 1; id <= 20; id++) {
        pass_ms(TIMEOUT_MS - 10);
        puback(m.client, expect_job(m.client, id));
    }
    expect_time_outs("");
}

Test(job_clock, reservations_have_no_clock_and_are_returned_first)
{
    struct membership m = member(1);
    assign(&m, 1, 3);
    pass_ms(TIMEOUT_MS - 10);
    expect_time_outs("");
    pass_ms(10 + JOB_TICK_MS);
    cr_assert_eq(last_report(REPORT_RETURN, m.job.member).number, 1);
    cr_assert_eq(report_at(REPORT_TIMED_OUT, m.job.member),
                 report_at(REPORT_RETURN, m.job.member) + 1);
    cr_assert_not(last_report(REPORT_PACE, m.job.member).stalled,
                  "or it would get no probe");
    pass_ms(3 * TIMEOUT_MS);
    expect_time_outs("1");
    puback(m.client, expect_job(m.client, 1));
    cr_assert_geq(range_at(COMMAND_ACK_GROUP, 1), 0);
    expect_nothing(m.client);
}

Test(job_clock, jobs_behind_a_stuck_one_are_excused)
{
    struct membership m = member(3);
    assign(&m, 1, 2);
    pass_ms(500);
    assign(&m, 3, 3);
    pass_ms(LATE_MS);
    expect_time_outs("1 2e 3e");
    cr_assert_not(m.client->closed);
}

Test(job_clock, a_later_acknowledgement_neither_restarts_nor_excuses)
{
    struct membership m = member(4);
    assign(&m, 1, 4);
    expect_job(m.client, 1);
    expect_job(m.client, 2);
    pass_ms(1000);
    puback(m.client, expect_job(m.client, 3));
    pass_ms(LATE_MS - 1000);
    expect_time_outs("1 2");
    pass_ms(1000);
    expect_time_outs("4e");
}

Test(job_clock, the_order_of_sending_spans_groups)
{
    struct membership slow = member(2);
    struct membership quick = timed(slow.client, 2);
    slow.job.ack_timeout_s = 0;
    assign(&slow, 1, 1);
    assign(&quick, 11, 11);
    pass_ms(LATE_MS);
    expect_time_outs("11e");
}

Test(job_clock, a_late_acknowledgement_restarts_later_jobs)
{
    struct membership m = member(1);
    assign(&m, 1, 1);
    pass_ms(LATE_MS);
    probe(&m, 2);
    pass_ms(1500);
    puback(m.client, expect_job(m.client, 1));
    pass_ms(1500);
    expect_time_outs("1");
    pass_ms(600);
    expect_time_outs("2");
    cr_assert_not(m.client->closed);
}

Test(job_clock, a_job_that_resumes_with_pubrel_is_timed_and_fills_the_window)
{
    struct membership m = timed(connected_durable(MQTT_5_0, "c"), 1);
    m.qos = 2;
    m.job.resent = true;
    struct exchange_delivery d = assignment(&m, 41);
    message_unref(d.message);
    d.message = NULL;
    d.kind = EXCHANGE_PUBREL;
    give_delivery(&d);
    expect_ack(m.client, PACKET_PUBREL, command_delivery_id(d.seq), 0);
    m.job.resent = false;
    assign(&m, 42, 42);
    expect_nothing(m.client);
    pass_ms(LATE_MS);
    expect_time_outs("41");
    send_ack(m.client, PACKET_PUBCOMP, command_delivery_id(d.seq), 0);
    cr_assert_geq(range_at(COMMAND_ACK_DONE, d.seq), 0);
}

Test(job_clock, a_new_time_out_applies_to_sent_jobs)
{
    struct membership m = member(1);
    m.job.ack_timeout_s = 0;
    assign(&m, 1, 1);
    pass_ms(5000);
    m.job.ack_timeout_s = 1;
    notify(&m, EXCHANGE_JOB_POLICY);
    pass_ms(JOB_TICK_MS);
    expect_time_outs("1");
}

Test(job_clock, nothing_times_out_while_the_node_does_not_read)
{
    struct membership m = member(1);
    _Atomic bool paused = true;
    assign(&m, 1, 1);
    rig.host.paused = &paused;
    publish_with(m.client, "result", "x", 0, 0, true, NULL);
    puback(m.client, expect_job(m.client, 1));
    cr_assert(m.client->held);
    pass_ms(2 * TIMEOUT_MS);
    rig.host.paused = NULL;
    rig_turn();
    pass_ms(JOB_TICK_MS);
    cr_assert_geq(range_at(COMMAND_ACK_GROUP, 1), 0);
    expect_time_outs("");
}

/* ---- clients that acknowledge in order */

Test(job_clock, a_blocked_connection_is_closed_and_its_probe_excused)
{
    struct membership m = member(2);
    assign(&m, 1, 2);
    pass_ms(LATE_MS);
    probe(&m, 3);
    cr_assert_eq(count_jobs(m.client), 3);
    pass_ms(LATE_MS);
    expect_time_outs("1 2e 3e");
    expect_closed(m.client, REASON_QUOTA_EXCEEDED);
    client_gone(m.client);
    cr_assert(last_proposed(COMMAND_CLOSED)->closed.excused);
}

Test(job_clock, one_abandoned_job_is_charged_each_time)
{
    struct membership m = member(2);
    for (int i = 0; i < 3; i++) {
        probe(&m, 1);
        pass_ms(LATE_MS);
    }
    expect_time_outs("1 1 1");
    cr_assert_not(m.client->closed);
}

Test(job_clock, a_consumer_that_acknowledges_out_of_order_is_never_blocked)
{
    struct membership m = member(2);
    assign(&m, 1, 2);
    expect_job(m.client, 1);
    puback(m.client, expect_job(m.client, 2));
    for (uint64_t id = 3; id <= 4; id++) {
        pass_ms(LATE_MS);
        probe(&m, id);
    }
    pass_ms(LATE_MS);
    expect_time_outs("1 3 4");
    cr_assert_not(m.client->closed);
}

/* ---- $job/extend */

Test(job_clock, an_extension_restarts_only_the_named_job)
{
    struct membership m = member(2);
    assign(&m, 41, 42);
    cr_assert_eq(count_jobs(m.client), 2);
    for (int i = 0; i < 10; i++) {
        pass_ms(1000);
        extend(m.client, "42", REASON_SUCCESS);
    }
    expect_time_outs("41");
    extend(m.client, "41", REASON_NO_MATCHING_SUBSCRIBERS);
    pass_ms(LATE_MS);
    expect_time_outs("42e");
}

Test(job_clock, an_empty_extension_restarts_all_jobs_in_mqtt_3)
{
    struct membership m = timed(connected_durable(MQTT_3_1_1, "c"), 3);
    assign(&m, 1, 3);
    for (int i = 0; i < 10; i++) {
        pass_ms(1500);
        publish(m.client, "$job/extend", "", 0, 0);
    }
    expect_time_outs("");
    pass_ms(LATE_MS);
    expect_time_outs("1 2e 3e");
}

Test(job_clock, an_extension_needs_a_job_of_its_own_and_a_valid_id)
{
    struct membership m = member(1);
    struct client *other = connected(MQTT_5_0, "other");
    assign(&m, 1, 2);
    expect_job(m.client, 1);
    extend(other, "1", REASON_NO_MATCHING_SUBSCRIBERS);
    extend(other, "", REASON_NO_MATCHING_SUBSCRIBERS);
    extend(m.client, "2", REASON_NO_MATCHING_SUBSCRIBERS); /* only reserved */
    extend(m.client, "0", REASON_NO_MATCHING_SUBSCRIBERS);
    extend(m.client, "18446744073709551615", REASON_NO_MATCHING_SUBSCRIBERS);
    static const char *const invalid[] = {"x", "1 ", "-1", "1,2",
                                          "18446744073709551616"};
    for (size_t i = 0; i < sizeof(invalid) / sizeof(invalid[0]); i++) {
        extend(m.client, invalid[i], REASON_PAYLOAD_FORMAT_INVALID);
    }
}

Test(job_clock, an_extension_needs_no_permission_and_reaches_no_subscriber)
{
    struct client *listener = connected(MQTT_5_0, "listener");
    subscribe(listener, "$job/#", 1);
    rig.denied_topic = "$job/extend";
    struct membership m = member(1);
    assign(&m, 1, 1);
    expect_job(m.client, 1);
    extend(m.client, "1", REASON_SUCCESS);
    publish_with(m.client, "$job/extend", "1", 0, 0, true, NULL);
    expect_nothing(listener);
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 0);
}

Test(job_clock, an_extension_completes_at_qos_2)
{
    struct client *clients[] = {connected(MQTT_5_0, "clean"),
                                connected_durable(MQTT_5_0, "persistent")};
    rig.publish_reason = REASON_PACKET_ID_NOT_FOUND; /* of the RELEASE */
    for (size_t i = 0; i < 2; i++) {
        struct membership m = timed(clients[i], 1);
        assign(&m, 1, 1);
        expect_job(m.client, 1);
        publish(m.client, "$job/extend", "1", 2, 9);
        expect_ack(m.client, PACKET_PUBREC, 9, REASON_SUCCESS);
        send_ack(m.client, PACKET_PUBREL, 9, 0);
        expect_ack(m.client, PACKET_PUBCOMP, 9, REASON_SUCCESS);
    }
}
