/* Retries and hot keys hold up no other job, and operators can retry or delete
 * a job wherever it waits. */
#include "tests/broker/state/side_world.h"

#include "broker/mqtt/levels.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/salvage/salvage.h"

#define RETRIES "declared=true on_reject=retry retry_min_s=60"
#define ORDERED "declared=true strategy=hash_topic ordered=true"
#define BAD     200u /* jobs with lower numbers fail while `broken` is set */

static bool broken;
static unsigned next_hot_job;

static void open_world(void)
{
    side_world_open();
    broken = true;
    next_hot_job = 0;
}

TestSuite(side_lanes, .init = open_world, .fini = world_close);

static enum answer reject_bad(unsigned job)
{
    return broken && job < BAD ? ANSWER_REJECT : ANSWER_ACK;
}

/* Jobs 0 to 99 are in a back-off, most of them on disk. */
static void shelve_retries(void)
{
    set_limit("queue_head_max", "8");
    set_policy(RETRIES);
    publish_range(0, 99, "t/a", 300);
    consumers[0].answer = reject_bad;
    join(0, 1, false);
    settle();
    fixture_forget(f);
    cr_assert_gt(count_in(IN_RETRY_LANE), 90);
    cr_assert_eq(group_backoff_count(the_group()), 100);
    cr_assert_eq(group_waiting(the_group()), 100);
}

static void expect_nothing_left(void)
{
    settle();
    struct backlog_status status = fixture_backlog(f);
    cr_assert(status.lanes == 0 && status.disk_bytes == 0 &&
              status.disk_messages == 0 && status.memory_bytes == 0);
}

/* ---- retries */

static void expect_large_retries_to_pass(const char *policy)
{
    set_policy(policy);
    consumers[0].answer = reject_bad;
    join(0, 1, false);
    for (unsigned job = 0; job < 168; job++) {
        publish_range(job, job, "t/a", 100000);
        settle();
    }
    publish_range(BAD, BAD + 9, "t/a", 10);
    settle();
    expect_acknowledged(BAD, BAD + 9);
    cr_assert_eq(group_waiting(the_group()), 168);
    broken = false;
    pass_seconds(59);
    cr_assert_eq(group_waiting(the_group()), 168);
    pass_seconds(1);
    expect_acknowledged(0, 167);
    expect_nothing_left();
}

Test(side_lanes, large_retries_hold_up_no_healthy_job)
{
    expect_large_retries_to_pass(RETRIES);
}

Test(side_lanes, nor_do_they_in_a_sticky_group)
{
    expect_large_retries_to_pass(RETRIES " strategy=sticky");
}

Test(side_lanes, a_job_keeps_its_id_its_attempts_and_its_schedule)
{
    shelve_retries();
    unsigned job = job_in(IN_RETRY_LANE, 50);
    uint64_t id = census[job].job_id;
    uint64_t start_ms = f->at.stamp_ms;
    set_policy(RETRIES " max_deliveries=3");
    pass_seconds(61);
    fixture_check(f);
    take_census();
    cr_assert_eq(census[job].job_id, id);
    pass_seconds(120);
    cr_assert_eq(read_letters(GROUP), 100);
    for (job = 0; job < 100; job++) {
        cr_assert_eq(jobs[job].deliveries, 3);
        cr_assert_eq(jobs[job].delivered_ms[1] - start_ms, 60000);
        cr_assert_eq(jobs[job].delivered_ms[2] - start_ms, 180000);
    }
}

Test(side_lanes, a_short_back_off_does_not_wait_for_a_long_one)
{
    shelve_retries();
    set_policy("declared=true on_reject=retry retry_min_s=2");
    publish_range(100, 149, "t/a", 10);
    settle();
    cr_assert_eq(side_lane_count(the_group(), false), 2);
    broken = false;
    pass_seconds(2);
    expect_acknowledged(100, 149);
    cr_assert_eq(group_waiting(the_group()), 100);
}

Test(side_lanes, due_retries_stay_on_disk_until_a_consumer_comes)
{
    shelve_retries();
    leave(0);
    pass_seconds(70);
    cr_assert_leq(group_head_count(the_group()), 8);
    broken = false;
    join(0, 1, false);
    settle();
    expect_acknowledged(0, 99);
}

Test(side_lanes, their_consumer_may_resume_with_a_will_on_a_full_disk)
{
    shelve_retries();
    leave(0);
    join(0, 1, true);
    settle();
    cr_assert_null(the_group()->lane);
    set_limit("queue_disk_max", "100");
    cr_assert(backlog_reserves_will(
        f->m[0], session_by_id(f->m[0], consumers[0].session)));
}

static enum answer refuse_some(unsigned job)
{
    return job >= 20 && job < 28 ? ANSWER_REFUSE : ANSWER_ACK;
}

Test(side_lanes, a_retry_that_all_members_refuse_holds_up_no_other)
{
    shelve_retries();
    consumers[0].answer = refuse_some;
    pass_seconds(61);
    expect_acknowledged(28, 99);
}

Test(side_lanes, age_and_stall_detection_include_them)
{
    shelve_retries();
    uint64_t published_ms = f->at.stamp_ms;
    while (count_in(IN_HEAD) > 0) {
        (void)operate(COMMAND_JOBS_DELETE, census[job_in(IN_HEAD, 0)].job_id);
    }
    cr_assert_not(group_is_stalled(the_group(), f->at.stamp_ms));
    pass_seconds(40);
    cr_assert_eq(group_oldest_ms(the_group()), published_ms);
    cr_assert_not(group_is_stalled(the_group(), f->at.stamp_ms),
                  "a back-off is no stall");
}

Test(side_lanes, a_full_disk_takes_no_retries_and_that_is_a_stall)
{
    set_limit("queue_head_max", "8");
    set_policy(RETRIES);
    publish_range(0, 99, "t/a", 300);
    set_limit("queue_disk_max", "10000");
    consumers[0].answer = reject_bad;
    join(0, 1, false);
    cr_assert_not(group_is_stalled(the_group(), f->at.stamp_ms));
    pass_seconds(40);
    cr_assert_null(the_group()->sides);
    cr_assert(group_is_stalled(the_group(), f->at.stamp_ms));
    set_limit("queue_disk_max", "");
    pass_seconds(1);
    cr_assert_eq(group_backoff_count(the_group()), 100);
}

Test(side_lanes, limits_include_them)
{
    shelve_retries();
    set_policy(RETRIES " max_messages=100");
    cr_assert_eq(publish_sized(BAD, "t/a", 1, 0).reason, REASON_QUOTA_EXCEEDED);
    leave(0);
    set_policy(RETRIES " max_messages=100 overflow=drop_oldest");
    publish_range(BAD, BAD + 29, "t/a", 1);
    settle();
    cr_assert_eq(group_waiting(the_group()), 100);
    cr_assert_eq(the_group()->counts.dropped[GROUP_DROP_FULL], 31);
    take_census();
    cr_assert(census[29].copies == 0 && census[30].copies == 1);
    join(0, 1, false);
    settle();
    expect_acknowledged(BAD, BAD + 29);
}

Test(side_lanes, messages_expire_in_them)
{
    set_limit("queue_head_max", "8");
    set_policy(RETRIES);
    for (unsigned job = 0; job < 50; job++) {
        (void)publish_sized(job, "t/a", 1, 10);
    }
    consumers[0].answer = reject_bad;
    join(0, 1, false);
    pass_seconds(9);
    cr_assert_gt(count_in(IN_RETRY_LANE), 40);
    pass_seconds(2);
    cr_assert_eq(the_group()->counts.dropped[GROUP_DROP_EXPIRED], 50);
    expect_nothing_left();
}

Test(side_lanes, a_purge_empties_them)
{
    shelve_retries();
    const struct command drain = {
        .type = COMMAND_DRAIN,
        .drain = {.group = bytes_str(GROUP), .max = 1000}};
    cr_assert_eq(fixture_apply(f, 1, &drain).id, 0);
    cr_assert_eq(the_group()->counts.dropped[GROUP_DROP_DRAINED], 100);
    fixture_check(f);
    expect_nothing_left();
}

Test(side_lanes, their_jobs_become_dead_letters_when_the_group_ends)
{
    shelve_retries();
    set_policy("on_reject=retry retry_min_s=60 linger_s=1");
    leave(0);
    pass_seconds(61);
    cr_assert_eq(read_letters(GROUP), 100);
    cr_assert_null(the_group());
}

Test(side_lanes, salvage_keeps_them_and_closes_their_holes)
{
    shelve_retries();
    unsigned deleted = job_in(IN_RETRY_LANE, 40);
    (void)operate(COMMAND_JOBS_DELETE, census[deleted].job_id);
    settle();
    (void)operate(COMMAND_JOBS_DELETE, 1); /* a pending search */
    fixture_forget(f);
    uint64_t waiting = group_waiting(the_group());
    char error[256] = "";
    char directory[sizeof f->dirs[1]] = "/tmp/salvage-XXXXXX";
    struct tables *copy = fixture_tables(directory);
    struct salvage *s = salvage_create();
    cr_assert_eq(salvage_load(s, f->tables[1], copy, error), 0, "%s", error);
    cr_assert_eq(salvage_finish(s, &f->at, bytes_str("position"), error), 0,
                 "%s", error);
    cr_assert_eq(salvage_report(s)->loss_count, 0);
    salvage_destroy(s);
    tables_close(f->tables[1]);
    fixture_remove(f->dirs[1]);
    f->tables[1] = copy;
    memcpy(f->dirs[1], directory, sizeof directory);
    for (size_t i = 0; i < 2; i++) {
        machine_destroy(f->m[i]);
        f->m[i] = fixture_machine(f, i);
        fixture_load(f->m[i], copy);
    }
    cr_assert_eq(the_group()->sides->sums.count, the_group()->sides->sums.span);
    broken = false;
    unsigned before = consumers[0].received;
    pass_seconds(60);
    cr_assert_eq(consumers[0].received - before, waiting);
    cr_assert_eq(jobs[deleted].acknowledged, 0);
    expect_nothing_left();
}

/* ---- hot keys */

static enum answer hold_hot_jobs(unsigned job)
{
    if (job < BAD && jobs[job].deliveries == 0 && the_group()->keys != NULL) {
        cr_assert_geq(job, next_hot_job, "the key is in order");
        next_hot_job = job + 1;
    }
    return broken && job < BAD ? ANSWER_NONE : ANSWER_ACK;
}

/* Publishes 40 jobs with different keys, and returns how many are done. */
static unsigned try_other_keys(unsigned first)
{
    unsigned done = 0;
    for (unsigned job = first; job < first + 40; job++) {
        char topic[16];
        (void)snprintf(topic, sizeof topic, "t/%u", job);
        publish_range(job, job, topic, 1);
    }
    settle();
    for (unsigned job = first; job < first + 40; job++) {
        done += jobs[job].acknowledged;
    }
    return done;
}

/* Jobs 0 to 149 have one key, whose consumer is stuck. */
static void shelve_hot_key(void)
{
    set_limit("queue_head_max", "64");
    set_policy(ORDERED " prefetch=2");
    for (size_t i = 0; i < CONSUMERS; i++) {
        consumers[i].answer = hold_hot_jobs;
        join(i, 1, false);
    }
    publish_range(0, 149, "t/hot", 300);
    settle();
    cr_assert_gt(count_in(IN_KEY_LANE), 90);
    cr_assert_null(the_group()->lane);
    fixture_forget(f);
}

static void finish_hot_key(void)
{
    broken = false;
    for (size_t i = 0; i < CONSUMERS; i++) {
        while (answer_oldest(i, ANSWER_ACK)) {
        }
    }
    expect_nothing_left();
}

Test(side_lanes, a_hot_key_holds_up_no_other_member)
{
    shelve_hot_key();
    cr_assert_gt(try_other_keys(BAD), 20);
    publish_range(150, 199, "t/hot", 300);
    fixture_check(f);
    cr_assert_gt(try_other_keys(BAD + 40), 10);
    finish_hot_key();
    expect_acknowledged(0, BAD + 79);
}

Test(side_lanes, moving_a_hot_key_yields_to_checkpoints)
{
    backlog_set_busy(f->m[1], true);
    set_limit("queue_head_max", "64");
    set_policy(ORDERED " prefetch=2");
    for (size_t i = 0; i < CONSUMERS; i++) {
        consumers[i].answer = hold_hot_jobs;
        join(i, 1, false);
    }
    publish_range(0, 199, "t/hot", 300);
    settle();
    cr_assert(the_group()->sides != NULL && count_in(IN_MAIN_LANE) > 100);
    backlog_set_busy(f->m[1], false);
    settle();
    cr_assert_null(the_group()->lane);
}

Test(side_lanes, a_hot_key_keeps_its_order_while_no_member_is_there)
{
    shelve_hot_key();
    for (size_t i = 0; i < CONSUMERS; i++) {
        leave(i);
    }
    set_limit("queue_memory_max", "1000");
    publish_range(150, 199, "t/hot", 300);
    settle();
    set_limit("queue_memory_max", "");
    join(0, 1, false);
    finish_hot_key();
    expect_acknowledged(0, 199);
}

Test(side_lanes, a_key_lane_drains_when_the_group_is_no_longer_ordered)
{
    shelve_hot_key();
    set_policy("declared=true prefetch=2");
    settle();
    cr_assert_leq(group_head_count(the_group()), 64);
    finish_hot_key();
    expect_acknowledged(0, 149);
}

/* ---- operations on jobs */

Test(side_lanes, retry_all_ends_each_back_off_once)
{
    shelve_retries();
    cr_assert_eq(operate(COMMAND_JOBS_RETRY_ALL, 0).id, 100);
    fixture_check(f);
    pass_seconds(1);
    for (unsigned job = 0; job < 100; job++) {
        cr_assert_eq(jobs[job].deliveries, 2);
    }
    broken = false;
    cr_assert_eq(operate(COMMAND_JOBS_RETRY_ALL, 0).id, 100);
    expect_nothing_left();
    expect_acknowledged(0, 99);
}

Test(side_lanes, retry_all_works_in_slices_and_ends_no_new_back_off)
{
    const unsigned count = 2 * MACHINE_SLICE_MAX + 10;
    set_policy(RETRIES " retry_max_s=60");
    consumers[0].answer = reject_all;
    join(0, 1, false);
    publish_range(0, count - 1, "t/a", 1);
    settle();
    cr_assert_eq(operate(COMMAND_JOBS_RETRY_ALL, 0).id, count);
    cr_assert_geq(the_group()->deferred.count, count - MACHINE_SLICE_MAX);
    fixture_check(f);
    fixture_again(f);
    pass_ms(0);
    for (unsigned job = 0; job < count; job++) {
        cr_assert_eq(jobs[job].deliveries, 2);
    }
    cr_assert_eq(group_backoff_count(the_group()), count);
}

Test(side_lanes, one_job_is_retried_from_memory_or_from_disk)
{
    shelve_retries();
    set_limit("queue_head_max", "16"); /* so that one stays in memory */
    publish_range(100, 100, "t/a", 1);
    settle();
    broken = false;
    unsigned job = job_in(IN_HEAD, 0);
    cr_assert_eq(operate(COMMAND_JOBS_RETRY, census[job].message_id).id, 1);
    settle();
    expect_acknowledged(job, job);
    job = job_in(IN_RETRY_LANE, 50);
    struct machine_result result =
        operate(COMMAND_JOBS_RETRY, census[job].job_id);
    cr_assert(outcome_of(GROUP, result).pending);
    fixture_check(f);
    settle();
    cr_assert_eq(outcome_of(GROUP, result).done, 1);
    expect_acknowledged(job, job);
    cr_assert_eq(group_waiting(the_group()), 99);
    fixture_check(f);
    pass_seconds(60);
    expect_acknowledged(0, 100);
    expect_nothing_left();
}

static void expect_deletion(enum place place, unsigned n)
{
    uint64_t waiting = group_waiting(the_group());
    unsigned job = job_in(place, n);
    uint64_t id = census[job].message_id;
    struct machine_result result = operate(COMMAND_JOBS_DELETE, id);
    settle();
    cr_assert_eq(place == IN_HEAD ? result.id : outcome_of(GROUP, result).done,
                 1);
    cr_assert_eq(group_waiting(the_group()), waiting - 1);
    fixture_check(f);
    take_census();
    cr_assert_eq(census[job].copies, 0);
    jobs[job].acknowledged++; /* so that a delivery would be noticed */
    result = operate(COMMAND_JOBS_DELETE, id);
    settle();
    struct ticket_outcome again = outcome_of(GROUP, result);
    cr_assert(again.known && !again.pending && again.done == 0);
}

Test(side_lanes, one_job_is_deleted_wherever_it_waits)
{
    shelve_retries();
    leave(0);
    publish_range(100, 149, "t/a", 300);
    settle();
    expect_deletion(IN_HEAD, 0);
    expect_deletion(IN_RETRY_LANE, 0);
    expect_deletion(IN_RETRY_LANE, 30);
    expect_deletion(IN_MAIN_LANE, count_in(IN_MAIN_LANE) - 1);
    expect_deletion(IN_MAIN_LANE, 1);
    cr_assert_eq(the_group()->counts.dropped[GROUP_DROP_DRAINED], 5);
    broken = false;
    join(0, 1, false);
    pass_seconds(60);
    expect_acknowledged(0, 149);
    expect_nothing_left();
}

Test(side_lanes, a_job_of_a_hot_key_is_deleted)
{
    shelve_hot_key();
    expect_deletion(IN_KEY_LANE, 20);
    finish_hot_key();
    expect_acknowledged(0, 149);
}

Test(side_lanes, a_refill_cannot_outrun_a_deletion)
{
    set_limit("queue_head_max", "8");
    set_policy("declared=true");
    publish_range(0, 19, "t/a", 1);
    settle();
    unsigned job = job_in(IN_MAIN_LANE, 0);
    join(0, 1, false);
    while (react_once()) {
    }
    struct buf refill = {0};
    cr_assert(fixture_round(f, 1, &refill));
    struct machine_result result =
        operate(COMMAND_JOBS_DELETE, census[job].message_id);
    cr_assert_not(fixture_batch(f, 1, buf_bytes(&refill)).ignored);
    buf_close(&refill);
    struct ticket_outcome outcome = outcome_of(GROUP, result);
    cr_assert(outcome.done == 1 && !outcome.pending);
    expect_nothing_left();
    cr_assert(jobs[job].deliveries == 0 && consumers[0].received == 19);
}

Test(side_lanes, requests_that_cannot_be_met_name_their_cause)
{
    cr_assert(operate(COMMAND_JOBS_RETRY_ALL, 0).ignored, "no such group");
    set_limit("queue_head_max", "8");
    set_policy("declared=true prefetch=1");
    consumers[0].answer = hold_all;
    join(0, 1, false);
    publish_range(0, 19, "t/a", 1);
    settle();
    const struct sighting held = census[job_in(IN_MEMBER, 0)];
    const struct sighting fresh = census[job_in(IN_HEAD, 0)];
    const struct sighting stored = census[job_in(IN_MAIN_LANE, 0)];
    cr_assert_eq(operate(COMMAND_JOBS_DELETE, held.message_id).reason,
                 COMMAND_JOBS_HELD);
    cr_assert_eq(operate(COMMAND_JOBS_RETRY, fresh.job_id).reason,
                 COMMAND_JOBS_NO_BACKOFF);
    cr_assert_eq(operate(COMMAND_JOBS_RETRY, stored.message_id).reason,
                 COMMAND_JOBS_NOT_FOUND);
    cr_assert_eq(operate(COMMAND_JOBS_DELETE, f->m[0]->last_id + 1).reason,
                 COMMAND_JOBS_NOT_FOUND);
    for (unsigned n = 0; n < LANE_SEARCHES_MAX; n++) {
        cr_assert_eq(operate(COMMAND_JOBS_DELETE, 1).reason, 0);
    }
    cr_assert_eq(operate(COMMAND_JOBS_DELETE, 1).reason, COMMAND_JOBS_BUSY);
    settle();
    cr_assert_eq(the_group()->lane->request_count, 0);
    cr_assert_eq(dropped_in_all(), 0);
}
