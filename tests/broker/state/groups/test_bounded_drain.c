/* A purge with bounds keeps the jobs that have arrived later. */
#include "broker/mqtt/levels.h"
#include "broker/state/model/replays.h"
#include "tests/broker/state/queue_world.h"

static void setup(void)
{
    world_open();
    f->at.level = BOUNDED_DRAIN_LEVEL;
    (void)fixture_setting(f, "queue_head_max", "16");
    set_policy("declared=true retry_min_s=5");
}

TestSuite(bounded_drain, .init = setup, .fini = world_close);

static struct machine_result drain(uint64_t limit, uint64_t last_id)
{
    const struct command c = {.type = COMMAND_DRAIN,
                              .drain = {.group = bytes_str(GROUP),
                                        .max = 1000,
                                        .limit = limit,
                                        .last_id = last_id}};
    note_effects();
    return fixture_apply(f, 1, &c);
}

static void expect_left(unsigned from, unsigned to)
{
    cr_assert_eq(group_waiting(the_group()), to - from + 1);
    fixture_check(f);
    join(0, 1, false);
    pass_seconds(60);
    expect_acknowledged(from, to);
    cr_assert_eq(jobs[from - 1].acknowledged, 0);
}

Test(bounded_drain, a_limit_keeps_the_later_jobs_on_disk)
{
    publish_jobs(1, 3000, 1);
    cr_assert_not_null(the_group()->lane);
    cr_assert_eq(drain(10, 0).id, 2990);
    expect_left(11, 3000);
}

Test(bounded_drain, a_limit_that_would_split_the_disk_drops_nothing)
{
    publish_jobs(1, 3000, 1);
    cr_assert_eq(drain(2999, 0).reason, COMMAND_DRAIN_ON_DISK);
    expect_left(1, 3000);
}

Test(bounded_drain, a_limit_that_covers_the_backlog_drops_the_disk)
{
    publish_jobs(1, 3000, 1);
    const struct machine_result result = drain(3000, 0);
    cr_assert_eq(result.reason, 0);
    cr_assert_eq(result.id, 0);
    fixture_check(f);
}

Test(bounded_drain, an_id_keeps_the_later_jobs_also_when_it_is_repeated)
{
    publish_jobs(1, 10, 1);
    uint64_t last_id = machine_last_id(f->m[0]);
    publish_jobs(11, 3000, 1);
    for (unsigned i = 0; i < 2; i++) {
        cr_assert_eq(drain(0, last_id).reason, COMMAND_DRAIN_DONE);
        settle();
    }
    expect_left(11, 3000);
}

Test(bounded_drain, jobs_on_disk_refill_the_head_after_a_limit)
{
    publish_jobs(1, 3000, 1);
    settle();
    cr_assert_eq(drain(group_head_count(the_group()), 0).reason, 0);
    settle();
    cr_assert_gt(group_head_count(the_group()), 0);
}

Test(bounded_drain, jobs_on_disk_refill_the_head_after_an_id)
{
    publish_jobs(1, 3000, 1);
    settle();
    cr_assert_eq(drain(0, machine_last_id(f->m[0])).reason, COMMAND_DRAIN_DONE);
    settle();
    cr_assert_gt(group_head_count(the_group()), 0);
}

static enum answer reject(unsigned job)
{
    return ANSWER_REJECT;
}

Test(bounded_drain, an_id_separates_the_jobs_that_wait_for_a_retry)
{
    set_policy("declared=true retry_min_s=5 on_reject=retry");
    publish_jobs(1, 3, 1);
    uint64_t last_id = machine_last_id(f->m[0]);
    publish_jobs(4, 6, 1);
    consumers[0].answer = reject;
    join(0, 1, false);
    settle();
    leave(0);
    consumers[0].answer = NULL;
    cr_assert_gt(the_group()->deferred.count, 0);
    cr_assert_eq(drain(0, last_id).id, 3);
    expect_left(4, 6);
}
