/* Every message that a durable group accepts ends acknowledged or as a dead
 * letter, and a group with a healthy member makes progress. */
#include "tests/broker/state/queue_world.h"

#include "base/rand.h"
#include "broker/mqtt/levels.h"

static void setup(void)
{
    workers_keep_time = true;
    world_open();
}

TestSuite(work_queue, .init = setup, .fini = world_close);

static enum answer ignore_job_0(unsigned job)
{
    return job == 0 ? ANSWER_NONE : ANSWER_ACK;
}

static enum answer reject_job_0(unsigned job)
{
    return job == 0 ? ANSWER_REJECT : ANSWER_ACK;
}

static enum answer hang(unsigned job)
{
    return ANSWER_NONE;
}

static enum answer reject(unsigned job)
{
    return ANSWER_REJECT;
}

/* ---- no stall */

static void expect_poison_to_pass(const char *policy, bool durable)
{
    set_policy(policy);
    for (size_t i = 0; i < 2; i++) {
        consumers[i].answer = ignore_job_0;
        join(i, 1, durable);
    }
    publish_jobs(0, 0, 1);
    pass_seconds(3); /* both have timed out on it */
    for (unsigned job = 1; job <= 10; job++) {
        (void)publish_job(job, "t/b", 1, 0);
    }
    pass_seconds(1);
    expect_acknowledged(1, 10);
    pass_seconds(5);
    cr_assert_eq(read_letters(GROUP), 1);
    cr_assert_eq(jobs[0].deliveries, 5);
    cr_assert_eq(jobs[0].reason, LETTER_MAX_DELIVERIES);
    cr_assert_eq(jobs[0].consumer[0], 'c');
}

#define RECIPE                                                                 \
    "declared=true ack_timeout_s=1 max_deliveries=5 dead_letter=dead "         \
    "retry_min_s=0"

Test(work_queue, a_poison_message_stalls_no_clean_member)
{
    expect_poison_to_pass(RECIPE, false);
}

Test(work_queue, a_poison_message_stalls_no_persistent_member)
{
    expect_poison_to_pass(RECIPE, true);
}

Test(work_queue, a_poison_message_stalls_no_sticky_group)
{
    expect_poison_to_pass(RECIPE " strategy=sticky", false);
}

Test(work_queue, a_poison_message_stalls_no_other_key)
{
    expect_poison_to_pass(RECIPE " strategy=hash_topic ordered=true", false);
}

Test(work_queue, a_hanging_member_delays_one_message_at_a_time)
{
    set_policy("declared=true ack_timeout_s=1 retry_min_s=0");
    consumers[0].answer = hang;
    join(0, 1, false);
    join(1, 1, false);
    publish_jobs(1, 10, 1);
    pass_seconds(1);
    unsigned before = consumers[0].received;
    publish_jobs(11, 100, 1);
    settle();
    cr_assert_eq(consumers[0].received, before + 1);
    pass_seconds(1);
    expect_acknowledged(1, 100);

    consumers[0].answer = NULL; /* it has recovered */
    before = consumers[0].received;
    for (unsigned job = 101; job <= 200; job++) {
        publish_jobs(job, job, 1);
        settle();
    }
    cr_assert_geq(consumers[0].received, before + 49);
}

static enum answer refuse_the_first_300(unsigned job)
{
    return job <= 300 ? ANSWER_REFUSE : ANSWER_ACK;
}

Test(work_queue, messages_that_no_member_may_receive_do_not_block_others)
{
    set_policy("declared=true");
    consumers[0].answer = refuse_the_first_300;
    join(0, 1, false);
    publish_jobs(1, 310, 1);
    settle();
    expect_acknowledged(301, 310);
    join(1, 1, false);
    pass_seconds(10);
    expect_acknowledged(1, 300);
}

Test(work_queue, a_group_that_does_not_move_is_reported_as_stalled)
{
    set_policy("declared=true");
    consumers[0].answer = hang;
    join(0, 1, false);
    publish_jobs(1, 101, 1);
    cr_assert_not(group_is_stalled(the_group(), f->at.stamp_ms));
    pass_seconds(31);
    cr_assert(group_is_stalled(the_group(), f->at.stamp_ms));
    join(1, 1, false);
    settle();
    cr_assert_not(group_is_stalled(the_group(), f->at.stamp_ms));
}

/* ---- retries */

Test(work_queue, a_rejected_message_becomes_a_dead_letter_at_once)
{
    set_policy("declared=true max_deliveries=5");
    consumers[0].answer = reject;
    join(0, 1, true);
    publish_jobs(0, 0, 1);
    settle();
    cr_assert_eq(read_letters(GROUP), 1);
    cr_assert_eq(jobs[0].deliveries, 1);
    cr_assert_eq(jobs[0].reason, LETTER_REJECTED);
    cr_assert_str_eq(jobs[0].consumer, "c0");
}

Test(work_queue, retries_back_off_up_to_the_maximum)
{
    static const uint64_t gaps_s[] = {2, 4, 8, 10, 10};
    set_policy("declared=true on_reject=retry retry_min_s=2 retry_max_s=10 "
               "max_deliveries=6");
    consumers[0].answer = reject_job_0;
    join(0, 1, false);
    publish_jobs(0, 5, 1);
    settle();
    expect_acknowledged(1, 5);
    fixture_check(f);
    fixture_again(f);
    pass_seconds(40);
    cr_assert_eq(jobs[0].deliveries, 6);
    for (size_t i = 0; i < 5; i++) {
        cr_assert_eq(jobs[0].delivered_ms[i + 1] - jobs[0].delivered_ms[i],
                     gaps_s[i] * 1000);
    }
    cr_assert_eq(read_letters(GROUP), 1);
}

Test(work_queue, an_ordered_key_waits_with_its_message)
{
    set_policy("declared=true on_reject=retry retry_min_s=3 "
               "strategy=hash_topic ordered=true");
    consumers[0].answer = reject_job_0;
    join(0, 1, false);
    publish_jobs(0, 0, 1);
    settle();
    publish_jobs(1, 1, 1);
    (void)publish_job(2, "t/other", 1, 0);
    pass_seconds(2);
    expect_acknowledged(2, 2);
    cr_assert_eq(jobs[1].deliveries, 0);
    consumers[0].answer = NULL;
    pass_seconds(1);
    expect_acknowledged(0, 2);
}

/* ---- dead letters */

static void make_letters(const char *policy, unsigned count)
{
    set_policy(policy);
    consumers[0].answer = reject;
    join(0, 1, false);
    publish_jobs(1, count, 1);
    settle();
    consumers[0].answer = NULL;
}

Test(work_queue, dead_letters_are_replayed_and_deleted_by_id_or_all)
{
    make_letters("declared=true", 20);
    fixture_forget(f);
    cr_assert_eq(read_letters(GROUP), 20);
    cr_assert_eq(request_letters(GROUP, true, jobs[7].letter_id).id, 1);
    cr_assert_eq(request_letters(GROUP, true, jobs[7].letter_id).id, 1);
    cr_assert_eq(request_letters(GROUP, false, jobs[1].letter_id).id, 1);
    fixture_check(f);
    settle();
    expect_acknowledged(7, 7);
    cr_assert_eq(read_letters(GROUP), 18);
    cr_assert(jobs[1].letters == 0 && jobs[7].letters == 0);
    cr_assert_eq(request_letters(GROUP, true, 0).id, 18);
    settle();
    expect_acknowledged(2, 20);
    cr_assert_eq(jobs[1].acknowledged, 0);
    cr_assert_eq(fixture_backlog(f).lanes, 0);
    cr_assert_eq(fixture_backlog(f).disk_bytes, 0);
}

Test(work_queue, a_replay_that_fails_again_ends)
{
    make_letters("declared=true", 20);
    consumers[0].answer = reject;
    (void)request_letters(GROUP, true, 0);
    settle();
    cr_assert_eq(read_letters(GROUP), 20);
    cr_assert_eq(jobs[20].deliveries, 2);
}

Test(work_queue, dead_letters_outlive_their_group)
{
    make_letters("declared=true", 3);
    leave(0);
    set_policy("");
    cr_assert_null(the_group());
    cr_assert_eq(request_letters(GROUP, true, 0).reason,
                 REASON_NO_MATCHING_SUBSCRIBERS);
    cr_assert_eq(read_letters(GROUP), 3);
    cr_assert_eq(request_letters(GROUP, false, 0).id, 3);
    cr_assert_eq(read_letters(GROUP), 0);
    settle();
    cr_assert_eq(fixture_backlog(f).lanes, 0);
}

Test(work_queue, dead_letters_are_bounded_by_bytes_and_age)
{
    make_letters("declared=true dead_letter_max_bytes=500 "
                 "dead_letter_max_age_s=100",
                 50);
    unsigned kept = HAS_LEVEL(IDENTITY_LEVEL) ? 8 : 11; /* a tag adds bytes */
    cr_assert_eq(read_letters(GROUP), kept, "%u", read_letters(GROUP));
    cr_assert_eq(jobs[50].letters, 1, "the oldest go first");
    pass_seconds(99);
    cr_assert_eq(read_letters(GROUP), kept);
    pass_seconds(2);
    cr_assert_eq(read_letters(GROUP), 0);
}

Test(work_queue, a_policy_may_discard_dead_letters)
{
    make_letters("declared=true keep_dead_letters=false", 3);
    cr_assert_eq(read_letters(GROUP), 0);
    cr_assert_eq(the_group()->counts.dropped[GROUP_DROP_DELIVERIES], 3);
}

Test(work_queue, a_dead_letter_topic_does_not_feed_its_own_group)
{
    make_letters("declared=true dead_letter=t/dead", 1);
    cr_assert_eq(jobs[1].deliveries, 1);
    cr_assert_eq(read_letters(GROUP), 1);
}

/* ---- QoS 2 */

static void lose_node_2(void)
{
    note_effects();
    fixture_down(f, 2, 1);
    consumers[1].conn = 0;
    (void)fixture_work(f);
    settle();
}

Test(work_queue, qos_2_that_a_dead_node_never_claimed_goes_to_another_member)
{
    set_policy("declared=true");
    join(0, 2, false);
    join(1, 2, false);
    consumers[1].node_hangs = true;
    publish_jobs(1, 30, 2);
    settle();
    cr_assert_eq(consumers[0].received, HAS_LEVEL(GROUP_JOBS_LEVEL)
                                            ? 30 - (SHARE_JOB_WINDOW + 1)
                                            : 15);
    fixture_check(f);
    lose_node_2();
    expect_acknowledged(1, 30);
}

static void lose_a_qos_2_delivery(const char *policy)
{
    set_policy(policy);
    consumers[1].answer = hang;
    join(1, 2, false);
    publish_jobs(1, 1, 2);
    settle();
    join(0, 2, false);
    lose_node_2();
    fixture_check(f);
    pass_seconds(5);
}

Test(work_queue, qos_2_that_may_have_arrived_becomes_a_dead_letter)
{
    lose_a_qos_2_delivery("declared=true");
    cr_assert_eq(jobs[1].deliveries, 1);
    cr_assert_eq(read_letters(GROUP), 1);
    cr_assert_eq(jobs[1].reason, LETTER_UNCONFIRMED);
}

Test(work_queue, a_policy_may_redeliver_it_instead)
{
    lose_a_qos_2_delivery("declared=true redeliver_qos2=true");
    expect_acknowledged(1, 1);
    cr_assert_eq(read_letters(GROUP), 0);
}

Test(work_queue, qos_2_of_an_absent_persistent_member_times_out)
{
    set_policy("declared=true ack_timeout_s=10");
    consumers[0].answer = hang;
    join(0, 2, true);
    publish_jobs(1, 1, 2);
    settle();
    leave(0);
    join(1, 2, false);
    pass_seconds(9);
    cr_assert_eq(read_letters(GROUP), 0);
    pass_seconds(1);
    cr_assert_eq(read_letters(GROUP), 1);
    cr_assert_eq(consumers[1].received, 0);
}

Test(work_queue, a_member_that_has_left_may_still_settle_its_qos_2_messages)
{
    set_policy("declared=true");
    consumers[0].answer = hang;
    join(0, 2, false);
    publish_jobs(1, 2, 2);
    settle();
    uint64_t entries[2];
    size_t count = 0;
    for (size_t i = 0; i < pending_count; i++) {
        if (pending[i].kind == EFFECT_GROUP_DELIVER) {
            entries[count++] = pending[i].n;
        }
    }
    cr_assert_eq(count, 2);
    leave(0);
    join(1, 2, false);
    uint64_t session = consumers[0].session;
    (void)fixture_ack(f, 1, COMMAND_ACK_GROUP, 0, entries[0], session);
    (void)fixture_ack(f, 1, COMMAND_ACK_GROUP_UNSENT, 0, entries[1], session);
    pass_seconds(10);
    cr_assert_eq(jobs[1].deliveries, 1);
    expect_acknowledged(2, 2);
    cr_assert_eq(read_letters(GROUP), 0);
}

Test(work_queue, a_late_report_does_not_stop_a_resumed_member_at_qos_0)
{
    fixture_allow_qos0(f);
    set_policy("declared=true");
    consumers[0].answer = hang;
    join(0, 0, true);
    publish_jobs(1, 1, 1);
    settle();
    uint64_t entry = 0;
    for (size_t i = 0; i < pending_count; i++) {
        entry = pending[i].kind == EFFECT_GROUP_DELIVER ? pending[i].n : entry;
    }
    cr_assert_neq(entry, 0);
    leave(0);
    join(0, 0, true);
    settle();
    /* The old connection's worker has found it closed. */
    (void)fixture_ack(f, 1, COMMAND_ACK_GROUP_UNSENT, 0, entry,
                      consumers[0].session);
    consumers[0].answer = NULL;
    publish_jobs(2, 2, 1);
    pass_seconds(2);
    cr_assert_eq(jobs[2].deliveries, HAS_LEVEL(STALE_UNSENT_LEVEL) ? 1 : 0);
}

/* ---- clean sessions and delayed messages */

Test(work_queue, a_group_lingers_after_its_last_member)
{
    (void)fixture_setting(f, "shared_group", "linger_s=60");
    join(0, 1, false);
    leave(0);
    publish_jobs(1, 5, 1);
    pass_seconds(59);
    fixture_check(f);
    join(0, 1, false);
    settle();
    expect_acknowledged(1, 5);
    leave(0);
    publish_jobs(6, 3000, 1);
    pass_seconds(60);
    cr_assert_null(the_group());
    cr_assert_eq(read_letters(GROUP), 2995);
    cr_assert_eq(jobs[6].reason, LETTER_NO_CONSUMER);
    cr_assert_eq(publish_job(0, "t/a", 1, 0).reason,
                 REASON_NO_MATCHING_SUBSCRIBERS);
}

Test(work_queue, a_transient_group_loses_no_delayed_message_with_a_dead_node)
{
    if (HAS_LEVEL(SHARED_QUEUES_LEVEL)) {
        set_policy("durable=false");
    }
    join(0, 1, false);
    join(1, 1, false);
    for (unsigned job = 1; job <= 30; job++) {
        (void)publish_job(job, "t/a", 1, 500);
    }
    consumers[1].node_hangs = true;
    pass_seconds(1);
    cr_assert_not(the_group()->durable);
    fixture_check(f);
    lose_node_2();
    expect_acknowledged(1, 30);
}

Test(work_queue, a_delayed_message_without_subscriber_is_kept)
{
    (void)publish_job(1, "t/a", 1, 500);
    (void)publish_job(2, "t/a", 0, 500);
    (void)publish_job(3, "other", 1, 500);
    pass_seconds(1);
    cr_assert_eq(read_letters(LETTERS_UNMATCHED), 2);
    cr_assert_eq(jobs[1].reason, LETTER_NO_SUBSCRIBER);
    join(0, 1, false);
    (void)request_letters(LETTERS_UNMATCHED, true, 0);
    settle();
    expect_acknowledged(1, 1);
    cr_assert_eq(read_letters(LETTERS_UNMATCHED), 1);
    f->at.stamp_ms += LETTERS_UNMATCHED_AGE_S * UINT64_C(1000);
    settle();
    cr_assert_eq(read_letters(LETTERS_UNMATCHED),
                 HAS_LEVEL(NO_AGE_LIMIT_LEVEL));
}

Test(work_queue, a_subscriber_that_only_the_proposer_knows_is_a_match)
{
    struct buf wanted = {0};
    struct buf rights = {0};
    for (unsigned job = 1; job <= 2; job++) {
        uint64_t id = publish_job(job, "t/a", 1, 500).id;
        command_right_put(&rights, &(struct command_right){id, true});
        buf_clear(&wanted);
        buf_add_uvarint(&wanted, id);
    }
    f->at.stamp_ms += 1000;
    const struct command fire = {
        .type = COMMAND_FIRE,
        .fire = {.until_ms = f->at.stamp_ms,
                 .max = 2,
                 .rights = {true, buf_bytes(&rights), 2},
                 .wanted = buf_bytes(&wanted)}};
    (void)fixture_apply(f, 1, &fire);
    cr_assert_eq(read_letters(LETTERS_UNMATCHED), 1);
    cr_assert_eq(jobs[1].letters, 1);
    buf_close(&wanted);
    buf_close(&rights);
}

Test(work_queue, an_overdue_message_does_not_overtake_those_that_are_due)
{
    join(0, 1, false);
    (void)publish_job(1, "t/a", 1, 500);
    f->at.stamp_ms += 1000;
    const struct command overdue = {
        .type = COMMAND_PUBLISH,
        .publish = {.delayed = true,
                    .delay_absolute = true,
                    .delay = f->at.stamp_ms - 100,
                    .expiry_s = NEVER,
                    .message = {.topic = bytes_str("t/a"),
                                .payload = bytes_str("2"),
                                .qos = 1}}};
    (void)fixture_apply(f, 1, &overdue);
    cr_assert_eq(effects_of(f, EFFECT_GROUP_DELIVER), 0);
    fixture_fire(f, f->at.stamp_ms);
    cr_assert_str_eq(effect_at(f, EFFECT_GROUP_DELIVER, 0)->payload, "1");
    cr_assert_str_eq(effect_at(f, EFFECT_GROUP_DELIVER, 1)->payload, "2");
}

/* ---- all of it at random */

static struct rand dice;

static enum answer answer_at_random(unsigned job)
{
    if (job % 17 == 0) {
        return ANSWER_NONE;
    }
    uint64_t n = rand_below(&dice, 12);
    return n < 9 ? ANSWER_ACK : n < 11 ? ANSWER_NONE : ANSWER_REJECT;
}

static void change_policy(void)
{
    static const char *const strategies[] = {
        "round_robin", "sticky", "least_inflight", "hash_topic ordered=true"};
    static const char *const extras[] = {
        "", " retry_min_s=1 on_reject=retry", " grace_s=2 redeliver_qos2=true",
        " retry_min_s=2 retry_max_s=3 dead_letter=t/dead"};
    char *words = mem_printf(
        "linger_s=3 ack_timeout_s=2 max_deliveries=3 strategy=%s%s",
        strategies[rand_below(&dice, 4)], extras[rand_below(&dice, 4)]);
    set_policy(words);
    mem_free(words);
}

static void random_step(unsigned *published, bool *accepted)
{
    static const char *const topics[] = {"t/a", "t/b", "t/c"};
    size_t i = rand_below(&dice, CONSUMERS);
    uint64_t what = rand_below(&dice, 100);
    if (what < 35) {
        unsigned job = ++*published;
        accepted[job] = publish_job(job, topics[rand_below(&dice, 3)],
                                    (uint8_t)(1 + rand_below(&dice, 2)), 0)
                            .reason == 0;
    } else if (what < 85) {
        (void)(react_once() || fixture_refill_once(f));
    } else if (what < 89) {
        pass_seconds(1);
    } else if (what < 96 && consumers[i].conn == 0) {
        consumers[i].answer =
            rand_below(&dice, 5) == 0 ? hang : answer_at_random;
        join(i, (uint8_t)(1 + rand_below(&dice, 2)), rand_below(&dice, 2) == 0);
    } else if (what < 96) {
        leave(i);
    } else if (what < 97) {
        change_policy();
    } else if (what < 98) {
        (void)request_letters(GROUP, true, 0);
    } else {
        fixture_forget(f);
        fixture_again(f);
    }
}

static void run(uint64_t seed)
{
    static bool accepted[JOBS_MAX];
    unsigned published = 0;
    rand_seed(&dice, seed);
    fixture_level_2(f, seed % 2 == 0 ? "3" : "");
    change_policy();
    for (size_t step = 0; step < 700; step++) {
        random_step(&published, accepted);
    }
    if (consumers[0].conn != 0) {
        leave(0);
    }
    consumers[0].answer = NULL; /* one healthy member is enough */
    join(0, 2, false);
    pass_seconds(200);
    cr_assert_eq(the_group()->entry_count + group_waiting(the_group()), 0,
                 "seed %llu: the group has stalled", (unsigned long long)seed);
    (void)read_letters(GROUP);
    for (unsigned job = 1; job <= published; job++) {
        cr_assert(
            !accepted[job] || jobs[job].acknowledged + jobs[job].letters > 0,
            "seed %llu: job %u has vanished", (unsigned long long)seed, job);
    }
}

/* SEEDS in the environment asks for a longer search. */
Test(work_queue, no_accepted_job_vanishes_and_no_group_stalls)
{
    const char *count = getenv("SEEDS");
    uint64_t seeds = count == NULL ? 8 : strtoull(count, NULL, 10);
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        run(seed);
        world_close();
        world_open();
    }
}
