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

TestSuite(will, .init = setup, .fini = teardown);

static void expect_will(void)
{
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 1);
    const struct effect *e = effect_at(f, EFFECT_PUBLISH, 0);
    cr_assert_str_eq(e->topic, "w");
    cr_assert_str_eq(e->payload, "gone");
    cr_assert_eq(e->published_ms, f->at.stamp_ms);
}

Test(will, of_a_transient_client_is_published_at_its_close)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .will = "w",
                      .will_delay_s = 10);
    f->at.stamp_ms += 50;
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    expect_will();
}

Test(will, is_dropped_by_a_normal_disconnect)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .will = "w",
                      .expiry_s = 5);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s, .discard_will = true);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0);
    f->at.stamp_ms += 5000;
    fixture_expire(f);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0);
    struct machine_counts counts;
    machine_counts(f->m[0], &counts);
    cr_assert_eq(counts.bodies, 0);
}

Test(will, waits_for_its_delay)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .will = "w",
                      .expiry_s = 60, .will_delay_s = 10);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0);
    cr_assert_eq(machine_next_expire(f->m[0]), f->at.stamp_ms + 10000);
    fixture_reload(f, 0);
    f->at.stamp_ms += 10000;
    fixture_expire(f);
    expect_will();
    fixture_expire(f);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0, "once");
    cr_assert_eq(machine_next_expire(f->m[0]), 1000000 + 60000);
}

Test(will, comes_with_the_end_of_the_session_at_the_latest)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .will = "w",
                      .expiry_s = 5, .will_delay_s = 100);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    f->at.stamp_ms += 5000;
    fixture_expire(f);
    expect_will();
    cr_assert_eq(session_of(f, "c").id, 0);
}

Test(will, is_off_when_the_client_comes_back_within_the_delay)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .will = "w",
                      .expiry_s = 60, .will_delay_s = 10);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    (void)OPEN(f, .node = 1, .conn = 2, .client = "c", .expiry_s = 60);
    f->at.stamp_ms += 20000;
    fixture_expire(f);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0);
    (void)CLOSE(f, .node = 1, .conn = 2, .session = s);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0, "the new one has none");
}

Test(will, with_a_delay_is_published_by_a_clean_start)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .will = "w",
                      .expiry_s = 60, .will_delay_s = 10);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    (void)OPEN(f, .node = 1, .conn = 2, .client = "c", .clean = true);
    expect_will();
}

Test(will, without_delay_is_published_at_a_takeover)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .will = "w",
                      .expiry_s = 60);
    (void)OPEN(f, .node = 2, .conn = 2, .client = "c", .expiry_s = 60);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0, "settled on release");
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    expect_will();
}

Test(will, with_a_delay_is_not_published_at_a_takeover)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .will = "w",
                      .expiry_s = 60, .will_delay_s = 1);
    (void)OPEN(f, .node = 2, .conn = 2, .client = "c", .expiry_s = 60);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0);
}

Test(will, is_published_by_a_takeover_with_clean_start)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .will = "w",
                      .expiry_s = 60, .will_delay_s = 1);
    (void)OPEN(f, .node = 2, .conn = 2, .client = "c", .clean = true);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    expect_will();
}

Test(will, cancelled_before_the_takeover_stays_cancelled)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .will = "w",
                      .expiry_s = 60);
    (void)OPEN(f, .node = 2, .conn = 2, .client = "c", .expiry_s = 60);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s, .discard_will = true);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0);
    cr_assert_eq(effects_of(f, EFFECT_OPENED), 1);
}

Test(will, of_a_lost_node_is_published_once)
{
    (void)OPEN(f, .node = 2, .conn = 1, .client = "c", .will = "w",
               .expiry_s = 60);
    fixture_down(f, 2, 1);
    cr_assert_eq(fixture_work(f), 1);
    expect_will();
    cr_assert_eq(fixture_work(f), 0);
}

Test(will, reaches_durable_sessions_and_is_retained_when_asked)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "r", .expiry_s = 60);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "w",
                    .qos = 2);
    uint64_t c = OPEN(f, .node = 1, .conn = 2, .client = "c", .will = "w",
                      .will_qos = 1);
    (void)CLOSE(f, .node = 1, .conn = 2, .session = c);
    expect_will();
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->qos, 1);
}

/* Nobody was there to publish it in time. */
Test(will, one_whose_delay_is_over_is_published_by_the_next_connection)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 3600,
                      .will = "w", .will_delay_s = 5);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    f->at.stamp_ms += 5000;
    (void)OPEN(f, .node = 1, .conn = 2, .client = "c", .expiry_s = 3600);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 1);
    cr_assert(effect_at(f, EFFECT_OPENED, 0)->present);
}
