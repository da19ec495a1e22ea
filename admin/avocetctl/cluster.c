#include "admin/avocetctl/cluster.h"

#include "admin/avocetctl/operate.h"
#include "admin/json/text.h"
#include "base/mem.h"

#include <stdio.h>
#include <string.h>

int ctl_status(const struct control *c)
{
    struct api_reply r;
    char error[API_ERROR_SIZE] = {0};
    if (api_call(&c->api, "GET", "/status?format=json", NULL, &r, error) != 0) {
        (void)control_error("%s", error);
        return UNREACHABLE;
    }
    if (c->json) {
        control_print_json(r.body);
    } else {
        table_print_object(stdout, r.body);
    }
    int rc = r.status == 200 ? DONE : FAILED;
    api_reply_close(&r);
    return rc;
}

int ctl_nodes(const struct control *c)
{
    static const struct column columns[] = {
        {"NODE", "node"},          {"ID", "node_id"},
        {"STATUS", "node_status"}, {"VERSION", "version"},
        {"UPTIME", "uptime"},      {"CONNECTIONS", "connections"},
        {"MEMORY", "memory_used"}, {"LOAD1", "load1"}};
    return control_get_rows(c, "/nodes", columns, COUNT(columns));
}

int ctl_cluster_status(const struct control *c)
{
    static const struct column columns[] = {
        {"ID", "id"},       {"NODE", "node"}, {"ADDRESS", "address"},
        {"VOTER", "voter"}, {"LIVE", "live"}, {"LINKED", "linked"}};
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
        table_print(stdout, json_object_get(o, "members"), columns,
                    COUNT(columns));
    }
    api_reply_close(&r);
    return rc;
}

/* Prints a usage error and returns false if the word is not a node ID. */
static bool parse_id(const char *word, json_int_t *out)
{
    uint64_t id;
    if (!text_number(bytes_str(word), &id) || id == 0 || id > CERTS_NODES_MAX) {
        (void)control_usage("invalid node ID '%s'; use a number from 1 to %u",
                            word, CERTS_NODES_MAX);
        return false;
    }
    *out = (json_int_t)id;
    return true;
}

int ctl_cluster_join(const struct control *c)
{
    json_int_t id;
    if (!parse_id(c->words[0], &id)) {
        return USAGE;
    }
    int rc = control_change(
        c, "POST", "/cluster/members",
        json_pack("{s:I,s:s}", "id", id, "address", c->words[1]));
    return rc == DONE ? join_follow(c, id) : rc;
}

int ctl_cluster_leave(const struct control *c)
{
    json_int_t id;
    if (!parse_id(c->words[0], &id)) {
        return USAGE;
    }
    char *path = control_path("/cluster/members/", c->words[0], "");
    int rc = control_change(c, "DELETE", path, NULL);
    mem_free(path);
    return rc == DONE ? leave_follow(c, id) : rc;
}

int ctl_cluster_transfer(const struct control *c)
{
    json_int_t id = 0;
    if (c->count == 1 && !parse_id(c->words[0], &id)) {
        return USAGE;
    }
    json_t *body = json_object();
    if (id != 0) {
        json_object_set_new(body, "id", json_integer(id));
    }
    return control_change(c, "POST", "/cluster/transfer", body);
}
