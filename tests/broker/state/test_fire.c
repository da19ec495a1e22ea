#include "broker/calendar/cron.h"
#include "tests/broker/state/machine_fixture.h"

static struct fixture *f;

static void setup(void)
{
    f = fixture_open();
}

static void teardown(void)
{
    fixture_close(f);
}

TestSuite(fire, .init = setup, .fini = teardown);

static uint64_t receiver(const char *client, const char *filter, uint8_t qos)
{
    uint64_t s =
        OPEN(f, .node = 1, .conn = 100, .client = client, .expiry_s = 60);
    (void)SUBSCRIBE(f, .node = 1, .conn = 100, .session = s, .filter = filter,
                    .qos = qos);
    return s;
}

/* At this time, by the leader's stamp. */
static size_t fired_at(uint64_t now_ms)
{
    fixture_forget(f);
    f->at.stamp_ms = now_ms;
    fixture_fire(f, now_ms);
    return effects_of(f, EFFECT_PUBLISH);
}

Test(fire, a_delayed_message_fires_when_it_is_due)
{
    uint64_t s = receiver("c", "t", 2);
    struct machine_result r =
        PUBLISH(f, .topic = "t", .payload = "x", .qos = 2, .delayed = true,
                .delay_ms = 5000, .expiry_s = 10);
    cr_assert_eq(r.reason, 0);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0);
    /* Never early: one more since the stamp is rounded down, and 100 ppm, by
     * which cluster time may run fast. */
    cr_assert_eq(machine_next_fire(f->m[0]), 1005002);
    struct delayed_view v;
    cr_assert(delayed_get(machine_delayed(f->m[0]), r.id, &v));
    cr_assert(bytes_equal_str(v.client_id, "publisher"));
    fixture_reload(f, 0);
    fixture_fire(f, 1005002);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0, "never before the stamp");
    f->at.stamp_ms = 1005002;
    fixture_fire(f, 1005000);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0);
    fixture_fire(f, 1005002);
    const struct effect *e = effect_at(f, EFFECT_DELIVER, 0);
    cr_assert(e->session == s && e->qos == 2);
    cr_assert_eq(e->expires_ms, 1015002, "expiry counts from the firing");
    fixture_fire(f, 1005002);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0, "once");
    cr_assert_eq(machine_next_fire(f->m[0]), UINT64_MAX);
}

Test(fire, a_long_delay_is_not_cut_short_by_a_fast_cluster_time)
{
    (void)PUBLISH(f, .topic = "t", .payload = "x", .delayed = true,
                  .delay_ms = 86400000);
    cr_assert_eq(machine_next_fire(f->m[0]), 1000000 + 86400000 + 400 + 1);
    (void)PUBLISH(f, .topic = "t", .payload = "x", .delayed = true,
                  .delay_ms = 900000);
    cr_assert_eq(machine_next_fire(f->m[0]), 1000000 + 900000 + 90 + 1);
}

Test(fire, delayed_messages_fire_in_order_of_due_time_and_then_of_age)
{
    const char *names[] = {"b1", "c", "b2", "a"};
    const uint64_t delays[] = {20, 30, 20, 10};
    for (int i = 0; i < 4; i++) {
        (void)PUBLISH(f, .topic = names[i], .payload = "x", .qos = 1,
                      .delayed = true, .delay_ms = delays[i]);
    }
    f->at.stamp_ms += 1000;
    fixture_fire(f, f->at.stamp_ms);
    const char *order[] = {"a", "b1", "b2", "c"};
    for (size_t i = 0; i < 4; i++) {
        cr_assert_str_eq(effect_at(f, EFFECT_PUBLISH, i)->topic, order[i]);
    }
}

Test(fire, a_delay_that_has_passed_is_none)
{
    const struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.delayed = true,
                    .delay_absolute = true,
                    .delay = 999999,
                    .expiry_s = NEVER,
                    .message = {.topic = bytes_str("t"), .qos = 1}}};
    (void)fixture_apply(f, 1, &c);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 1);
    cr_assert_eq(delayed_count(machine_delayed(f->m[0])), 0);
}

Test(fire, a_delayed_message_keeps_retain)
{
    (void)PUBLISH(f, .topic = "t", .payload = "x", .retain = true,
                  .delayed = true, .delay_ms = 5);
    cr_assert_eq(retained_count(machine_retained(f->m[0])), 0);
    f->at.stamp_ms += 7;
    fixture_fire(f, f->at.stamp_ms);
    cr_assert_eq(retained_count(machine_retained(f->m[0])), 1);
}

Test(fire, a_delayed_message_is_cancelled_or_moved)
{
    struct machine_result r = PUBLISH(f, .topic = "t", .payload = "x",
                                      .delayed = true, .delay_ms = 5);
    const struct command move = {.type = COMMAND_MOVE,
                                 .move = {.id = r.id, .due_ms = 2000000}};
    cr_assert(!fixture_apply(f, 1, &move).ignored);
    cr_assert_eq(machine_next_fire(f->m[0]), 2000000);
    const struct command cancel = {.type = COMMAND_CANCEL,
                                   .cancel = {.id = r.id}};
    cr_assert(!fixture_apply(f, 1, &cancel).ignored);
    cr_assert(fixture_apply(f, 1, &cancel).ignored);
    cr_assert(fixture_apply(f, 1, &move).ignored);
    cr_assert_eq(machine_next_fire(f->m[0]), UINT64_MAX);
}

Test(fire, a_fire_takes_256_at_most)
{
    for (int i = 0; i < 300; i++) {
        (void)PUBLISH(f, .topic = "t", .payload = "x", .delayed = true,
                      .delay_ms = 5);
    }
    f->at.stamp_ms += 10;
    fixture_fire(f, f->at.stamp_ms);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 256);
    fixture_fire(f, f->at.stamp_ms);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 44);
}

Test(fire, too_many_delayed_messages_are_refused)
{
    (void)fixture_setting(f, "delayed_max", "1");
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 60);
    (void)PUBLISH(f, .topic = "t", .payload = "x", .delayed = true,
                  .delay_ms = 5, .name = "n");
    for (int i = 0; i < 2; i++) { /* [MQTT-4.3.3-9]: the id is free */
        struct machine_result r = PUBLISH(
            f, .node = 1, .conn = 1, .session = s, .topic = "t", .payload = "x",
            .qos = 2, .packet_id = 3, .delayed = true, .delay_ms = 5);
        cr_assert_eq(r.reason, REASON_QUOTA_EXCEEDED);
    }
    cr_assert_eq(dropped_of(f, COUNTER_DROPPED_QUOTA), 1);
    struct machine_result r =
        PUBLISH(f, .topic = "t", .payload = "y", .delayed = true, .delay_ms = 9,
                .name = "n");
    cr_assert_eq(r.reason, 0, "one that takes a place needs no other");
    cr_assert_eq(delayed_count(machine_delayed(f->m[0])), 1);
}

/* ---- names */

Test(fire, a_message_takes_the_place_of_the_one_with_its_name)
{
    (void)PUBLISH(f, .topic = "t", .payload = "old", .delayed = true,
                  .delay_ms = 5000, .name = "n", .username = "ann");
    (void)PUBLISH(f, .topic = "t", .payload = "other", .delayed = true,
                  .delay_ms = 5000, .name = "n", .username = "bob");
    fixture_forget(f);
    (void)PUBLISH(f, .topic = "t", .payload = "new", .delayed = true,
                  .delay_ms = 9000, .name = "n", .username = "ann");
    cr_assert_eq(delayed_count(machine_delayed(f->m[0])), 2);
    cr_assert_eq(fired_at(1005002), 1);
    cr_assert_str_eq(effect_at(f, EFFECT_PUBLISH, 0)->payload, "other");
    cr_assert_eq(fired_at(1009002), 1);
    cr_assert_str_eq(effect_at(f, EFFECT_PUBLISH, 0)->payload, "new");
}

Test(fire, one_that_is_due_at_once_takes_the_place_too)
{
    (void)PUBLISH(f, .topic = "t", .payload = "old", .delayed = true,
                  .delay_ms = 5000, .name = "n");
    (void)PUBLISH(f, .topic = "t", .payload = "new", .delayed = true,
                  .name = "n");
    cr_assert_str_eq(effect_at(f, EFFECT_PUBLISH, 0)->payload, "new");
    cr_assert_eq(delayed_count(machine_delayed(f->m[0])), 0);
}

Test(fire, an_empty_message_takes_back_the_one_with_its_name)
{
    struct machine_result first =
        PUBLISH(f, .topic = "t", .payload = "x", .delayed = true,
                .delay_ms = 5000, .name = "n");
    fixture_forget(f);
    struct machine_result r =
        PUBLISH(f, .topic = "t", .payload = "", .delayed = true, .name = "n");
    cr_assert(r.reason == 0 && r.id == first.id);
    r = PUBLISH(f, .topic = "t", .payload = "", .delayed = true, .name = "n");
    cr_assert_eq(r.reason, REASON_NO_MATCHING_SUBSCRIBERS);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0);
    cr_assert_eq(machine_next_fire(f->m[0]), UINT64_MAX);
}

/* ---- again and again */

Test(fire, one_that_repeats_keeps_its_id_and_its_grid)
{
    struct machine_result r =
        PUBLISH(f, .topic = "t", .payload = "x", .delayed = true,
                .delay_ms = 4998, .every_s = 10, .times = 3);
    cr_assert_eq(fired_at(1005007), 1, "a little late");
    cr_assert_eq(machine_next_fire(f->m[0]), 1015000);
    struct delayed_view v;
    cr_assert(delayed_get(machine_delayed(f->m[1]), r.id, &v));
    cr_assert_eq(v.left, 2);
    cr_assert_eq(fired_at(1014999), 0);
    cr_assert_eq(fired_at(1015000), 1);
    fixture_reload(f, 0);
    cr_assert_eq(fired_at(1025000), 1);
    cr_assert_eq(machine_next_fire(f->m[0]), UINT64_MAX);
}

Test(fire, times_that_were_missed_are_one)
{
    (void)PUBLISH(f, .topic = "t", .payload = "x", .delayed = true,
                  .delay_ms = 4998, .every_s = 10);
    cr_assert_eq(fired_at(1095000), 1);
    cr_assert_eq(machine_next_fire(f->m[0]), 1105000);
    cr_assert_eq(fired_at(1109999), 1);
    cr_assert_eq(machine_next_fire(f->m[0]), 1115000);
}

Test(fire, one_that_repeats_ends_at_its_time)
{
    (void)PUBLISH(f, .topic = "t", .payload = "x", .delayed = true,
                  .every_s = 10, .until_ms = 1019999);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0, "with the next FIRE");
    cr_assert_eq(fired_at(1000000), 1);
    cr_assert_eq(fired_at(1010000), 1);
    cr_assert_eq(machine_next_fire(f->m[0]), UINT64_MAX);
    struct machine_result r =
        PUBLISH(f, .topic = "t", .payload = "x", .delayed = true,
                .delay_ms = 10000, .every_s = 10, .until_ms = 1015000);
    cr_assert_eq(r.reason, REASON_IMPLEMENTATION_SPECIFIC, "it never begins");
}

Test(fire, a_cron_schedule_survives_a_reload_and_downtime)
{
    struct buf cron = {0};
    cr_assert_null(cron_compile(&cron, bytes_str("*/2 * * * *"), bytes_str(""),
                                bytes_str(""), 1000000));
    (void)PUBLISH(f, .topic = "t", .payload = "x", .delayed = true,
                  .delay_ms = 100000, .cron = buf_bytes(&cron), .times = 3);
    buf_close(&cron);
    cr_assert_eq(machine_next_fire(f->m[0]), 1200000, "after the delay");
    cr_assert_eq(fired_at(1200000), 1);
    fixture_reload(f, 0);
    cr_assert_eq(machine_next_fire(f->m[0]), 1320000);
    cr_assert_eq(fired_at(2000000), 1, "once for all that were missed");
    cr_assert_eq(machine_next_fire(f->m[0]), 2040000);
    cr_assert_eq(fired_at(2040000), 1);
    cr_assert_eq(machine_next_fire(f->m[0]), UINT64_MAX);
}

/* ---- expiry */

Test(fire, an_expiry_may_run_while_the_message_waits)
{
    uint64_t s = receiver("c", "t", 1);
    (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1, .delayed = true,
                  .delay_ms = 5000, .expiry_s = 10,
                  .expiry_from_publish = true);
    cr_assert_eq(fired_at(1005002), 1);
    const struct effect *e = effect_at(f, EFFECT_DELIVER, 0);
    cr_assert(e->session == s && e->expires_ms == 1010000);
}

Test(fire, one_that_expired_while_it_waited_is_dropped_and_counted)
{
    (void)PUBLISH(f, .topic = "t", .payload = "x", .delayed = true,
                  .delay_ms = 5000, .expiry_s = 4, .every_s = 1,
                  .expiry_from_publish = true);
    cr_assert_eq(fired_at(1005002), 0);
    cr_assert_gt(dropped_of(f, COUNTER_DELIVERY_DROPPED_EXPIRED), 0);
    cr_assert_eq(machine_next_fire(f->m[0]), UINT64_MAX);
}

/* ---- receivers that are not there */

Test(fire, a_session_that_is_away_and_a_durable_group_get_it)
{
    uint64_t s = receiver("c", "t", 1);
    (void)SUBSCRIBE(f, .node = 1, .conn = 100, .session = s,
                    .filter = "$share/g/t", .qos = 1);
    (void)CLOSE(f, .node = 1, .conn = 100, .session = s);
    (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1, .delayed = true,
                  .delay_ms = 5000);
    cr_assert_eq(fired_at(1005002), 1);
    (void)OPEN(f, .node = 2, .conn = 5, .client = "c", .expiry_s = 60);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 2);
}
