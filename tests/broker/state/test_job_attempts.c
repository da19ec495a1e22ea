/* What uses an attempt, which jobs become suspects, how a member stops, and how
 * long a refusal lasts. */
#include "broker/mqtt/levels.h"
#include "tests/broker/state/job_world.h"

TestSuite(job_attempts, .init = world_open, .fini = world_close);

/* ---- time-outs */

Test(job_attempts, only_the_worker_times_a_numbered_job)
{
    set_policy("ack_timeout_s=1 max_deliveries=2 retry_min_s=0");
    struct member *a = join(0, 1, true);
    publish(1);
    pass_ms(3600000);
    cr_assert(a->count == 1 && a->revoked == 0);
    const struct command_report timed_out = time_out_of(a, 0, false);
    report(a, timed_out);
    cr_assert_eq(a->revoked, 1);
    EXPECT_JOBS(a, "1");
    cr_assert(a->held[0].attempt == 2 && a->held[0].dup);
    report(a, timed_out);
    cr_assert(a->revoked == 1 && dead_letters() == 0, "it was repeated");
    report(a, time_out_of(a, 0, false));
    cr_assert_eq(dead_letters(), 1);
}

Test(job_attempts, an_excused_time_out_uses_no_attempt_and_no_back_off)
{
    set_policy("ack_timeout_s=1 max_deliveries=2 retry_min_s=60");
    struct member *a = join(0, 1, false);
    publish(2);
    struct member *b = join(1, 1, false);
    put_report(a, return_of(a, 2));
    put_report(a, time_out_of(a, 0, false));
    report(a, time_out_of(a, 0, true));
    EXPECT_JOBS(b, "2");
    cr_assert_eq(b->held[0].attempt, 1);
    pass_ms(60000);
    EXPECT_JOBS(b, "2 1");
    cr_assert_eq(b->held[1].attempt, 2);
}

Test(job_attempts, a_time_out_recalls_the_reservations)
{
    set_policy("ack_timeout_s=1");
    struct member *a = join(0, 1, false);
    publish(3);
    report(a, time_out_of(a, 0, false));
    cr_assert_eq(a->notices[GROUP_NOTICE_RECALL], 1);
    EXPECT_JOBS(a, "2 3");
    report(a, return_of(a, 1));
    EXPECT_JOBS(a, "2 3");
    cr_assert_eq(a->held[1].epoch, 2, "as a probe");
}

Test(job_attempts, a_time_out_takes_its_key_along_without_charging_it)
{
    set_policy(
        "strategy=hash_topic ordered=true ack_timeout_s=1 retry_min_s=0");
    struct member *a = join(0, 1, true);
    publish(3);
    struct member *b = join(1, 1, true);
    put_report(a, return_of(a, 2));
    report(a, time_out_of(a, 0, false));
    cr_assert_eq(a->revoked, 2);
    EXPECT_JOBS(b, "1 2 3");
    cr_assert(b->held[0].attempt == 2 && b->held[1].attempt == 1 &&
              b->held[2].attempt == 1);
}

Test(job_attempts, dropping_a_revoked_reservation_is_not_a_refusal)
{
    set_policy("ack_timeout_s=1");
    struct member *a = join(0, 1, true);
    publish(1);
    const struct effect revoked = a->held[0];
    report(a, time_out_of(a, 0, true));
    put_answer(&revoked, COMMAND_ACK_REFUSED);
    commit(a);
    EXPECT_JOBS(a, "1");
    cr_assert_eq(group_inflight(the_group()), 1);
    cr_assert_eq(session_of(f, "c0").inflight, 1);
}

/* ---- connections that end */

Test(job_attempts, a_lost_connection_charges_only_what_it_has_sent)
{
    set_policy("max_deliveries=5");
    struct member *a = join(0, 1, true);
    publish(3);
    close_member(a, 2, false);
    struct member *b = join(1, 1, false);
    EXPECT_JOBS(b, "1 2 3");
    cr_assert(b->held[0].attempt == 2 && b->held[1].attempt == 2);
    cr_assert_eq(b->held[2].attempt, 1);
}

Test(job_attempts, restarts_of_nodes_use_no_attempt)
{
    set_policy("max_deliveries=2 retry_min_s=60");
    struct member *a = join(0, 1, true);
    publish(3);
    for (unsigned restart = 0; restart < 5; restart++) {
        close_member(a, 2, true);
        (void)open_member(0, true);
        EXPECT_JOBS(a, "1 2 3");
        cr_assert(a->held[0].attempt == 1 && a->held[0].dup);
        cr_assert_not(a->held[2].dup);
    }
}

static void fail_node(struct member *m)
{
    fixture_down(f, m->node, 1);
    m->conn = 0;
    struct buf work = {0};
    cr_assert(machine_work(f->m[0], NULL, &work));
    (void)fixture_batch(f, 1, buf_bytes(&work));
    buf_close(&work);
    collect();
}

Test(job_attempts, a_failed_node_uses_no_attempt)
{
    set_policy("max_deliveries=2 retry_min_s=60");
    struct member *b = join(1, 1, false);
    publish(3);
    struct member *a = join(0, 1, false);
    fail_node(b);
    EXPECT_JOBS(a, "1 2 3");
    cr_assert(a->held[0].attempt == 1 && a->held[2].attempt == 1);
}

Test(job_attempts, the_cause_outlasts_the_grace_period)
{
    set_policy("max_deliveries=5 grace_s=10");
    struct member *a = join(0, 1, true);
    publish(1);
    struct member *b = join(1, 1, true);
    close_member(a, 1, true);
    pass_ms(10000);
    cr_assert(b->count == 1 && b->held[0].attempt == 1);
    (void)open_member(0, true);
    crash(b);
    pass_ms(10000);
    cr_assert(a->count == 1 && a->held[0].attempt == 2);
}

Test(job_attempts, grace_covers_one_lost_connection_of_each_attempt)
{
    set_policy("max_deliveries=2 grace_s=10");
    struct member *a = join(0, 1, true);
    publish(1);
    static const unsigned attempts[] = {1, 1, 2, 2};
    for (size_t i = 0; i < sizeof(attempts) / sizeof(attempts[0]); i++) {
        cr_assert(a->count == 1 && a->held[0].attempt == attempts[i]);
        crash(a);
        (void)open_member(0, true);
    }
    cr_assert(a->count == 0 && dead_letters() == 1);
}

Test(job_attempts, grace_covers_any_number_of_restarts_of_a_node)
{
    set_policy("max_deliveries=2 grace_s=10");
    struct member *a = join(0, 1, true);
    publish(1);
    struct member *b = join(1, 1, true);
    for (unsigned i = 0; i < 5; i++) {
        close_member(a, 1, true);
        (void)open_member(0, true);
    }
    cr_assert(a->count == 1 && a->held[0].attempt == 1 && b->count == 0);
}

Test(job_attempts, a_restart_of_its_node_leaves_a_member_its_grace)
{
    set_policy("max_deliveries=2 grace_s=10");
    struct member *a = join(0, 1, true);
    publish(1);
    close_member(a, 1, true);
    (void)open_member(0, true);
    crash(a);
    (void)open_member(0, true);
    cr_assert(a->count == 1 && a->held[0].attempt == 1);
}

Test(job_attempts, max_deliveries_1_never_sends_a_job_twice)
{
    set_policy("max_deliveries=1 ack_timeout_s=1");
    struct member *a = join(0, 1, false);
    publish(9);
    close_member(a, 2, true);
    cr_assert_eq(dead_letters(), 2);
    a = join(0, 1, false);
    EXPECT_JOBS(a, "3 4 5");
    put_report(a, return_of(a, 2));
    report(a, time_out_of(a, 1, true));
    cr_assert_eq(dead_letters(), 3);
    crash(a);
    cr_assert_eq(dead_letters(), 5);
    struct member *b = join(1, 1, false);
    EXPECT_JOBS(b, "6 7 8");
    fail_node(b);
    cr_assert_eq(dead_letters(), 8);
}

Test(job_attempts, an_unsent_qos_2_job_survives_its_connection)
{
    set_policy("");
    struct member *a = join(0, 2, false);
    publish_to("t/a", 3, 2);
    struct member *b = join(1, 2, false);
    close_member(a, 1, true);
    EXPECT_JOBS(b, "2 3");
    pass_ms(10000);
    cr_assert(dead_letters() == 1 && b->count == 2);
}

/* ---- suspects */

#define POISON 7U

/* Its window is 20. It crashes when it has the poison job, and else finishes
 * its newest job. Returns the number of crashes, without those that blame no
 * job because it had several suspects. */
static unsigned run_crashing_consumer(bool durable)
{
    unsigned crashes = 0;
    unsigned blameless = 0;
    struct member *a = join(0, 1, durable);
    while (group_unfinished(the_group()) > 0) {
        if (a->serial == 0) {
            pace(a, 20, 20, false);
        }
        bool poisoned = false;
        unsigned suspects = 0;
        for (size_t i = 0; i < a->count; i++) {
            poisoned |= job_at(a, i) == POISON;
            suspects +=
                groups_entry(machine_groups(f->m[0]), a->held[i].job)->losses ==
                GROUP_SUSPECT;
        }
        if (!poisoned) {
            cr_assert_gt(a->count, 0);
            ack(a, a->count - 1);
            continue;
        }
        cr_assert_lt(++crashes, 10);
        blameless += suspects > 1;
        crash(a);
        a = join(0, 1, durable);
    }
    cr_assert_leq(blameless,
                  machine_level(f->m[0]) >= SUSPECT_GROUPS_LEVEL ? 3 : 0);
    return crashes - blameless;
}

Test(job_attempts, crashes_bury_only_the_poison_job)
{
    set_policy("max_deliveries=3 retry_min_s=0");
    publish(60);
    cr_assert_eq(run_crashing_consumer(false), 3);
    cr_assert_eq(dead_letters(), 1);
}

Test(job_attempts, two_attempts_are_enough_to_find_it)
{
    set_policy("max_deliveries=2");
    publish(60);
    cr_assert_eq(run_crashing_consumer(true), 2);
    cr_assert_eq(dead_letters(), 1);
}

Test(job_attempts, it_is_found_in_an_ordered_group)
{
    set_policy(
        "max_deliveries=3 strategy=hash_topic ordered=true retry_min_s=0");
    for (unsigned i = 0; i < 20; i++) {
        publish_to("t/a", 1, 1);
        publish_to("t/b", 1, 1);
        publish_to("t/c", 1, 1);
    }
    cr_assert_eq(run_crashing_consumer(false), 3);
    cr_assert_eq(dead_letters(), 1);
}

Test(job_attempts, a_job_on_its_last_attempt_is_spared_once)
{
    set_policy("max_deliveries=3 on_reject=retry retry_min_s=0");
    struct member *a = join(0, 1, false);
    publish(1);
    answer(a, 0, COMMAND_ACK_REJECTED);
    answer(a, 0, COMMAND_ACK_REJECTED);
    publish(1);
    crash(a);
    cr_assert_eq(dead_letters(), 0);
    a = join(0, 1, false);
    EXPECT_JOBS(a, "1");
    ack(a, 0);
    EXPECT_JOBS(a, "2");
}

Test(job_attempts, the_only_job_in_flight_is_not_spared)
{
    set_policy("max_deliveries=2 on_reject=retry retry_min_s=0");
    struct member *a = join(0, 1, false);
    publish(1);
    answer(a, 0, COMMAND_ACK_REJECTED);
    publish(2);
    close_member(a, 1, false);
    cr_assert_eq(dead_letters(), 1);
    EXPECT_JOBS(join(0, 1, false), "2 3");
}

Test(job_attempts, fresh_jobs_pass_any_number_of_suspects)
{
    set_policy("max_deliveries=2");
    struct member *a = join(0, 1, false);
    publish(1);
    pace(a, 600, 600, false);
    publish(602);
    crash(a);
    a = join(0, 1, false);
    EXPECT_JOBS(a, "1 601 602");
    ack(a, 1);
    EXPECT_JOBS(a, "1 602 603");
    ack(a, 0);
    EXPECT_JOBS(a, "602 603 2");
}

Test(job_attempts, a_session_holds_one_suspect_in_all_its_groups)
{
    cr_assert_not(
        fixture_setting(f, "shared_group/h/u", "declared=true max_deliveries=2")
            .ignored);
    set_policy("max_deliveries=2");
    struct member *a = join(0, 1, true);
    subscribe(a, OTHER_GROUP, 1);
    publish(1);
    publish_to("u", 1, 1);
    crash(a);
    (void)open_member(0, true);
    EXPECT_JOBS(a, "1");
    reload();
    ack(a, 0);
    EXPECT_JOBS(a, "2");
}

/* It takes all that it is sent as one batch, and crashes on the poison job. */
Test(job_attempts, suspects_return_in_growing_groups)
{
    enum { JOBS = 60, LATE_POISON = 50 };
    set_policy("max_deliveries=3 retry_min_s=0");
    if (machine_level(f->m[0]) < SUSPECT_GROUPS_LEVEL) {
        return;
    }
    publish(JOBS);
    struct member *a = join(0, 1, false);
    unsigned batches = 0;
    for (; group_unfinished(the_group()) > 0; batches++) {
        if (a->serial == 0) {
            pace(a, JOBS, JOBS, false);
        }
        reload();
        bool poisoned = false;
        for (size_t i = 0; i < a->count; i++) {
            poisoned |= job_at(a, i) == LATE_POISON;
            cr_assert_leq(a->held[i].attempt, 3);
        }
        if (poisoned) {
            crash(a);
            a = join(0, 1, false);
        }
        for (size_t n = poisoned ? 0 : a->count; n > 0; n--) {
            ack(a, 0);
        }
        cr_assert_lt(batches, JOBS / 2);
    }
    cr_assert_eq(dead_letters(), 1);
}

Test(job_attempts, without_max_deliveries_there_are_no_suspects)
{
    set_policy("max_deliveries=0 retry_min_s=0");
    publish(3);
    for (unsigned i = 0; i < 4; i++) {
        struct member *a = join(0, 1, false);
        bool yields = i == 3 && HAS_LEVEL(LOSS_YIELD_LEVEL);
        if (yields) {
            pass_ms(100);
        }
        EXPECT_JOBS(a, yields ? "2 3 1" : "1 2 3");
        crash(a);
    }
}

/* ---- UNSUBSCRIBE */

static void check_leaving_keeps_the_key(bool durable)
{
    set_policy("strategy=hash_topic ordered=true max_deliveries=1");
    struct member *a = join(0, 1, durable);
    publish(3);
    struct member *b = join(1, 1, durable);
    cr_assert_eq(unsubscribe(a), REASON_SUCCESS);
    cr_assert_eq(a->notices[GROUP_NOTICE_RECALL], 1);
    report(a, return_of(a, 1));
    reload();
    cr_assert_eq(session_of(f, "c0").subscriptions, 0);
    cr_assert_eq(unsubscribe(a), REASON_NO_SUBSCRIPTION_EXISTED);
    publish(1);
    EXPECT_JOBS(a, "1");
    EXPECT_JOBS(b, "");
    ack(a, 0);
    EXPECT_JOBS(b, "2 3 4");
    cr_assert_eq(a->notices[GROUP_NOTICE_LEFT], 1);
    cr_assert(the_group()->member_count == 1 && dead_letters() == 0);
}

Test(job_attempts, a_leaving_clean_member_keeps_its_job_and_its_key)
{
    check_leaving_keeps_the_key(false);
}

Test(job_attempts, a_leaving_persistent_member_keeps_its_job_and_its_key)
{
    check_leaving_keeps_the_key(true);
}

Test(job_attempts, a_leaving_member_loses_its_route_at_once)
{
    set_policy("");
    struct member *a = join(0, 1, false);
    publish(1);
    (void)fixture_unsubscribe(f, a->node, a->conn, a->session, GROUP);
    cr_assert_not(effect_at(f, EFFECT_GROUP, 0)->joined);
    (void)PUBLISH(f, .topic = "t/a", .payload = "0", .qos = 0);
    cr_assert_eq(effects_of(f, EFFECT_GROUP_DELIVER), 0);
    f->count = 0;
    machine_announce(f->m[0]);
    cr_assert_eq(effects_of(f, EFFECT_GROUP), 1);
    cr_assert_eq(effect_at(f, EFFECT_GROUP, 0)->session, 0, "only the group");
}

Test(job_attempts, a_leaving_member_goes_after_five_minutes)
{
    set_policy("retry_min_s=0");
    struct member *a = join(0, 1, true);
    publish(1);
    struct member *b = join(1, 1, true);
    (void)unsubscribe(a);
    report(a, return_of(a, 1));
    pass_ms(GROUP_LEAVE_MS - 1);
    EXPECT_JOBS(b, "");
    pass_ms(1);
    EXPECT_JOBS(b, "1");
    cr_assert_eq(the_group()->member_count, 1);
}

static void extend_after_unsubscribe(void)
{
    set_policy("retry_min_s=0");
    struct member *a = join(0, 1, true);
    publish(1);
    (void)unsubscribe(a);
    report(a, return_of(a, 1));
    pass_ms(GROUP_LEAVE_MS - 1);
    report(a, (struct command_report){.kind = REPORT_EXTENDED});
}

Test(job_attempts, an_extension_restarts_the_five_minutes)
{
    f->at.level = 4;
    extend_after_unsubscribe();
    struct member *b = join(1, 1, true);
    pass_ms(GROUP_LEAVE_MS - 1);
    EXPECT_JOBS(b, "");
    pass_ms(1);
    EXPECT_JOBS(b, "1");
}

Test(job_attempts, with_a_time_out_a_leaving_member_goes_with_its_last_job)
{
    set_policy("ack_timeout_s=2 retry_min_s=0");
    struct member *a = join(0, 1, false);
    publish(1);
    struct member *b = join(1, 1, false);
    (void)unsubscribe(a);
    report(a, return_of(a, 1));
    pass_ms(2 * (uint64_t)GROUP_LEAVE_MS);
    EXPECT_JOBS(b, "");
    report(a, time_out_of(a, 0, false));
    EXPECT_JOBS(b, "1");
    cr_assert_eq(the_group()->member_count, 1);
}

Test(job_attempts, a_leaving_member_gets_no_grace)
{
    set_policy("grace_s=60");
    struct member *a = join(0, 1, true);
    publish(2);
    struct member *b = join(1, 1, true);
    (void)unsubscribe(a);
    close_member(a, 1, false);
    EXPECT_JOBS(b, "2 1");
    cr_assert_eq(the_group()->member_count, 1);
    EXPECT_JOBS(open_member(0, true), "");
}

Test(job_attempts, subscribing_again_ends_the_leaving)
{
    set_policy("");
    struct member *a = join(0, 1, false);
    publish(5);
    (void)unsubscribe(a);
    subscribe(a, GROUP, 1);
    report(a, return_of(a, 1));
    EXPECT_JOBS(a, "1 2 3");
    pass_ms(2 * (uint64_t)GROUP_LEAVE_MS);
    cr_assert_eq(session_of(f, "c0").subscriptions, 1);
    cr_assert_eq(group_inflight(the_group()), 3);
}

/* ---- refusals */

static struct member *refuse_all(unsigned jobs)
{
    set_policy("max_deliveries=1");
    struct member *a = join(0, 1, true);
    publish(jobs);
    while (a->count > 0) {
        answer(a, 0, COMMAND_ACK_REFUSED);
    }
    cr_assert_eq(group_waiting(the_group()), jobs);
    reload();
    return a;
}

Test(job_attempts, refusals_lapse_when_the_rules_change)
{
    struct member *a = refuse_all(50);
    report(a, (struct command_report){.kind = REPORT_RIGHTS});
    for (unsigned job = 1; job <= 50; job++) {
        cr_assert(job_at(a, 0) == job && a->held[0].attempt == 1);
        ack(a, 0);
    }
}

Test(job_attempts, refusals_lapse_after_a_minute_and_can_be_renewed)
{
    struct member *a = refuse_all(1);
    for (unsigned round = 0; round < 3; round++) {
        pass_ms(GROUP_REFUSAL_MS - 1);
        EXPECT_JOBS(a, "");
        pass_ms(1);
        EXPECT_JOBS(a, "1");
        answer(a, 0, COMMAND_ACK_REFUSED);
    }
}

Test(job_attempts, jobs_after_a_long_refused_backlog_do_not_starve)
{
    struct member *a = refuse_all(10);
    pass_ms(GROUP_REFUSAL_MS);
    publish(1);
    for (unsigned job = 1; job <= 10; job++) {
        cr_assert_eq(job_at(a, 0), job);
        answer(a, 0, COMMAND_ACK_REFUSED);
        pass_ms(GROUP_REFUSAL_MS / 3);
    }
    EXPECT_JOBS(a, "11");
}

Test(job_attempts, refusals_lapse_when_the_member_reconnects)
{
    struct member *a = refuse_all(2);
    crash(a);
    EXPECT_JOBS(open_member(0, true), "1 2");
}

Test(job_attempts, a_member_that_has_refused_nothing_lets_nothing_lapse)
{
    struct member *a = refuse_all(1);
    struct member *b = join(1, 1, true);
    EXPECT_JOBS(b, "1");
    report(b, (struct command_report){.kind = REPORT_RIGHTS});
    close_member(b, 0, false);
    EXPECT_JOBS(a, "");
}

Test(job_attempts, an_undeclared_group_still_buries_what_all_have_refused)
{
    struct member *a = join(0, 1, true);
    publish(1);
    answer(a, 0, COMMAND_ACK_REFUSED);
    cr_assert_eq(dead_letters(), 1);
}
