/* The default back-off and the default number of attempts. */
#include "broker/mqtt/levels.h"
#include "broker/mqtt/share_defaults.h"
#include "tests/broker/state/queue_world.h"

/* Time-outs in a transient group have the same defaults as a $queue. */
#define DELAY_MS 500U

static void setup(void)
{
    world_open();
    f->at.level = RETRY_SPAN_LEVEL;
    (void)fixture_setting(f, SHARE_DEFAULTS_SETTING, "true");
}

TestSuite(retry_defaults, .init = setup, .fini = world_close);

static enum answer hold(unsigned job)
{
    return ANSWER_NONE;
}

static enum answer reject(unsigned job)
{
    return ANSWER_REJECT;
}

static void deliver_one(enum answer (*answer)(unsigned job))
{
    consumers[0].answer = answer;
    join(0, 1, false);
    (void)publish_job(1, "t/a", 1, DELAY_MS);
    pass_seconds(1);
}

static unsigned deliveries_after_reconnect(void)
{
    leave(0);
    join(0, 1, false);
    settle();
    return jobs[1].deliveries;
}

Test(retry_defaults, only_the_first_lost_connection_has_no_back_off)
{
    deliver_one(hold);
    cr_assert_eq(deliveries_after_reconnect(), 2);
    fixture_reload(f, 1);
    cr_assert_eq(deliveries_after_reconnect(), 2);
    pass_seconds(2);
    cr_assert_eq(jobs[1].deliveries, 3);
}

Test(retry_defaults, an_explicit_back_off_always_applies)
{
    set_policy("retry_min_s=1");
    deliver_one(hold);
    cr_assert_eq(deliveries_after_reconnect(), 1);
}

Test(retry_defaults, short_back_offs_last_nine_minutes)
{
    set_policy("on_reject=retry retry_min_s=10 retry_max_s=10");
    deliver_one(reject);
    pass_seconds(SHARE_DEFAULT_RETRY_SPAN_S - 1);
    cr_assert_eq(read_letters(GROUP), 0);
    pass_seconds(60);
    cr_assert_eq(read_letters(GROUP), 1);
    cr_assert_eq(jobs[1].deliveries, 55);
}

Test(retry_defaults, the_limit_of_a_queue_follows_its_back_off)
{
    static const struct {
        const char *policy;
        uint32_t attempts;
    } cases[] = {{"declared=true", 10},
                 {"declared=true retry_min_s=1 retry_max_s=1", 541},
                 {"declared=true retry_max_s=60", 14},
                 {"declared=true retry_min_s=86400", 10},
                 {"declared=true retry_min_s=0", 10},
                 {"declared=true retry_max_s=1 max_deliveries=3", 3},
                 {"declared=true retry_max_s=1 ordered=true", 0}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        (void)fixture_setting(f, "shared_group/$queue/q", cases[i].policy);
        fixture_reload(f, 1);
        const struct group *g =
            groups_named(machine_groups(f->m[1]), bytes_str("$queue/q"));
        cr_assert_eq(g->policy.max_deliveries, cases[i].attempts, "%s",
                     cases[i].policy);
    }
}
