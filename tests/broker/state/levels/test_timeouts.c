/* The levels at which the rules for named time-outs change. */
#include "base/units.h"
#include "broker/calendar/cron.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/property.h"
#include "broker/mqtt/step.h"
#include "broker/state/ground/ended/ended.h"
#include "broker/state/model/tenants.h"
#include "broker/state/timeouts/timeout_names.h"
#include "tests/broker/state/levels/both_sides.h"

#define DELAY_MS 60000U

/* Schedules the time-out "order", unless the caller changes the command. */
static struct command timeout_of(const char *user)
{
    return (struct command){
        .type = COMMAND_PUBLISH,
        .publish = {.delayed = true,
                    .delay = DELAY_MS,
                    .delayed_id = bytes_str("order"),
                    .expiry_s = NEVER,
                    .client_id = bytes_str("client"),
                    .username = bytes_str(user),
                    .naming.has_mount = HAS_LEVEL(TIMEOUT_STATE_LEVEL),
                    .message = {.topic = bytes_str("t/a"),
                                .payload = bytes_str("1"),
                                .qos = 1}}};
}

static struct machine_result apply(struct command c)
{
    return fixture_apply(f, 1, &c);
}

static struct machine_result apply_with_key(struct command c, const char *key)
{
    struct buf properties = {0};
    property_put_pair(&properties, bytes_str(STEP_KEY_PROPERTY),
                      bytes_str(key));
    c.type = COMMAND_STEP;
    c.publish.message.properties = buf_bytes(&properties);
    c.publish.step.digest = (struct pair){hash_stable(0, key, strlen(key)), 7};
    const struct machine_result result = apply(c);
    buf_close(&properties);
    return result;
}

static struct machine_result cancel(const char *user)
{
    struct command c = timeout_of(user);
    c.publish.message.payload = (struct bytes){0};
    return apply(c);
}

/* The answer to cancel(), whose delay is not 0, for an unknown name. */
static uint8_t unknown_name_reason(void)
{
    return HAS_LEVEL(TIMEOUT_GUARDS_LEVEL) ? REASON_TOPIC_NAME_INVALID
                                           : REASON_NO_MATCHING_SUBSCRIBERS;
}

static struct machine_result pay(const char *key)
{
    struct command c = timeout_of("shop");
    c.publish.step.cancel = c.publish.delayed_id;
    c.publish.step.owner = c.publish.username;
    c.publish.delayed = false;
    c.publish.delayed_id = (struct bytes){0};
    return apply_with_key(c, key);
}

static size_t pending_timeouts(void)
{
    return delayed_count(machine_delayed(f->m[0]));
}

/* Ended names are remembered for longer than keys. */
static void outlive_keys(void)
{
    pass_ms(2 * UNITS_DAY_MS);
}

Test(timeout_levels, a_late_repeat_revives_no_timeout, .init = open_previous,
     .fini = world_close)
{
    struct command c = timeout_of("shop");
    c.publish.delay_absolute = true;
    c.publish.delay = f->at.stamp_ms + 3 * UNITS_DAY_MS;
    cr_assert_eq(apply_with_key(c, "opened").reason, REASON_SUCCESS);
    cr_assert_eq(cancel("shop").reason, REASON_SUCCESS);
    outlive_keys();
    cr_assert(apply_with_key(c, "opened").duplicate);
    cr_assert_eq(pending_timeouts(), 0);
}

Test(timeout_levels, an_empty_timeout_is_counted, .init = open_previous,
     .fini = world_close)
{
    cr_assert_eq(cancel("shop").reason, unknown_name_reason());
    cr_assert_eq(dropped_of(f, COUNTER_MESSAGES_DELAYED_EMPTY), 1);
}

Test(timeout_levels, a_cancel_by_another_login_is_reported,
     .init = open_previous, .fini = world_close)
{
    struct tenant_mismatch pair;
    (void)apply(timeout_of("shop"));
    cr_assert_eq(cancel("billing").reason, unknown_name_reason());
    cr_assert(tenants_mismatch(f->m[0], f->at.stamp_ms, &pair));
}

static void open_and_pay(const char *key)
{
    set_policy("declared=true");
    (void)apply(timeout_of("shop"));
    cr_assert(pay(key).routed);
    cr_assert_eq(pending_timeouts(), 0);
}

static void repeat_first_payment(void)
{
    outlive_keys();
    (void)apply(timeout_of("shop"));
    cr_assert(pay("first").duplicate);
    cr_assert_eq(pending_timeouts(), 1);
}

Test(timeout_levels, a_reused_name_keeps_its_settlement, .init = open_previous,
     .fini = world_close)
{
    open_and_pay("first");
    repeat_first_payment();
}

Test(timeout_levels, a_reused_name_keeps_two_settlements, .init = open_previous,
     .fini = world_close)
{
    open_and_pay("first");
    open_and_pay("second");
    repeat_first_payment();
}

Test(timeout_levels, a_duplicate_reports_the_pending_timeout,
     .init = open_previous, .fini = world_close)
{
    open_and_pay("first");
    (void)apply(timeout_of("shop"));
    const struct machine_result result = pay("first");
    cr_assert(result.duplicate);
    cr_assert_eq(result.timeout_state, TIMEOUT_PENDING);
}

Test(timeout_levels, once_restarts_a_cancelled_cron_schedule,
     .init = open_previous, .fini = world_close)
{
    struct buf cron = {0};
    cr_assert_null(cron_compile(&cron, bytes_str("@daily"), bytes_str(""),
                                bytes_str(""), f->at.stamp_ms));
    struct command c = timeout_of("shop");
    c.publish.cron = buf_bytes(&cron);
    c.publish.naming.once = true;
    (void)apply(c);
    cr_assert_eq(cancel("shop").reason, REASON_SUCCESS);
    cr_assert_not(apply(c).duplicate);
    cr_assert_eq(pending_timeouts(), 1);
    buf_close(&cron);
}

/* The level moves the removal from before routing to after it. A tenant has a
 * name twice if two of its logins used that name before they joined. */
Test(timeout_levels, a_due_replacement_removes_one_timeout,
     .init = open_previous, .fini = world_close)
{
    set_policy("declared=true");
    (void)apply(timeout_of("shop"));
    (void)apply(timeout_of("billing"));
    struct buf value = {0};
    tenant_encode(
        &value, &(struct tenant){.shared_names = true,
                                 .member_count = 2,
                                 .members = {{.name = bytes_str("shop")},
                                             {.name = bytes_str("billing")}}});
    store_setting(bytes_str(TENANT_SETTING "t"), &value);
    struct command c = timeout_of("shop");
    c.publish.delay = 0;
    cr_assert(apply(c).routed);
    cr_assert_eq(pending_timeouts(), 1);
}

Test(timeout_levels, a_lone_login_gets_the_whole_bound, .init = open_previous,
     .fini = world_close)
{
    set_limit("delayed_max", "10");
    set_limit(QUOTA_SHARE_SETTING, "50");
    set_limit(QUOTA_SHARED_SETTING, "2000000");
    for (unsigned i = 0; i < 11; i++) {
        (void)publish_job(i, "t/a", 1, DELAY_MS);
    }
    cr_assert_eq(pending_timeouts(), 10);
}

Test(timeout_levels, the_limit_of_keys_follows_the_memory_for_names,
     .init = open_previous, .fini = world_close)
{
    const unsigned small_limit = 100;
    set_limit("queue_memory_auto", "12000");
    set_limit(ENDED_MEMORY_SETTING, "800000000");
    struct command c = timeout_of("shop");
    c.publish.delayed = false;
    c.publish.delayed_id = (struct bytes){0};
    for (unsigned n = 0; n <= small_limit; n++) {
        char key[16];
        (void)snprintf(key, sizeof key, "key%u", n);
        cr_assert_eq(apply_with_key(c, key).refusal, STEP_OK);
    }
}

/* Schedules and cancels a time-out with this number as its name. Returns how
 * the name had ended before. */
static enum timeout_state end_numbered(unsigned number)
{
    char name[16];
    (void)snprintf(name, sizeof name, "%u", number);
    struct command c = timeout_of("shop");
    c.publish.delayed_id = bytes_str(name);
    c.publish.naming.once = true;
    bool is_duplicate = apply(c).duplicate;
    c.publish.message.payload = (struct bytes){0};
    c.publish.naming.once = false;
    enum timeout_state state = (enum timeout_state)apply(c).timeout_state;
    cr_assert_eq(is_duplicate, state == TIMEOUT_CANCELLED);
    return state;
}

static uint64_t ended_count(void)
{
    return timeout_names_usage(f->m[0], f->at.stamp_ms).names;
}

static void end_many_in_a_small_memory(void)
{
    set_limit("queue_memory_auto", "19200"); /* for 100 names */
    set_limit(ENDED_DISK_SETTING, "1000000");
    for (unsigned n = 0; n < 250; n++) {
        cr_assert_eq(end_numbered(n), TIMEOUT_NONE);
    }
    fixture_forget(f);
}

Test(timeout_levels, additional_names_use_spare_disk_space,
     .init = open_previous, .fini = world_close)
{
    end_many_in_a_small_memory();
    cr_assert_eq(end_numbered(0), TIMEOUT_CANCELLED);
    cr_assert_eq(machine_next_expire(f->m[0]), MACHINE_NEVER);
    set_limit(ENDED_DISK_SETTING, "1");
    cr_assert_eq(machine_next_expire(f->m[0]), 0);
    fixture_expire(f);
    cr_assert_eq(machine_next_expire(f->m[0]), MACHINE_NEVER);
    cr_assert(ended_count() > 90 && ended_count() <= 100);
    cr_assert_eq(end_numbered(170), TIMEOUT_CANCELLED);
    cr_assert_eq(end_numbered(1), TIMEOUT_NONE);
}

Test(timeout_levels, an_explicit_limit_has_no_additional_names,
     .init = open_previous, .fini = world_close)
{
    set_limit("ended_max", "50");
    end_many_in_a_small_memory();
    cr_assert(ended_count() > 40 && ended_count() <= 50);
}

Test(timeout_levels, an_end_keeps_its_answer_when_digests_become_wide,
     RISES_FROM_OLD_LEVEL)
{
    ONLY_BELOW(NAMES_ON_DISK_LEVEL);
    open_at_level(NAMES_ON_DISK_LEVEL - 1);
    (void)apply(timeout_of("shop"));
    cr_assert_not(pay("first").duplicate);
    (void)apply(timeout_of("shop"));
    cr_assert_not(pay("second").duplicate);
    fixture_forget(f);
    f->at.level = NAMES_ON_DISK_LEVEL;
    cr_assert(pay("first").duplicate && pay("second").duplicate);
    (void)apply(timeout_of("shop"));
    (void)cancel("shop");
    fixture_forget(f);
    cr_assert_eq(cancel("shop").timeout_state, TIMEOUT_CANCELLED);
    cr_assert(pay("first").duplicate && pay("second").duplicate);
    cr_assert_eq(ended_count(), 3);
    world_close();
}
