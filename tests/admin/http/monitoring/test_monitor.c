#include "admin/http/monitoring/monitor.h"

#include <criterion/criterion.h>

#define DAY_S 86400u
#define BEGIN (20000u * DAY_S)

static struct monitor *m;
static struct monitor_point points[MONITOR_POINTS_MAX];
static uint64_t width;

static void set_up(void)
{
    m = monitor_create();
}

static void tear_down(void)
{
    monitor_destroy(m);
}

TestSuite(monitor, .init = set_up, .fini = tear_down);

/* One message a second, and as many connections as hours have passed. */
static void live(uint64_t seconds)
{
    for (uint64_t at = 0; at < seconds; at += MONITOR_FINE_S) {
        const uint64_t v[MONITORED_COUNT] = {
            [MONITORED_RECEIVED] = MONITOR_FINE_S,
            [MONITORED_CONNECTIONS] = at / 3600,
        };
        monitor_add(m, BEGIN + at, v);
    }
}

static size_t read_latest(uint64_t lived, uint64_t latest)
{
    return monitor_read(m, BEGIN + lived, latest, points, &width);
}

Test(monitor, is_empty_at_first)
{
    cr_assert_eq(read_latest(0, 3600), 0);
}

Test(monitor, an_hour_is_told_as_it_was_taken)
{
    live(7200);
    cr_assert_eq(read_latest(7200, 3600), 359);
    cr_assert_eq(width, MONITOR_FINE_S);
    cr_assert_eq(points[0].unix_s, BEGIN + 3610);
    cr_assert_eq(points[358].unix_s, BEGIN + 7190);
    cr_assert_eq(points[358].v[MONITORED_RECEIVED], 10);
}

Test(monitor, longer_spans_have_wider_points)
{
    live(8 * DAY_S);
    const uint64_t spans[] = {6 * 3600, DAY_S, 7 * DAY_S};
    for (size_t i = 0; i < 3; i++) {
        size_t n = read_latest(8 * DAY_S, spans[i]);
        cr_assert_geq(n, MONITOR_POINTS_MAX - 30);
        cr_assert_leq(n, MONITOR_POINTS_MAX);
        for (size_t k = 0; k < n; k++) {
            cr_assert_eq(points[k].v[MONITORED_RECEIVED], width);
            cr_assert_eq(points[k].unix_s % width, 0);
        }
        cr_assert_eq(points[n - 1].v[MONITORED_CONNECTIONS], 8 * 24 - 1);
    }
}

Test(monitor, what_is_too_old_is_gone)
{
    live(30 * DAY_S);
    size_t n = read_latest(30 * DAY_S, 100 * DAY_S);
    cr_assert_geq(points[0].unix_s, BEGIN + 23 * DAY_S);
    cr_assert_gt(n, 300);
}

Test(monitor, a_time_without_the_node_is_a_gap)
{
    live(100);
    const uint64_t v[MONITORED_COUNT] = {[MONITORED_SENT] = 5};
    monitor_add(m, BEGIN + 1000, v);
    cr_assert_eq(read_latest(1010, 3600), 11);
    cr_assert_eq(points[10].unix_s, BEGIN + 1000);
    cr_assert_eq(points[10].v[MONITORED_SENT], 5);
}

Test(monitor, an_unfinished_coarse_sample_is_left_out)
{
    live(2 * DAY_S + 1800 - 200); /* into the last 5 minutes of a half hour */
    size_t n = read_latest(2 * DAY_S + 1800 - 200, 7 * DAY_S);
    cr_assert_eq(n, 96);
    cr_assert_eq(points[n - 1].v[MONITORED_RECEIVED], width);
}

Test(monitor, an_interruption_leaves_true_rates)
{
    const uint64_t v[MONITORED_COUNT] = {[MONITORED_RECEIVED] = MONITOR_FINE_S};
    live(400);
    monitor_interrupt(m, BEGIN + 700);
    for (uint64_t at = 700; at < 3600; at += MONITOR_FINE_S) {
        monitor_add(m, BEGIN + at, v);
    }
    cr_assert_eq(read_latest(3600, 7 * DAY_S), 2);
    cr_assert_eq(points[0].sampled_s, 1800 - 2 * MONITOR_COARSE_S);
    cr_assert_eq(points[0].v[MONITORED_RECEIVED], points[0].sampled_s);
    cr_assert_eq(points[1].sampled_s, 1800);
}

Test(monitor, full_rings_are_restored_within_their_size)
{
    static struct monitor_point before[MONITOR_POINTS_MAX];
    uint64_t v[MONITORED_COUNT];
    memset(v, 0xFF, sizeof v);
    live(8 * DAY_S);
    for (uint64_t at = 8 * DAY_S; at < 15 * DAY_S; at += MONITOR_FINE_S) {
        v[MONITORED_TOPICS] = UINT32_MAX - at;
        monitor_add(m, BEGIN + at, v);
    }
    struct buf stored = {0};
    monitor_encode(m, &stored);
    cr_assert_lt(stored.len, 1U << 20);
    struct monitor *restored = monitor_create();
    struct reader in = reader_of(buf_bytes(&stored));
    cr_assert(monitor_decode(restored, &in) && reader_done(&in));
    for (uint64_t span = DAY_S; span <= 7 * DAY_S; span += 6 * DAY_S) {
        size_t n = read_latest(15 * DAY_S, span);
        cr_assert_gt(n, 300);
        cr_assert_eq(
            monitor_read(restored, BEGIN + 15 * DAY_S, span, before, &width),
            n);
        cr_assert_arr_eq(before, points, n * sizeof *points);
    }
    in = reader_of(bytes_of(stored.data, stored.len - 1));
    cr_assert_not(monitor_decode(restored, &in));
    monitor_destroy(restored);
    buf_close(&stored);
}

Test(monitor, samples_ahead_of_the_clock_are_left_out)
{
    live(DAY_S);
    cr_assert_eq(read_latest(7200, 3600), 360);
    cr_assert_eq(points[359].unix_s, BEGIN + 7200);
}
