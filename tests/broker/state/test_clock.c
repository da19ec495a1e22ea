#include "broker/mqtt/levels.h"
#include "broker/state/model/clock.h"
#include "broker/state/model/machine_internal.h"
#include "tests/broker/state/machine_fixture.h"

#define HOUR_MS INT64_C(3600000)
#define MANY    1500U /* more than one slice */

static struct fixture *f;

static void apply_clock(enum clock_action action, int64_t skew_ms)
{
    (void)fixture_apply(f, 1,
                        &(struct command){.type = COMMAND_CLOCK,
                                          .clock = {action, skew_ms, 0}});
}

static void setup(void)
{
    f = fixture_open();
    f->at.level = CLOCK_LEVEL;
    f->at.stamp_ms = 1000 * HOUR_MS;
    apply_clock(CLOCK_OBSERVE, 0);
}

static void teardown(void)
{
    fixture_close(f);
}

TestSuite(clock, .init = setup, .fini = teardown);

static uint64_t schedule(uint64_t date_ms)
{
    const struct command c = {.type = COMMAND_PUBLISH,
                              .publish = {.delayed = true,
                                          .delay_absolute = true,
                                          .delay = date_ms,
                                          .expiry_s = UINT32_MAX,
                                          .message.topic = bytes_str("t")}};
    return fixture_apply(f, 1, &c).id;
}

static uint64_t date_of(uint64_t id)
{
    struct delayed_view v;
    cr_assert(delayed_get(machine_delayed(f->m[0]), id, &v));
    return calendar_date(machine_clock(f->m[0])->calendar, v.due_ms);
}

Test(clock, a_jump_is_held_beyond_30_days)
{
    apply_clock(CLOCK_OBSERVE, CALENDAR_JUMP_MAX_MS + 1);
    cr_assert_eq(machine_clock(f->m[0])->calendar.skew_ms, 0);
    cr_assert_eq(machine_clock(f->m[0])->held_ms, CALENDAR_JUMP_MAX_MS + 1);
    apply_clock(CLOCK_OBSERVE, CALENDAR_JUMP_MAX_MS);
    cr_assert_eq(machine_clock(f->m[0])->calendar.skew_ms,
                 CALENDAR_JUMP_MAX_MS);
    cr_assert_eq(machine_clock(f->m[0])->held_ms, 0);
}

Test(clock, dates_stay_exact_through_a_sweep_with_changes_and_a_reload)
{
    uint64_t date_ms = f->at.stamp_ms + 10;
    uint64_t ids[MANY + 1];
    for (size_t i = 0; i < MANY; i++) {
        ids[i] = schedule(date_ms);
    }
    apply_clock(CLOCK_OBSERVE, -HOUR_MS);
    f->at.stamp_ms += 20;
    fixture_fire(f, f->at.stamp_ms);
    ids[MANY] = schedule(date_ms);
    (void)fixture_apply(
        f, 1,
        &(struct command){.type = COMMAND_MOVE,
                          .move = {ids[MANY - 1], date_ms, true, {0}}});
    fixture_reload(f, 0);
    cr_assert(machine_clock_has_work(machine_clock(f->m[0])));
    apply_clock(CLOCK_CONTINUE, 0);
    cr_assert_not(machine_clock_has_work(machine_clock(f->m[0])));
    for (size_t i = 0; i <= MANY; i++) {
        cr_assert_eq(date_of(ids[i]), date_ms);
    }
}

Test(clock, the_end_of_a_freeze_serves_each_session_once)
{
    for (uint64_t conn = 1; conn <= MANY / 2; conn++) {
        char name[16];
        (void)snprintf(name, sizeof name, "c%u", (unsigned)conn);
        uint64_t s =
            OPEN(f, .node = 1, .conn = conn, .client = name, .expiry_s = 60);
        (void)SUBSCRIBE(f, .node = 1, .conn = conn, .session = s, .filter = "t",
                        .qos = 1);
    }
    (void)fixture_setting(f, FROZEN_SETTING, FROZEN_VALUE);
    (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0);
    apply_clock(CLOCK_UNFREEZE, 0);
    size_t delivered = effects_of(f, EFFECT_DELIVER);
    fixture_reload(f, 0);
    cr_assert(machine_clock(f->m[0])->frozen);
    apply_clock(CLOCK_CONTINUE, 0);
    cr_assert_eq(delivered + effects_of(f, EFFECT_DELIVER), MANY / 2);
    cr_assert_not(machine_clock(f->m[0])->frozen);
}

Test(clock, held_messages_keep_their_turn_and_their_date_through_steps)
{
    uint64_t date_ms = f->at.stamp_ms + 10;
    uint64_t id = schedule(date_ms);
    f->at.stamp_ms += 20;
    const struct delayed_hold hold = {.turn = id, .count = 1, .receivers = {7}};
    for (size_t i = 0; i < sizeof f->m / sizeof f->m[0]; i++) {
        delayed_hold(f->m[i]->delayed, id, &hold);
    }
    for (int64_t skew_ms = -HOUR_MS; skew_ms <= HOUR_MS; skew_ms += HOUR_MS) {
        apply_clock(CLOCK_OBSERVE, skew_ms);
        fixture_reload(f, 0);
        const struct delayed_holds *holds = delayed_holds(f->m[0]->delayed);
        cr_assert_eq(delayed_holds_next_turn(holds, 7, 0), hold.turn);
        cr_assert_eq(date_of(id), date_ms);
    }
}

static int64_t recent_after_steps(int64_t forward_ms)
{
    apply_clock(CLOCK_OBSERVE, forward_ms);
    apply_clock(CLOCK_OBSERVE, forward_ms - HOUR_MS);
    return machine_clock(f->m[0])->recent_ms;
}

Test(clock, a_step_of_a_minute_is_an_adjustment)
{
    cr_assert_eq(recent_after_steps(60000), -HOUR_MS);
}

Test(clock, a_longer_step_may_be_a_mistake)
{
    cr_assert_eq(recent_after_steps(60001), 60001 - HOUR_MS);
}

/* An hour forward, and then ten hours back in two steps. */
static const struct machine_clock *after_a_split_step(void)
{
    apply_clock(CLOCK_OBSERVE, HOUR_MS);
    apply_clock(CLOCK_OBSERVE, -2 * HOUR_MS);
    apply_clock(CLOCK_OBSERVE, -9 * HOUR_MS);
    return machine_clock(f->m[0]);
}

Test(clock, the_last_steps_are_summed_for_30_days)
{
    f->at.level = CLOCK_STEPS_LEVEL;
    const struct machine_clock *c = after_a_split_step();
    const uint64_t end_ms = f->at.stamp_ms + CALENDAR_JUMP_MAX_MS;
    cr_assert_eq(machine_clock_last_steps(c, 1, end_ms - 1), -7 * HOUR_MS);
    cr_assert_eq(machine_clock_last_steps(c, 2, end_ms - 1), -10 * HOUR_MS);
    cr_assert_eq(machine_clock_last_steps(c, 3, end_ms - 1), -9 * HOUR_MS);
    cr_assert_eq(machine_clock_last_steps(c, 2, end_ms), 0);
}

Test(clock, a_step_after_ten_minutes_forgets_the_earlier_ones)
{
    f->at.level = CLOCK_STEPS_LEVEL;
    const struct machine_clock *c = after_a_split_step();
    f->at.stamp_ms += CLOCK_STEP_GAP_MS - 1;
    apply_clock(CLOCK_OBSERVE, -8 * HOUR_MS);
    cr_assert_eq(machine_clock_last_steps(c, 2, f->at.stamp_ms), -6 * HOUR_MS);
    f->at.stamp_ms += CLOCK_STEP_GAP_MS;
    apply_clock(CLOCK_OBSERVE, -7 * HOUR_MS);
    for (size_t count = 1; count <= CLOCK_STEPS_KEPT; count++) {
        cr_assert_geq(machine_clock_last_steps(c, count, f->at.stamp_ms), 0);
    }
}

Test(clock, an_adjustment_neither_displaces_nor_prolongs_a_step_back)
{
    f->at.level = CLOCK_STEPS_LEVEL;
    const struct machine_clock *c = after_a_split_step();
    const uint64_t end_ms = f->at.stamp_ms + CALENDAR_JUMP_MAX_MS;
    f->at.stamp_ms += CALENDAR_JUMP_MAX_MS / 2;
    apply_clock(CLOCK_OBSERVE, -9 * HOUR_MS + 5000);
    cr_assert_eq(machine_clock_last_steps(c, 3, end_ms - 1),
                 -10 * HOUR_MS + 5000);
    cr_assert_eq(machine_clock_last_steps(c, 3, end_ms), 0);
    cr_assert_eq(machine_clock_setback(c, end_ms), 0);
}
