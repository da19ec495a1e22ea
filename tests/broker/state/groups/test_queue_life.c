/* The life cycle of a queue without members, and its end by an operator. */
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/handover.h"
#include "broker/state/ground/groups/linger.h"
#include "tests/broker/state/groups/life_world.h"

static void setup(void)
{
    open_at(QUEUE_LIFE_LEVEL);
}

TestSuite(queue_life, .init = setup, .fini = world_close);

/* ---- waiting */

static void expect_waiting(const char *queue, unsigned count)
{
    cr_assert_eq(group_waiting(find(queue)), count);
    cr_assert_not(group_is_leftover(find(queue)));
}

/* The queue has become a leftover. Below that level, it has ended. */
static void expect_wait_over(const char *queue, unsigned count)
{
    bool stays = HAS_LEVEL(NO_AGE_LIMIT_LEVEL);
    const struct group *g = find(queue);
    cr_assert_eq(read_letters(queue), stays ? 0 : count);
    cr_assert_eq(g != NULL && g->durable, stays);
    cr_assert(!stays || (group_is_leftover(g) && group_waiting(g) == count));
}

Test(queue_life, only_a_queue_with_a_worker_waits_a_week)
{
    visit(OLD);
    visit(GROUP);
    work_on(0, "$queue/#", 0, 0);
    leave(0);
    skip_seconds(HOUR - 1);
    cr_assert(find(GROUP) != NULL && find("$queue/#") != NULL);
    skip_seconds(1);
    cr_assert(find(GROUP) == NULL && find("$queue/#") == NULL);
    cr_assert_eq(find(OLD)->policy.linger_s, WEEK);
    publish_jobs(1, 3, 1);
    skip_seconds(WEEK - 1);
    expect_waiting(OLD, 3);
    skip_seconds(1);
    cr_assert_not_null(find(OLD));
    expect_wait_over(OLD, 3);
}

Test(queue_life, an_empty_queue_waits_for_its_first_job)
{
    visit(OLD);
    skip_seconds(3 * WEEK);
    cr_assert_eq(groups_linger_end_ms(find(OLD)), 0);
    skip_seconds(WEEK - 1);
    publish_jobs(1, 1, 1);
    skip_seconds(WEEK - 1);
    publish_jobs(2, 2, 1);
    expect_waiting(OLD, 2);
    skip_seconds(1);
    expect_wait_over(OLD, 2);
}

Test(queue_life, a_pause_stops_the_wait_and_a_resume_restarts_it)
{
    visit(OLD);
    publish_jobs(1, 3, 1);
    set(OLD_POLICY, "paused=true");
    skip_seconds(3 * WEEK);
    set(OLD_POLICY, "");
    skip_seconds(WEEK - 1);
    expect_waiting(OLD, 3);
    skip_seconds(1);
    expect_wait_over(OLD, 3);
}

Test(queue_life, only_a_queue_with_jobs_outlasts_its_declaration)
{
    set(OLD_POLICY, "declared=true");
    set(NEW_POLICY, "declared=true");
    set(NEW_POLICY, "");
    cr_assert_null(find(NEW), "it had neither a worker nor a job");
    set(NEW_POLICY, "declared=true");
    visit(OLD);
    set(OLD_POLICY, "");
    cr_assert_null(find(OLD), "it was empty, and its worker had left");
    set(OLD_POLICY, "declared=true");
    visit(OLD);
    publish_jobs(1, 3, 1);
    set(OLD_POLICY, "");
    set(NEW_POLICY, "");
    skip_seconds(WEEK - 1);
    expect_waiting(OLD, 3);
    expect_waiting(NEW, 3);
    skip_seconds(1);
    expect_wait_over(OLD, 3);
    expect_wait_over(NEW, 3);
}

Test(queue_life, an_explicit_linger_is_unchanged)
{
    set(OLD_POLICY, "linger_s=60 paused=true");
    visit(OLD);
    skip_seconds(60);
    cr_assert_null(find(OLD));
}

Test(queue_upgrade, a_waiting_queue_gets_the_week, .fini = world_close,
     RISES_FROM_OLD_LEVEL)
{
    open_at(QUEUE_LIFE_LEVEL - 1);
    visit(OLD);
    work_on(0, NEW, 1, 0);
    work_on(1, "$queue/#", 0, 0);
    f->at.level = QUEUE_LIFE_LEVEL;
    leave(0);
    leave(1);
    skip_seconds(WEEK - 1);
    cr_assert(find(OLD) != NULL && find(NEW) != NULL);
    cr_assert_null(find("$queue/#"));
}

/* ---- bounds */

static void expect_refusals_for_ten_minutes(uint32_t expiry_s)
{
    set_policy("declared=true"); /* a bystander */
    consumers[0].answer = hang;
    work_on(0, OLD, 1, expiry_s);
    for (unsigned job = 1; publish_job(job, "t/a", 1, 0).reason == 0; job++) {
    }
    leave(0);
    skip_seconds(GROUP_FULL_GRACE_MS / 1000 - 1);
    cr_assert_eq(publish_job(0, "t/a", 1, 0).reason, REASON_QUOTA_EXCEEDED);
    skip_seconds(1);
    publish_jobs(0, 0, 1);
}

Test(queue_life, a_queue_at_max_messages_keeps_refusing)
{
    set(OLD_POLICY, "max_messages=5");
    expect_refusals_for_ten_minutes(0);
}

Test(queue_life, a_queue_at_the_built_in_bound_keeps_refusing)
{
    set("backlog_bytes_max", "3000");
    expect_refusals_for_ten_minutes(0);
}

Test(queue_life, a_queue_with_an_offline_member_keeps_refusing)
{
    set("backlog_bytes_max", "3000");
    expect_refusals_for_ten_minutes(NEVER);
}

Test(queue_life, a_queue_that_fills_later_refuses_no_publisher)
{
    set_policy("declared=true");
    set(OLD_POLICY, "max_messages=10");
    visit(OLD);
    publish_jobs(1, 5, 1);
    visit(OLD);
    publish_jobs(6, 20, 1);
    cr_assert_eq(group_waiting(find(OLD)), 10);
}

Test(queue_life, a_queue_at_its_share_of_the_disk_keeps_refusing)
{
    set("queue_head_max", "2");
    set("queue_disk_max", "50000");
    set("tenant_share", "80");
    visit(OLD); /* a second receiver */
    consumers[0].answer = hang;
    work_on(0, "$queue/u", 1, 0);
    while (publish_job(0, "u", 1, 0).reason == 0) {
    }
    cr_assert_lt(fixture_backlog(f).disk_bytes, 50000 * 85 / 100);
    leave(0);
    cr_assert_eq(publish_job(0, "u", 1, 0).reason, REASON_QUOTA_EXCEEDED);
}

Test(queue_life, a_queue_that_fills_before_its_session_ends_keeps_refusing)
{
    set_policy("declared=true");
    set(OLD_POLICY, "max_messages=5");
    work_on(0, OLD, 1, 30);
    leave(0);
    publish_jobs(1, 5, 1);
    cr_assert_eq(publish_job(0, "t/a", 1, 0).reason, REASON_QUOTA_EXCEEDED);
    skip_seconds(31);
    cr_assert_eq(find(OLD)->member_count, 0);
    cr_assert_eq(publish_job(0, "t/a", 1, 0).reason, REASON_QUOTA_EXCEEDED);
    skip_seconds(GROUP_FULL_GRACE_MS / 1000);
    publish_jobs(0, 0, 1);
}

Test(queue_life, a_look_at_an_overflowing_queue_blocks_no_topic)
{
    set_policy("declared=true");
    set("backlog_bytes_max", "10000");
    work_on(0, "$queue/#", 0, 0);
    leave(0);
    publish_jobs(1, 1000, 1);
    cr_assert_gt(find("$queue/#")->counts.dropped[GROUP_DROP_FULL], 0);
    work_on(0, "$queue/#", 0, 0);
    leave(0);
    publish_jobs(1001, 1010, 1);
}

Test(queue_life, a_backlog_that_outlasts_the_week_blocks_no_topic)
{
    set_policy("declared=true");
    set(OLD_POLICY, "max_messages=5");
    work_on(0, OLD, 1, 30);
    leave(0);
    skip_seconds(31);
    publish_jobs(1, 10, 1);
    skip_seconds(WEEK);
    publish_jobs(11, 20, 1);
    cr_assert_eq(group_waiting(find(OLD)), 5);
}

Test(queue_life, a_dormant_queue_displaces_no_dead_letter)
{
    set("queue_head_max", "2");
    set("queue_disk_max", "200000");
    set_policy("declared=true");
    consumers[0].answer = reject;
    join(0, 1, false);
    publish_jobs(1, 500, 1);
    settle();
    cr_assert_gt(fixture_backlog(f).disk_bytes, 200000 / 10);
    consumers[0].answer = NULL;
    visit(OLD);
    skip_seconds(HOUR);
    for (unsigned job = 501; job <= 4000; job++) {
        publish_jobs(job, job, 1);
        settle();
    }
    pass_seconds(2);
    expect_acknowledged(501, 4000);
    cr_assert_gt(find(OLD)->counts.dropped[GROUP_DROP_FULL], 0);
    cr_assert_eq(read_letters(GROUP), 500);
}

Test(queue_life, a_full_dormant_queue_has_a_reserve_for_timeouts)
{
    set("queue_head_max", "2");
    set("queue_disk_max", "100000");
    visit(OLD);
    work_on(0, NEW, 1, 0);
    skip_seconds(HOUR);
    const uint64_t *missed = &find(OLD)->counts.dropped[GROUP_DROP_FULL];
    unsigned job = 0;
    while (*missed == 0) {
        (void)publish_job(++job, "t/a", 1, 0);
        settle();
    }
    uint64_t jobs_before = group_waiting(find(OLD));
    while (*missed == 1) {
        (void)publish_job(++job, "t/a", 1, 500);
        pass_seconds(1);
    }
    cr_assert_gt(group_waiting(find(OLD)), jobs_before + 10);
    cr_assert_lt(fixture_backlog(f).disk_bytes,
                 HAS_LEVEL(DISK_SHARES_LEVEL) ? 81000 : 60000);
}

Test(queue_life, a_full_queue_with_an_offline_member_stores_timeouts)
{
    set("backlog_bytes_max", "3000");
    work_on(0, OLD, 1, NEVER);
    leave(0);
    set_policy("declared=true"); /* a logger */
    skip_seconds(HOUR);
    publish_jobs(1, 200, 1);
    uint64_t stored = group_waiting(find(OLD));
    cr_assert_lt(stored, 200);
    (void)publish_job(201, "t/a", 1, 500);
    skip_seconds(1);
    cr_assert_eq(group_waiting(find(OLD)), stored + 1);
}

Test(queue_life, empty_groups_end_first_however_young_they_are)
{
    const unsigned with_jobs = 200;
    char name[32];
    for (unsigned i = 0; i < GROUP_VACANT_MAX + 10; i++) {
        (void)snprintf(name, sizeof name, "$queue/%u", i);
        if (i == GROUP_VACANT_MAX) {
            fixture_reload(f, 1);
        }
        visit(name);
        if (i < with_jobs) {
            (void)publish_job(i, strchr(name, '/') + 1, 1, 0);
        }
    }
    for (unsigned i = 0; i < with_jobs + 10; i++) {
        (void)snprintf(name, sizeof name, "$queue/%u", i);
        cr_assert_eq(find(name) != NULL, i < with_jobs, "%s", name);
    }
}

/* ---- deleting and moving */

static enum handover_refusal end_group(const char *group, const char *successor,
                                       bool discards)
{
    const struct command c = {
        .type = COMMAND_END_GROUP,
        .end_group = {bytes_str(group), bytes_str(successor), discards, false}};
    note_effects();
    uint8_t reason = fixture_apply(f, 1, &c).reason;
    note_effects();
    return (enum handover_refusal)reason;
}

static void strand_jobs(unsigned count)
{
    set("queue_head_max", "1200");
    visit(OLD);
    publish_jobs(1, count, 1);
}

Test(queue_life, deleting_leaves_dead_letters_unless_they_are_discarded)
{
    visit(NEW);
    strand_jobs(3000);
    cr_assert_eq(end_group(OLD, "", false), HANDOVER_ALLOWED);
    cr_assert_eq(end_group(NEW, "", true), HANDOVER_ALLOWED);
    cr_assert_eq(publish_job(0, "t/a", 1, 0).reason,
                 REASON_NO_MATCHING_SUBSCRIBERS);
    skip_seconds(1);
    cr_assert_eq(groups_count(machine_groups(f->m[0])), 0);
    cr_assert_eq(read_letters(OLD), 3000);
    cr_assert_eq(read_letters(NEW), 0);
}

Test(queue_life, an_ended_queue_stores_timeouts_until_it_is_deleted)
{
    ONLY_BELOW(NO_AGE_LIMIT_LEVEL);
    strand_jobs(3000);
    for (unsigned job = 3001; job <= 3002; job++) {
        (void)publish_job(job, "t/a", 1, 500);
        pass_seconds(1);
        skip_seconds(WEEK);
        pass_seconds(1);
        cr_assert_eq(read_letters(OLD), job == 3001 ? job : 1);
        cr_assert_eq(publish_job(0, "t/a", 1, 0).reason,
                     REASON_NO_MATCHING_SUBSCRIBERS);
        skip_seconds(1);
        (void)request_letters(OLD, false, 0);
        pass_seconds(1);
    }
    cr_assert_eq(end_group(OLD, "", false), HANDOVER_ALLOWED);
    cr_assert_null(find(OLD));
}

Test(queue_leftover, it_stores_all_jobs_until_it_is_deleted,
     .fini = world_close)
{
    open_at(NO_AGE_LIMIT_LEVEL);
    strand_jobs(3000);
    skip_seconds(WEEK);
    expect_wait_over(OLD, 3000);
    (void)publish_job(3001, "t/a", 1, 500);
    publish_jobs(3002, 3002, 1);
    skip_seconds(3 * WEEK);
    expect_wait_over(OLD, 3002);
    cr_assert_eq(end_group(OLD, "", false), HANDOVER_ALLOWED);
    skip_seconds(1);
    cr_assert_null(find(OLD));
    skip_seconds(3 * WEEK);
    cr_assert_eq(read_letters(OLD), 3002);
}

Test(queue_life, a_queue_keeps_its_first_timeouts_during_and_after_its_end)
{
    strand_jobs(3000);
    work_on(0, NEW, 1, 0);
    (void)publish_job(3001, "t/a", 1, WEEK * UINT64_C(1000));
    (void)publish_job(3002, "t/a", 1, (WEEK + HOUR) * UINT64_C(1000));
    f->at.stamp_ms += WEEK * UINT64_C(1000);
    (void)fixture_apply(
        f, 1, &(struct command){.type = COMMAND_EXPIRE, .expire.max = 10});
    cr_assert(HAS_LEVEL(NO_AGE_LIMIT_LEVEL) ? group_is_leftover(find(OLD))
                                            : group_is_abandoned(find(OLD)));
    skip_seconds(1);
    skip_seconds(HOUR);
    cr_assert_not_null(find(OLD));
    cr_assert_eq(read_letters(OLD) + group_waiting(find(OLD)), 3002);
}

Test(queue_life, a_move_runs_each_job_once)
{
    strand_jobs(2500);
    (void)publish_job(2501, "t/a", 1, 500); /* it fires into both */
    work_on(0, NEW, 1, 0);
    publish_jobs(2502, 3000, 1);
    pass_seconds(1);
    cr_assert_eq(end_group(OLD, NEW, false), HANDOVER_ALLOWED);
    skip_seconds(1);
    expect_acknowledged(1, 3000);
    cr_assert_null(find(OLD));
    cr_assert_eq(read_letters(OLD), 0);
}

Test(queue_life, a_move_waits_for_room)
{
    strand_jobs(50);
    set(NEW_POLICY, "max_messages=10 overflow=drop_oldest");
    visit(NEW);
    cr_assert_eq(end_group(OLD, NEW, false), HANDOVER_ALLOWED);
    skip_seconds(HOUR);
    cr_assert(group_waiting(find(OLD)) == 40 && group_waiting(find(NEW)) == 10);
    work_on(0, NEW, 1, 0);
    pass_seconds(10);
    expect_acknowledged(1, 50);
    cr_assert_null(find(OLD));
}

static void begin_stalled_move(void)
{
    strand_jobs(50);
    set(NEW_POLICY, "max_messages=10");
    visit(NEW);
    cr_assert_eq(end_group(OLD, NEW, true), HANDOVER_ALLOWED);
}

Test(queue_life, a_returning_worker_stops_a_move)
{
    begin_stalled_move();
    work_on(0, OLD, 1, 0);
    skip_seconds(10);
    expect_acknowledged(11, 50);
    cr_assert_eq(consumers[0].received, 40);
}

Test(queue_life, jobs_for_a_successor_that_ends_become_dead_letters)
{
    begin_stalled_move();
    cr_assert_eq(end_group(NEW, "", false), HANDOVER_ALLOWED);
    skip_seconds(10);
    cr_assert_eq(read_letters(OLD) + read_letters(NEW), 50);
}

Test(queue_life, a_job_that_the_successor_lacks_is_not_dropped_as_a_copy)
{
    visit(OLD);
    set("shared_group/$queue/t/a", "max_messages=1");
    visit("$queue/t/a");
    publish_jobs(1, 2, 1);
    pass_seconds(1);
    (void)publish_job(3, "t/b", 1, 0);
    cr_assert_eq(end_group(OLD, "$queue/t/a", false), HANDOVER_ALLOWED);
    (void)read_letters(OLD);
    cr_assert(jobs[2].letters == 1 && jobs[3].letters == 1);
}

static void expect_dropped_jobs_to_be_kept(void)
{
    set(NEW_POLICY, "max_messages=5 overflow=drop_newest");
    visit(OLD);
    visit(NEW);
    publish_jobs(1, 6, 1);
    cr_assert_eq(end_group(OLD, NEW, false), HANDOVER_ALLOWED);
    pass_seconds(1);
    (void)read_letters(OLD);
    cr_assert_eq(jobs[6].letters, 1);
}

Test(queue_life, a_job_that_a_full_head_has_dropped_is_no_copy)
{
    expect_dropped_jobs_to_be_kept();
}

Test(queue_life, a_job_that_a_full_lane_has_dropped_is_no_copy)
{
    set("queue_head_max", "2");
    expect_dropped_jobs_to_be_kept();
}

static void expect_move_to_keep(unsigned count)
{
    cr_assert_eq(end_group(OLD, NEW, false), HANDOVER_ALLOWED);
    skip_seconds(1);
    cr_assert_eq(read_letters(OLD), count);
}

static void publish_to_both(const char *policy)
{
    set(NEW_POLICY, policy);
    visit(OLD);
    visit(NEW);
    publish_jobs(1, 3, 1);
    pass_seconds(2);
}

Test(queue_life, a_job_that_the_successor_has_displaced_is_no_copy)
{
    publish_to_both("max_messages=1 overflow=drop_oldest");
    expect_move_to_keep(3);
}

Test(queue_life, a_job_that_was_too_old_for_the_successor_is_no_copy)
{
    publish_to_both("max_age_s=1");
    publish_jobs(4, 4, 1);
    expect_move_to_keep(3);
}

Test(queue_life, a_job_that_was_purged_from_the_successor_is_no_copy)
{
    publish_to_both("prefetch=1");
    (void)fixture_apply(
        f, 1,
        &(struct command){.type = COMMAND_DRAIN,
                          .drain = {.group = bytes_str(NEW), .max = 10}});
    expect_move_to_keep(3);
}

Test(queue_life, a_job_that_only_an_observer_has_seen_is_no_copy)
{
    visit(OLD);
    work_on(0, NEW, 0, 0);
    publish_jobs(1, 3, 1);
    pass_seconds(1);
    expect_move_to_keep(3);
}

Test(queue_life, a_dead_letter_of_the_successor_is_no_copy)
{
    set(NEW_POLICY, "dead_letter=t/failed");
    visit(OLD);
    consumers[0].answer = reject;
    work_on(0, NEW, 1, 0);
    publish_jobs(1, 1, 1);
    pass_seconds(1);
    expect_move_to_keep(1);
}

Test(queue_upgrade, a_job_from_before_it_is_no_copy, .fini = world_close,
     RISES_FROM_OLD_LEVEL)
{
    open_at(QUEUE_LIFE_LEVEL - 1);
    publish_to_both("max_messages=1");
    f->at.level = QUEUE_LIFE_LEVEL;
    expect_move_to_keep(3);
}

static void work_side_by_side(unsigned seconds)
{
    work_on(0, OLD, 1, 0);
    work_on(1, NEW, 1, 0);
    skip_seconds(seconds);
    leave(0);
    publish_jobs(1, 3, 1);
}

Test(queue_life, the_jobs_of_a_second_service_are_no_copies)
{
    work_side_by_side(HOUR + 1);
    expect_move_to_keep(3);
}

Test(queue_life, a_slow_deploy_leaves_copies)
{
    work_side_by_side(HOUR - 1);
    expect_move_to_keep(0);
}

Test(queue_life, a_paused_and_limited_queue_moves_from_disk)
{
    set("queue_head_max", "16");
    set(OLD_POLICY, "paused=true fair=true max_inflight_per_key=1");
    visit(OLD);
    publish_jobs(1, 500, 1);
    pass_seconds(2);
    set(NEW_POLICY, "ordered=true");
    visit(NEW);
    publish_jobs(501, 600, 1);
    cr_assert_eq(end_group(OLD, NEW, false), HANDOVER_ALLOWED);
    skip_seconds(2);
    cr_assert_null(find(OLD));
    work_on(0, NEW, 1, 0);
    skip_seconds(2);
    expect_acknowledged(1, 600);
}

Test(queue_life, replayed_dead_letters_move)
{
    strand_jobs(5);
    cr_assert_eq(end_group(OLD, "", false), HANDOVER_ALLOWED);
    visit(OLD);
    work_on(0, NEW, 1, 0);
    (void)request_letters(OLD, true, 0);
    pass_seconds(1);
    cr_assert_eq(end_group(OLD, NEW, false), HANDOVER_ALLOWED);
    pass_seconds(1);
    expect_acknowledged(1, 5);
}

static enum answer expect_key_order(unsigned job)
{
    cr_assert(job <= 3 || jobs[job - 3].acknowledged == 1, "job %u", job);
    return ANSWER_ACK;
}

static void expect_move_of_failing_jobs(const char *policy)
{
    static const char *const topics[] = {"t/a", "t/b", "t/c"};
    set("queue_head_max", "16");
    set(OLD_POLICY, policy);
    consumers[0].answer = reject;
    work_on(0, OLD, 1, 0);
    for (unsigned job = 1; job <= 300; job++) {
        (void)publish_job(job, topics[job % 3], 1, 0);
    }
    pass_seconds(30);
    cr_assert_not_null(find(OLD)->sides);
    leave(0);
    work_on(1, NEW, 1, 0);
    cr_assert_eq(end_group(OLD, NEW, false), HANDOVER_ALLOWED);
    skip_seconds(1);
    pass_seconds(2);
    expect_acknowledged(1, 300);
    cr_assert_null(find(OLD));
}

Test(queue_life, jobs_in_a_back_off_move_at_once)
{
    expect_move_of_failing_jobs(
        "on_reject=retry retry_min_s=3000 retry_max_s=3000");
}

Test(queue_life, blocked_keys_move_in_order)
{
    consumers[1].answer = expect_key_order;
    expect_move_of_failing_jobs(
        "ordered=true on_reject=retry retry_min_s=3000 retry_max_s=3000");
}

Test(queue_life, a_move_does_not_overtake_a_broadcast)
{
    for (unsigned i = 0; i < 1000; i++) {
        char name[32];
        (void)snprintf(name, sizeof name, "shared_group/g%u/t/a", i);
        set(name, "declared=true");
    }
    visit(OLD);
    unsigned count = 0;
    while (fixture_backlog(f).fanouts == 0) {
        (void)publish_job(++count, "t/a", 1, 0);
    }
    visit(NEW);
    cr_assert_eq(end_group(OLD, NEW, false), HANDOVER_AWAITS_JOBS);
    while (fixture_backlog(f).fanouts > 0) {
        (void)fixture_apply(
            f, 1,
            &(struct command){.type = COMMAND_FANOUT, .fanout_max = 1000});
    }
    cr_assert_eq(end_group(OLD, NEW, false), HANDOVER_ALLOWED);
    cr_assert_eq(group_waiting(find(NEW)), count);
}

Test(queue_life, an_unsafe_end_is_refused)
{
    cr_assert_eq(end_group(OLD, "", true), HANDOVER_NO_GROUP);
    strand_jobs(1);
    cr_assert_eq(end_group(OLD, NEW, true), HANDOVER_NO_SUCCESSOR);
    cr_assert_eq(end_group(OLD, OLD, true), HANDOVER_SAME_GROUP);
    if (HAS_LEVEL(SHARED_QUEUES_LEVEL)) {
        set_policy("durable=false");
    }
    visit(GROUP);
    cr_assert_eq(end_group(OLD, GROUP, true), HANDOVER_TRANSIENT_SUCCESSOR);
    set_policy("declared=true tenant=other");
    cr_assert_eq(end_group(OLD, GROUP, true), HANDOVER_OTHER_TENANT);
    cr_assert_eq(end_group(GROUP, "", true), HANDOVER_DECLARED);
    work_on(0, NEW, 1, NEVER);
    leave(0);
    cr_assert_eq(end_group(NEW, "", true), HANDOVER_HAS_MEMBERS);
    cr_assert_eq(group_waiting(find(OLD)), 1);
}
