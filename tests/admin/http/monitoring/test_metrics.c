#include "admin/http/core/context.h"
#include "admin/http/monitoring/metrics.h"

#include "admin/http/monitoring/metric_help.h"

#include <criterion/criterion.h>

static json_int_t value(const json_t *o, const char *name)
{
    return json_integer_value(json_object_get(o, name));
}

Test(metrics, counters_of_nodes_are_added)
{
    json_t *sum = json_object();
    json_t *part = json_pack("{s:i,s:s}", "retained", 3, "node", "x");
    metrics_add(sum, part, true);
    metrics_add(sum, part, true);
    cr_assert_eq(value(sum, "retained"), 6);
    cr_assert_null(json_object_get(sum, "node"));
    json_decref(part);
    json_decref(sum);
}

/* Every node tells the machine's part of the subscriptions, and its own. */
Test(metrics, what_the_cluster_has_once_is_counted_once)
{
    json_t *sum = json_object();
    json_t *a = json_pack("{s:i,s:i,s:i,s:i}", "connections.count", 10,
                          "retained.count", 7, "subscriptions.count", 25,
                          "durable_subscriptions.count", 20);
    json_t *b = json_pack("{s:i,s:i,s:i,s:i}", "connections.count", 1,
                          "retained.count", 7, "subscriptions.count", 23,
                          "durable_subscriptions.count", 20);
    metrics_add(sum, a, false);
    metrics_add(sum, b, false);
    cr_assert_eq(value(sum, "connections.count"), 11);
    cr_assert_eq(value(sum, "retained.count"), 7);
    cr_assert_eq(value(sum, "durable_subscriptions.count"), 20);
    cr_assert_eq(value(sum, "subscriptions.count"), 28);
    json_decref(a);
    json_decref(b);
    json_decref(sum);
}

Test(metrics, every_counter_and_gauge_has_a_help_text)
{
    static struct http empty;
    json_t *all = metrics_stats_json(&empty);
    json_object_update_new(all, metrics_counters_json());
    const char *name;
    json_t *value;
    json_object_foreach(all, name, value)
    {
        cr_expect_not_null(metric_help(name),
                           "describe %s in admin/http/monitoring/metric_help.c",
                           name);
    }
    json_decref(all);
}
