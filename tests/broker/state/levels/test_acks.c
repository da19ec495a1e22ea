/* Consumers that do not acknowledge: see broker/mqtt/share_acks.h. */
#include "tests/broker/state/levels/both_sides.h"

#include "broker/state/ground/groups/wait_reason.h"

/* ---- members at QoS 0 */

TEST_BOTH_SIDES(acks, a_member_at_qos_0_gets_no_stored_job, QOS0_MEMBERS_LEVEL)
{
    set_policy("declared=true");
    publish_jobs(1, 5, 1);
    join(0, 0, false);
    pass_ms(1000);
    cr_assert_eq(consumers[0].received, has_level ? 0 : 5);
    cr_assert_eq(group_wait_reason(the_group()),
                 has_level ? WAIT_QOS0_CONSUMERS : WAIT_NONE);
    fixture_check(f);
    join(1, 1, false);
    settle();
    cr_assert_eq(consumers[1].received, has_level ? 5 : 0);
}

static void check_strategy(const char *policy)
{
    open_at_level(QOS0_MEMBERS_LEVEL);
    set_policy(policy);
    join(0, 0, false);
    join(1, 1, false);
    for (unsigned i = 1; i <= 20; i++) {
        char topic[16];
        (void)snprintf(topic, sizeof topic, "t/%u", i);
        (void)publish_job(i, topic, 1, 0);
    }
    settle();
    cr_assert_eq(consumers[1].received, 20, "%s", policy);
    cr_assert_eq(consumers[0].received, 0, "%s", policy);
    world_close();
    memset(consumers, 0, sizeof consumers);
}

Test(acks, no_strategy_waits_for_a_member_at_qos_0)
{
    check_strategy("declared=true");
    check_strategy("durable=true strategy=sticky");
    check_strategy("declared=true strategy=hash_topic");
    check_strategy("declared=true ordered=true");
}

Test(acks, a_member_at_qos_0_gets_its_share_of_qos_0_messages)
{
    open_at_level(QOS0_MEMBERS_LEVEL);
    set_policy("declared=true");
    join(0, 0, false);
    publish_jobs(1, 1, 1);
    (void)publish_job(2, "t/a", 0, 1000);
    f->at.stamp_ms += 1010;
    fixture_fire(f, f->at.stamp_ms);
    cr_assert_eq(effects_of(f, EFFECT_GROUP_DELIVER), 1, "despite the backlog");
    join(1, 1, false);
    settle();
    unsigned count = 0;
    for (unsigned i = 0; i < 10; i++) {
        (void)PUBLISH(f, .topic = "t/a", .payload = "3");
        count += effect_at(f, EFFECT_GROUP_DELIVER, 0)->qos == 0;
    }
    cr_assert_eq(count, 5);
    world_close();
}

Test(acks, the_policy_can_allow_and_bar_a_member_at_qos_0)
{
    open_at_level(QOS0_MEMBERS_LEVEL);
    set_policy("declared=true strategy=hash_topic");
    join(0, 0, false);
    publish_jobs(1, 5, 1);
    set_policy("allow_qos0=true declared=true strategy=hash_topic");
    settle();
    expect_acknowledged(1, 5);
    set_policy("declared=true strategy=hash_topic");
    publish_jobs(6, 7, 1);
    settle();
    cr_assert_eq(group_waiting(the_group()), 2);
    fixture_check(f);
    world_close();
}

Test(acks, a_general_policy_bars_no_member_of_a_share_group)
{
    open_at_level(QOS0_MEMBERS_LEVEL);
    set_limit("shared_group", "durable=true");
    set_limit("shared_group/g", "declared=true");
    join(0, 0, false);
    publish_jobs(1, 5, 1);
    settle();
    expect_acknowledged(1, 5);
    world_close();
}

Test(acks, the_upgrade_bars_a_member_that_is_there)
{
    ONLY_BELOW(QOS0_MEMBERS_LEVEL);
    open_at_level(QOS0_MEMBERS_LEVEL - 1);
    set_policy("declared=true");
    join(0, 0, false);
    f->at.level = QOS0_MEMBERS_LEVEL;
    publish_jobs(1, 5, 1);
    settle();
    cr_assert_eq(group_waiting(the_group()), 5);
    fixture_check(f);
    world_close();
}

/* ---- the default time-out */

static struct group_member *member_of(size_t i)
{
    return groups_member_find(the_group()->groups, the_group(),
                              consumers[i].session);
}

static bool has_default_timeout(void)
{
    return groups_job_terms(member_of(0)).default_ack_timeout;
}

/* Consumer i reports the time-out of its first job. */
static void time_out(size_t i)
{
    const struct group_entry *e =
        container_of(member_of(i)->entries.next, struct group_entry, link);
    worker_report(f, member_of(i),
                  (struct command_report){.kind = REPORT_TIMED_OUT,
                                          .job = e->row.key,
                                          .number = e->number,
                                          .excused = true});
    settle();
}

static enum answer hold_first(unsigned job)
{
    return job == 1 ? ANSWER_NONE : ANSWER_ACK;
}

/* As a worker does. */
static enum answer hold_then_refuse(unsigned job)
{
    return job == 1 && jobs[1].deliveries > 0 ? ANSWER_REFUSE : hold_first(job);
}

TEST_BOTH_SIDES(acks, workers_are_told_of_the_default_time_out,
                DEFAULT_ACK_TIMEOUT_LEVEL)
{
    set_policy("declared=true");
    join(0, 1, false);
    cr_assert_eq(has_default_timeout(), has_level);
    static const char *const spared[] = {
        "ack_timeout_s=0", "ack_timeout_s=60",       "ordered=true",
        "strategy=sticky", "max_inflight_per_key=2", "max_inflight=5",
        "max_deliveries=1"};
    for (size_t i = 0; i < sizeof spared / sizeof *spared; i++) {
        set_policy(spared[i]);
        cr_assert_not(has_default_timeout(), "%s", spared[i]);
    }
}

Test(acks, the_upgrade_tells_a_worker_that_holds_a_job)
{
    ONLY_BELOW(DEFAULT_ACK_TIMEOUT_LEVEL);
    open_at_level(DEFAULT_ACK_TIMEOUT_LEVEL - 1);
    set_policy("declared=true");
    consumers[0].answer = hold_first;
    join(0, 1, false);
    publish_jobs(1, 1, 1);
    settle();
    f->at.level = DEFAULT_ACK_TIMEOUT_LEVEL;
    fixture_expire(f);
    cr_assert_eq(effect_at(f, EFFECT_NOTICE, 0)->n, GROUP_NOTICE_POLICY);
    world_close();
}

Test(acks, an_overdue_job_waits_for_another_connection)
{
    open_at_level(DEFAULT_ACK_TIMEOUT_LEVEL);
    set_policy("durable=true max_deliveries=2"); /* and not declared */
    consumers[0].answer = hold_then_refuse;
    join(0, 1, false);
    publish_jobs(1, 1, 1);
    settle();
    time_out(0);
    publish_jobs(2, 10, 1);
    settle();
    expect_acknowledged(2, 10);
    cr_assert_eq(jobs[1].deliveries, 1);
    for (unsigned i = 0; i < 3; i++) {
        fixture_check(f);
        fixture_again(f);
        pass_ms(GROUP_REFUSAL_MS);
    }
    cr_assert_eq(read_letters(GROUP), 0);
    cr_assert_eq(groups_oldest(the_group())->deliveries, 0);
    join(1, 1, false);
    settle();
    expect_acknowledged(1, 1);
    world_close();
}

Test(acks, a_resumed_session_gets_its_overdue_job_at_once)
{
    open_at_level(DEFAULT_ACK_TIMEOUT_LEVEL);
    set_policy("declared=true");
    consumers[0].answer = hold_first;
    join(0, 1, true);
    publish_jobs(1, 1, 1);
    settle();
    time_out(0);
    cr_assert_eq(group_waiting(the_group()), 1);
    leave(0);
    consumers[0].answer = NULL;
    join(0, 1, true);
    settle();
    cr_assert_eq(group_unfinished(the_group()), 0);
    world_close();
}

Test(acks, jobs_that_keep_failing_do_not_stop_the_only_consumer)
{
    open_at_level(DEFAULT_ACK_TIMEOUT_LEVEL);
    set_policy("declared=true");
    consumers[0].answer = hold_all;
    join(0, 1, false);
    publish_jobs(1, 1, 1);
    settle();
    time_out(0);
    publish_jobs(2, 2, 1);
    settle();
    consumers[0].answer = NULL;
    publish_jobs(3, 10, 1);
    settle();
    expect_acknowledged(3, 10);
    world_close();
}

Test(acks, a_silent_consumer_among_others_gets_one_job_at_a_time)
{
    open_at_level(DEFAULT_ACK_TIMEOUT_LEVEL);
    set_policy("declared=true");
    consumers[0].answer = hold_all;
    join(0, 1, false);
    publish_jobs(1, 1, 1);
    join(1, 1, false);
    settle();
    time_out(0);
    publish_jobs(2, 10, 1);
    settle();
    cr_assert_eq(consumers[1].received, 9);
    world_close();
}
