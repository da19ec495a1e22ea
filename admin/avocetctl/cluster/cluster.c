#include "admin/avocetctl/cluster/cluster.h"

#include "admin/avocetctl/cluster/membership.h"

#include <stdio.h>
#include <string.h>

int ctl_status(const struct control *c)
{
    struct api_reply r;
    if (control_send(c, "GET", "/status?format=json", NULL, &r) != DONE) {
        return UNREACHABLE;
    }
    if (c->json) {
        control_print_json(r.body);
    } else {
        (void)json_object_set(r.body, "version",
                              json_object_get(r.body, "rel_vsn"));
        (void)json_object_del(r.body, "rel_vsn");
        table_print_object(stdout, r.body);
    }
    /* This is the container's health check. A restart would end an evacuation
     * by closing all connections at once. */
    const char *state =
        json_string_value(json_object_get(r.body, "broker_status"));
    bool evacuated = state != NULL && strcmp(state, "evacuated") == 0;
    int rc = r.status == 200 || evacuated ? DONE : FAILED;
    api_reply_close(&r);
    return rc;
}

int ctl_nodes(const struct control *c)
{
    static const struct column columns[] = {
        {"NODE", "node"},          {"ID", "node_id"},
        {"STATUS", "node_status"}, {"VERSION", "version"},
        {"UPTIME", "uptime"},      {"CONNECTIONS", "connections"},
        {"MEMORY", "memory_used"}, {"DISK FREE", "disk_available"},
        {"BUDGET", "disk_budget"}, {"LOAD1", "load1"}};
    struct api_reply r;
    int rc = control_call(c, "GET", "/nodes", NULL, &r);
    for (size_t i = 0; !c->json && i < json_array_size(r.body); i++) {
        json_t *node = json_array_get(r.body, i);
        if (json_is_true(json_object_get(node, "linked")) ||
            json_is_false(json_object_get(node, "lease"))) {
            json_object_set_new(node, "node_status",
                                json_string("not_serving"));
        }
    }
    if (rc == DONE) {
        control_print_rows(c, r.body, columns, COUNT(columns));
    }
    api_reply_close(&r);
    return rc;
}

int ctl_cluster_confirm_time(const struct control *c)
{
    return control_change(c, "POST", "/cluster/confirm_time", NULL);
}

int ctl_cluster_unfreeze(const struct control *c)
{
    return control_change(c, "POST", "/cluster/unfreeze", NULL);
}

static void warn_of_incidents(const json_t *cluster)
{
    const json_t *members = json_object_get(cluster, "members");
    unsigned voters = 0;
    unsigned live = 0;
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);
        if (json_is_true(json_object_get(member, "voter"))) {
            voters++;
            live += json_is_true(json_object_get(member, "live"));
        }
        const char *data = json_string_value(json_object_get(member, "data"));
        if (data != NULL && strcmp(data, "ok") != 0) {
            (void)control_error(
                "warning: the data of node %lld is %s; see 'avocetctl alarms'",
                (long long)json_integer_value(json_object_get(member, "id")),
                data);
        }
    }
    if (json_is_false(json_object_get(cluster, "lease"))) {
        (void)control_error(
            "warning: this node acknowledges no messages, and its view of the "
            "cluster may be outdated; see 'avocetctl alarms'");
    } else if (live < voters && live <= voters / 2 + 1) {
        (void)control_error("warning: only %u of %u voters are live; another "
                            "failure can stop the cluster",
                            live, voters);
    }
    if (json_is_true(json_object_get(cluster, "frozen"))) {
        (void)control_error("warning: the cluster is frozen after a restore; "
                            "see 'avocetctl help cluster unfreeze'");
    }
    if (json_integer_value(json_object_get(cluster, "clock_jump_s")) != 0) {
        (void)control_error("warning: the nodes' clocks are more than 30 days "
                            "ahead of the cluster; see 'avocetctl alarms'");
    }
}

static void print_log_end(const json_t *cluster)
{
    printf(
        "node %lld: last log term %lld, last log index %lld\n",
        (long long)json_integer_value(json_object_get(cluster, "self_id")),
        (long long)json_integer_value(json_object_get(cluster, "last_term")),
        (long long)json_integer_value(json_object_get(cluster, "last_index")));
}

int ctl_cluster_status(const struct control *c)
{
    static const struct column columns[] = {
        {"ID", "id"},       {"NODE", "node"},  {"ADDRESS", "address"},
        {"VOTER", "voter"}, {"LIVE", "live"},  {"LINKED", "linked"},
        {"ROLE", "role"},   {"STATE", "state"}};
    struct api_reply r;
    int rc = control_call(c, "GET", "/cluster", NULL, &r);
    if (rc == DONE && c->json) {
        control_print_json(r.body);
    } else if (rc == DONE) {
        const json_t *o = r.body;
        const char *leader =
            json_string_value(json_object_get(o, "leader_node"));
        printf(
            "cluster %s, leader %s, term %lld, applied index %lld\n",
            json_string_value(json_object_get(o, "name")),
            leader != NULL ? leader : "none",
            (long long)json_integer_value(json_object_get(o, "term")),
            (long long)json_integer_value(json_object_get(o, "applied_index")));
        print_log_end(o);
        table_print(stdout, json_object_get(o, "members"), columns,
                    COUNT(columns));
        membership_warn(o);
        warn_of_incidents(o);
        const char *refusal = json_string_value(json_object_get(o, "refusal"));
        if (refusal != NULL) {
            (void)control_error(
                "warning: the cluster is rejecting messages because it is "
                "short of %s; see 'avocetctl alarms'",
                refusal);
        }
    }
    api_reply_close(&r);
    return rc;
}
