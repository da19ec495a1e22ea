/* Repeating the request for a named delayed message neither skips a firing nor
 * adds one. */
#include "broker/calendar/cron.h"
#include "broker/mqtt/levels.h"
#include "tests/broker/state/machine_fixture.h"

#define MINUTE_MS UINT64_C(60000)
#define START_MS  (20 * MINUTE_MS) /* the fixture's clock is before it */

static struct fixture *f;

static void setup(void)
{
    f = fixture_open();
    f->at.level = 3;
}

static void teardown(void)
{
    fixture_close(f);
}

TestSuite(reschedule, .init = setup, .fini = teardown);

struct request {
    const char *cron, *payload, *client;
    uint64_t at_ms, delay_ms; /* an absolute or a relative start */
    uint32_t every_s, times, expiry_s;
};

/* Returns the id of the stored message. */
static uint64_t put(struct request r)
{
    struct buf cron = {0};
    if (r.cron != NULL) {
        cr_assert_null(cron_compile(&cron, bytes_str(r.cron), bytes_str(""),
                                    bytes_str(""), f->at.stamp_ms));
    }
    const char *payload = r.payload != NULL ? r.payload : "x";
    const struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {
            .delayed = true,
            .delayed_id = bytes_str("report"),
            .delay_absolute = r.at_ms != 0,
            .delay = r.at_ms + r.delay_ms,
            .cron = buf_bytes(&cron),
            .every_s = r.every_s,
            .times = r.times,
            .expiry_s = r.expiry_s != 0 ? r.expiry_s : NEVER,
            .expiry_from_publish = r.expiry_s != 0,
            .username = bytes_str("ann"),
            .client_id = bytes_str(r.client),
            .message = {.topic = bytes_str("t"), .payload = bytes_str(payload)},
        }};
    const struct machine_result result = fixture_apply(f, 1, &c);
    buf_close(&cron);
    cr_assert_eq(result.reason, 0);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0);
    return result.id;
}

static size_t fired_at(uint64_t now_ms)
{
    f->at.stamp_ms = now_ms;
    fixture_fire(f, now_ms);
    return effects_of(f, EFFECT_PUBLISH);
}

static uint64_t next_ms(void)
{
    return machine_next_fire(f->m[0]);
}

static struct delayed_view stored(uint64_t id)
{
    struct delayed_view v;
    cr_assert(delayed_get(machine_delayed(f->m[0]), id, &v));
    return v;
}

/* Each is due at START_MS, and then every ten minutes. */
static const struct request schedules[] = {
    {.cron = "*/10 * * * *"},
    {.cron = "*/10 * * * *", .at_ms = START_MS - 1},
    {.every_s = 600, .at_ms = START_MS},
};
#define SCHEDULES (sizeof schedules / sizeof schedules[0])

static void start_again(void)
{
    teardown();
    setup();
}

Test(reschedule, an_identical_request_keeps_an_overdue_firing)
{
    for (size_t i = 0; i < SCHEDULES; i++) {
        start_again();
        uint64_t id = put(schedules[i]);
        f->at.stamp_ms = START_MS + 1500; /* no leader has proposed FIRE */
        uint64_t again = put(schedules[i]);
        cr_assert_eq(fired_at(START_MS + 1500), 1, "schedule %zu", i);
        cr_assert_eq(again, id, "schedule %zu", i);
        cr_assert_eq(next_ms(), START_MS + 10 * MINUTE_MS);
    }
}

Test(reschedule, an_identical_request_does_not_repeat_a_firing)
{
    for (size_t i = 0; i < SCHEDULES; i++) {
        start_again();
        uint64_t id = put(schedules[i]);
        cr_assert_eq(fired_at(START_MS), 1);
        cr_assert_eq(put(schedules[i]), id, "schedule %zu", i);
        cr_assert_eq(fired_at(START_MS + 1), 0, "schedule %zu", i);
        cr_assert_eq(next_ms(), START_MS + 10 * MINUTE_MS);
    }
}

Test(reschedule, an_identical_request_keeps_the_remaining_count)
{
    for (size_t i = 0; i < SCHEDULES; i++) {
        start_again();
        struct request r = schedules[i];
        r.times = 3;
        (void)put(r);
        cr_assert_eq(fired_at(START_MS), 1);
        fixture_reload(f, 0);
        cr_assert_eq(stored(put(r)).left, 2);
        r.client = "another connection";
        const struct delayed_view v = stored(put(r));
        cr_assert(bytes_equal_str(v.client_id, r.client));
        cr_assert_eq(v.left, 2);
        r.times = 5;
        cr_assert_eq(stored(put(r)).left, 5);
    }
}

Test(reschedule, a_new_payload_takes_over_an_overdue_firing)
{
    for (size_t i = 0; i < SCHEDULES; i++) {
        start_again();
        struct request r = schedules[i];
        (void)put(r);
        f->at.stamp_ms = START_MS + 1500;
        r.payload = "new";
        (void)put(r);
        cr_assert_eq(fired_at(START_MS + 1500), 1, "schedule %zu", i);
        cr_assert_str_eq(effect_at(f, EFFECT_PUBLISH, 0)->payload, "new");
    }
}

Test(reschedule, an_overdue_time_out_fires_once)
{
    const struct request r = {.at_ms = START_MS};
    uint64_t id = put(r);
    f->at.stamp_ms = START_MS + 1500;
    cr_assert_eq(put(r), id);
    cr_assert_eq(fired_at(START_MS + 1500), 1);
    cr_assert_eq(next_ms(), UINT64_MAX);
}

Test(reschedule, a_delay_from_now_restarts)
{
    static const struct request delays[] = {
        {.delay_ms = MINUTE_MS},
        {.delay_ms = MINUTE_MS, .every_s = 60},
        {.delay_ms = MINUTE_MS, .cron = "* * * * *"},
    };
    for (size_t i = 0; i < sizeof delays / sizeof delays[0]; i++) {
        (void)put(delays[i]);
        uint64_t first = next_ms();
        f->at.stamp_ms += 2 * MINUTE_MS;
        (void)put(delays[i]);
        cr_assert_eq(next_ms(), first + 2 * MINUTE_MS, "delay %zu", i);
    }
}

Test(reschedule, another_schedule_starts_at_its_own_time)
{
    (void)put(schedules[0]);
    f->at.stamp_ms = START_MS + 1500;
    (void)put((struct request){.cron = "45 * * * *"});
    cr_assert_eq(next_ms(), 45 * MINUTE_MS);
    (void)put((struct request){.cron = "*/15 * * * *"});
    cr_assert_eq(next_ms(), 30 * MINUTE_MS);
    (void)put((struct request){.cron = "*/15 * * * *", .at_ms = 2 * START_MS});
    cr_assert_eq(next_ms(), 45 * MINUTE_MS);
    (void)put((struct request){.every_s = 600, .at_ms = 4 * START_MS});
    (void)put((struct request){.every_s = 600, .at_ms = 2 * START_MS});
    cr_assert_eq(next_ms(), 2 * START_MS);
}

Test(reschedule, an_expiry_that_counts_from_publishing_is_renewed)
{
    const struct request r = {.cron = "*/10 * * * *", .expiry_s = 150};
    (void)put(r);
    f->at.stamp_ms = START_MS - 1000;
    (void)put(r);
    cr_assert_eq(fired_at(START_MS), 1);
}

Test(reschedule, a_schedule_from_below_level_3_keeps_its_firing,
     RISES_FROM_OLD_LEVEL)
{
    ONLY_BELOW(OWNERS_LEVEL);
    struct request r = schedules[0];
    r.times = 3;
    f->at.level = 2;
    uint64_t id = put(r);
    cr_assert_eq(stored(id).times, 0, "an older version must read the row");
    cr_assert_neq(put(r), id, "an older version replaces the message");
    f->at.level = 3;
    f->at.stamp_ms = START_MS + 1500;
    (void)put(r);
    cr_assert_eq(fired_at(START_MS + 1500), 1);
}
