/* At level 4, blocked keys hold up no others, and keys are served in order of
 * age, or in turn. */
#include "tests/broker/state/side_world.h"

#include "broker/mqtt/levels.h"
#include "broker/mqtt/share_key.h"
#include "broker/state/ground/groups/yield.h"
#include "broker/state/ground/store/lane_sweeps.h"

#define HASHED  "declared=true strategy=hash_topic ordered=true"
#define RETRIES " on_reject=retry retry_min_s=60"
#define GOOD    3000U /* jobs with lower numbers fail while `broken` is set */

static bool broken;
static unsigned key_of[JOBS_MAX];
static unsigned next_of_key[JOBS_MAX];
static unsigned arrivals[JOBS_MAX];
static unsigned arrival_count;

static void open_world(void)
{
    side_world_open();
    f->at.level = 4;
    set_limit("queue_head_max", "64");
    broken = true;
}

TestSuite(key_lanes, .init = open_world, .fini = world_close);

static enum answer accept_in_order(unsigned job)
{
    cr_assert_geq(job, next_of_key[key_of[job]], "job %u is late", job);
    next_of_key[key_of[job]] = job + 1;
    arrivals[arrival_count++] = job;
    return ANSWER_ACK;
}

static enum answer hold_in_order(unsigned job)
{
    (void)accept_in_order(job);
    return broken ? ANSWER_NONE : ANSWER_ACK;
}

static enum answer reject_bad(unsigned job)
{
    return broken && job < GOOD ? ANSWER_REJECT : accept_in_order(job);
}

static enum answer refuse_all(unsigned job)
{
    return ANSWER_REFUSE;
}

static void start(size_t i, enum answer (*answer)(unsigned job))
{
    consumers[i].answer = answer;
    join(i, 1, false);
}

/* The keys are numbered from `first` too, and take turns. */
static void publish_keys(unsigned first, unsigned count, unsigned keys)
{
    for (unsigned job = first; job < first + count; job++) {
        char topic[16];
        key_of[job] = first + (job - first) % keys;
        (void)snprintf(topic, sizeof topic, "t/%u", key_of[job]);
        publish_range(job, job, topic, 1);
    }
}

static uint64_t bucket_of(unsigned key)
{
    char topic[16];
    (void)snprintf(topic, sizeof topic, "t/%u", key);
    return share_key(share_key_hash(bytes_str(topic)));
}

static void expect_all_to_finish(void)
{
    broken = false;
    for (size_t i = 0; i < CONSUMERS; i++) {
        while (answer_oldest(i, ANSWER_ACK)) {
        }
    }
    settle();
    struct backlog_status status = fixture_backlog(f);
    cr_assert_eq(group_unfinished(the_group()), 0);
    cr_assert(status.lanes == 0 && status.memory_bytes == 0);
}

/* ---- failing keys */

static void fail_keys(unsigned keys)
{
    set_policy(HASHED RETRIES " max_inflight_per_key=1");
    publish_keys(0, 1000, keys);
    publish_keys(GOOD, 50, 50);
    start(0, reject_bad);
    settle();
    expect_acknowledged(GOOD, GOOD + 49);
    cr_assert_eq(group_backoff_count(the_group()), keys);
    fixture_check(f);
    fixture_forget(f);
}

static void expect_recovery(void)
{
    broken = false;
    pass_ms(59000);
    cr_assert_eq(group_waiting(the_group()), 1000);
    pass_ms(1000);
    expect_acknowledged(0, 999);
    expect_all_to_finish();
}

Test(key_lanes, eight_failing_keys)
{
    fail_keys(8);
    expect_recovery();
}

Test(key_lanes, more_failing_keys_than_the_head_holds)
{
    fail_keys(250);
    fixture_again(f);
    expect_recovery();
}

Test(key_lanes, keys_share_the_lanes_of_buckets_beyond_the_memory_bound)
{
    set_limit("queue_memory_max", "256000");
    fail_keys(250);
    unsigned exact = 0;
    for (struct lane *l = NULL;
         (l = group_next_lane(the_group(), l)) != NULL;) {
        exact += l->side->is_exact;
    }
    cr_assert(exact > 0 && exact <= 100, "%u", exact);
    expect_recovery();
}

Test(key_lanes, a_healthy_job_wakes_no_lane)
{
    fail_keys(1000);
    settle();
    publish_keys(GOOD + 50, 1, 1);
    while (react_once()) {
    }
    expect_acknowledged(GOOD + 50, GOOD + 50);
    cr_assert(list_empty(lanes_awake(f->m[1]->lanes, f->at.stamp_ms)));
}

Test(key_lanes, an_operator_ends_back_offs_on_disk)
{
    fail_keys(250);
    broken = false;
    unsigned job = job_in(IN_KEY_LANE, 0);
    cr_assert_eq(operate(COMMAND_JOBS_RETRY, census[job].job_id).reason, 0);
    settle();
    cr_assert_eq(group_waiting(the_group()), 996);
    cr_assert_eq(operate(COMMAND_JOBS_RETRY_ALL, 0).id, 249);
    expect_all_to_finish();
}

Test(key_lanes, drop_oldest_drops_from_many_lanes_in_one_round)
{
    fail_keys(1000);
    set_policy(HASHED RETRIES " max_messages=500 overflow=drop_oldest");
    cr_assert_lt(fixture_refill(f), 100);
    cr_assert_eq(group_waiting(the_group()), 500);
}

Test(key_lanes, a_purge_takes_the_lanes_in_slices)
{
    set_policy(HASHED RETRIES);
    publish_keys(0, 1500, 1500);
    start(0, reject_all);
    settle();
    const struct command drain = {
        .type = COMMAND_DRAIN,
        .drain = {.group = bytes_str(GROUP), .max = 1000}};
    cr_assert_gt(fixture_apply(f, 1, &drain).id, 0);
    cr_assert_eq(fixture_apply(f, 1, &drain).id, 0);
    cr_assert_eq(dropped_in_all(), 1500);
    expect_all_to_finish();
}

Test(key_lanes, ordered_alone_lets_no_job_pass_a_failing_one)
{
    set_policy("declared=true ordered=true" RETRIES);
    publish_range(0, 0, "t/0", 1);
    publish_range(GOOD, GOOD + 9, "t/0", 1);
    start(0, reject_bad);
    pass_ms(60000);
    cr_assert(jobs[0].deliveries == 2 && arrival_count == 0);
    broken = false;
    pass_ms(120000);
    cr_assert_eq(arrival_count, 11);
}

Test(key_lanes, a_key_does_not_wait_for_another_of_its_bucket)
{
    unsigned twin = 1;
    while (bucket_of(twin) != bucket_of(0)) {
        twin++;
    }
    fail_keys(1);
    char topic[16];
    (void)snprintf(topic, sizeof topic, "t/%u", twin);
    publish_range(GOOD + 50, GOOD + 50, topic, 1);
    settle();
    expect_acknowledged(GOOD + 50, GOOD + 50);
}

/* ---- members */

static void hang_one_member(const char *policy)
{
    set_policy(policy);
    start(0, hold_in_order);
    start(1, accept_in_order);
    start(2, accept_in_order);
    publish_keys(0, 1500, 300);
    settle();
    for (unsigned job = 0; job < 1500; job++) {
        const struct group_member *home =
            groups_home(the_group(), bucket_of(key_of[job]));
        cr_assert_eq(jobs[job].acknowledged,
                     home->session != consumers[0].session, "job %u", job);
    }
}

Test(key_lanes, only_the_keys_of_a_hung_member_wait)
{
    hang_one_member(HASHED);
    expect_all_to_finish();
}

Test(key_lanes, they_also_wait_without_ordered)
{
    hang_one_member("declared=true strategy=hash_topic");
    expect_all_to_finish();
}

Test(key_lanes, they_go_on_when_it_leaves)
{
    hang_one_member(HASHED);
    memset(next_of_key, 0, sizeof next_of_key);
    leave(0);
    expect_all_to_finish();
}

static void expect_keys_to_move(const char *policy, unsigned keys)
{
    set_policy(policy);
    publish_keys(0, 400, keys);
    for (size_t i = 0; i < CONSUMERS; i++) {
        start(i, hold_in_order);
    }
    for (unsigned n = 0; n < 20; n++) {
        cr_assert(answer_oldest(0, ANSWER_ACK));
        settle();
    }
    for (size_t i = 1; i < CONSUMERS; i++) {
        cr_assert_gt(consumers[i].received, 0, "consumer %zu", i);
    }
    expect_all_to_finish();
}

Test(key_lanes, busy_keys_move_to_members_that_join)
{
    expect_keys_to_move(HASHED " prefetch=19", 16);
}

Test(key_lanes, without_a_hash_each_member_gets_a_key)
{
    expect_keys_to_move(
        "declared=true ordered=true prefetch=16 max_inflight_per_key=99",
        CONSUMERS);
}

Test(key_lanes, jobs_that_a_member_may_not_read_go_to_the_others)
{
    set_policy(HASHED);
    start(0, refuse_all);
    publish_keys(0, 300, 30);
    settle();
    start(1, accept_in_order);
    settle();
    expect_acknowledged(0, 299);
}

Test(key_lanes, a_time_out_leaves_the_job_that_was_sent_before)
{
    set_policy(HASHED " ack_timeout_s=5");
    start(0, hold_all);
    publish_keys(0, 3, 1);
    settle();
    time_out_job(0, 1);
    start(1, NULL);
    settle();
    cr_assert_eq(count_in(IN_MEMBER), 1);
    cr_assert_eq(census[0].place, IN_MEMBER);
    cr_assert_eq(consumers[1].received, 0);
}

/* ---- which key is next */

static void expect_oldest_first(const char *policy)
{
    set_policy(policy);
    for (size_t i = 0; i < 3; i++) {
        start(i, accept_in_order);
    }
    publish_keys(0, 60, 30);
    for (unsigned n = 0; n < 60; n++) {
        pass_ms(50);
        cr_assert_eq(arrivals[n], n);
    }
}

Test(key_lanes, the_oldest_job_goes_first_under_a_rate)
{
    expect_oldest_first(HASHED " rate_messages=20");
}

Test(key_lanes, the_oldest_job_goes_first_under_max_inflight)
{
    expect_oldest_first(HASHED " max_inflight=2");
}

/* The backlog was published without a consumer, key after key. */
static void expect_turns(const char *policy)
{
    set_policy(policy);
    for (unsigned key = 0; key < 3; key++) {
        publish_keys(key * 500, 500, 1);
    }
    settle();
    start(0, hold_in_order);
    for (unsigned n = 0; n < 300; n++) {
        cr_assert(answer_oldest(0, ANSWER_ACK));
        settle();
    }
    for (unsigned key = 0; key < 1500; key += 500) {
        cr_assert_geq(next_of_key[key] - key, 95);
    }
    publish_keys(GOOD, 1, 1);
    fixture_check(f);
    fixture_again(f);
    for (unsigned n = 0; n < 4; n++) {
        cr_assert(answer_oldest(0, ANSWER_ACK));
        settle();
    }
    cr_assert_eq(jobs[GOOD].deliveries, 1);
    expect_all_to_finish();
}

Test(key_lanes, fair_keys_take_turns)
{
    expect_turns("declared=true fair=true");
}

Test(key_lanes, fair_keys_take_turns_at_their_member)
{
    expect_turns(HASHED " fair=true");
}

Test(key_lanes, a_key_at_its_limit_leaves_the_members_to_others)
{
    set_policy("declared=true max_inflight_per_key=2 prefetch=10");
    publish_keys(0, 1000, 1);
    publish_keys(GOOD, 10, 2);
    start(0, hold_all);
    start(1, hold_all);
    settle();
    consumers[0].answer = consumers[1].answer = NULL;
    cr_assert_eq(consumers[0].received + consumers[1].received, 6);
    cr_assert_eq(jobs[GOOD + 3].deliveries, 1);
    expect_all_to_finish();
}

/* ---- groups without a back-off */

static bool holds_a_good_job(void)
{
    take_census();
    return census[GOOD].place == IN_MEMBER;
}

/* Each attempt takes 50 ms. */
static void expect_failing_jobs_to_yield(const char *policy, unsigned keys)
{
    set_policy(policy);
    publish_keys(0, keys, keys);
    publish_keys(GOOD, 1, 1);
    start(0, hold_all);
    for (unsigned n = 0; !holds_a_good_job(); n++) {
        cr_assert_lt(n, 20 * keys, "the healthy job starves");
        (void)answer_oldest(0, ANSWER_REJECT);
        pass_ms(50);
    }
    fixture_check(f);
}

Test(key_lanes, failing_keys_yield)
{
    expect_failing_jobs_to_yield("declared=true ordered=true on_reject=retry",
                                 20);
}

Test(key_lanes, failing_keys_yield_to_a_key_on_disk)
{
    expect_failing_jobs_to_yield(HASHED " on_reject=retry", 150);
}

Test(key_lanes, failing_jobs_without_keys_yield)
{
    expect_failing_jobs_to_yield("declared=true on_reject=retry", 20);
}

Test(key_lanes, a_key_that_holds_up_no_other_is_retried_at_once)
{
    set_policy("declared=true ordered=true on_reject=retry retry_min_s=0");
    publish_keys(0, 10, 1);
    start(0, hold_all);
    for (unsigned n = 0; n < 20; n++) {
        cr_assert(answer_oldest(0, ANSWER_REJECT));
    }
}

/* ---- more lanes than one command visits */

#define MANY 2300U

static void fail_many_keys(void)
{
    set_policy(HASHED RETRIES);
    publish_keys(0, MANY, MANY);
    start(0, reject_bad);
    settle();
    broken = false;
    cr_assert_gt(side_lane_count(the_group(), true), 2 * LANE_SWEEP_SLICE);
}

static unsigned job_in_the_last_slice(void)
{
    return job_in(IN_KEY_LANE, 2 * LANE_SWEEP_SLICE + 100);
}

/* A machine that loads the state in the middle of a sweep must go on alike. */
static void sweep_one_slice(void)
{
    note_effects();
    cr_assert(fixture_refill_once(f));
    note_effects();
    cr_assert_not_null(lane_sweeps_first(f->m[0]->lanes));
    fixture_check(f);
}

Test(key_lanes, searches_go_slice_by_slice)
{
    fail_many_keys();
    unsigned job = job_in_the_last_slice();
    struct machine_result retry =
        operate(COMMAND_JOBS_RETRY, census[job].job_id);
    sweep_one_slice();
    unsigned requests = 0;
    for (struct lane *l = NULL;
         (l = group_next_lane(the_group(), l)) != NULL;) {
        requests += l->request_count;
    }
    cr_assert_eq(requests, LANE_SWEEP_SLICE);
    fixture_again(f);
    settle();
    expect_acknowledged(job, job);
    cr_assert_eq(outcome_of(GROUP, retry).done, 1);

    uint64_t id = census[job_in_the_last_slice()].job_id;
    for (unsigned again = 0; again < 2; again++) {
        struct machine_result deletion = operate(COMMAND_JOBS_DELETE, id);
        cr_assert(outcome_of(GROUP, deletion).pending);
        settle();
        cr_assert_not(outcome_of(GROUP, deletion).pending);
        cr_assert_eq(outcome_of(GROUP, deletion).done, 1 - again);
    }
    cr_assert_eq(group_waiting(the_group()), MANY - 2);
    for (unsigned n = 0; n < LANE_SEARCHES_MAX; n++) {
        cr_assert_eq(operate(COMMAND_JOBS_DELETE, id).reason, 0);
    }
    cr_assert_eq(operate(COMMAND_JOBS_DELETE, id).reason, COMMAND_JOBS_BUSY);
}

Test(key_lanes, a_job_is_deleted_although_it_returns_before_its_slice)
{
    fail_many_keys();
    unsigned job = job_in_the_last_slice();
    for (struct lane *l = NULL;
         (l = group_next_lane(groups_named(f->m[1]->groups, bytes_str(GROUP)),
                              l)) != NULL;) {
        if (l->side->after_id == census[job].job_id) {
            lane_wake(l); /* so it is read first */
        }
    }
    struct machine_result deletion =
        operate(COMMAND_JOBS_DELETE, census[job].job_id);
    f->at.stamp_ms += 60000;
    pass_ms(0);
    cr_assert_eq(outcome_of(GROUP, deletion).done, 1);
    cr_assert_eq(jobs[job].acknowledged, 0);
    expect_all_to_finish();
}

Test(key_lanes, retry_all_goes_slice_by_slice)
{
    fail_many_keys();
    cr_assert_eq(operate(COMMAND_JOBS_RETRY_ALL, 0).id, MANY);
    sweep_one_slice();
    const struct lane *last = ordered_last(&the_group()->sides->all);
    cr_assert_eq(last->side->released_ms, 0);
    expect_all_to_finish();
    expect_acknowledged(0, MANY - 1);
}

Test(key_lanes, discarded_lanes_leave_their_group_at_once)
{
    fail_many_keys();
    unsigned job = job_in_the_last_slice();
    for (size_t i = 0; i < 2; i++) {
        side_lanes_discard(groups_named(f->m[i]->groups, bytes_str(GROUP)));
    }
    cr_assert_null(the_group()->sides);
    sweep_one_slice();
    fixture_again(f);
    char topic[16];
    (void)snprintf(topic, sizeof topic, "t/%u", job);
    key_of[GOOD] = job;
    publish_range(GOOD, GOOD, topic, 1);
    f->at.stamp_ms += 60000;
    pass_ms(0);
    expect_acknowledged(GOOD, GOOD);
    cr_assert_eq(jobs[job].acknowledged, 0);
    expect_all_to_finish();
    cr_assert_null(lane_sweeps_first(f->m[0]->lanes));
}

Test(key_lanes, blocked_keys_stay_on_disk_through_sweeps)
{
    set_policy(HASHED
               " on_reject=retry retry_min_s=150 max_inflight_per_key=1");
    publish_keys(0, 300, 3);
    start(0, reject_bad);
    pass_seconds(140);
    cr_assert_not_null(the_group()->sides);
    cr_assert_eq(consumers[0].received, 3);
    broken = false;
    pass_seconds(20);
    expect_acknowledged(0, 299);
}

Test(key_lanes, a_job_yields_for_less_than_a_minute)
{
    set_policy("declared=true on_reject=retry max_deliveries=0 retry_min_s=0");
    publish_keys(0, 100, 1);
    f->at.stamp_ms += 3600000;
    publish_keys(100, 1, 1);
    struct group_entry failing =
        *(struct group_entry *)ordered_nth(&the_group()->waiting, 0);
    failing.deliveries = 1000;
    cr_assert(groups_yield_ms(&failing) > 30000 &&
              groups_yield_ms(&failing) < 60000);
}
