#include "admin/http/monitoring/history_sum.h"

#include "admin/http/monitoring/metrics.h"
#include "admin/http/monitoring/monitor.h"

#define SAMPLE_MS ((int64_t)MONITOR_FINE_S * 1000)
#define KEPT_S    ((uint64_t)MONITOR_COARSE_S * MONITOR_COARSE_COUNT)
/* How far another node's range can begin after this node's. */
#define RANGE_SLACK_MS  1000
#define GAP_PERCENT_MAX 10 /* of a point that is shown */

static json_int_t stamp_of(const json_t *row)
{
    return json_integer_value(json_object_get(row, "time_stamp"));
}

static void add_values(json_t *point, json_t *other)
{
    metrics_add(point, other, false);
}

/* Both are in the order of time; consumes `sum`, and returns the new one. */
static json_t *merge_points(json_t *sum, const json_t *part,
                            void (*join)(json_t *point, json_t *other))
{
    json_t *out = json_array();
    size_t i = 0;
    size_t k = 0;
    while (i < json_array_size(sum) || k < json_array_size(part)) {
        json_t *a = json_array_get(sum, i);
        json_t *b = json_array_get(part, k);
        bool take_a = b == NULL || (a != NULL && stamp_of(a) <= stamp_of(b));
        bool take_b = a == NULL || (b != NULL && stamp_of(b) <= stamp_of(a));
        json_t *row = json_copy(take_a ? a : b);
        if (take_a && take_b) {
            join(row, b);
            json_object_set(row, "time_stamp",
                            json_object_get(a, "time_stamp"));
            json_object_set(row, "interval", json_object_get(a, "interval"));
        }
        json_array_append_new(out, row);
        i += take_a;
        k += take_b;
    }
    json_decref(sum);
    return out;
}

static json_int_t end_of(const json_t *row)
{
    return stamp_of(row) +
           1000 * json_integer_value(json_object_get(row, "interval"));
}

bool history_sum_has(const json_t *points, uint64_t stamp_ms)
{
    for (size_t i = 0; i < json_array_size(points); i++) {
        if (stamp_of(json_array_get(points, i)) == (json_int_t)stamp_ms) {
            return true;
        }
    }
    return false;
}

static bool has_point(const json_t *rows, const json_t *point)
{
    return history_sum_has(rows, (uint64_t)stamp_of(point));
}

static bool is_complete(const json_t *nodes, const json_t *point)
{
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        if (!has_point(json_array_get(nodes, i), point)) {
            return false;
        }
    }
    return true;
}

static json_t *add_nodes(const json_t *nodes)
{
    json_t *sum = json_array();
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        sum = merge_points(sum, json_array_get(nodes, i), add_values);
    }
    return sum;
}

static void keep_values(json_t *point, json_t *other)
{
}

json_t *history_sum(const json_t *nodes, const json_t *recorded,
                    uint64_t now_ms, uint64_t latest_s)
{
    json_t *sum = merge_points(add_nodes(nodes), recorded, keep_values);
    json_int_t now = (json_int_t)now_ms;
    json_int_t from =
        now - 1000 * (json_int_t)(latest_s < KEPT_S ? latest_s : KEPT_S);
    for (size_t i = json_array_size(sum); i-- > 0;) {
        const json_t *point = json_array_get(sum, i);
        bool is_at_edge = end_of(point) + SAMPLE_MS > now ||
                          stamp_of(point) <= from + RANGE_SLACK_MS;
        if (is_at_edge && !is_complete(nodes, point)) {
            (void)json_array_remove(sum, i);
        }
    }
    return sum;
}

json_t *history_sum_at(const json_t *nodes, uint64_t stamp_ms)
{
    json_t *sum = add_nodes(nodes);
    json_t *found = NULL;
    for (size_t i = 0; i < json_array_size(sum) && found == NULL; i++) {
        json_t *point = json_array_get(sum, i);
        if (stamp_of(point) == (json_int_t)stamp_ms) {
            found = json_incref(point);
        }
    }
    json_decref(sum);
    return found;
}

static bool is_wide(const json_t *point)
{
    return end_of(point) - stamp_of(point) > SAMPLE_MS;
}

static void raise_values(json_t *point, json_t *other)
{
    for (void *it = json_object_iter(other); it != NULL;
         it = json_object_iter_next(other, it)) {
        const char *name = json_object_iter_key(it);
        json_t *value = json_object_iter_value(it);
        if (json_integer_value(value) >
            json_integer_value(json_object_get(point, name))) {
            json_object_set(point, name, value);
        }
    }
}

json_t *history_sum_highest(json_t *recorded, const json_t *other)
{
    return merge_points(recorded, other, raise_values);
}

static void apply_recorded(json_t *point, json_t *recorded)
{
    /* The other gauges are of the whole cluster, and are not added up. */
    static const char *const peaks[] = {"connections", "live_connections",
                                        "subscriptions"};
    for (size_t i = 0; is_wide(point) && i < sizeof peaks / sizeof *peaks;
         i++) {
        json_object_set_new(point, peaks[i], json_integer(0));
    }
    raise_values(point, recorded);
}

/* Calls `fn` for the points that both have. Both are in the order of time. */
static void for_common_points(json_t *sum, const json_t *other,
                              void (*fn)(json_t *point, json_t *other))
{
    size_t i = 0;
    size_t k = 0;
    while (i < json_array_size(sum) && k < json_array_size(other)) {
        json_t *a = json_array_get(sum, i);
        json_t *b = json_array_get(other, k);
        i += stamp_of(a) <= stamp_of(b);
        k += stamp_of(b) <= stamp_of(a);
        if (stamp_of(a) == stamp_of(b)) {
            fn(a, b);
        }
    }
}

void history_sum_correct(json_t *sum, const json_t *nodes,
                         const json_t *recorded, uint64_t now_ms)
{
    for_common_points(sum, recorded, apply_recorded);
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        for_common_points(sum, json_array_get(nodes, i), raise_values);
    }
    size_t last = json_array_size(sum) - 1;
    const json_t *newest = json_array_get(sum, last);
    if (newest != NULL && is_wide(newest) &&
        end_of(newest) + SAMPLE_MS > (json_int_t)now_ms &&
        !has_point(recorded, newest)) {
        (void)json_array_remove(sum, last);
    }
}

void history_sum_remove_gaps(json_t *sum, const json_t *gaps)
{
    size_t k = json_array_size(gaps);
    for (size_t i = json_array_size(sum); i-- > 0;) {
        const json_t *point = json_array_get(sum, i);
        json_int_t lost_ms = 0;
        for (; k > 0; k--) {
            json_int_t gap = stamp_of(json_array_get(gaps, k - 1));
            if (gap < stamp_of(point)) {
                break;
            }
            lost_ms += gap < end_of(point) ? SAMPLE_MS : 0;
        }
        if (lost_ms * 100 >
            (end_of(point) - stamp_of(point)) * GAP_PERCENT_MAX) {
            (void)json_array_remove(sum, i);
        }
    }
}
