/* The built-in policy of durable_queues, and the founding level. */
#include "broker/mqtt/levels.h"
#include "broker/mqtt/share_defaults.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/model/founding.h"
#include "tests/broker/state/queue_world.h"

#define QUEUE "$queue/t/#"

static void setup(void)
{
    world_open();
    f->at.level = 4;
    (void)fixture_setting(f, SHARE_DEFAULTS_SETTING, "true");
}

TestSuite(queue_defaults, .init = setup, .fini = world_close);

static struct group *find(const char *subscription)
{
    return groups_named(machine_groups(f->m[0]), bytes_str(subscription));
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

static void end_session(const char *client)
{
    (void)OPEN(f, .node = 1, .conn = ++last_conn, .client = client,
               .clean = true);
    (void)fixture_work(f);
}

static bool is_on_after(uint32_t first_level)
{
    struct machine *m = fixture_machine(f, 0);
    struct machine_at at = {.index = 2, .stamp_ms = 1, .level = first_level};
    machine_level_raised(m, &at);
    machine_node_up(m, &at, 1, 1);
    at.level = 4;
    machine_level_raised(m, &at);
    bool on = founding_switch(m, SHARE_DEFAULTS_SETTING, 4);
    machine_destroy(m);
    return on;
}

Test(queue_defaults, only_a_new_cluster_has_them)
{
    for (uint32_t level = 1; level <= 4; level++) {
        cr_assert_eq(is_on_after(level), level == 4, "level %u", level);
    }
}

Test(queue_defaults, a_policy_wins_keyword_by_keyword)
{
    (void)fixture_setting(f, "shared_group", "max_deliveries=0");
    visit(QUEUE);
    cr_assert_eq(find(QUEUE)->policy.max_deliveries, 0);
    cr_assert_eq(find(QUEUE)->policy.retry_min_s, 1);
    (void)fixture_setting(f, "shared_group", "keep_dead_letters=false");
    cr_assert_eq(find(QUEUE)->policy.max_deliveries, 0);
    cr_assert_eq(find(QUEUE)->policy.retry_min_s, 1);
    cr_assert_eq(find(QUEUE)->policy.retry_max_s, 60);
    (void)fixture_setting(f, "shared_group", "ordered=true retry_min_s=0");
    cr_assert_eq(find(QUEUE)->policy.retry_min_s, 0);
    (void)fixture_setting(f, "shared_group", "linger_s=0");
    visit(QUEUE);
    visit(GROUP);
    cr_assert_eq(groups_count(machine_groups(f->m[0])), 0);
}

Test(queue_defaults, a_time_out_that_crashes_consumers_ends_after_minutes)
{
    visit(QUEUE);
    visit(GROUP);
    (void)publish_job(1, "t/a", 1, 500);
    for (unsigned second = 0; second <= 511; second++) {
        cr_assert_eq(read_letters(QUEUE) + read_letters(GROUP), 0);
        pass_seconds(1);
        visit(QUEUE);
        visit(GROUP);
    }
    cr_assert_eq(read_letters(QUEUE) + read_letters(GROUP), 2);
    cr_assert_eq(jobs[1].reason, LETTER_MAX_DELIVERIES);
}

Test(queue_defaults, time_outs_at_qos_0_pass_through_the_disk)
{
    (void)fixture_setting(f, "queue_head_max", "2");
    visit(GROUP);
    for (unsigned job = 1; job <= 20; job++) {
        (void)publish_job(job, "t/a", 0, 500);
    }
    pass_seconds(1);
    cr_assert_not_null(the_group()->lane);
    fixture_reload(f, 1);
    join(0, 1, false);
    settle();
    expect_acknowledged(1, 20);
}

Test(queue_defaults, an_empty_share_group_ends_after_its_persistent_member)
{
    join(0, 1, true);
    leave(0);
    end_session("c0");
    cr_assert(group_is_vacant(the_group()));
    bool stores = HAS_LEVEL(SHARED_QUEUES_LEVEL);
    cr_assert_eq(group_is_leftover(the_group()), stores);
    cr_assert_eq(publish_job(1, "t/a", 1, 0).reason, stores ? 0 : 0x10);
    pass_seconds(SHARE_DEFAULT_LINGER_S + 1);
    cr_assert_null(the_group());
}

Test(queue_defaults, the_backlog_of_a_persistent_member_outlasts_the_hour)
{
    join(0, 1, true);
    leave(0);
    publish_jobs(1, 3, 1);
    end_session("c0");
    fixture_reload(f, 1);
    pass_seconds(SHARE_DEFAULT_LINGER_S + 1);
    join(1, 1, false);
    settle();
    expect_acknowledged(1, 3);
}

Test(queue_defaults, a_full_vacant_queue_refuses_no_publisher)
{
    (void)fixture_setting(f, "shared_queue_max", "2");
    visit(QUEUE);
    join(0, 1, true);
    for (unsigned job = 1; job <= 5; job++) {
        publish_jobs(job, job, 1);
        settle();
    }
    expect_acknowledged(1, 5);
    cr_assert_eq(group_waiting(find(QUEUE)), 2);
}

static void visit_numbered(unsigned number)
{
    char name[32];
    (void)snprintf(name, sizeof name, "$queue/%u", number);
    visit(name);
}

/* Leftovers go before any other queue, even before an empty one. */
Test(queue_defaults, unused_vacant_groups_give_way_at_the_bound)
{
    enum { EVICTED = 3 };
    static const char *const order[][EVICTED] = {
        {"$queue/0", "$share/unused/u", "$queue/1"},
        {"$share/unused/u", GROUP, "$queue/0"}};
    bool has_leftovers = HAS_LEVEL(SHARED_QUEUES_LEVEL);
    const struct groups *groups = machine_groups(f->m[0]);
    unsigned visited = 0;
    join(0, 1, false);
    (void)publish_job(2, "t/a", 1, 500);
    pass_seconds(1);
    leave(0);
    visit(QUEUE);
    publish_jobs(1, 1, 1);
    visit_numbered(visited++);
    visit("$share/unused/u");
    while (groups_count(groups) < GROUP_VACANT_MAX) {
        visit_numbered(visited++);
    }
    fixture_reload(f, 1);
    for (size_t i = 0; i < EVICTED; i++) {
        const char *next = order[has_leftovers][i];
        cr_assert_not_null(find(next), "%s", next);
        visit_numbered(visited++);
        cr_assert_null(find(next), "%s", next);
        cr_assert_eq(groups_count(groups), GROUP_VACANT_MAX);
    }
    cr_assert_eq(the_group() == NULL, has_leftovers);
    cr_assert_eq(read_letters(GROUP), has_leftovers);
    cr_assert_eq(group_waiting(find(QUEUE)), 1);
}
