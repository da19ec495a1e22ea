#include "admin/avocetctl/simple.h"

#include "admin/avocetctl/values.h"
#include "admin/json/text.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/percent.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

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
        {"CLIENTID", "clientid"}, {"NODE", "node"},
        {"QUEUED", "mqueue_len"}, {"IN FLIGHT", "inflight_cnt"},
        {"OLDEST", "timespan"},   {"SILENT", "silent_ms"},
        {"TOPIC", "topic"}};
    return control_list(c, "/slow_subscriptions", columns, COUNT(columns));
}

int audit_list(const struct control *c)
{
    static const struct column columns[] = {{"TIME", "created_at"},
                                            {"USER", "source"},
                                            {"ADDRESS", "source_ip"},
                                            {"METHOD", "http_method"},
                                            {"PATH", "http_request.path"},
                                            {"STATUS", "http_status_code"},
                                            {"NODE", "node"},
                                            {"DELETED", "deleted"},
                                            {"SELECTION", "selection"},
                                            {"TARGET", "target"}};
    return control_list(c, "/audit", columns, COUNT(columns));
}

int metrics_show(const struct control *c)
{
    if (c->count == 0) {
        return control_get_object(c, "/metrics?aggregate=true");
    }
    char *path = control_path("/nodes/", c->words[0], "/metrics");
    int rc = control_get_object(c, path);
    mem_free(path);
    return rc;
}

/* ---- one thing, named by the first word */

int keys_remove(const struct control *c)
{
    return control_call_named(c, "DELETE", "/api_key/", "");
}

/* ---- API keys */
int keys_list(const struct control *c)
{
    static const struct column columns[] = {
        {"KEY", "name"},           {"ROLE", "role"},
        {"ENABLED", "enable"},     {"EXPIRES", "expired_at"},
        {"CREATED", "created_at"}, {"ROTATING", "rotating"},
        {"TENANT", "tenant"},      {"LOCKED OUT", "locked_out"},
        {"DESCRIPTION", "desc"}};
    return control_get_rows(c, "/api_key", columns, COUNT(columns));
}

/* The settings after the key's name. NULL after a usage error. */
static json_t *key_settings(const struct control *c, const char *names)
{
    json_t *body = values_object(c->words + 1, c->count - 1, names);
    if (body != NULL && !values_deadline(body, "expired_at", clock_wall_ms())) {
        json_decref(body);
        return NULL;
    }
    return body;
}

static int issue_secret(const struct control *c, const char *path, json_t *body)
{
    struct api_reply r;
    int rc = control_call(c, "POST", path, body, &r);
    if (rc == DONE && c->json) {
        control_print_json(r.body);
    } else if (rc == DONE) { /* the secret is told only now */
        table_print_object(stdout, r.body);
    }
    api_reply_close(&r);
    return rc;
}

int keys_add(const struct control *c)
{
    json_t *body = key_settings(c, "role desc expired_at tenant scoped");
    if (body == NULL || !values_boolean(body, "scoped")) {
        json_decref(body);
        return USAGE;
    }
    if (json_object_get(body, "role") == NULL) {
        json_decref(body);
        return control_usage("role=ROLE is required; use the lowest that "
                             "works: publisher, monitor, viewer, backup or "
                             "administrator");
    }
    json_object_set_new(body, "name", json_string(c->words[0]));
    return issue_secret(c, "/api_key", body);
}

int keys_rotate(const struct control *c)
{
    json_t *body = key_settings(c, "expired_at");
    if (body == NULL) {
        return USAGE;
    }
    json_object_set_new(body, "force", json_boolean(c->force));
    char *path = control_path("/api_key/", c->words[0], "/rotate");
    int rc = issue_secret(c, path, body);
    mem_free(path);
    return rc;
}

int keys_retire(const struct control *c)
{
    return control_call_named(c, "POST", "/api_key/", "/retire");
}

/* ---- any other request */

/* Percent-encodes what people type but a request line cannot contain. */
static char *encode_path(const char *typed)
{
    struct buf path = {0};
    percent_encode(&path, bytes_str(typed), PERCENT_KEEP_TARGET);
    buf_add_u8(&path, 0);
    return (char *)path.data;
}

static int print_raw(struct bytes body)
{
    if (isatty(STDOUT_FILENO) && memchr(body.p, '\0', body.len) != NULL) {
        return control_error("the response is binary; redirect it to a file");
    }
    if (fwrite(body.p, 1, body.len, stdout) != body.len ||
        fflush(stdout) != 0) {
        return control_error("cannot write the response: %s", strerror(errno));
    }
    return DONE;
}

/* Parsing the body would round its numbers. */
static int call_verbatim(const struct control *c, const char *method,
                         const char *path, const char *body,
                         struct api_reply *out)
{
    char error[API_ERROR_SIZE];
    if (api_call_text(&c->api, method, path, body, out, error) != 0) {
        (void)control_error("%s", error);
        return UNREACHABLE;
    }
    return control_check(c, out);
}

int call_any(const struct control *c)
{
    const char *method = c->words[0];
    json_error_t error;
    if (method[strspn(method, "ABCDEFGHIJKLMNOPQRSTUVWXYZ")] != '\0') {
        return control_usage(
            "invalid method '%s'; use GET, POST, PUT, PATCH or DELETE", method);
    }
    if (c->words[1][0] != '/') {
        return control_usage("the path must start with '/', as in /topics");
    }
    if (c->count == 3) {
        json_t *body = json_loads(c->words[2], JSON_DECODE_ANY, &error);
        if (body == NULL) {
            return control_usage("the body is not valid JSON: %s", error.text);
        }
        json_decref(body);
    }
    struct api_reply r;
    char *path = encode_path(c->words[1]);
    int rc = c->count == 3 ? call_verbatim(c, method, path, c->words[2], &r)
                           : control_call(c, method, path, NULL, &r);
    /* A bulk request that fails has a result for each item. */
    if (rc == DONE ? r.body != NULL : json_is_array(r.body)) {
        control_print_json(r.body);
    } else if (rc == DONE && r.raw.len > 0) {
        rc = print_raw(buf_bytes(&r.raw));
    }
    api_reply_close(&r);
    mem_free(path);
    return rc;
}
