#include "admin/http/monitoring/history_sum.h"

#include "base/bytes.h"

#include <criterion/criterion.h>

/* The first and the last point that a node has, in seconds; 0: it has none. */
struct range {
    unsigned first_s, last_s;
};

/* Each of three nodes has 10 connections. `expected` lists the sums of the last
 * minute, as "TIME=CONNECTIONS ". */
static void expect(const struct range ranges[3], uint64_t now_s,
                   const char *expected)
{
    json_t *nodes = json_array();
    for (size_t n = 0; n < 3; n++) {
        json_t *rows = json_array();
        for (unsigned s = ranges[n].first_s; s != 0 && s <= ranges[n].last_s;
             s += 10) {
            json_array_append_new(rows,
                                  json_pack("{s:I,s:i,s:i}", "time_stamp",
                                            (json_int_t)s * 1000, "interval",
                                            10, "connections", 10));
        }
        json_array_append_new(nodes, rows);
    }
    json_t *sum = history_sum(nodes, NULL, now_s * 1000, 60);
    struct buf text = {0};
    for (size_t i = 0; i < json_array_size(sum); i++) {
        const json_t *row = json_array_get(sum, i);
        buf_printf(&text, "%lld=%lld ",
                   json_integer_value(json_object_get(row, "time_stamp")) /
                       1000,
                   json_integer_value(json_object_get(row, "connections")));
    }
    buf_add_u8(&text, 0);
    cr_expect_str_eq((const char *)text.data, expected);
    buf_close(&text);
    json_decref(sum);
    json_decref(nodes);
}

/* Each point is [time in s, interval, received, connections]. */
static json_t *points(const char *text)
{
    json_t *rows = json_loads(text, 0, NULL);
    for (size_t i = 0; i < json_array_size(rows); i++) {
        int v[4];
        cr_assert_eq(json_unpack(json_array_get(rows, i), "[iiii]", &v[0],
                                 &v[1], &v[2], &v[3]),
                     0);
        json_array_set_new(rows, i,
                           json_pack("{s:i,s:i,s:i,s:i}", "time_stamp",
                                     v[0] * 1000, "interval", v[1], "received",
                                     v[2], "connections", v[3]));
        json_t *row = json_array_get(rows, i);
        json_object_set_new(row, "live_connections", json_integer(v[3]));
        json_object_set_new(row, "subscriptions", json_integer(v[3]));
    }
    return rows;
}

static void expect_corrected(const char *sum, const char *one_node,
                             const char *recorded, uint64_t now_s,
                             const char *expected)
{
    json_t *v[] = {points(sum), json_pack("[o]", points(one_node)),
                   points(recorded), points(expected)};
    history_sum_correct(v[0], v[1], v[2], now_s * 1000);
    cr_expect(json_equal(v[0], v[3]), "%s with %s", sum, recorded);
    for (size_t i = 0; i < 4; i++) {
        json_decref(v[i]);
    }
}

/* The nodes that sampled it are down. The edges of the range stay as they are.
 */
Test(history_sum, a_point_that_is_only_recorded_is_kept)
{
    json_t *nodes = json_pack("[o]", points("[[160,10,3,1], [180,10,3,1]]"));
    json_t *recorded = points("[[140,10,6,2], [150,10,6,2], [160,10,9,3],"
                              " [170,10,6,2], [190,10,6,2]]");
    json_t *expected =
        points("[[150,10,6,2], [160,10,3,1], [170,10,6,2], [180,10,3,1]]");
    json_t *sum = history_sum(nodes, recorded, 200000, 60);
    cr_expect(json_equal(sum, expected));
    json_decref(sum);
    json_decref(expected);
    json_decref(recorded);
    json_decref(nodes);
}

Test(history_sum, the_side_with_more_nodes_wins)
{
    expect_corrected("[[10,10,3,1], [20,10,9,3], [40,10,9,3]]", "[]",
                     "[[0,10,9,3], [10,10,9,3], [20,10,6,2], [30,10,9,3]]", 52,
                     "[[10,10,9,3], [20,10,9,3], [40,10,9,3]]");
    expect_corrected("[]", "[]", "[[0,10,9,3]]", 52, "[]");
}

Test(history_sum, the_records_of_two_nodes_complete_each_other)
{
    json_t *other = points("[[10,10,9,3], [20,10,9,2]]");
    json_t *expected = points("[[0,10,9,3], [10,10,9,3], [20,10,9,3]]");
    json_t *both =
        history_sum_highest(points("[[0,10,9,3], [20,10,6,3]]"), other);
    both = history_sum_highest(both, NULL);
    cr_expect(json_equal(both, expected));
    json_decref(both);
    json_decref(expected);
    json_decref(other);
}

Test(history_sum, a_wide_point_has_the_recorded_peak)
{
    expect_corrected("[[0,60,90,50], [60,60,30,10], [120,60,90,30]]", "[]",
                     "[[0,60,75,30], [60,60,90,30]]", 190,
                     "[[0,60,90,30], [60,60,90,30], [120,60,90,30]]");
}

Test(history_sum, a_node_s_peak_stays_although_it_was_not_recorded)
{
    expect_corrected("[[0,60,9,21]]", "[[0,60,9,20]]", "[[0,60,0,1]]", 100,
                     "[[0,60,9,20]]");
}

Test(history_sum, the_newest_wide_point_waits_to_be_recorded)
{
    expect_corrected("[[0,60,9,40]]", "[]", "[]", 63, "[]");
    expect_corrected("[[0,60,9,40]]", "[]", "[[0,60,9,20]]", 65,
                     "[[0,60,9,20]]");
}

static void expect_without_gaps(const char *sum, const char *gaps,
                                const char *expected)
{
    json_t *v[] = {points(sum), points(gaps), points(expected)};
    history_sum_remove_gaps(v[0], v[1]);
    cr_expect(json_equal(v[0], v[2]), "%s with %s", sum, gaps);
    for (size_t i = 0; i < 3; i++) {
        json_decref(v[i]);
    }
}

Test(history_sum, a_gap_removes_its_point)
{
    expect_without_gaps("[[10,10,9,3], [20,10,6,2], [40,10,9,3]]",
                        "[[0,0,0,0], [20,0,0,0], [30,0,0,0], [50,0,0,0]]",
                        "[[10,10,9,3], [40,10,9,3]]");
}

Test(history_sum, a_wide_point_stays_unless_gaps_cover_more_than_a_tenth)
{
    expect_without_gaps("[[0,100,9,3], [100,100,9,3]]",
                        "[[90,0,0,0], [100,0,0,0], [190,0,0,0]]",
                        "[[0,100,9,3]]");
}

Test(history_sum, the_newest_point_waits_for_every_node)
{
    expect((struct range[]){{170, 190}, {170, 180}, {170, 180}}, 201,
           "170=30 180=30 ");
    expect((struct range[]){{170, 180}, {170, 190}, {170, 190}}, 202,
           "170=30 180=30 ");
    expect((struct range[]){{170, 190}, {170, 190}, {170, 190}}, 202,
           "170=30 180=30 190=30 ");
}

Test(history_sum, a_node_without_samples_delays_a_point_by_one_interval)
{
    const struct range ranges[] = {{170, 190}, {170, 190}, {0, 0}};
    expect(ranges, 209, "170=20 180=20 ");
    expect(ranges, 210, "170=20 180=20 190=20 ");
}

Test(history_sum, the_oldest_point_ends_on_all_nodes_at_once)
{
    expect((struct range[]){{150, 160}, {140, 160}, {140, 160}}, 200,
           "150=30 160=30 ");
    expect((struct range[]){{140, 160}, {150, 160}, {140, 160}}, 199,
           "150=30 160=30 ");
}

Test(history_sum, the_time_before_a_node_joined_is_kept)
{
    expect((struct range[]){{160, 180}, {160, 180}, {180, 180}}, 195,
           "160=20 170=20 180=30 ");
    expect((struct range[]){{140, 150}, {140, 150}, {0, 0}}, 195,
           "140=20 150=20 ");
}
