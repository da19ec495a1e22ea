#include "admin/avocetctl/clients.h"

#include "admin/avocetctl/deletion.h"
#include "base/mem.h"

#include <stdio.h>
#include <stdlib.h>

int ctl_clients_list(const struct control *c)
{
    static const struct column columns[] = {{"CLIENTID", "clientid"},
                                            {"USERNAME", "username"},
                                            {"NODE", "node"},
                                            {"CONNECTED", "connected"},
                                            {"ADDRESS", "ip_address"},
                                            {"PROTO", "proto_ver"},
                                            {"SUBS", "subscriptions_cnt"},
                                            {"QUEUED", "mqueue_len"},
                                            {"CONNECTED AT", "connected_at"}};
    return control_list(c, "/clients", columns, COUNT(columns));
}

int ctl_clients_show(const struct control *c)
{
    return control_call_named(c, "GET", "/clients/", "");
}

int ctl_clients_kick(const struct control *c)
{
    return control_call_named(c, "DELETE", "/clients/", "");
}

static int end_session(const struct control *c)
{
    return control_call_named(c, "DELETE", "/clients/", "/session");
}

int ctl_clients_end(const struct control *c)
{
    return deletion_run(c, deletion_count_session, end_session);
}

int ctl_subscriptions_list(const struct control *c)
{
    static const struct column columns[] = {
        {"TOPIC", "topic"}, {"CLIENTID", "clientid"},
        {"NODE", "node"},   {"QOS", "qos"},
        {"NL", "nl"},       {"RAP", "rap"},
        {"RH", "rh"},       {"DURABLE", "durable"}};
    return control_list(c, "/subscriptions", columns, COUNT(columns));
}

int ctl_clients_queue(const struct control *c)
{
    static const struct column columns[] = {{"MSGID", "msgid"},
                                            {"TOPIC", "topic"},
                                            {"QOS", "qos"},
                                            {"PUBLISHER", "from_clientid"},
                                            {"PUBLISHED", "publish_at"}};
    const char *limit = c->limit != NULL ? c->limit : "100";
    char *query = mem_printf("/mqueue_messages?payload=none&limit=%s", limit);
    char *path = control_path("/clients/", c->words[0], query);
    struct api_reply r;
    int rc = control_call(c, "GET", path, NULL, &r);
    if (rc == DONE) {
        size_t rows = json_array_size(json_object_get(r.body, "data"));
        control_print_rows(c, r.body, columns, COUNT(columns));
        if (!c->json && rows >= strtoull(limit, NULL, 10)) {
            puts("(there may be more rows: raise --limit)");
        }
    }
    api_reply_close(&r);
    mem_free(path);
    mem_free(query);
    return rc;
}

static int change_subscription(const struct control *c, const char *action)
{
    char *path = control_path("/clients/", c->words[0], action);
    json_t *body = json_pack("{s:s}", "topic", c->words[1]);
    if (c->qos != NULL) {
        json_object_set_new(body, "qos", json_integer(c->qos[0] - '0'));
    }
    int rc = control_change(c, "POST", path, body);
    mem_free(path);
    return rc;
}

int ctl_clients_subscribe(const struct control *c)
{
    return change_subscription(c, "/subscribe");
}

int ctl_clients_unsubscribe(const struct control *c)
{
    return change_subscription(c, "/unsubscribe");
}
