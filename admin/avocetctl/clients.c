#include "admin/avocetctl/clients.h"

#include "admin/avocetctl/deletion.h"
#include "admin/avocetctl/format.h"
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

static void print_disconnects(const json_t *page)
{
    static const struct column columns[] = {{"DISCONNECTED", "disconnected_at"},
                                            {"DURATION", "duration_ms"},
                                            {"ADDRESS", "ip_address"},
                                            {"NODE", "node"},
                                            {"REASON", "reason"},
                                            {"DETAIL", "message"}};
    const json_t *rows = json_object_get(page, "data");
    const json_t *unanswered =
        json_object_get(json_object_get(page, "meta"), "unanswered");
    if (json_array_size(rows) > 0) {
        putchar('\n');
        table_print(stdout, rows, columns, COUNT(columns));
    }
    if (json_array_size(unanswered) > 0) {
        struct buf names = {0};
        format_field(&names, "unanswered", unanswered);
        printf("(disconnects may be missing: no answer from %.*s)\n",
               (int)names.len, (const char *)names.data);
        buf_close(&names);
    }
}

/* The reasons for a pause become one line, which other clients do not have. */
static void print_session(const json_t *client)
{
    const json_t *reasons = json_object_get(client, "paused");
    struct buf line = {0};
    for (size_t i = 0; i < json_array_size(reasons); i++) {
        const char *reason = "";
        const char *message = "";
        (void)json_unpack(json_array_get(reasons, i), "{s:s,s:s}", "reason",
                          &reason, "message", &message);
        buf_printf(&line, "%s%s: %s", i > 0 ? " " : "", reason, message);
    }
    json_t *fields = json_deep_copy(client);
    json_object_del(fields, "paused");
    if (line.len > 0) {
        json_object_set_new(fields, "paused",
                            json_stringn((const char *)line.data, line.len));
    }
    table_print_object(stdout, fields);
    json_decref(fields);
    buf_close(&line);
}

/* `client` is NULL if there is no session. `page` is NULL if the disconnects
 * cannot be read. */
static void print_client(const struct control *c, const json_t *client,
                         const json_t *page)
{
    json_t *rows = json_object_get(page, "data");
    if (!c->json) {
        if (client != NULL) {
            print_session(client);
        }
        print_disconnects(page);
    } else if (client != NULL) { /* scripts take any output for a session */
        json_t *all = json_deep_copy(client);
        if (rows != NULL) {
            json_object_set(all, "disconnects", rows);
        }
        control_print_json(all);
        json_decref(all);
    }
}

/* The exit code says whether there is a session, whatever else is printed. */
int ctl_clients_show(const struct control *c)
{
    char *path = control_path("/clients/", c->words[0], "");
    char *list = control_path("/clients/", c->words[0], "/disconnects");
    struct api_reply client;
    struct api_reply page = {0};
    int rc = control_call(c, "GET", path, NULL, &client);
    /* A tenant's login gets 403 for the session, but can list disconnects. */
    if (rc == DONE ||
        (rc == FAILED && (client.status == 404 || client.status == 403))) {
        int expected = rc == FAILED && client.status == 403 ? 403 : 404;
        (void)control_look_despite(c, list, expected, &page);
        print_client(c, rc == DONE ? client.body : NULL,
                     page.status == 200 ? page.body : NULL);
    }
    api_reply_close(&page);
    api_reply_close(&client);
    mem_free(list);
    mem_free(path);
    return rc;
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
