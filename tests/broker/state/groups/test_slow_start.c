/* A member at QoS 0 that finds a backlog gets one job, and then a pause. */
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/slow_start.h"
#include "tests/broker/state/queue_world.h"

static void open_at(uint32_t level)
{
    world_open();
    f->at.level = level;
    fixture_allow_qos0(f);
    set_policy("declared=true");
}

TestSuite(slow_start, .fini = world_close);

Test(slow_start, the_pause_survives_a_restart_and_ends_on_time)
{
    open_at(SLOW_START_LEVEL);
    publish_jobs(1, 300, 1);
    join(0, 0, false);
    uint64_t joined_ms = f->at.stamp_ms;
    settle();
    fixture_reload(f, 1);
    cr_assert_eq(consumers[0].received, 1);
    cr_assert_eq(groups_next_due(machine_groups(f->m[1])),
                 joined_ms + SLOW_START_PAUSE_MS);
    pass_seconds(1);
    expect_acknowledged(1, 300);
}

Test(slow_start, each_visit_costs_one_job_under_any_policy)
{
    static const char *const policies[] = {
        "declared=true", "declared=true strategy=sticky",
        "declared=true strategy=hash_topic", "declared=true ordered=true",
        "declared=true fair=true ack_timeout_s=1"};
    open_at(SLOW_START_LEVEL);
    publish_jobs(1, 50, 1);
    for (unsigned visit = 0; visit < 20; visit++) {
        set_policy(policies[visit / 4]);
        join(0, 0, visit % 4 >= 2);
        settle();
        leave(0);
        cr_assert_eq(group_unfinished(the_group()), 49 - visit, "%u", visit);
    }
    expect_acknowledged(1, 20);
}

Test(slow_start, the_pause_begins_with_the_first_job)
{
    open_at(SLOW_START_LEVEL);
    set_policy("declared=true paused=true");
    publish_jobs(1, 5, 1);
    join(0, 0, false);
    pass_seconds(2);
    fixture_reload(f, 1);
    set_policy("declared=true");
    settle();
    cr_assert_eq(consumers[0].received, 1);
    join(1, 1, false);
    settle();
    cr_assert_eq(consumers[1].received, 4);
}

Test(slow_start, there_is_no_pause_without_a_backlog)
{
    open_at(SLOW_START_LEVEL);
    join(0, 0, false);
    publish_jobs(1, 5, 1);
    settle();
    expect_acknowledged(1, 5);
}
