/* Windows, allowances, recalls and returns of a durable group's members. */
#include "broker/mqtt/levels.h"
#include "broker/mqtt/share_defaults.h"
#include "tests/broker/state/job_world.h"

TestSuite(job_pace, .init = world_open, .fini = world_close);

Test(job_pace, a_new_member_gets_two_jobs_and_one_reservation)
{
    set_policy("");
    struct member *a = join(0, 1, false);
    publish(10);
    EXPECT_JOBS(a, "1 2 3");
    cr_assert(a->held[0].number == 1 && a->held[2].number == 3);
    cr_assert(a->epoch == 1 && a->held[0].attempt == 1);
    ack(a, 0);
    EXPECT_JOBS(a, "2 3 4");
    cr_assert_eq(group_unfinished(the_group()), 9);
}

Test(job_pace, slow_members_below_their_window_are_served_first)
{
    set_policy("");
    struct member *a = join(0, 1, false);
    publish(2);
    pace(a, 2, 50, false);
    pass_ms(SHARE_BURST_MS);
    struct member *b = join(1, 1, true);
    publish(2);
    EXPECT_JOBS(a, "1 2");
    EXPECT_JOBS(b, "3 4");
}

Test(job_pace, a_repeated_or_overtaken_pace_changes_nothing)
{
    set_policy("");
    struct member *a = join(0, 1, true);
    publish(30);
    a->serial = 4;
    pace(a, 4, 6, false);
    cr_assert_eq(a->count, 6);
    reload();
    a->serial = 4;
    pace(a, 20, 25, false);
    a->serial = 1;
    pace(a, 20, 25, false);
    cr_assert_eq(a->count, 6);
}

Test(job_pace, a_new_connection_starts_small_and_ignores_the_old_one)
{
    set_policy("");
    struct member *a = join(0, 1, true);
    publish(30);
    pace(a, 20, 25, false);
    uint64_t old_conn = a->conn;
    close_member(a, 0, false);
    (void)open_member(0, true);
    EXPECT_JOBS(a, "1 2 3");
    report(a, (struct command_report){.kind = REPORT_PACE,
                                      .conn = old_conn,
                                      .member = a->id,
                                      .serial = 9,
                                      .allowance = 25});
    cr_assert_eq(a->count, 3);
    pace(a, 4, 5, false);
    cr_assert_eq(a->count, 5);
}

Test(job_pace, a_session_cannot_report_for_another_ones_member)
{
    set_policy("");
    struct member *a = join(0, 1, false);
    publish(3);
    struct member *b = open_member(2, false);
    report(b, (struct command_report){
                  .kind = REPORT_RETURN, .member = a->id, .epoch = a->epoch});
    cr_assert_eq(group_inflight(the_group()), 3);
    EXPECT_JOBS(a, "1 2 3");
}

static size_t held_with(const char *policy, uint8_t qos, bool durable)
{
    set_policy(policy);
    struct member *a = join(0, qos, durable);
    publish_to("t/a", 120, 2);
    pace(a, 40, 60, false);
    reload();
    return a->count;
}

Test(job_pace, max_deliveries_1_limits_the_allowance)
{
    cr_assert_eq(held_with("max_deliveries=1", 1, true), GROUP_FRAGILE_JOBS);
}

Test(job_pace, prefetch_lifts_that_limit)
{
    cr_assert_eq(held_with("max_deliveries=1 prefetch=40", 1, true), 60);
}

Test(job_pace, qos_2_limits_the_allowance_of_a_clean_session)
{
    cr_assert_eq(held_with("", 2, false), GROUP_FRAGILE_JOBS);
}

Test(job_pace, qos_2_limits_the_allowance_with_a_time_out)
{
    cr_assert_eq(held_with("ack_timeout_s=5", 2, true), GROUP_FRAGILE_JOBS);
}

Test(job_pace, a_persistent_member_gets_its_allowance_at_qos_2)
{
    cr_assert_eq(held_with("", 2, true), 60);
}

static void use_shared_queues(void)
{
    f->at.level = SHARED_QUEUES_LEVEL;
    fixture_expire(f);
    cr_assert_not(fixture_setting(f, SHARE_DEFAULTS_SETTING, "true").ignored);
}

static struct share_job first_job(void)
{
    const struct group_member *m =
        container_of(the_group()->members.next, struct group_member, link);
    return groups_job_of(
        container_of(m->entries.next, const struct group_entry, link));
}

Test(job_pace, qos_2_does_not_limit_a_group_that_is_durable_by_default)
{
    use_shared_queues();
    struct member *a = join(0, 2, false);
    publish_to("t/a", 120, 2);
    pace(a, 40, 60, false);
    reload();
    cr_assert(the_group()->durable);
    cr_assert_eq(a->count, 60);
    cr_assert_not(first_job().fragile);

    set_policy(""); /* declares it */
    cr_assert(first_job().fragile);
    while (a->count > GROUP_FRAGILE_JOBS) {
        size_t before = a->count;
        ack(a, 0);
        cr_assert_eq(a->count, before - 1);
    }
    ack(a, 0);
    cr_assert_eq(a->count, GROUP_FRAGILE_JOBS);
}

Test(job_pace, a_persistent_member_limits_qos_2_in_such_a_group)
{
    use_shared_queues();
    struct member *a = join(0, 2, false);
    publish_to("t/a", 120, 2);
    struct member *b = join(1, 2, true);
    pace(a, 40, 60, false);
    cr_assert_eq(a->count, GROUP_FRAGILE_JOBS);
    cr_assert(first_job().fragile);
    reload();

    close_member(b, 0, true);
    cr_assert_eq(a->count, GROUP_FRAGILE_JOBS);
    (void)open_member(1, false); /* ends that session */
    cr_assert_eq(a->count, 60);
    reload();

    (void)join(2, 1, true);
    ack(a, 0);
    cr_assert_eq(a->count, 59);
}

Test(job_pace, a_gated_group_reserves_nothing_beyond_the_window)
{
    cr_assert_eq(held_with("max_inflight=100", 1, false), 40);
}

Test(job_pace, a_member_at_qos_0_keeps_the_fixed_window)
{
    fixture_allow_qos0(f);
    cr_assert_eq(held_with("", 0, false), 20);
    cr_assert_eq(members[0].held[0].member, 0);
}

Test(job_pace, prefetch_sets_the_first_window)
{
    set_policy("prefetch=1");
    struct member *a = join(0, 1, false);
    publish(20);
    EXPECT_JOBS(a, "1 2");
    set_policy("prefetch=7 ack_timeout_s=9");
    cr_assert_eq(a->notices[GROUP_NOTICE_POLICY], 1);
    cr_assert_eq(a->count, 8);
    cr_assert_eq(a->held[7].ack_timeout_s, 9);
}

static void check_recall(bool durable, uint8_t qos)
{
    set_policy("max_deliveries=1 retry_min_s=60");
    struct member *a = join(0, qos, durable);
    publish_to("t/a", 3, qos);
    pace(a, 2, 3, true);
    cr_assert_eq(a->notices[GROUP_NOTICE_RECALL], 0, "no member is free");
    struct member *b = join(1, qos, durable);
    cr_assert_eq(a->notices[GROUP_NOTICE_RECALL], 1);
    reload();
    const struct command_report returned = return_of(a, 2);
    report(a, returned);
    EXPECT_JOBS(b, "3");
    cr_assert(b->held[0].attempt == 1 && !b->held[0].dup);
    cr_assert_eq(a->notices[GROUP_NOTICE_RECALL], 1, "only one recall");

    publish_to("t/a", 4, qos);
    EXPECT_JOBS(a, "1 2");
    pace(a, 2, 3, false);
    EXPECT_JOBS(a, "1 2 6");
    cr_assert_eq(a->epoch, 2);
    report(a, returned);
    EXPECT_JOBS(a, "1 2 6");
    cr_assert_eq(group_inflight(the_group()), 6, "a stale RETURN frees none");
    cr_assert_eq(dead_letters(), 0);
    cr_assert_eq(session_of(f, "c0").inflight, durable ? 3 : 0);
}

Test(job_pace, a_stalled_clean_member_is_recalled_for_a_free_one)
{
    check_recall(false, 1);
}

Test(job_pace, a_stalled_persistent_member_is_recalled_for_a_free_one)
{
    check_recall(true, 1);
}

Test(job_pace, a_qos_2_reservation_of_a_clean_member_moves)
{
    check_recall(false, 2);
}

Test(job_pace, a_qos_2_reservation_of_a_persistent_member_moves)
{
    check_recall(true, 2);
}

Test(job_pace, a_recalled_job_does_not_wait_for_the_rate_again)
{
    set_policy("rate_messages=1 rate_period_s=60");
    struct member *a = join(0, 1, false);
    publish(2);
    pace(a, 2, 3, true);
    struct member *b = join(1, 1, false);
    report(a, return_of(a, 0));
    EXPECT_JOBS(b, "1");
    pass_ms(59000);
    EXPECT_JOBS(b, "1");
    pass_ms(1000);
    EXPECT_JOBS(b, "1 2");
}

static void check_not_recalled(const char *policy)
{
    set_policy(policy);
    struct member *a = join(0, 1, false);
    publish(1);
    pace(a, 2, 30, true);
    publish(39);
    (void)join(1, 1, false);
    cr_assert_eq(a->count, 30);
    cr_assert_eq(a->notices[GROUP_NOTICE_RECALL], 0);
}

Test(job_pace, an_ordered_group_is_not_recalled)
{
    check_not_recalled("strategy=hash_topic ordered=true");
}

Test(job_pace, a_sticky_group_is_not_recalled)
{
    check_not_recalled("strategy=sticky");
}

Test(job_pace, a_pause_recalls_every_reservation)
{
    set_policy("");
    struct member *a = join(0, 1, false);
    struct member *b = join(1, 1, true);
    publish(8);
    set_policy("paused=true");
    cr_assert(a->notices[GROUP_NOTICE_RECALL] == 1 &&
              b->notices[GROUP_NOTICE_RECALL] == 1);
    report(a, return_of(a, 2));
    report(b, return_of(b, 2));
    cr_assert(a->count == 2 && b->count == 2);
    cr_assert_eq(group_inflight(the_group()), 4);
    set_policy("");
    EXPECT_JOBS(a, "1 3 5");
    EXPECT_JOBS(b, "2 4 6");
}

/* Any notice makes the worker create a list, which only this one frees. */
Test(job_pace, a_recalled_member_that_was_handed_no_job_is_told_of_its_end)
{
    set_policy("");
    struct member *a = join(0, 2, false);
    a->claims_wait = true;
    publish_to("t/a", 1, 2);
    cr_assert_eq(unsubscribe(a), 0);
    cr_assert_eq(a->notices[GROUP_NOTICE_RECALL], 1);
    report(a, return_of(a, 0));
    cr_assert_eq(the_group()->member_count, 0);
    cr_assert_eq(a->notices[GROUP_NOTICE_LEFT], 1);
}

Test(job_pace, a_claim_covers_earlier_offers_and_numbers_them_in_order)
{
    set_policy("");
    struct member *a = join(0, 2, false);
    a->claims_wait = true;
    publish_to("t/a", 2, 2);
    const struct group_entry *second = container_of(
        container_of(the_group()->members.next, struct group_member, link)
            ->entries.prev,
        struct group_entry, link);
    (void)fixture_ack(f, a->node, COMMAND_ACK_GROUP_CLAIM, 0, second->row.key,
                      a->session);
    collect();
    EXPECT_JOBS(a, "1 2");
    cr_assert(a->held[0].number == 1 && a->held[1].number == 2);
    a->claims_wait = false;
    report(a, return_of(a, 1));
    EXPECT_JOBS(a, "1 2");
    cr_assert(a->held[1].number > 2 && a->held[1].attempt == 1);
}

/* Another member's acknowledgement can come between RETURN and the failure. */
Test(job_pace, with_prefetch_1_no_job_is_reserved_behind_one_of_its_key)
{
    f->at.level = STRICT_PREFETCH_LEVEL;
    set_policy("strategy=hash_topic ordered=true on_reject=retry prefetch=1 "
               "retry_min_s=1");
    struct member *a = join(0, 1, true);
    publish(2);
    report(a, return_of(a, 1));
    answer(a, 0, COMMAND_ACK_REJECTED);
    EXPECT_JOBS(a, "");
    pass_ms(1000);
    publish_to("t/b", 1, 1);
    EXPECT_JOBS(a, "1 3");
    ack(a, 0);
    EXPECT_JOBS(a, "3 2");
}

Test(job_pace, strict_order_follows_the_level_and_the_policy,
     RISES_FROM_OLD_LEVEL)
{
    ONLY_BELOW(STRICT_PREFETCH_LEVEL);
    f->at.level = GROUP_KEYS_LEVEL;
    set_policy("strategy=hash_topic ordered=true prefetch=1");
    struct member *a = join(0, 1, true);
    publish(4);
    EXPECT_JOBS(a, "1 2");
    f->at.level = STRICT_PREFETCH_LEVEL;
    pace(a, 1, 10, false);
    EXPECT_JOBS(a, "1 2");
    reload();
    set_policy("strategy=hash_topic ordered=true prefetch=2");
    EXPECT_JOBS(a, "1 2 3 4");
}

Test(job_pace, a_return_frees_the_number_of_a_job_that_another_has_finished)
{
    set_policy("ack_timeout_s=1 retry_min_s=0");
    struct member *a = join(0, 1, false);
    publish(1);
    const struct effect late = a->held[0];
    struct member *b = join(1, 1, true);
    report(a, time_out_of(a, 0, false));
    EXPECT_JOBS(b, "1");
    put_answer(&late, COMMAND_ACK_DONE);
    commit(a);
    reload();
    cr_assert_eq(session_of(f, "c1").inflight, 1);
    report(b, return_of(b, 0));
    cr_assert_eq(session_of(f, "c1").inflight, 0);
}

Test(job_pace, returned_jobs_may_use_up_all_packet_ids)
{
    set_policy("");
    struct member *a = join(0, 1, true);
    publish(1000);
    pace(a, 1000, 1000, false);
    fixture_again_close(f);
    for (unsigned round = 0; round < 70; round++) {
        report(a, return_of(a, 0));
        cr_assert_eq(a->count, 1000);
    }
    cr_assert_gt(a->held[0].seq, COMMAND_DELIVERY_IDS);
    cr_assert(job_at(a, 0) == 1 && a->held[0].attempt == 1);
    cr_assert_eq(session_of(f, "c0").inflight, 1000);
}

Test(job_pace, resent_jobs_are_not_reservations)
{
    set_policy("grace_s=60");
    struct member *a = join(0, 2, true);
    publish_to("t/a", 3, 2);
    close_member(a, 2, false);
    (void)open_member(0, true);
    EXPECT_JOBS(a, "1 2 3");
    cr_assert(a->held[0].resent && a->held[1].resent && a->held[1].dup);
    cr_assert(!a->held[2].resent && !a->held[2].dup);
    struct command_report returned = return_of(a, 2);
    returned.number = 0;
    report(a, returned);
    EXPECT_JOBS(a, "1 2 3");
    cr_assert_eq(session_of(f, "c0").inflight, 3);
}

/* ---- jobs and ordinary messages of one session */

Test(job_pace, pace_lifts_the_hand_over_limit_of_a_session)
{
    struct member *a = open_member(0, true);
    subscribe(a, "plain", 1);
    publish_to("plain", 400, 1);
    cr_assert_eq(a->count, 256);
    pace(a, 0, 300, false);
    cr_assert_eq(a->count, 300);
    reload();
    a->serial = 0;
    pace(a, 0, 400, false);
    cr_assert_eq(a->count, 300);
    const struct command c = {
        .type = COMMAND_CLOSED,
        .closed = {.session = a->session, .conn = a->conn, .unsent_from = 1}};
    (void)fixture_apply(f, a->node, &c);
    cr_assert_eq(open_member(0, true)->count, 256);
}

Test(job_pace, ordinary_messages_pass_any_number_of_reservations)
{
    set_policy("");
    struct member *a = join(0, 1, true);
    subscribe(a, "reply", 1);
    publish(400);
    pace(a, 2, 400, false);
    cr_assert_eq(a->count, 400);
    publish_to("reply", 1, 1);
    cr_assert_eq(job_at(a, 400), 401);
}

Test(job_pace, a_job_behind_a_backlog_of_ordinary_messages_moves)
{
    set_policy("");
    struct member *a = join(0, 1, true);
    subscribe(a, "plain", 1);
    publish_to("plain", 300, 1);
    publish(2);
    cr_assert_eq(a->count, 256);
    reload();
    struct member *b = join(1, 1, false);
    cr_assert_eq(b->count, 2);
    cr_assert_eq(b->held[0].attempt, 1);
    cr_assert_eq(session_of(f, "c0").queued, 44);
}

Test(job_pace, a_key_leaves_a_member_that_hangs_on_ordinary_messages)
{
    set_policy("strategy=hash_topic ordered=true ack_timeout_s=5 "
               "max_deliveries=1");
    struct member *a = join(0, 1, true);
    subscribe(a, "plain", 1);
    publish(1);
    publish_to("plain", 300, 1);
    publish(1);
    struct member *b = join(1, 1, false);
    pass_ms(60000);
    cr_assert(a->revoked == 0 && b->count == 0, "the worker times the first");
    ack(a, 0);
    pass_ms(5000);
    EXPECT_JOBS(b, "302");
    cr_assert_eq(b->held[0].attempt, 1);
}

Test(job_pace, a_job_for_a_member_on_a_dead_node_moves_before_settle)
{
    set_policy("max_deliveries=1");
    struct member *a = join(0, 1, false);
    struct member *b = join(1, 1, false);
    fixture_down(f, b->node, 1);
    publish(2);
    EXPECT_JOBS(a, "1 2");
}

/* ---- monitoring, and the level */

Test(job_pace, held_jobs_count_in_the_oldest_age)
{
    set_policy("");
    struct member *a = join(0, 1, false);
    uint64_t first_ms = f->at.stamp_ms;
    publish(1);
    pass_ms(5000);
    publish(1);
    cr_assert_eq(group_waiting(the_group()), 0);
    cr_assert_eq(group_unfinished(the_group()), 2);
    cr_assert_eq(group_oldest_ms(the_group()), first_ms);
    ack(a, 0);
    cr_assert_eq(group_oldest_ms(the_group()), first_ms + 5000);
    ack(a, 0);
    cr_assert_eq(group_oldest_ms(the_group()), 0);
}

Test(job_pace, a_delayed_job_keeps_its_due_time_on_disk)
{
    set_policy("");
    (void)fixture_setting(f, "queue_head_max", "1");
    publish(2);
    (void)PUBLISH(f, .topic = "t/a", .payload = "3", .qos = 1, .delayed = true,
                  .delay_ms = 1000);
    uint64_t due_ms = machine_next_fire(f->m[0]);
    f->at.stamp_ms += 4000;
    fixture_fire(f, f->at.stamp_ms);
    cr_assert_not_null(the_group()->lane);
    reload();
    struct member *a = join(0, 1, false);
    while (fixture_refill_once(f)) {
        collect();
    }
    EXPECT_JOBS(a, "1 2 3");
    cr_assert(a->held[1].due_ms == 0 && a->held[2].due_ms == due_ms);
}

Test(job_pace, a_delayed_job_that_is_overdue_has_a_due_time_too)
{
    set_policy("");
    struct member *a = join(0, 1, false);
    const struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.delayed = true,
                    .delay_absolute = true,
                    .delay = f->at.stamp_ms - 500,
                    .expiry_s = NEVER,
                    .message = {.topic = bytes_str("t/a"), .qos = 1}}};
    (void)fixture_apply(f, 1, &c);
    collect();
    cr_assert(a->count == 1 && a->held[0].due_ms == c.publish.delay);
}

static void open_at_level_2(void)
{
    f = fixture_open();
    fixture_level_2(f, "");
    fixture_again(f);
}

static void rise_to_level_3(void)
{
    f->at.level = 3;
    (void)fixture_setting(f, "queue_head_max", "");
    collect();
    reload();
}

TestSuite(job_level, .init = open_at_level_2, .fini = world_close);

Test(job_level, the_state_machine_goes_on_timing_older_assignments,
     RISES_FROM_OLD_LEVEL)
{
    ONLY_BELOW(GROUP_JOBS_LEVEL);
    set_policy("ack_timeout_s=5 max_deliveries=1");
    struct member *a = join(0, 1, false);
    publish(1);
    rise_to_level_3();
    publish(1);
    cr_assert(a->held[0].member == 0 && a->held[1].member != 0);
    pass_ms(60000);
    cr_assert_eq(dead_letters(), 1);
    cr_assert_eq(group_inflight(the_group()), 1);
}

/* The worker does not count them, so it would never raise the allowance. */
Test(job_level, a_member_with_older_assignments_keeps_their_window,
     RISES_FROM_OLD_LEVEL)
{
    ONLY_BELOW(GROUP_JOBS_LEVEL);
    set_policy("");
    struct member *a = join(0, 1, false);
    publish(5);
    rise_to_level_3();
    publish(30);
    cr_assert_eq(a->count, 20);
    pace(a, 2, 3, false);
    ack(a, 5);
    cr_assert_eq(a->count, 20);
    reload();
    while (a->count > 3) {
        ack(a, 0);
    }
    ack(a, 0);
    cr_assert_eq(a->count, 3);
}

Test(job_level, reaching_level_3_clears_stored_refusals, RISES_FROM_OLD_LEVEL)
{
    ONLY_BELOW(GROUP_JOBS_LEVEL);
    set_policy("");
    struct member *a = join(0, 1, true);
    publish(1);
    answer(a, 0, COMMAND_ACK_REFUSED);
    pass_ms(100000);
    EXPECT_JOBS(a, "");
    rise_to_level_3();
    pass_ms(1);
    EXPECT_JOBS(a, "1");
}
