/* A full group refuses a message before routing, or not at all. */
#include "broker/mqtt/levels.h"
#include "tests/broker/state/queue_world.h"

static enum answer hang(unsigned job)
{
    return ANSWER_NONE;
}

/* The consumer has room for a second job, but not for one of the same key. */
static void block_key_at(uint32_t level)
{
    f->at.level = level;
    set_policy("declared=true max_bytes=1 max_inflight_per_key=1");
    join(0, 1, false);
    consumers[0].answer = hang;
    cr_assert_eq(publish_job(1, "t/a", 1, 0).reason, REASON_SUCCESS);
    settle();
}

TestSuite(late_refusals, .init = world_open, .fini = world_close);

Test(late_refusals, a_job_above_max_bytes_waits_for_its_key)
{
    block_key_at(ADMITTED_JOB_LEVEL);
    cr_assert_eq(publish_job(2, "t/a", 1, 0).reason, REASON_SUCCESS);
    struct machine_result next = publish_job(3, "t/a", 1, 0);
    cr_assert_eq(next.reason, REASON_QUOTA_EXCEEDED);
    cr_assert_not(next.routed);
    cr_assert_eq(group_waiting(the_group()), 1);
    leave(0);
    join(1, 1, false);
    pass_seconds(2);
    expect_acknowledged(1, 2);
}

Test(late_refusals, a_qos0_timeout_that_is_due_at_once_passes_the_limit)
{
    block_key_at(ADMITTED_JOB_LEVEL);
    set_policy("declared=true max_bytes=1 paused=true");
    const struct command timeout = {
        .type = COMMAND_PUBLISH,
        .publish = {
            .delayed = true,
            .expiry_s = UINT32_MAX,
            .message = {.topic = bytes_str("t/a"), .payload = bytes_str("2")}}};
    cr_assert_eq(fixture_apply(f, 1, &timeout).reason, REASON_SUCCESS);
    cr_assert_eq(group_waiting(the_group()), 1);
}

Test(late_refusals, a_refused_replacement_leaves_the_timeout_pending)
{
    block_key_at(ADMITTED_JOB_LEVEL);
    set_policy("declared=true max_bytes=1 paused=true");
    struct command timeout = {.type = COMMAND_PUBLISH,
                              .publish = {.delayed = true,
                                          .delay = 60000,
                                          .delayed_id = bytes_str("order"),
                                          .expiry_s = UINT32_MAX}};
    timeout.publish.message = (struct message_parts){
        .topic = bytes_str("t/a"), .payload = bytes_str("2"), .qos = 1};
    cr_assert_eq(fixture_apply(f, 1, &timeout).reason, REASON_SUCCESS);
    timeout.publish.delay = 0;
    struct machine_counts counts;
    cr_assert_eq(fixture_apply(f, 1, &timeout).reason, REASON_QUOTA_EXCEEDED);
    machine_counts(f->m[0], &counts);
    cr_assert_eq(counts.delayed, 1);

    set_policy("declared=true paused=true");
    cr_assert_eq(fixture_apply(f, 1, &timeout).reason, REASON_SUCCESS);
    machine_counts(f->m[0], &counts);
    cr_assert_eq(counts.delayed, 0);
    cr_assert_eq(group_waiting(the_group()), 1);
}
