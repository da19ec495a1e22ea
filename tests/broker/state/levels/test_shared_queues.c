/* A $share group is a queue by default, and age deletes no unhandled message.
 */
#include "broker/mqtt/share_defaults.h"
#include "broker/mqtt/step.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/routing/leftovers.h"
#include "tests/broker/state/levels/both_sides.h"

#define QUEUE   "$queue/t/#"
#define HOUR_MS UINT64_C(3600000)
#define DAY_MS  (24 * HOUR_MS)

static struct group *find(const char *subscription)
{
    return groups_named(machine_groups(f->m[0]), bytes_str(subscription));
}

static void use_defaults(void)
{
    set_limit(SHARE_DEFAULTS_SETTING, "true");
}

static void open_current(void)
{
    open_at_level(SHARED_QUEUES_LEVEL);
}

TestSuite(shared_queues, .init = open_current, .fini = world_close);

/* A clean session subscribes, and disconnects after `stay_ms`. */
static void visit(const char *subscription, uint8_t qos, uint64_t stay_ms)
{
    uint64_t conn = ++last_conn;
    uint64_t session =
        OPEN(f, .node = 1, .conn = conn, .client = "visitor", .clean = true);
    (void)SUBSCRIBE(f, .node = 1, .conn = conn, .session = session,
                    .filter = subscription, .qos = qos);
    f->at.stamp_ms += stay_ms;
    (void)CLOSE(f, .node = 1, .conn = conn, .session = session);
}

static void leave_behind(unsigned count, const char *filter)
{
    for (unsigned i = 0; i < count; i++) {
        char name[48];
        (void)snprintf(name, sizeof name, "$share/pod%u/%s", i, filter);
        visit(name, 1, 1);
    }
}

static struct machine_result apply_publish(enum command_type type,
                                           struct command_publish p)
{
    p.expiry_s = UINT32_MAX;
    p.message = (struct message_parts){
        .topic = bytes_str("t/a"), .payload = bytes_str("9"), .qos = 1};
    note_effects();
    return fixture_apply(f, 1, &(struct command){.type = type, .publish = p});
}

static bool takes_required_job(void)
{
    const struct command_publish p = {
        .step = {.digest = {.high = f->at.index}, .needs_group = true}};
    const struct machine_result result = apply_publish(COMMAND_STEP, p);
    cr_assert_not(result.duplicate);
    return result.refusal != STEP_NO_GROUP;
}

static bool takes_request(void)
{
    const struct command_publish p = {.deadline_ms = f->at.stamp_ms + 2500};
    return apply_publish(COMMAND_PUBLISH, p).received;
}

/* ---- which groups are durable */

TEST_BOTH_SIDES(share_level, messages_wait_for_a_restart, SHARED_QUEUES_LEVEL)
{
    use_defaults();
    join(0, 1, false);
    cr_assert_eq(the_group()->durable, has_level);
    leave(0);
    cr_assert_eq(publish_job(1, "t/a", 1, 0).reason,
                 has_level ? 0 : REASON_NO_MATCHING_SUBSCRIBERS);
    fixture_reload(f, 1);
    pass_ms(HOUR_MS - 1000);
    join(0, 2, false);
    settle();
    cr_assert_eq(jobs[1].acknowledged, has_level);
}

TEST_BOTH_SIDES(share_level, all_queues_have_the_same_attempts,
                SHARED_QUEUES_LEVEL)
{
    use_defaults();
    join(0, 1, true);
    cr_assert_eq(the_group()->policy.max_deliveries, has_level ? 10 : 0);
    cr_assert_eq(the_group()->policy.retry_min_s, has_level ? 1 : 0);
}

TEST_BOTH_SIDES(share_level, an_old_cluster_gets_the_defaults,
                SHARED_QUEUES_LEVEL)
{
    visit(QUEUE, 1, 0);
    cr_assert_eq(find(QUEUE) != NULL, has_level);
}

Test(share_level, the_upgrade_reaches_running_and_vacant_groups)
{
    ONLY_BELOW(SHARED_QUEUES_LEVEL);
    open_at_level(SHARED_QUEUES_LEVEL - 1);
    use_defaults();
    join(0, 1, false);
    visit("$share/restarting/t/#", 1, 0);
    visit("$share/observed/t/#", 0, 0);
    f->at.level = SHARED_QUEUES_LEVEL;
    fixture_expire(f);
    cr_assert(the_group()->durable);
    leave(0);
    fixture_reload(f, 1);
    publish_jobs(1, 3, 1);
    cr_assert_eq(group_waiting(the_group()), 3);
    cr_assert_eq(group_waiting(find("$share/restarting/t/#")), 3);
    cr_assert_eq(group_waiting(find("$share/observed/t/#")), 0);
    world_close();
}

Test(shared_queues, members_at_qos_0_stay_in_memory_after_a_look)
{
    join(0, 0, false);
    cr_assert_not(the_group()->durable);
    join(1, 1, false);
    cr_assert(the_group()->durable);
    leave(1);
    cr_assert_not(the_group()->durable);
    fixture_reload(f, 1);
}

Test(shared_queues, a_look_at_qos_0_does_not_end_the_wait)
{
    join(0, 1, false);
    leave(0);
    visit(GROUP, 0, 1);
    publish_jobs(1, 3, 1);
    cr_assert_eq(group_waiting(the_group()), 3);
}

Test(shared_queues, durable_false_spares_queues_and_persistent_members)
{
    join(0, 1, false);
    set_limit(SHARE_SETTING, "durable=false");
    cr_assert_not(the_group()->durable);
    visit(QUEUE, 1, 0);
    cr_assert(find(QUEUE)->durable);
    join(1, 1, true);
    cr_assert(the_group()->durable);
    fixture_reload(f, 1);
}

Test(shared_queues, durable_false_keeps_what_is_stored)
{
    visit(GROUP, 1, 0);
    publish_jobs(1, 3, 1);
    set_limit(SHARE_SETTING, "durable=false");
    (void)publish_job(4, "t/a", 1, 0);
    fixture_reload(f, 1);
    join(0, 1, false);
    settle();
    cr_assert_not(the_group()->durable);
    expect_acknowledged(1, 3);
    cr_assert_eq(jobs[4].deliveries, 0);
}

Test(shared_queues, the_earlier_settings_keep_a_group_in_memory)
{
    set_limit(SHARE_SETTING, "linger_s=0");
    join(0, 1, false);
    cr_assert_not(the_group()->durable);
    set_limit(SHARE_DEFAULTS_SETTING, "false");
    set_limit(SHARE_SETTING, "");
    cr_assert_not(the_group()->durable);
}

Test(shared_queues, the_backlog_of_a_persistent_member_has_no_end)
{
    join(0, 1, true);
    leave(0);
    publish_jobs(1, 3, 1);
    visit(GROUP, 0, 0);
    (void)OPEN(f, .node = 1, .conn = ++last_conn, .client = "c0",
               .clean = true);
    uint64_t waiting = group_waiting(the_group());
    cr_assert_gt(waiting, 0);
    pass_ms(30 * DAY_MS);
    cr_assert_eq(group_waiting(the_group()), waiting);
}

/* ---- age */

Test(shared_queues, a_group_ends_after_an_hour_and_its_letters_age)
{
    visit(GROUP, 1, 0);
    publish_jobs(1, 3, 1);
    pass_ms(HOUR_MS + 1);
    cr_assert_null(the_group());
    pass_ms(14 * DAY_MS - HOUR_MS);
    cr_assert_eq(read_letters(GROUP), 3);
    pass_ms(2 * HOUR_MS);
    cr_assert_eq(read_letters(GROUP), 0);
}

TEST_BOTH_SIDES(share_level, a_queue_with_jobs_does_not_end, NO_AGE_LIMIT_LEVEL)
{
    use_defaults();
    visit(QUEUE, 1, 0);
    visit("$queue/t/+", 0, 0);
    publish_jobs(1, 3, 1);
    pass_ms(2 * HOUR_MS);
    pass_ms(23 * DAY_MS);
    fixture_reload(f, 1);
    (void)publish_job(4, "t/a", 1, 0);
    cr_assert_eq(group_waiting(find(QUEUE)), has_level ? 4 : 0);
    cr_assert_eq(find("$queue/t/+") != NULL, has_level);
    cr_assert_eq(groups_linger_end_ms(find(QUEUE)), 0);
}

Test(shared_queues, an_empty_queue_that_was_only_observed_ends)
{
    visit(QUEUE, 0, 0);
    pass_ms(HOUR_MS + 1);
    cr_assert_null(find(QUEUE));
}

TEST_BOTH_SIDES(share_level, dead_letters_do_not_age, NO_AGE_LIMIT_LEVEL)
{
    use_defaults();
    consumers[0].answer = reject_all;
    join(0, 1, true);
    publish_jobs(1, 2, 1);
    (void)publish_job(3, "unmatched", 1, 1000);
    pass_seconds(2);
    cr_assert_eq(read_letters(GROUP), 2);
    cr_assert_eq(read_letters(LETTERS_UNMATCHED), 1);
    pass_ms(400 * DAY_MS);
    cr_assert_eq(read_letters(GROUP), has_level ? 2 : 0);
    cr_assert_eq(read_letters(LETTERS_UNMATCHED), has_level);
    set_limit(SHARE_SETTING, "dead_letter_max_age_s=60");
    pass_ms(DAY_MS);
    cr_assert_eq(read_letters(GROUP), 0);
}

/* ---- leftovers */

Test(shared_queues, a_leftover_is_no_required_receiver)
{
    join(0, 1, false);
    cr_assert(takes_required_job() && takes_request());
    settle();
    leave(0);
    cr_assert_not(takes_required_job());
    cr_assert_not(takes_request());
    cr_assert_eq(group_waiting(the_group()), 0);
}

Test(shared_queues, a_queue_is_a_leftover_once_jobs_have_waited_a_week)
{
    visit(QUEUE, 1, 0);
    pass_ms(30 * DAY_MS);
    cr_assert(takes_required_job());
    pass_ms(7 * DAY_MS - 1000);
    cr_assert(takes_required_job());
    pass_ms(2000);
    fixture_reload(f, 1);
    cr_assert_not(takes_required_job());
    visit(QUEUE, 1, 0);
    cr_assert(takes_required_job());
}

Test(shared_queues, a_full_group_refuses_no_publisher)
{
    set_limit("backlog_bytes_max", "2000");
    visit(GROUP, 1, 0);
    for (unsigned job = 1; job <= 10; job++) {
        cr_assert_lt(publish_sized(job, "t/a", 500, 0).reason, 0x80);
    }
    cr_assert_lt(group_waiting(the_group()), 10);
    consumers[0].answer = hold_all;
    join(0, 1, false);
    cr_assert_not(
        fixture_setting(f, SHARE_SETTING "/$queue/t/#", "declared=true")
            .ignored);
    for (unsigned job = 1; job <= 500; job++) {
        cr_assert_eq(publish_sized(job, "t/a", 500, 0).reason, 0);
    }
    cr_assert_lt(group_unfinished(the_group()), 500);
    cr_assert_eq(group_waiting(find(QUEUE)), 500);
}

static size_t count_storing(void)
{
    size_t count = 0;
    size_t cursor = 0;
    const struct group *g = NULL;
    while ((g = groups_next(machine_groups(f->m[0]), &cursor)) != NULL) {
        count += g->durable;
    }
    return count;
}

/* Returns how many of them could not be served at once. */
static unsigned publish_burst(unsigned count)
{
    unsigned deferred = 0;
    for (unsigned job = 1; job <= count; job++) {
        const struct machine_result result = publish_job(job, "t/a", 1, 0);
        cr_assert_lt(result.reason, REASON_UNSPECIFIED);
        deferred += result.fanout_bytes > 0;
        (void)fixture_work(f);
    }
    return deferred;
}

Test(shared_queues, many_services_can_restart_under_load)
{
    set_limit("queue_head_max", "4");
    leave_behind(LEFTOVERS_PER_TOPIC, "t/#");
    cr_assert_gt(publish_burst(100), 0);
    cr_assert_eq(count_storing(), LEFTOVERS_PER_TOPIC);
}

Test(shared_queues, leftovers_of_this_instant_give_way_to_a_service)
{
    set_limit("queue_head_max", "4");
    visit(GROUP, 1, DAY_MS);
    f->at.stamp_ms += 10000;
    for (unsigned i = 0; i < 3 * LEFTOVERS_PER_TOPIC; i++) {
        char name[48];
        (void)snprintf(name, sizeof name, "$share/pod%u/t/#", i);
        visit(name, 1, 0);
    }
    (void)publish_burst(40);
    cr_assert_eq(count_storing(), LEFTOVERS_PER_TOPIC);
    cr_assert(the_group()->durable);
}

Test(shared_queues, further_leftovers_give_way_to_a_service)
{
    set_limit("queue_head_max", "4");
    visit(GROUP, 1, 60000);
    leave_behind(3 * LEFTOVERS_PER_TOPIC, "t/#");
    (void)publish_burst(40);
    fixture_reload(f, 1);
    cr_assert_eq(count_storing(), LEFTOVERS_PER_TOPIC);
    cr_assert(the_group()->durable);

    const struct group *shed = find("$share/pod0/t/#");
    cr_assert_not(shed->durable);
    cr_assert_gt(group_waiting(shed), 0);
    cr_assert_lt(group_waiting(shed), 40);
    visit("$share/pod0/t/#", 1, 1);
    cr_assert(shed->durable);
}
