/* No repeated or stray request closes a paid order. */
#include "base/units.h"
#include "broker/calendar/cron.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/property.h"
#include "broker/mqtt/step.h"
#include "broker/state/ground/ended/ended.h"
#include "broker/state/model/history.h"
#include "broker/state/model/tenants.h"
#include "broker/state/routing/letters.h"
#include "tests/broker/state/levels/both_sides.h"

#define DELAY_MS 60000U
#define GUARDED(name)                                                          \
    TEST_BOTH_SIDES(timeout_guards, name, TIMEOUT_GUARDS_LEVEL)

/* As over MQTT, without `once`. No node sets a guard below the level. */
static struct command request_of(const char *user, const char *name)
{
    return (struct command){.type = COMMAND_PUBLISH,
                            .publish = {.delayed = true,
                                        .delay = DELAY_MS,
                                        .delayed_id = bytes_str(name),
                                        .expiry_s = NEVER,
                                        .client_id = bytes_str("client"),
                                        .username = bytes_str(user),
                                        .naming = {.has_mount = true,
                                                   .refuses_settled = HAS_LEVEL(
                                                       TIMEOUT_GUARDS_LEVEL)},
                                        .message = {.topic = bytes_str("t/a"),
                                                    .payload = bytes_str("1"),
                                                    .qos = 1}}};
}

static struct command once_of(const char *user, const char *name)
{
    struct command c = request_of(user, name);
    c.publish.naming.once = true;
    c.publish.naming.refuses_rival = c.publish.naming.refuses_settled;
    c.publish.naming.refuses_settled = false;
    return c;
}

static struct command on_topic(struct command c, const char *topic)
{
    c.publish.message.topic = bytes_str(topic);
    return c;
}

static struct command due_at(struct command c, uint64_t date_ms)
{
    c.publish.delay_absolute = true;
    c.publish.delay = date_ms;
    return c;
}

static struct machine_result apply(struct command c)
{
    return fixture_apply(f, 1, &c);
}

static struct machine_result apply_step(struct command c, const char *key,
                                        const char *cancel)
{
    struct buf properties = {0};
    property_put_pair(&properties, bytes_str(STEP_KEY_PROPERTY),
                      bytes_str(key));
    c.type = COMMAND_STEP;
    c.publish.message.properties = buf_bytes(&properties);
    c.publish.step.cancel = bytes_str(cancel);
    c.publish.step.owner = c.publish.username;
    c.publish.step.has_owner = true;
    c.publish.step.digest = (struct pair){
        hash_stable(0, key, strlen(key)),
        hash_stable(0, c.publish.username.p, c.publish.username.len)};
    const struct machine_result result = apply(c);
    buf_close(&properties);
    return result;
}

static struct machine_result pay(const char *user, const char *name,
                                 const char *key)
{
    struct command c = on_topic(request_of(user, ""), "t/paid");
    c.publish.delayed = false;
    c.publish.naming.refuses_settled = false;
    return apply_step(c, key, name);
}

static struct machine_result cancel(const char *name, uint64_t delay_ms)
{
    struct command c = request_of("shop", name);
    c.publish.delay = delay_ms;
    c.publish.message.payload = (struct bytes){0};
    return apply(c);
}

static size_t timeout_count(void)
{
    return delayed_count(machine_delayed(f->m[0]));
}

static void expect_set(struct command c)
{
    const struct machine_result result = apply(c);
    cr_assert(result.refusal == STEP_OK && !result.duplicate &&
              result.reason < REASON_UNSPECIFIED);
}

static void expect_refused(struct command c, enum step_refusal refusal,
                           bool has_level)
{
    size_t before = timeout_count();
    const struct machine_result result = apply(c);
    cr_assert_eq(result.refusal, has_level ? refusal : STEP_OK);
    cr_assert_eq(result.reason == REASON_TOPIC_NAME_INVALID, has_level);
    cr_assert(!has_level || (timeout_count() == before && !result.routed));
}

static void open_and_pay(const char *user, const char *name)
{
    expect_set(request_of(user, name));
    cr_assert(pay(user, name, name).routed);
}

static void declare_tenant(const char *name, const char *first,
                           const char *second, bool shared_names)
{
    char setting[64];
    struct buf value = {0};
    (void)snprintf(setting, sizeof setting, TENANT_SETTING "%s", name);
    tenant_encode(&value,
                  &(struct tenant){.shared_names = shared_names,
                                   .member_count = 2,
                                   .members = {{.name = bytes_str(first)},
                                               {.name = bytes_str(second)}}});
    store_setting(bytes_str(setting), &value);
}

/* ---- settled names */

GUARDED(a_settled_name_needs_once)
{
    open_and_pay("shop", "order");
    fixture_forget(f);
    cr_assert(apply(once_of("shop", "order")).duplicate);
    expect_refused(request_of("shop", "order"), STEP_NAME_SETTLED, has_level);
    struct command reuse = request_of("shop", "order");
    reuse.publish.naming.refuses_settled = false;
    expect_set(reuse);
    expect_set(request_of("shop", "order")); /* it is pending again */
    cr_assert_eq(timeout_count(), 1);
}

GUARDED(other_ends_and_cron_schedules_need_no_once)
{
    expect_set(request_of("shop", "cancelled"));
    cr_assert_eq(cancel("cancelled", 0).reason, REASON_SUCCESS);
    expect_set(request_of("shop", "cancelled"));
    expect_set(due_at(request_of("shop", "fired"), 1));
    expect_set(request_of("shop", "fired"));

    struct buf cron = {0};
    cr_assert_null(cron_compile(&cron, bytes_str("@daily"), bytes_str(""),
                                bytes_str(""), f->at.stamp_ms));
    open_and_pay("shop", "cron");
    struct command c = request_of("shop", "cron");
    c.publish.cron = buf_bytes(&cron);
    expect_set(c);
    cr_assert_eq(timeout_count(), 3);
    buf_close(&cron);
}

GUARDED(a_repeat_with_its_key_and_due_time_stays_a_duplicate)
{
    const struct command c =
        due_at(request_of("shop", "order"), f->at.stamp_ms + 3 * UNITS_DAY_MS);
    cr_assert_eq(apply_step(c, "opened", "").reason, REASON_SUCCESS);
    cr_assert(pay("shop", "order", "card").routed);
    pass_ms(UNITS_DAY_MS);
    fixture_forget(f);
    cr_assert(apply_step(c, "opened", "").duplicate);
    cr_assert_eq(apply_step(c, "another", "").refusal,
                 has_level ? STEP_NAME_SETTLED : STEP_OK);
}

GUARDED(a_payment_that_sets_a_settled_name_is_not_refunded)
{
    open_and_pay("shop", "shipment");
    expect_set(request_of("shop", "order"));
    const struct machine_result result =
        apply_step(request_of("shop", "shipment"), "card", "order");
    cr_assert_eq(result.refusal, has_level ? STEP_NAME_SETTLED : STEP_OK);
    cr_assert_eq(result.timeout_state, TIMEOUT_NONE);
    cr_assert_eq(pay("shop", "order", "card").routed, has_level);
}

GUARDED(a_refusal_at_qos_0_is_kept)
{
    open_and_pay("shop", "order");
    struct command c = request_of("shop", "order");
    expect_refused(c, STEP_NAME_SETTLED, has_level);
    c.publish.message.qos = 0;
    expect_refused(c, STEP_NAME_SETTLED, has_level);
    const struct lane *kept =
        lanes_find(machine_lanes(f->m[0]), bytes_str(LETTERS_MISADDRESSED));
    cr_assert_eq(kept != NULL ? kept->count : 0, has_level ? 1 : 0);
}

/* ---- other logins */

GUARDED(a_pending_timeout_of_another_login_is_not_doubled)
{
    expect_set(once_of("shop", "order"));
    fixture_forget(f);
    expect_set(on_topic(once_of("bakery", "order"), "t/b"));
    fixture_forget(f);
    expect_refused(once_of("support", "order"), STEP_NAME_OF_RIVAL, has_level);
    expect_refused(on_topic(once_of("clerk", "order"), "t/b"),
                   STEP_NAME_OF_RIVAL, has_level);
    expect_refused(once_of("bakery", "order"), STEP_NAME_OF_RIVAL, has_level);
    expect_set(on_topic(once_of("bakery", "order"), "t/c"));
    expect_set(once_of("shop", "order"));
    cr_assert_eq(cancel("order", 0).reason, REASON_SUCCESS);
    expect_set(once_of("support", "order"));
}

GUARDED(a_settled_timeout_of_another_login_is_not_doubled)
{
    open_and_pay("shop", "order");
    fixture_forget(f);
    expect_set(on_topic(once_of("bakery", "order"), "t/b"));
    expect_refused(once_of("support", "order"), STEP_NAME_OF_RIVAL, has_level);
}

GUARDED(devices_share_a_name_without_once)
{
    for (unsigned round = 0; round < 2; round++) {
        for (unsigned n = 0; n < 20; n++) {
            char device[16];
            (void)snprintf(device, sizeof device, "device%u", n);
            if (round == 0) {
                expect_set(request_of(device, "watchdog"));
            } else {
                cr_assert(pay(device, "watchdog", "alive").routed);
            }
        }
        expect_set(on_topic(once_of("a", "watchdog"), "t/b"));
    }
    expect_refused(once_of("b", "watchdog"), STEP_NAME_OF_RIVAL, has_level);
}

GUARDED(only_different_tenants_never_conflict)
{
    declare_tenant("one", "shop", "support", false);
    declare_tenant("two", "bakery", "till", true);
    expect_set(once_of("shop", "open"));
    open_and_pay("shop", "paid");
    static const char *const names[] = {"open", "paid"};
    for (size_t i = 0; i < 2; i++) {
        expect_refused(once_of("support", names[i]), STEP_NAME_OF_RIVAL,
                       has_level);
        expect_refused(once_of("operator", names[i]), STEP_NAME_OF_RIVAL,
                       has_level);
        expect_set(once_of("bakery", names[i]));
        size_t before = timeout_count();
        expect_set(once_of("till", names[i]));
        cr_assert_eq(timeout_count(), before);
    }
}

/* ---- forgotten names */

GUARDED(a_replay_after_the_week_does_not_fire)
{
    const struct command c =
        due_at(once_of("shop", "order"), f->at.stamp_ms + DELAY_MS);
    expect_set(c);
    cr_assert(pay("shop", "order", "card").routed);
    pass_ms(6 * UNITS_DAY_MS);
    cr_assert(apply(c).duplicate);
    expect_set(due_at(once_of("shop", "imported"), 1)); /* none is forgotten */
    pass_ms(2 * UNITS_DAY_MS);
    expect_refused(c, STEP_NAME_FORGOTTEN, has_level);
    open_and_pay("shop", "next"); /* this removes the expired page */
    expect_refused(due_at(once_of("shop", "old"), c.publish.delay),
                   STEP_NAME_FORGOTTEN, has_level);
    expect_set(due_at(once_of("shop", "late"), f->at.stamp_ms - DELAY_MS));
    expect_set(due_at(request_of("shop", "insisting"), c.publish.delay));
    struct command interval = due_at(once_of("shop", "report"), 1);
    interval.publish.every_s = 3600;
    expect_set(interval);
}

GUARDED(the_limit_shortens_only_its_victims_memory)
{
    set_limit("ended_max", "32");
    const uint64_t due_ms = f->at.stamp_ms + 1;
    for (unsigned n = 0; n < 100; n++) {
        char name[16];
        (void)snprintf(name, sizeof name, "%u", n);
        open_and_pay("shop", name);
        pass_ms(1000);
    }
    fixture_forget(f);
    expect_refused(due_at(once_of("shop", "0"), due_ms), STEP_NAME_FORGOTTEN,
                   has_level);
    expect_set(due_at(once_of("shop", "new"), f->at.stamp_ms - 2000));
    expect_set(due_at(once_of("bystander", "first"), due_ms));
}

/* ---- empty payloads */

GUARDED(an_empty_timeout_is_refused_if_it_cancels_nothing)
{
    const struct machine_result result = cancel("order", DELAY_MS);
    cr_assert_eq(result.refusal, has_level ? STEP_EMPTY_TIMEOUT : STEP_OK);
    cr_assert_eq(result.reason, has_level ? REASON_TOPIC_NAME_INVALID
                                          : REASON_NO_MATCHING_SUBSCRIBERS);
    cr_assert_eq(cancel("order", 0).reason, REASON_NO_MATCHING_SUBSCRIBERS);
    expect_set(request_of("shop", "order"));
    cr_assert_eq(cancel("order", DELAY_MS).reason, REASON_SUCCESS);
    cr_assert_eq(cancel("order", DELAY_MS).timeout_state, TIMEOUT_CANCELLED);
}

/* ---- the history */

static bool describe(void *ctx, const struct lane_item *item)
{
    struct history_record r;
    uint64_t ts = 0;
    cr_assert(history_read(&item->record, &ts, &r));
    buf_printf(ctx, "%s:%.*s ", history_outcome_name(r.outcome),
               (int)r.reason.len,
               r.reason.len > 0 ? (const char *)r.reason.p : "");
    return true;
}

GUARDED(the_history_has_settlements_and_late_payments)
{
    cr_assert_eq(pay("shop", "order", "early").timeout_state, TIMEOUT_UNKNOWN);
    open_and_pay("shop", "order");
    cr_assert(pay("shop", "order", "order").duplicate);
    cr_assert_eq(pay("shop", "order", "cash").timeout_state, TIMEOUT_SETTLED);

    const struct lane *lane = history_lane(f->m[0]);
    const struct lane_range all = {.lane = (uint32_t)lane->row.key,
                                   .from = lane->front,
                                   .span = lane_span(lane)};
    struct lane_read *read = lane_read_begin(machine_lanes(f->m[0]));
    struct buf text = {0};
    uint32_t covered = 0;
    lane_read_add(read, &all);
    cr_assert_eq(lane_read_walk(read, &all, describe, &text, &covered), 0);
    lane_read_end(read);
    buf_add_u8(&text, 0);
    cr_assert_str_eq((const char *)text.data,
                     has_level ? "scheduled: settled:step refused:settled "
                               : "scheduled: cancelled:step ");
    buf_close(&text);
}
