/* Jobs of durable groups: reservations, the window, and what is reported. */
#include "job_rig.h"

#include "broker/session/core/host_state.h"
#include "broker/session/flow/job_report.h"
#include "broker/session/flow/job_tick.h"
#include "broker/session/flow/jobs.h"

TestSuite(jobs, .init = job_rig_setup, .fini = rig_teardown);

static struct membership clean_member(void)
{
    return membership_of(connected(MQTT_5_0, "clean"));
}

static struct membership persistent_member(void)
{
    return membership_of(connected_durable(MQTT_5_0, "persistent"));
}

static void give_ordinary(struct client *c, const char *text)
{
    give_delivery(
        &(struct exchange_delivery){.kind = EXCHANGE_DELIVER,
                                    .conn = c->conn,
                                    .seq = ++job_rig.next_seq,
                                    .qos = 1,
                                    .message = message_made("job", text, 1)});
    collect();
}

/* Acknowledges each job as soon as it arrives, `per_ms` in a millisecond. */
static void consume_fast(struct membership *m, unsigned ms, unsigned per_ms)
{
    for (unsigned i = 0; i < ms; i++) {
        uint64_t first = m->job.id + 1;
        assign(m, first, first + per_ms - 1);
        pass_ms(1);
        for (unsigned k = 0; k < per_ms; k++) {
            puback(m->client, receive_job(m->client).packet_id);
        }
    }
}

/* ---- the window */

Test(jobs, an_acknowledgement_sends_the_next_job_without_a_commit)
{
    struct membership m = clean_member();
    assign(&m, 1, 3);
    uint16_t first = expect_job(m.client, 1);
    expect_job(m.client, 2);
    expect_nothing(m.client);
    cr_assert_eq(info_of(m.client).jobs_reserved, 1);
    pass_ms(100);
    rig.manual = true;
    puback(m.client, first);
    expect_job(m.client, 3);
    rig.manual = false;
    rig_turn();
    cr_assert_geq(range_at(COMMAND_ACK_GROUP, 1), 0);
}

Test(jobs, a_fast_consumer_gets_twenty_and_an_allowance_for_its_rate)
{
    struct membership m = clean_member();
    consume_fast(&m, 50, 4);
    struct command_report pace = last_report(REPORT_PACE, m.job.member);
    cr_assert_geq(pace.window, 20);
    cr_assert_gt(pace.allowance, pace.window + 1);
    cr_assert_eq(pace.conn, m.client->conn);
    cr_assert_lt(count_reports(REPORT_PACE), 10, "only changes are reported");
    pass_ms(1200);
    pace = last_report(REPORT_PACE, m.job.member);
    cr_assert_eq(pace.window, 20);
    cr_assert_eq(pace.allowance, 21);
    cr_assert_eq(rig.host.jobs_due_ms, 0, "an idle worker is not woken");
}

Test(jobs, the_allowance_covers_the_commit_time)
{
    struct membership m = clean_member();
    for (int i = 0; i < 6; i++) {
        rig.manual = true;
        consume_fast(&m, 1, 4);
        pass_ms(100);
        rig.manual = false;
        rig_turn();
    }
    rig.host.ack_delay_ms = 20;
    rig.manual = true;
    consume_fast(&m, 20, 4);
    rig.manual = false;
    pass_ms(20);
    cr_assert_gt(last_report(REPORT_PACE, m.job.member).allowance, 200);
}

Test(jobs, two_quick_jobs_reserve_two_of_those_that_get_no_second_delivery)
{
    struct membership m = clean_member();
    m.job.single_attempt = true;
    assign(&m, 1, 3);
    for (uint64_t id = 1; id <= 2; id++) {
        uint16_t packet_id = expect_job(m.client, id);
        pass_ms(3);
        host_state(&rig.host)->commit_ms = 100;
        puback(m.client, packet_id);
    }
    pass_ms(JOB_TICK_MS);
    struct command_report pace = last_report(REPORT_PACE, m.job.member);
    cr_assert_eq(pace.allowance, pace.limit + 2);
}

Test(jobs, memory_pressure_lowers_the_allowance_to_twenty)
{
    struct membership m = clean_member();
    consume_fast(&m, 50, 4);
    rig.host.memory = SESSION_MEMORY_TIGHT;
    pass_ms(JOB_TICK_MS);
    cr_assert_eq(last_report(REPORT_PACE, m.job.member).allowance, 20);
    m.job.prefetch = 100; /* a batch must still fill */
    notify(&m, EXCHANGE_JOB_POLICY);
    cr_assert_eq(last_report(REPORT_PACE, m.job.member).allowance, 100);
}

Test(jobs, silence_raises_the_limit_but_not_the_window)
{
    struct membership m = clean_member();
    assign(&m, 1, 30);
    pass_ms(2500 + JOB_WINDOW_PAUSE_MS);
    cr_assert_eq(count_jobs(m.client), 20);
    struct command_report pace = last_report(REPORT_PACE, m.job.member);
    cr_assert_eq(pace.window, 2);
    cr_assert_eq(pace.limit, 20);
    cr_assert_eq(pace.allowance, 21);
}

Test(jobs, prefetch_fixes_the_window)
{
    struct membership m = clean_member();
    m.job.prefetch = 1;
    assign(&m, 1, 60);
    pass_ms(2500);
    puback(m.client, expect_job(m.client, 1));
    cr_assert_eq(count_jobs(m.client), 1);
    m.job.prefetch = 50;
    notify(&m, EXCHANGE_JOB_POLICY);
    cr_assert_eq(count_jobs(m.client), 49);
    cr_assert_eq(last_report(REPORT_PACE, m.job.member).window, 50);
}

Test(jobs, each_group_keeps_its_prefetch_within_the_largest)
{
    struct membership small = clean_member();
    struct membership large = membership_of(small.client);
    small.job.prefetch = 1;
    large.job.prefetch = 4;
    assign(&small, 1, 5);
    assign(&large, 11, 15);
    uint16_t first = expect_job(small.client, 1);
    uint16_t eleventh = expect_job(small.client, 11);
    cr_assert_eq(count_jobs(small.client), 2);
    puback(small.client, eleventh);
    expect_job(small.client, 14);
    puback(small.client, first);
    cr_assert_eq(count_jobs(small.client), 1);
}

Test(jobs, receive_maximum_limits_prefetch)
{
    struct membership m = membership_of(connected_receiving(3));
    m.job.prefetch = 50;
    assign(&m, 1, 10);
    cr_assert_eq(count_jobs(m.client), 3);
    cr_assert_eq(last_report(REPORT_PACE, m.job.member).window, 3);
}

Test(jobs, a_configured_window_is_fixed_and_counts_all_messages)
{
    rig.host.limits.inflight_adaptive = false;
    rig.host.limits.inflight_max = 5;
    struct membership m = persistent_member();
    give_ordinary(m.client, "100");
    assign(&m, 1, 10);
    cr_assert_eq(count_jobs(m.client), 5);
    cr_assert_eq(last_report(REPORT_PACE, m.job.member).window, 5);
}

Test(jobs, a_large_configured_window_does_not_attract_the_whole_queue)
{
    rig.host.limits.inflight_adaptive = false;
    rig.host.limits.inflight_max = 1000;
    struct membership m = clean_member();
    assign(&m, 1, 150);
    cr_assert_eq(count_jobs(m.client), JOB_CONFIGURED_MAX);
    cr_assert_eq(last_report(REPORT_PACE, m.job.member).window,
                 JOB_CONFIGURED_MAX);
}

Test(jobs, other_messages_do_not_wait_for_jobs)
{
    struct membership m = persistent_member();
    assign(&m, 1, 3);
    cr_assert_eq(count_jobs(m.client), 2);
    give_ordinary(m.client, "100");
    expect_job(m.client, 100);
}

Test(jobs, jobs_and_other_messages_alternate_under_a_common_limit)
{
    struct client *c = connected_receiving(1);
    struct client *publisher = connected(MQTT_5_0, "publisher");
    struct membership m = membership_of(c);
    subscribe(c, "t", 1);
    assign(&m, 1, 3);
    for (uint16_t i = 1; i <= 3; i++) {
        publish(publisher, "t", "100", 1, i);
    }
    for (uint64_t id = 1; id <= 3; id++) {
        puback(c, expect_job(c, id));
        puback(c, expect_job(c, 100));
    }
}

Test(jobs, every_fifth_job_is_the_oldest_instead_of_the_most_urgent)
{
    struct membership low = membership_of(connected_receiving(1));
    struct membership high = membership_of(low.client);
    high.job.priority = 2;
    assign(&low, 1, 5);
    pass_ms(1);
    assign(&high, 11, 20);
    static const uint64_t order[] = {1,  11, 12, 13, 2,  14, 15, 16,
                                     17, 3,  18, 19, 20, 4,  5};
    for (size_t i = 0; i < sizeof(order) / sizeof(order[0]); i++) {
        puback(low.client, expect_job(low.client, order[i]));
    }
}

Test(jobs, groups_of_equal_priority_take_turns)
{
    struct membership a = membership_of(connected_receiving(1));
    struct membership b = membership_of(a.client);
    assign(&a, 1, 4);
    assign(&b, 11, 12);
    static const uint64_t order[] = {1, 2, 11, 3, 12, 4};
    for (size_t i = 0; i < sizeof(order) / sizeof(order[0]); i++) {
        puback(a.client, expect_job(a.client, order[i]));
    }
}

Test(jobs, a_persistent_job_at_qos_2_waits_for_the_commit_of_its_pubrec)
{
    struct membership m = persistent_member();
    m.qos = 2;
    assign(&m, 41, 41);
    uint16_t id = expect_job(m.client, 41);
    send_ack(m.client, PACKET_PUBREC, id, 0);
    expect_nothing(m.client);
    cr_assert_geq(range_at(COMMAND_ACK_RECEIVED, 1), 0);
    give_delivery(&(struct exchange_delivery){
        .kind = EXCHANGE_PUBREL, .conn = m.client->conn, .seq = 1});
    expect_ack(m.client, PACKET_PUBREL, id, 0);
    send_ack(m.client, PACKET_PUBCOMP, id, 0);
    cr_assert_geq(range_at(COMMAND_ACK_DONE, 1), 0);
    cr_assert_eq(info_of(m.client).jobs_held, 0);
}

/* ---- when acknowledgements are proposed */

Test(jobs, a_persistent_member_with_a_small_window_is_not_deferred)
{
    rig.host.ack_delay_ms = SESSION_ACK_DELAY_MS;
    struct membership m = persistent_member();
    assign(&m, 1, 1);
    pass_ms(100);
    puback(m.client, expect_job(m.client, 1));
    cr_assert_geq(range_at(COMMAND_ACK_DONE, 1), 0);
}

Test(jobs, a_single_acknowledgement_is_deferred_unless_a_gate_waits_for_it)
{
    rig.host.ack_delay_ms = SESSION_ACK_DELAY_MS;
    struct membership m = clean_member();
    m.job.prefetch = 20;
    assign(&m, 1, 1);
    puback(m.client, expect_job(m.client, 1));
    cr_assert_eq(range_at(COMMAND_ACK_GROUP, 1), -1);
    m.job.gated = true;
    assign(&m, 2, 2);
    puback(m.client, expect_job(m.client, 2));
    cr_assert_geq(range_at(COMMAND_ACK_GROUP, 2), 0);
}

/* ---- stalls and recalls */

Test(jobs, a_stall_lasts_until_the_consumer_could_take_a_job)
{
    struct membership m = clean_member();
    m.job.prefetch = 1;
    assign(&m, 1, 2);
    pass_ms(JOB_STALL_MS - 10);
    cr_assert_not(last_report(REPORT_PACE, m.job.member).stalled);
    pass_ms(JOB_TICK_MS + 10);
    cr_assert(last_report(REPORT_PACE, m.job.member).stalled);
    notify(&m, EXCHANGE_JOB_RECALL);
    pass_ms(3000);
    cr_assert(last_report(REPORT_PACE, m.job.member).stalled);
    puback(m.client, expect_job(m.client, 1));
    cr_assert_not(last_report(REPORT_PACE, m.job.member).stalled);
    expect_nothing(m.client);
}

/* Job 1 of `busy` fills the window, and job 11 of `other` is recalled. */
static void stall_and_recall(struct membership *busy, struct membership *other)
{
    assign(busy, 1, 1);
    assign(other, 11, 11);
    pass_ms(700);
    cr_assert(last_report(REPORT_PACE, other->job.member).stalled);
    notify(other, EXCHANGE_JOB_RECALL);
    other->job.epoch++;
    pass_ms(2000);
    assign(busy, 2, 9);
}

Test(jobs, a_recalled_group_keeps_its_turn_until_its_job_arrives)
{
    struct membership busy = membership_of(connected_receiving(1));
    struct membership other = membership_of(busy.client);
    stall_and_recall(&busy, &other);
    puback(busy.client, expect_job(busy.client, 1));
    cr_assert_not(last_report(REPORT_PACE, other.job.member).stalled);
    pass_ms(JOB_KEEP_MS - 10);
    expect_nothing(busy.client);
    assign(&other, 11, 11);
    puback(busy.client, expect_job(busy.client, 11));
    expect_job(busy.client, 2);
}

Test(jobs, a_place_is_kept_briefly_and_once_per_stall)
{
    struct membership busy = membership_of(connected_receiving(1));
    struct membership other = membership_of(busy.client);
    stall_and_recall(&busy, &other);
    puback(busy.client, expect_job(busy.client, 1));
    pass_ms(JOB_KEEP_MS + JOB_TICK_MS);
    cr_assert_not(last_report(REPORT_PACE, other.job.member).stalled);
    for (uint64_t id = 2; id <= 9; id++) {
        puback(busy.client, expect_job(busy.client, id));
    }
}

Test(jobs, a_recalled_group_of_low_priority_gets_the_fifth_place)
{
    struct membership high = membership_of(connected_receiving(1));
    struct membership low = membership_of(high.client);
    high.job.priority = 2;
    stall_and_recall(&high, &low);
    for (uint64_t id = 1; id <= 4; id++) {
        pass_ms(JOB_TICK_MS);
        cr_assert(last_report(REPORT_PACE, low.job.member).stalled);
        puback(high.client, expect_job(high.client, id));
    }
    cr_assert_not(last_report(REPORT_PACE, low.job.member).stalled);
    assign(&low, 11, 11);
    puback(high.client, expect_job(high.client, 11));
    expect_job(high.client, 5);
}

Test(jobs, a_place_stays_free_for_the_next_job_of_a_rate)
{
    struct membership paced = clean_member();
    struct membership bulk = membership_of(paced.client);
    paced.job.prefetch = bulk.job.prefetch = 1;
    paced.job.priority = 2;
    paced.job.interval_ms = 100;
    assign(&bulk, 999, 999);
    pass_ms(101);
    puback(bulk.client, expect_job(bulk.client, 999));
    assign(&paced, 1, 1);
    assign(&bulk, 1000, 1001);
    for (uint64_t id = 1; id <= JOB_PACED_WAIT_MAX_MS / 100; id++) {
        puback(paced.client, expect_job(paced.client, id));
        expect_nothing(paced.client);
        pass_ms(90);
        assign(&paced, id + 1, id + 1);
        pass_ms(10);
    }
    puback(paced.client, receive_job(paced.client).packet_id);
    expect_job(paced.client, 1000); /* it does not starve */
}

Test(jobs, no_place_stays_free_at_the_cost_of_short_jobs)
{
    struct membership paced = clean_member();
    struct membership bulk = membership_of(paced.client);
    paced.job.prefetch = bulk.job.prefetch = 1;
    paced.job.priority = 2;
    paced.job.interval_ms = 100;
    assign(&paced, 1, 1);
    assign(&bulk, 1000, 1001);
    puback(paced.client, expect_job(paced.client, 1));
    pass_ms(10);
    puback(bulk.client, expect_job(bulk.client, 1000));
    expect_job(bulk.client, 1001);
}

Test(jobs, no_job_passes_an_ordered_one_that_was_refused)
{
    rig.deliver_decided = true;
    rig.denied_topic = "job";
    struct membership m = clean_member();
    m.job.ordered = true;
    assign(&m, 1, 2);
    cr_assert_eq(count_reports(REPORT_RETURN), 0);
    rig.denied_topic = "other";
    rig.host.access_generation++;
    assign(&m, 3, 3);
    expect_nothing(m.client);
    cr_assert_eq(last_report(REPORT_RETURN, m.job.member).number, 0);
    m.job.epoch++;
    assign(&m, 4, 4);
    expect_job(m.client, 4);
}

Test(jobs, a_recall_returns_the_reservations_once_per_epoch)
{
    struct membership m = persistent_member();
    assign(&m, 1, 4);
    notify(&m, EXCHANGE_JOB_RECALL);
    struct command_report report = last_report(REPORT_RETURN, m.job.member);
    cr_assert_eq(report.number, 2);
    cr_assert_eq(report.epoch, 1);
    assign(&m, 5, 5); /* it crossed the RETURN */
    notify(&m, EXCHANGE_JOB_RECALL);
    cr_assert_eq(count_reports(REPORT_RETURN), 1);
    cr_assert_eq(info_of(m.client).jobs_reserved, 0);
    m.job.epoch++;
    assign(&m, 6, 6);
    uint16_t first = expect_job(m.client, 1);
    expect_job(m.client, 2);
    puback(m.client, first);
    expect_job(m.client, 6);
    expect_nothing(m.client);
}

Test(jobs, a_recall_is_answered_without_any_delivery)
{
    struct membership m = clean_member();
    notify(&m, EXCHANGE_JOB_RECALL);
    cr_assert_eq(last_report(REPORT_RETURN, m.job.member).number, 0);
}

Test(jobs, resent_jobs_skip_the_serial_window_and_survive_a_recall)
{
    struct membership m = persistent_member();
    m.job.resent = true;
    assign(&m, 1, 21);
    notify(&m, EXCHANGE_JOB_RECALL);
    uint16_t first = expect_job(m.client, 1);
    cr_assert_eq(count_jobs(m.client), 19);
    puback(m.client, first);
    expect_job(m.client, 21);
}

Test(jobs, claimed_jobs_pass_a_window_that_another_group_fills)
{
    struct membership other = clean_member();
    struct membership claimed = membership_of(other.client);
    other.job.prefetch = claimed.job.prefetch = 2;
    assign(&other, 1, 5);
    cr_assert_eq(count_jobs(other.client), 2);
    claimed.job.resent = true;
    assign(&claimed, 11, 13);
    uint16_t first = expect_job(other.client, 11);
    expect_job(other.client, 12);
    puback(other.client, first);
    expect_nothing(other.client);
}

Test(jobs, a_rejection_returns_reservations_only_in_an_ordered_group)
{
    struct membership m = clean_member();
    m.job.prefetch = 1;
    assign(&m, 1, 3);
    send_ack(m.client, PACKET_PUBACK, expect_job(m.client, 1), 0x80);
    cr_assert_eq(count_reports(REPORT_RETURN), 0);
    m.job.ordered = true;
    notify(&m, EXCHANGE_JOB_POLICY);
    send_ack(m.client, PACKET_PUBACK, expect_job(m.client, 2), 0x80);
    expect_nothing(m.client);
    cr_assert_geq(report_at(REPORT_RETURN, m.job.member), 0);
    cr_assert_eq(range_at(COMMAND_ACK_GROUP_REJECTED, 2),
                 report_at(REPORT_RETURN, m.job.member) + 1);
}

Test(jobs, a_revocation_names_a_sent_or_a_reserved_job)
{
    struct membership m = persistent_member();
    assign(&m, 1, 4);
    struct exchange_delivery revoke = {
        .kind = EXCHANGE_REVOKE, .conn = m.client->conn, .seq = 3};
    give_delivery(&revoke);
    cr_assert_geq(range_at(COMMAND_ACK_REFUSED, 3), 0);
    revoke.seq = 1;
    give_delivery(&revoke);
    give_delivery(&revoke);
    uint16_t first = expect_job(m.client, 1);
    expect_job(m.client, 2);
    expect_job(m.client, 4);
    puback(m.client, first);
    cr_assert_geq(range_at(COMMAND_ACK_DONE, 1), 0);
}

Test(jobs, an_expired_reservation_is_not_sent)
{
    struct membership m = clean_member();
    assign(&m, 1, 2);
    struct exchange_delivery d = assignment(&m, 3);
    d.message->expires_ms = rig.host.now_ms + 50;
    give_delivery(&d);
    pass_ms(100);
    puback(m.client, expect_job(m.client, 1));
    cr_assert_eq(count_jobs(m.client), 1);
    cr_assert_geq(range_at(COMMAND_ACK_GROUP, 3), 0);
    cr_assert_eq(info_of(m.client).dropped_expired, 1);
}

/* ---- refusals */

Test(jobs, a_change_of_rules_is_reported_once_by_those_that_refused)
{
    rig.deliver_decided = true;
    rig.denied_topic = "job";
    struct membership m = clean_member();
    struct membership kept = persistent_member();
    connected(MQTT_5_0, "bystander");
    assign(&m, 7, 7);
    assign(&kept, 8, 8);
    expect_nothing(m.client);
    cr_assert_geq(range_at(COMMAND_ACK_GROUP_REFUSED, 7), 0);
    cr_assert_geq(range_at(COMMAND_ACK_REFUSED, 1), 0);
    cr_assert_eq(count_reports(REPORT_RIGHTS), 0);
    for (int i = 0; i < 2; i++) {
        rig.host.access_generation++;
        rig_turn();
        cr_assert_eq(count_reports(REPORT_RIGHTS), 2);
    }
}

Test(jobs, a_job_above_the_maximum_packet_size_is_refused)
{
    struct client *c = client_new(MQTT_5_0);
    struct buf properties = {0};
    property_put_u32(&properties, PROPERTY_MAXIMUM_PACKET_SIZE, 60);
    client_connect_with(c, "c", &properties);
    expect_connack(c, 0, NULL);
    struct membership m = membership_of(c);
    struct exchange_delivery d = assignment(&m, 1);
    message_unref(d.message);
    d.message = message_made("a/topic/that/is/long/enough/to/exceed/the/limit",
                             "together with this payload", 1);
    give_delivery(&d);
    expect_nothing(c);
    cr_assert_geq(range_at(COMMAND_ACK_GROUP_REFUSED, 1), 0);
}

/* ---- the end of a membership or a connection */

static void extend_often(struct client *c)
{
    pass_ms(JOB_EXTENDED_INTERVAL_MS);
    for (int i = 0; i < 5; i++) {
        publish(c, "$job/extend", "", 0, 0);
    }
    rig_turn();
}

Test(jobs, extensions_are_reported_after_unsubscribe)
{
    struct membership m = clean_member();
    subscribe(m.client, "$share/g/job", 1);
    assign(&m, 1, 1);
    expect_job(m.client, 1);
    extend_often(m.client);
    send_unsubscribe(m.client, "$share/g/job");
    cr_assert_eq(count_reports(REPORT_EXTENDED), 0);
    extend_often(m.client);
    cr_assert_eq(count_reports(REPORT_EXTENDED), 1);
}

Test(jobs, extensions_do_not_use_up_the_message_rate)
{
    rig.host.limits.client_messages_rate = 1;
    struct membership m = clean_member();
    assign(&m, 1, 1);
    uint16_t packet_id = expect_job(m.client, 1);
    extend_often(m.client);
    puback(m.client, packet_id);
    rig_turn();
    cr_assert_geq(range_at(COMMAND_ACK_GROUP, 1), 0);
}

Test(jobs, nothing_new_is_sent_after_unsubscribe)
{
    struct membership m = clean_member();
    subscribe(m.client, "$share/g/job", 1);
    assign(&m, 1, 3);
    uint16_t first = expect_job(m.client, 1);
    uint16_t second = expect_job(m.client, 2);
    rig.manual = true;
    send_unsubscribe(m.client, "$share/g/job");
    puback(m.client, first);
    expect_nothing(m.client);
    notify(&m, EXCHANGE_JOB_RECALL);
    rig.manual = false;
    rig_turn();
    cr_assert_eq(client_next(m.client).h.type, PACKET_UNSUBACK);
    puback(m.client, second);
    expect_nothing(m.client);
    cr_assert_geq(range_at(COMMAND_ACK_GROUP, 2), 0);
}

Test(jobs, an_ended_membership_drops_its_reservations_and_its_clock)
{
    struct membership m = persistent_member();
    m.job.ack_timeout_s = 1;
    assign(&m, 1, 3);
    notify(&m, EXCHANGE_JOB_LEFT);
    cr_assert_geq(range_at(COMMAND_ACK_REFUSED, 3), 0);
    pass_ms(3000);
    cr_assert_eq(count_reports(REPORT_TIMED_OUT), 0);
    puback(m.client, expect_job(m.client, 1));
    cr_assert_geq(range_at(COMMAND_ACK_DONE, 1), 0);
    cr_assert_eq(count_jobs(m.client), 1);
}

Test(jobs, closed_lists_what_was_sent)
{
    struct membership a = clean_member();
    struct membership b = membership_of(a.client);
    assign(&a, 1, 3);
    assign(&b, 11, 11);
    struct exchange_delivery late = assignment(&a, 4);
    client_gone(a.client);
    give_delivery(&late);
    const struct command_closed *closed =
        &last_proposed(COMMAND_CLOSED)->closed;
    cr_assert(closed->sent_known);
    cr_assert_not(closed->excused);
    struct reader r = reader_of(closed->sent);
    struct command_sent sent;
    cr_assert(command_sent_next(&r, &sent));
    cr_assert_eq(sent.member, a.job.member);
    cr_assert_eq(sent.number, 2);
    cr_assert_not(command_sent_next(&r, &sent));
    cr_assert_eq(range_at(COMMAND_ACK_GROUP_UNSENT, 4), -1);
}

static bool is_excused(uint8_t reason, bool by_client)
{
    struct membership m = clean_member();
    assign(&m, 1, 1);
    if (by_client) {
        uint8_t bytes[] = {PACKET_DISCONNECT << 4, 1, reason};
        client_send(m.client, &(struct buf){.data = bytes, .len = 3});
    } else {
        session_disconnect(m.client->s, reason);
    }
    client_gone(m.client);
    return last_proposed(COMMAND_CLOSED)->closed.excused;
}

Test(jobs, only_a_close_by_the_node_is_excused)
{
    static const uint8_t of_node[] = {REASON_SERVER_SHUTTING_DOWN,
                                      REASON_USE_ANOTHER_SERVER,
                                      REASON_SERVER_BUSY};
    for (size_t i = 0; i < sizeof of_node; i++) {
        cr_assert(is_excused(of_node[i], false));
        cr_assert_not(is_excused(of_node[i], true), "a client cannot claim it");
    }
    cr_assert_not(is_excused(REASON_SUCCESS, true));
    cr_assert_not(is_excused(REASON_KEEP_ALIVE_TIMEOUT, false));
    cr_assert_not(is_excused(REASON_SESSION_TAKEN_OVER, false));
}

Test(jobs, a_drain_waits_for_a_persistent_member_and_sends_nothing_new)
{
    struct membership m = persistent_member();
    assign(&m, 1, 1);
    cr_assert_not(session_host_drain(&rig.host));
    assign(&m, 2, 2);
    puback(m.client, expect_job(m.client, 1));
    expect_nothing(m.client);
    cr_assert(session_host_drain(&rig.host));
}

/* ---- ordinary persistent sessions */

Test(jobs, a_fast_session_asks_for_more_than_the_minimum)
{
    struct client *c = connected_durable(MQTT_3_1_1, "c");
    for (int i = 0; i < 30; i++) {
        give_ordinary(c, "1");
        pass_ms(50);
        puback(c, expect_job(c, 1));
    }
    cr_assert_eq(count_reports(REPORT_PACE), 0);
    for (int round = 0; round < 8; round++) {
        for (uint32_t n = info_of(c).inflight_max; n > 0; n--) {
            give_ordinary(c, "1");
        }
        pass_ms(50);
        for (struct received r = receive_job(c); r.id != 0;
             r = receive_job(c)) {
            puback(c, r.packet_id);
        }
    }
    cr_assert_gt(last_report(REPORT_PACE, 0).allowance, SESSION_ALLOWANCE_MIN);
}

/* ---- monitoring */

static void count_silent(void *ctx, const struct session_info *info)
{
    cr_assert(bytes_equal_str(info->client_id, "clean"));
    (*(size_t *)ctx)++;
}

static size_t silent_for(uint64_t ms)
{
    size_t count = 0;
    session_host_each_silent(&rig.host, ms, count_silent, &count);
    return count;
}

Test(jobs, a_member_is_silent_from_its_last_sign_of_progress)
{
    struct membership m = clean_member();
    struct membership idle = persistent_member();
    assign(&idle, 9, 9);
    puback(idle.client, expect_job(idle.client, 9));
    m.job.prefetch = 2;
    assign(&m, 1, 1);
    pass_ms(2000);
    assign(&m, 2, 3);
    pass_ms(1000);
    struct session_info info = info_of(m.client);
    cr_assert_eq(info.jobs_silent_ms, 3000);
    cr_assert_eq(info.jobs_held, 2);
    cr_assert_eq(info.inflight, 2);
    cr_assert_eq(info.jobs_reserved, 1);
    cr_assert_eq(info.jobs_window, 2);
    cr_assert_eq(silent_for(3000), 1);
    cr_assert_eq(silent_for(3001), 0);
    publish(m.client, "$job/extend", "", 0, 0);
    pass_ms(500);
    cr_assert_eq(info_of(m.client).jobs_silent_ms, 500);
    puback(m.client, expect_job(m.client, 1));
    cr_assert_eq(silent_for(1), 0);
}

Test(jobs, a_time_out_does_not_end_the_silence)
{
    struct membership m = clean_member();
    m.job.ack_timeout_s = 2;
    assign(&m, 1, 1);
    pass_ms(10000);
    cr_assert_eq(info_of(m.client).jobs_silent_ms, 0);
    m.job.epoch++; /* a time-out returns the reservations */
    assign(&m, 2, 2);
    pass_ms(1000);
    uint64_t silent_ms = info_of(m.client).jobs_silent_ms;
    cr_assert(silent_ms >= 3000 && silent_ms <= 3000 + JOB_TICK_MS);
    expect_job(m.client, 1);
    puback(m.client, expect_job(m.client, 2));
    pass_ms(10000);
    assign(&m, 3, 3);
    pass_ms(500);
    cr_assert_eq(info_of(m.client).jobs_silent_ms, 500);
}

Test(jobs, a_silence_ends_ten_minutes_after_the_last_time_out)
{
    struct membership m = clean_member();
    m.job.ack_timeout_s = 400;
    assign(&m, 1, 1);
    pass_ms(400000 + 590000);
    cr_assert_gt(info_of(m.client).jobs_silent_ms, 0);
    pass_ms(20000);
    cr_assert_eq(info_of(m.client).jobs_silent_ms, 0);
}
