/* One rule shares queue_disk_max among backlogs and their dead letters. */
#include "broker/mqtt/levels.h"
#include "broker/mqtt/share_defaults.h"
#include "broker/state/backlog/space_forecast.h"
#include "broker/state/commands/payment_grace.h"
#include "broker/state/timeouts/timeout_names.h"
#include "tests/broker/state/levels/both_sides.h"

#define RUNAWAY "shared_group/other/runaway"
#define HOUR_MS UINT64_C(3600000)
#define BYTES   900U

static unsigned disk_percent(void)
{
    struct backlog_status status = fixture_backlog(f);
    return (unsigned)(status.disk_bytes * 100 / status.disk_max);
}

static bool accepts(const char *topic)
{
    char payload[BYTES] = "";
    memset(payload, '1', sizeof payload - 1);
    payload[1] = ' ';
    uint8_t reason =
        PUBLISH(f, .topic = topic, .payload = payload, .qos = 1).reason;
    pass_ms(10);
    return reason == REASON_SUCCESS;
}

/* Returns how many of up to `most` messages were accepted. */
static unsigned fill(const char *topic, unsigned most)
{
    unsigned count = 0;
    while (count < most && accepts(topic)) {
        count++;
    }
    pass_ms(1000);
    return count;
}

static void start(const char *policy)
{
    set_limit(SHARE_DEFAULTS_SETTING, "true");
    set_limit("queue_disk_max", "200000");
    set_limit("queue_head_max", "1");
    set_limit(RUNAWAY, "declared=true");
    if (policy != NULL) {
        set_policy(policy);
    }
    consumers[0].answer = reject_all;
    join(0, 1, false);
}

TEST_BOTH_SIDES(disk_shares, a_runaway_deletes_no_dead_letter,
                DISK_SHARES_LEVEL)
{
    start("declared=true");
    cr_assert_eq(fill("t/a", 70), 70);
    cr_assert_lt(fill("runaway", 1000), 200);
    cr_assert_eq(read_letters(GROUP) == 70, has_level);
}

TEST_BOTH_SIDES(disk_shares, a_failing_queue_refuses_its_publishers,
                DISK_SHARES_LEVEL)
{
    start("declared=true");
    unsigned count = fill("t/a", 400);
    cr_assert_eq(count < 400, has_level);
    cr_assert_eq(read_letters(GROUP) == count, has_level);
    cr_assert_eq(fill("runaway", 10), 10);
}

Test(disk_shares, a_group_that_refuses_nobody_loses_its_oldest_letters)
{
    open_at_level(DISK_SHARES_LEVEL);
    start("linger_s=60");
    cr_assert_eq(fill("t/a", 400), 400);
    cr_assert(disk_percent() > 65 && disk_percent() <= 75, "%u %%",
              disk_percent());
    world_close();
}

/* ---- $share groups without a policy */

static const struct group *queue_named(const char *name)
{
    return groups_named(machine_groups(f->m[0]), bytes_str(name));
}

static void start_default_group(void)
{
    open_at_level(DISK_SHARES_LEVEL);
    start(NULL);
    consumers[0].answer = hold_all;
}

Test(disk_shares, a_slow_consumer_refuses_no_publisher)
{
    start_default_group();
    set_limit("shared_group/other/t/#",
              "declared=true max_messages=1 overflow=drop_oldest");
    cr_assert_eq(fill("t/a", 1500), 1500);
    cr_assert_lt(group_unfinished(the_group()), 1500, "it is at its share");
    cr_assert_eq(fill("runaway", 20), 20);
    world_close();
}

Test(disk_shares, a_message_that_no_receiver_can_store_is_refused)
{
    start_default_group();
    unsigned accepted = fill("t/a", 1500);
    cr_assert_lt(accepted, 1500);
    cr_assert_eq(group_unfinished(the_group()), accepted);
    world_close();
}

/* For the limit of which the backlogs would use this percentage. */
static bool is_skipping_forecast(unsigned percent)
{
    uint64_t disk_max = fixture_backlog(f).disk_bytes * 100 / percent;
    return space_forecast_at(f->m[0], disk_max).skips;
}

Test(disk_shares, the_forecast_of_skipped_messages_follows_the_shares)
{
    start_default_group();
    (void)fill("t/a", 1500);
    cr_assert(is_skipping_forecast(disk_percent()), "it is at its share");
    cr_assert_not(is_skipping_forecast(60));
    world_close();
}

Test(disk_shares, a_full_leftover_costs_other_queues_nothing)
{
    start_default_group();
    set_limit("shared_group/failed/failed",
              "declared=true max_age_s=1 on_max_age=dead_letter");
    cr_assert_eq(fill("failed", 30), 30);
    leave(0);
    (void)fill("t/a", 400);
    cr_assert_leq(disk_percent(), 50);
    cr_assert_lt(group_waiting(the_group()), 100, "it is at its share");

    set_limit("shared_group/service/t/#", "declared=true");
    cr_assert_eq(fill("t/a", 60), 60);
    pass_ms(2 * HOUR_MS);
    cr_assert_null(the_group());
    cr_assert_eq(group_waiting(queue_named("$share/service/t/#")), 60);
    cr_assert_eq(read_letters("$share/failed/failed"), 30);
    world_close();
}

Test(disk_shares, a_bound_that_a_leftover_helped_to_fill_recovers_by_itself)
{
    start_default_group();
    (void)fill("t/a", 1500);
    leave(0);
    unsigned count = fill("runaway", 1000);
    cr_assert_not(accepts("runaway"));
    pass_ms(2 * HOUR_MS);
    cr_assert_eq(fill("runaway", 10), 10);
    cr_assert_eq(group_waiting(queue_named("$share/other/runaway")),
                 count + 10);
    world_close();
}

Test(disk_shares, runaways_leave_room_to_a_small_receiver)
{
    start_default_group();
    set_limit("queue_disk_max", "1000000");
    const char *const runaways[] = {RUNAWAY, RUNAWAY "2", RUNAWAY "3",
                                    RUNAWAY "4"};
    for (size_t i = 0; i < sizeof runaways / sizeof *runaways; i++) {
        set_limit(runaways[i], "declared=true");
        cr_assert_lt(fill(strrchr(runaways[i], '/') + 1, 2000), 2000);
    }
    cr_assert_gt(disk_percent(), 90);
    uint64_t count = 0;
    for (; group_waiting(the_group()) < 3 && count < 100; count++) {
        cr_assert(accepts("t/a"));
    }
    cr_assert_eq(group_unfinished(the_group()), count);
    (void)fill("t/a", 100);
    cr_assert_lt(group_waiting(the_group()), 20, "it is no longer small");
    world_close();
}

/* ---- payments */

static uint64_t schedule(const char *name, uint64_t delay_ms)
{
    return PUBLISH(f, .topic = "late", .payload = "x", .qos = 1,
                   .delayed = true, .delay_ms = delay_ms, .name = name,
                   .username = "user")
        .id;
}

static struct command payment_of(const char *name, const char *topic)
{
    return (struct command){
        .type = COMMAND_STEP,
        .publish = {.expiry_s = NEVER,
                    .message = {.topic = bytes_str(topic), .qos = 1},
                    .step = {.digest = {1, 1},
                             .owner = bytes_str("user"),
                             .cancel = bytes_str(name)}}};
}

static uint8_t pay(const char *name, const char *topic)
{
    const struct command payment = payment_of(name, topic);
    return fixture_apply(f, 1, &payment).reason;
}

static bool is_pending(uint64_t id)
{
    struct delayed_view v;
    return delayed_get(machine_delayed(f->m[0]), id, &v);
}

static void start_full_queue(void)
{
    set_limit(RUNAWAY, "declared=true max_messages=1");
    cr_assert_eq(fill("runaway", 2), 1);
}

TEST_BOTH_SIDES(disk_shares, a_refused_payment_holds_its_own_timeout,
                DISK_SHARES_LEVEL)
{
    start_full_queue();
    uint64_t order = schedule("order", 5000);
    uint64_t other = schedule("other", 6000);
    for (unsigned i = 0; i < 3 && is_pending(order); i++) {
        cr_assert_eq(pay("order", "runaway"), REASON_QUOTA_EXCEEDED);
        pass_seconds(59);
        cr_assert_not(is_pending(other));
    }
    cr_assert_eq(is_pending(order), has_level);
    pass_seconds(2);
    cr_assert_not(is_pending(order), "the shop has given up");
}

Test(disk_shares, a_refused_payment_brings_no_timeout_forward)
{
    open_at_level(DISK_SHARES_LEVEL);
    start_full_queue();
    uint64_t order = schedule("order", 100000);
    cr_assert_eq(pay("order", "runaway"), REASON_QUOTA_EXCEEDED);
    pass_seconds(99);
    cr_assert(is_pending(order));
    world_close();
}

Test(disk_shares, a_payment_that_a_node_refuses_holds_its_timeout_too)
{
    open_at_level(DISK_SHARES_LEVEL);
    uint64_t order = schedule("order", 5000);
    struct command payment = payment_of("order", "paid");
    struct command move;
    struct timeout_name name = timeout_name_of_step(&payment.publish);
    name.owner.name = bytes_str("stranger");
    struct delayed_view v;
    cr_assert_not(timeout_name_find(f->m[0], &name, &v));
    name.owner.name = bytes_str("user");
    cr_assert(timeout_name_find(f->m[0], &name, &v));
    cr_assert(payment_grace_plan(f->m[0], &v, f->at.stamp_ms, &move));
    cr_assert_not(fixture_apply(f, 1, &move).ignored);
    pass_seconds(59);
    cr_assert(is_pending(order));
    pass_seconds(2);
    cr_assert_not(is_pending(order));
    world_close();
}

/* ---- dead letters */

Test(disk_shares, a_queue_keeps_its_letters_when_its_worker_stops)
{
    open_at_level(DISK_SHARES_LEVEL);
    start("durable=true");
    unsigned count = fill("t/a", 400);
    cr_assert_leq(disk_percent(), 81);
    leave(0);
    pass_seconds(10);
    cr_assert_not(accepts("t/a"));
    cr_assert_gt(fill("runaway", 1000), 10);
    pass_ms(2 * HOUR_MS);
    cr_assert_eq(read_letters(GROUP), count);
    (void)fill("t/a", 10);
    cr_assert_eq(group_waiting(the_group()), 0, "its share is used up");
    world_close();
}

Test(disk_shares, a_lone_queue_does_not_fill_the_bound_with_letters)
{
    open_at_level(DISK_SHARES_LEVEL);
    start("durable=true");
    set_limit(RUNAWAY, "");
    (void)fill("t/a", 400);
    cr_assert(disk_percent() > 75 && disk_percent() <= 81, "%u %%",
              disk_percent());
    world_close();
}

Test(disk_shares, dead_letters_refuse_no_payment)
{
    open_at_level(DISK_SHARES_LEVEL);
    start("declared=true");
    (void)fill("t/a", 400);
    set_limit("queue_disk_max", "100000");
    cr_assert_not(accepts("t/a"));
    schedule("order", 1000000);
    cr_assert_eq(pay("order", "t/a"), REASON_SUCCESS);
    world_close();
}

Test(disk_shares, an_undeclared_queue_first_gives_up_its_old_letters)
{
    open_at_level(DISK_SHARES_LEVEL);
    start("durable=true");
    cr_assert_eq(fill("t/a", 50), 50);
    pass_ms((uint64_t)SHARE_DEAD_LETTER_AGE_S * 1000 + 1000);
    cr_assert_eq(read_letters(GROUP), 50);
    unsigned count = fill("t/a", 400);
    pass_ms(61000);
    cr_assert_eq(read_letters(GROUP), count);
    world_close();
}

TEST_BOTH_SIDES(disk_shares, no_fixed_size_limits_dead_letters,
                DISK_SHARES_LEVEL)
{
    start("declared=true");
    cr_assert_eq(the_group()->policy.dead_letter_max_bytes == 0, has_level);
    set_policy("declared=true dead_letter_max_bytes=1073741824");
    cr_assert_eq(the_group()->policy.dead_letter_max_bytes, 1U << 30);
}

static bool retains(unsigned number)
{
    char topic[16];
    char payload[BYTES] = "";
    (void)snprintf(topic, sizeof topic, "kept/%u", number);
    memset(payload, '1', sizeof payload - 1);
    return PUBLISH(f, .topic = topic, .payload = payload, .qos = 1,
                   .retain = true)
               .reason != REASON_QUOTA_EXCEEDED;
}

TEST_BOTH_SIDES(disk_shares, retained_messages_cannot_fill_the_disk,
                DISK_SHARES_LEVEL)
{
    set_limit("queue_disk_auto", "100000");
    unsigned count = 0;
    while (count < 200 && retains(count)) {
        count++;
    }
    cr_assert_eq(count < 110, has_level);
    cr_assert_gt(count, 80);
    set_limit("queue_disk_auto", "50000");
    cr_assert(retains(0), "a replacement");
    (void)PUBLISH(f, .topic = "due", .payload = "x", .qos = 1, .retain = true,
                  .delayed = true, .delay_ms = 1);
    pass_seconds(2); /* like a will, it has been accepted earlier */
    cr_assert_not_null(
        retained_get(machine_retained(f->m[0]), bytes_str("due")));
    set_limit("retained_bytes_max", "1000000");
    cr_assert(retains(1000), "an explicit limit");
}

static bool delays(const char *name)
{
    char payload[BYTES] = "";
    memset(payload, '1', sizeof payload - 1);
    return PUBLISH(f, .topic = "later", .payload = payload, .qos = 1,
                   .delayed = true, .delay_ms = HOUR_MS, .name = name,
                   .username = "user")
               .reason == REASON_SUCCESS;
}

TEST_BOTH_SIDES(disk_shares, delayed_messages_cannot_fill_the_disk,
                DISK_SHARES_LEVEL)
{
    set_limit("queue_disk_auto", "100000");
    unsigned count = 0;
    while (count < 200 && delays(NULL)) {
        count++;
    }
    cr_assert_eq(count < 90, has_level);
    cr_assert_gt(count, 60);
    cr_assert(delays("order"), "time-outs have more room");
    set_limit("queue_disk_auto", "50000");
    cr_assert_eq(delays("another"), !has_level);
    cr_assert(delays("order"), "a replacement");
    set_limit("delayed_max", "1000");
    cr_assert(delays(NULL), "an explicit limit");
}
