#include "admin/avocetctl/simple.h"

#include "admin/avocetctl/operate.h"
#include "base/mem.h"

#include <stdio.h>
#include <string.h>

/* ---- lists */
int topics_list(const struct control *c)
{
    static const struct column columns[] = {
        {"TOPIC", "topic"}, {"NODE", "node"}, {"SESSION", "session"}};
    return control_list(c, "/topics", columns, COUNT(columns));
}

int slow_list(const struct control *c)
{
    static const struct column columns[] = {
        {"CLIENTID", "clientid"},   {"NODE", "node"},
        {"QUEUED", "mqueue_len"},   {"IN FLIGHT", "inflight_cnt"},
        {"OLDEST(ms)", "timespan"}, {"TOPIC", "topic"}};
    return control_list(c, "/slow_subscriptions", columns, COUNT(columns));
}

int audit_list(const struct control *c)
{
    static const struct column columns[] = {
        {"AT", "created_at"},     {"WHO", "source"},
        {"FROM", "source_ip"},    {"METHOD", "http_method"},
        {"PATH", "http_request"}, {"STATUS", "http_status_code"},
        {"NODE", "node"}};
    return control_list(c, "/audit", columns, COUNT(columns));
}

int metrics_show(const struct control *c)
{
    if (c->count > 1) {
        return control_usage("metrics takes one NODE or none");
    }
    if (c->count == 0) {
        return control_get_object(c, "/metrics?aggregate=true");
    }
    char *path = control_path("/nodes/", c->words[0], "/metrics");
    int rc = control_get_object(c, path);
    mem_free(path);
    return rc;
}

/* ---- one thing, named by the first word */

/* `needs` says what is wrong when there is not one word. */
static int call_one(const struct control *c, const char *method,
                    const char *before, const char *after, const char *needs)
{
    if (c->count != 1) {
        return control_usage(needs);
    }
    char *path = control_path(before, c->words[0], after);
    int rc = strcmp(method, "GET") == 0 ? control_get_object(c, path)
                                        : control_change(c, method, path, NULL);
    mem_free(path);
    return rc;
}

int retained_show(const struct control *c)
{
    return call_one(c, "GET", "/mqtt/retainer/message/", "",
                    "one TOPIC is needed");
}

int retained_delete(const struct control *c)
{
    return call_one(c, "DELETE", "/mqtt/retainer/message/", "",
                    "one topic FILTER is needed");
}

int keys_remove(const struct control *c)
{
    return call_one(c, "DELETE", "/api_key/", "", "one NAME is needed");
}

int traces_stop(const struct control *c)
{
    return call_one(c, "PUT", "/trace/", "/stop", "one NAME is needed");
}

int traces_remove(const struct control *c)
{
    return call_one(c, "DELETE", "/trace/", "", "one NAME is needed");
}

/* ---- clients */
int clients_queue(const struct control *c)
{
    static const struct column columns[] = {{"MSGID", "msgid"},
                                            {"TOPIC", "topic"},
                                            {"QOS", "qos"},
                                            {"FROM", "from_clientid"},
                                            {"PUBLISHED(ms)", "publish_at"}};
    if (c->count != 1) {
        return control_usage("one CLIENTID is needed");
    }
    char *path =
        control_path("/clients/", c->words[0], "/mqueue_messages?payload=none");
    int rc = control_get_rows(c, path, columns, COUNT(columns));
    mem_free(path);
    return rc;
}

static int change_subscription(const struct control *c, const char *what)
{
    if (c->count != 2) {
        return control_usage("CLIENTID and FILTER are needed");
    }
    char *path = control_path("/clients/", c->words[0], what);
    json_t *body = json_pack("{s:s}", "topic", c->words[1]);
    if (c->qos != NULL) {
        json_object_set_new(body, "qos", json_integer(c->qos[0] - '0'));
    }
    int rc = control_change(c, "POST", path, body);
    mem_free(path);
    return rc;
}

int clients_subscribe(const struct control *c)
{
    return change_subscription(c, "/subscribe");
}

int clients_unsubscribe(const struct control *c)
{
    return change_subscription(c, "/unsubscribe");
}

/* ---- API keys */
int keys_list(const struct control *c)
{
    static const struct column columns[] = {
        {"KEY", "name"},        {"ROLE", "role"},
        {"ENABLED", "enable"},  {"UNTIL", "expired_at"},
        {"MADE", "created_at"}, {"DESCRIPTION", "desc"}};
    return control_get_rows(c, "/api_key", columns, COUNT(columns));
}

int keys_add(const struct control *c)
{
    json_t *body =
        c->count == 0 ? NULL : operate_words(c->words + 1, c->count - 1);
    struct api_reply r;
    if (body == NULL) {
        return control_usage("keys add needs NAME, and may have role=ROLE, "
                             "desc=TEXT, expired_at=TIME");
    }
    json_object_set_new(body, "name", json_string(c->words[0]));
    int rc = control_call(c, "POST", "/api_key", body, &r);
    if (rc == DONE && c->json) {
        control_print_json(r.body);
    } else if (rc == DONE) { /* the secret is told only now */
        table_print_object(stdout, r.body);
    }
    api_reply_close(&r);
    return rc;
}

/* ---- traces */
int traces_list(const struct control *c)
{
    static const struct column columns[] = {
        {"TRACE", "name"},  {"STATUS", "status"},      {"CLIENTID", "clientid"},
        {"TOPIC", "topic"}, {"ADDRESS", "ip_address"}, {"FROM", "start_at"},
        {"UNTIL", "end_at"}};
    return control_get_rows(c, "/trace", columns, COUNT(columns));
}

int traces_start(const struct control *c)
{
    struct word what;
    if (c->count != 2 || !word_split(c->words[1], &what)) {
        return control_usage("traces start needs NAME, and clientid=ID, "
                             "topic=FILTER or ip_address=ADDRESS");
    }
    json_t *body = operate_words(c->words + 1, 1);
    json_object_set_new(body, "name", json_string(c->words[0]));
    json_object_set_new(body, "type",
                        json_stringn((const char *)what.name.p, what.name.len));
    return control_change(c, "POST", "/trace", body);
}

/* All that there is, in parts. */
int traces_show(const struct control *c)
{
    json_int_t position = 0;
    bool more = true;
    int rc = DONE;
    if (c->count != 1) {
        return control_usage("one NAME is needed");
    }
    while (rc == DONE && more) {
        struct api_reply r;
        char *after =
            mem_printf("/log?bytes=65536&position=%lld", (long long)position);
        char *path = control_path("/trace/", c->words[0], after);
        rc = control_call(c, "GET", path, NULL, &r);
        const json_t *meta = json_object_get(r.body, "meta");
        const json_t *items = json_object_get(r.body, "items");
        if (rc == DONE) {
            (void)fwrite(json_string_value(items), 1, json_string_length(items),
                         stdout);
        }
        more = json_string_length(items) > 0;
        position = json_integer_value(json_object_get(meta, "position"));
        api_reply_close(&r);
        mem_free(path);
        mem_free(after);
    }
    return rc;
}
