/* The policy durable=true gives a $share group the behaviour of a $queue. */
#include "broker/mqtt/levels.h"
#include "broker/mqtt/share_defaults.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/model/sinks.h"
#include "tests/broker/state/queue_world.h"

#define QUEUE "$queue/t/#"
#define OTHER "$share/other/t/#"

static void setup(void)
{
    world_open();
    f->at.level = DURABLE_POLICY_LEVEL;
    (void)fixture_setting(f, SHARE_DEFAULTS_SETTING, "true");
}

TestSuite(durable_policy, .init = setup, .fini = world_close);

static struct group *find(const char *subscription)
{
    return groups_named(machine_groups(f->m[0]), bytes_str(subscription));
}

static void set_for_all(const char *words)
{
    cr_assert_not(fixture_setting(f, SHARE_SETTING, words).ignored);
}

/* A clean session subscribes and disconnects. */
static void visit(const char *subscription)
{
    uint64_t conn = ++last_conn;
    uint64_t session =
        OPEN(f, .node = 1, .conn = conn, .client = "visitor", .clean = true);
    (void)SUBSCRIBE(f, .node = 1, .conn = conn, .session = session,
                    .filter = subscription, .qos = 1);
    (void)CLOSE(f, .node = 1, .conn = conn, .session = session);
}

static void expect_both(uint64_t waiting, unsigned letters)
{
    fixture_reload(f, 1);
    cr_assert_eq(group_waiting(find(QUEUE)), waiting);
    cr_assert_eq(group_waiting(find(GROUP)), waiting);
    cr_assert_eq(read_letters(QUEUE), letters);
    cr_assert_eq(read_letters(GROUP), letters);
}

Test(durable_policy, jobs_wait_for_a_week)
{
    set_for_all("durable=true");
    visit(QUEUE);
    visit(GROUP);
    publish_jobs(1, 3, 1);
    f->at.stamp_ms += (SHARE_QUEUE_LINGER_S - 5) * UINT64_C(1000);
    pass_seconds(1);
    expect_both(3, 0);
    pass_seconds(10);
    set_for_all("durable=true prefetch=1"); /* does not revive them */
    (void)publish_job(4, "t/a", 1, 0);
    if (HAS_LEVEL(NO_AGE_LIMIT_LEVEL)) {
        expect_both(4, 0);
        cr_assert(group_is_leftover(find(QUEUE)) &&
                  group_is_leftover(find(GROUP)));
    } else {
        expect_both(0, 3);
    }
}

Test(durable_policy, a_declared_group_backs_off_and_gives_up)
{
    set_policy("declared=true durable=true");
    visit(QUEUE);
    publish_jobs(1, 1, 1);
    for (unsigned second = 0; second <= 520; second++) {
        pass_seconds(1);
        visit(QUEUE);
        visit(GROUP);
        if (second == 500) {
            expect_both(1, 0);
        }
    }
    expect_both(0, 1);
}

Test(durable_policy, it_reaches_running_and_vacant_groups)
{
    join(0, 1, false);
    visit(OTHER);
    set_for_all("durable=true");
    leave(0);
    fixture_reload(f, 1);
    publish_jobs(1, 3, 1);
    cr_assert_eq(group_waiting(find(GROUP)), 3);
    cr_assert_eq(group_waiting(find(OTHER)), 3);
}

Test(durable_policy, the_most_specific_policy_wins_without_durable_queues)
{
    (void)fixture_setting(f, SHARE_DEFAULTS_SETTING, "false");
    set_for_all("durable=true");
    (void)fixture_setting(f, SHARE_SETTING "/other", "durable=false");
    visit(GROUP);
    visit(OTHER);
    cr_assert(find(GROUP)->durable);
    cr_assert_null(find(OTHER));
}

Test(durable_policy, an_explicit_linger_wins)
{
    set_for_all("durable=true linger_s=5");
    visit(GROUP);
    publish_jobs(1, 1, 1);
    pass_seconds(6);
    cr_assert_null(find(GROUP));
    cr_assert_eq(read_letters(GROUP), 1);
    set_for_all("durable=true linger_s=0");
    join(0, 1, false);
    cr_assert_not(find(GROUP)->durable);
}

Test(durable_policy, removing_it_loses_no_job)
{
    set_for_all("durable=true");
    visit(GROUP);
    publish_jobs(1, 3, 1);
    set_for_all("");
    fixture_reload(f, 1);
    join(0, 1, false);
    settle();
    expect_acknowledged(1, 3);
    leave(0);
    cr_assert_eq(find(GROUP)->durable, HAS_LEVEL(SHARED_QUEUES_LEVEL));
    cr_assert_not(find(GROUP)->policy.lasting);
}

Test(durable_policy, a_sink_keeps_its_own_retries)
{
    struct buf batch = {0};
    const struct sink_record record = {.filter = bytes_str("t/#"),
                                       .options = bytes_str("{}")};
    set_for_all("durable=true");
    sink_propose_record(&batch, bytes_str("s"), &record);
    (void)fixture_batch(f, 1, buf_bytes(&batch));
    buf_close(&batch);
    const struct group *g = sink_group(f->m[0], bytes_str("s"));
    cr_assert_not(g->policy.durable || g->policy.queue);
}
