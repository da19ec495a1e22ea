/* A group whose deadline never moves on holds up no other work of EXPIRE. */
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/internal.h"
#include "broker/state/stalls/stalls.h"
#include "tests/broker/state/job_world.h"

#define OTHER "$share/other/u"

TestSuite(stuck_timers, .init = world_open, .fini = world_close, .timeout = 60);

/* No command can give this deadline to a group that has not ended. */
static void plant_deadline(uint64_t ms)
{
    for (size_t i = 0; i < sizeof f->m / sizeof f->m[0]; i++) {
        struct group *g =
            groups_named(machine_groups(f->m[i]), bytes_str(GROUP));
        g->life.handover.retry_ms = ms;
        groups_group_arm(g->groups, g);
    }
}

Test(stuck_timers, later_groups_go_on_and_the_command_backs_off)
{
    f->at.level = TIMER_ISOLATION_LEVEL;
    set_policy("");
    (void)fixture_setting(f, "shared_group/other/u",
                          "declared=true max_age_s=1");
    publish(1);
    publish_to("u", 1, 1);
    const struct group *other =
        groups_named(machine_groups(f->m[0]), bytes_str(OTHER));
    cr_assert_eq(other->entry_count, 1);
    plant_deadline(1);
    f->at.stamp_ms += 1000;
    fixture_expire(f);
    cr_assert_eq(other->entry_count, 0);

    for (unsigned i = 0; i < STALL_ATTEMPTS; i++) {
        fixture_expire(f);
    }
    const struct stall_key key = {STALL_COMMAND, COMMAND_EXPIRE};
    cr_assert_gt(stall_resume_ms(f->m[0], key), f->at.stamp_ms);
    plant_deadline(0);
    EXPECT_JOBS(join(0, 1, false), "1");
}
