#include "admin/avocetctl/call.h"

#include "admin/avocetctl/format.h"
#include "admin/json/reply.h"
#include "admin/json/text.h"
#include "base/log.h"
#include "base/mem.h"
#include "plugins/sinks/common/decimals.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define MESSAGE_MAX 2048u

static const char *command_name = "";

void control_set_command(const char *name)
{
    command_name = name;
}

/* Messages quote arguments and names that MQTT clients chose. */
__attribute__((format(printf, 1, 0))) static void
print_message(const char *format, va_list arguments)
{
    char text[MESSAGE_MAX];
    struct buf line = {0};
    int len = vsnprintf(text, sizeof text, format, arguments);
    format_escaped(&line, bytes_str(text));
    (void)fflush(stdout);
    fprintf(stderr, "avocetctl: %.*s%s\n", (int)line.len, line.data,
            len >= (int)sizeof text ? "..." : "");
    buf_close(&line);
}

int control_error(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    print_message(format, arguments);
    va_end(arguments);
    return FAILED;
}

int control_usage(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    print_message(format, arguments);
    va_end(arguments);
    fprintf(stderr, "Run 'avocetctl help%s%s' for usage.\n",
            command_name[0] != '\0' ? " " : "", command_name);
    return USAGE;
}

/* A command that makes many requests gets the same warning with each. */
static void warn_once(const char *text)
{
    static json_t *printed;
    if (printed == NULL) {
        printed = json_object();
    }
    if (json_object_get(printed, text) == NULL) {
        json_object_set_new(printed, text, json_true());
        (void)control_error("warning: %s", text);
    }
}

int control_check(const struct control *c, const struct api_reply *r)
{
    for (size_t i = 0; i < json_array_size(r->warnings); i++) {
        const char *text = json_string_value(json_array_get(r->warnings, i));
        /* A script that also captures standard error would fail to parse the
         * output, and only during an outage. */
        if (!c->json || strcmp(text, REPLY_STALE_WARNING) != 0) {
            warn_once(text);
        }
    }
    if (r->status == 401 && c->api.password == NULL) {
        return control_error("the node requires a password; set "
                             "AVOCET_ADMIN_PASSWORD or use --password-file. "
                             "On a host with a bundle, use sudo instead");
    }
    if (r->status >= 300) {
        const char *reason =
            json_string_value(json_object_get(r->body, "reason"));
        return control_error(
            "%s (HTTP %d)%s%s", api_error_text(r->status, r->body), r->status,
            reason != NULL ? ": " : "", reason != NULL ? reason : "");
    }
    return DONE;
}

/* A bulk deletion that runs out of time has status 503 and a cursor. */
static const char *continues_at(const struct api_reply *r)
{
    return r->status == 503
               ? json_string_value(json_object_get(r->body, "cursor"))
               : NULL;
}

int control_send(const struct control *c, const char *method, const char *path,
                 json_t *body, struct api_reply *out)
{
    char error[API_ERROR_SIZE] = {0};
    if (api_call(&c->api, method, path, body, out, error) != 0) {
        (void)control_error("%s", error);
        return UNREACHABLE;
    }
    return DONE;
}

/* `fine`: a status that is no failure, though it looks like one. */
static int call(const struct control *c, const char *method, const char *path,
                json_t *body, struct api_reply *out, int fine)
{
    int rc = control_send(c, method, path, body, out);
    bool may_repeat = strcmp(method, "DELETE") == 0 && !strchr(path, '?');
    while (rc == DONE && may_repeat && continues_at(out) != NULL) {
        char *first = mem_printf("%s?cursor=", path);
        char *next = control_path(first, continues_at(out), "");
        api_reply_close(out);
        rc = control_send(c, method, next, NULL, out);
        mem_free(next);
        mem_free(first);
    }
    return rc != DONE || out->status == fine ? rc : control_check(c, out);
}

int control_call(const struct control *c, const char *method, const char *path,
                 json_t *body, struct api_reply *out)
{
    return call(c, method, path, body, out, 0);
}

int control_look(const struct control *c, const char *path,
                 struct api_reply *out)
{
    return call(c, "GET", path, NULL, out, 404);
}

int control_look_despite(const struct control *c, const char *path, int status,
                         struct api_reply *out)
{
    return call(c, "GET", path, NULL, out, status);
}

void control_print_json(const json_t *body)
{
    char *text = decimals_dump(body, JSON_INDENT(2) | JSON_ENCODE_ANY);
    (void)puts(text != NULL ? text : "");
    mem_free(text);
}

void control_print_rows(const struct control *c, const json_t *body,
                        const struct column *columns, size_t count)
{
    const json_t *rows = json_object_get(body, "data");
    const json_t *meta = json_object_get(body, "meta");
    if (c->json) {
        control_print_json(body);
        return;
    }
    table_print(stdout, rows != NULL ? rows : body, columns, count);
    control_print_more(meta);
}

void control_print_more(const json_t *meta)
{
    const char *cursor = json_string_value(json_object_get(meta, "cursor"));
    bool more = json_is_true(json_object_get(meta, "hasnext"));
    if (more && cursor != NULL && json_object_get(meta, "page") == NULL) {
        printf("(more rows: cursor=%s)\n", LOG_TEXT(cursor, strlen(cursor)));
    } else if (more) {
        printf("(more rows: --page %lld)\n",
               (long long)json_integer_value(json_object_get(meta, "page")) +
                   1);
    }
}

/* Where an answer that is not a whole page was cut off; NULL: it was not. */
static const char *cut_at(const json_t *body)
{
    const json_t *meta = json_object_get(body, "meta");
    size_t rows = json_array_size(json_object_get(body, "data"));
    json_int_t limit = json_integer_value(json_object_get(meta, "limit"));
    return (json_int_t)rows < limit
               ? json_string_value(json_object_get(meta, "cursor"))
               : NULL;
}

/* Appends what comes behind the cut, as far as the page goes. */
static int get_rest(const struct control *c, const char *path, json_t *body)
{
    struct api_reply r;
    char *rest = mem_printf("%s&cursor=%s", path, cut_at(body));
    int rc = control_call(c, "GET", rest, NULL, &r);
    if (rc == DONE) {
        json_t *rows = json_object_get(body, "data");
        json_t *meta = json_object_get(r.body, "meta");
        json_int_t limit = json_integer_value(json_object_get(meta, "limit"));
        (void)json_array_extend(rows, json_object_get(r.body, "data"));
        while ((json_int_t)json_array_size(rows) > limit) {
            (void)json_array_remove(rows, json_array_size(rows) - 1);
            (void)json_object_set_new(meta, "hasnext", json_true());
        }
        (void)json_object_set(body, "meta", meta);
    }
    api_reply_close(&r);
    mem_free(rest);
    return rc;
}

/* Gets a page, also if it comes in parts. */
int control_get_rows_edited(const struct control *c, const char *path,
                      const struct column *columns, size_t count,
                      control_edit_fn *edit)
{
    struct api_reply r;
    int rc = control_call(c, "GET", path, NULL, &r);
    while (rc == DONE && cut_at(r.body) != NULL) {
        rc = get_rest(c, path, r.body);
    }
    if (rc == DONE) {
        const json_t *rows = json_object_get(r.body, "data");
        for (size_t i = 0; edit != NULL && i < json_array_size(rows); i++) {
            edit(json_array_get(rows, i));
        }
        control_print_rows(c, r.body, columns, count);
    }
    api_reply_close(&r);
    return rc;
}

int control_get_rows(const struct control *c, const char *path,
                     const struct column *columns, size_t count)
{
    return control_get_rows_edited(c, path, columns, count, NULL);
}

int control_get_object(const struct control *c, const char *path)
{
    struct api_reply r;
    int rc = control_call(c, "GET", path, NULL, &r);
    if (rc == DONE && c->json) {
        control_print_json(r.body);
    } else if (rc == DONE) {
        table_print_object(stdout, r.body);
    }
    api_reply_close(&r);
    return rc;
}

void control_print_change(const struct control *c, const struct api_reply *r)
{
    if (!c->json) {
        puts(r->status == 202 ? "started" : "done");
    } else if (r->body != NULL) {
        control_print_json(r->body);
    }
}

int control_change(const struct control *c, const char *method,
                   const char *path, json_t *body)
{
    struct api_reply r;
    int rc = control_call(c, method, path, body, &r);
    if (rc == DONE) {
        control_print_change(c, &r);
    }
    api_reply_close(&r);
    return rc;
}

int control_call_named(const struct control *c, const char *method,
                       const char *before, const char *after)
{
    char *path = control_path(before, c->words[0], after);
    int rc = strcmp(method, "GET") == 0 ? control_get_object(c, path)
                                        : control_change(c, method, path, NULL);
    mem_free(path);
    return rc;
}

char *control_path(const char *before, const char *word, const char *after)
{
    struct buf path = {0};
    buf_add_str(&path, before);
    text_encode(&path, bytes_str(word));
    buf_add_str(&path, after);
    buf_add_u8(&path, 0);
    return (char *)path.data;
}

char *control_list_path(const struct control *c, const char *list)
{
    struct buf path = {0};
    buf_printf(&path, "%s?page=%s&limit=%s", list,
               c->page != NULL ? c->page : "1",
               c->limit != NULL ? c->limit : "100");
    for (int i = 0; i < c->count; i++) {
        const char *eq = strchr(c->words[i], '=');
        if (eq == NULL || eq == c->words[i]) {
            buf_close(&path);
            return NULL;
        }
        buf_add_u8(&path, '&');
        text_encode(&path, bytes_of(c->words[i], (size_t)(eq - c->words[i])));
        buf_add_u8(&path, '=');
        text_encode(&path, bytes_str(eq + 1));
    }
    buf_add_u8(&path, 0);
    return (char *)path.data;
}

int control_list(const struct control *c, const char *what,
                 const struct column *columns, size_t count)
{
    return control_list_edited(c, what, columns, count, NULL);
}

int control_list_edited(const struct control *c, const char *what,
                        const struct column *columns, size_t count,
                        control_edit_fn *edit)
{
    char *path = control_list_path(c, what);
    if (path == NULL) {
        return control_usage("a filter must have the form NAME=VALUE");
    }
    int rc = control_get_rows_edited(c, path, columns, count, edit);
    mem_free(path);
    return rc;
}

const json_t *control_find_member(const json_t *cluster, const char *node)
{
    const json_t *members = json_object_get(cluster, "members");
    const json_t *by_name = NULL;
    const json_t *by_id = NULL;
    uint64_t id = 0;
    bool numeric = text_number(bytes_str(node), &id);
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);
        char *twin = mem_printf("%s~%" JSON_INTEGER_FORMAT, node,
            json_integer_value(json_object_get(member, "id")));
        struct bytes name = json_get_bytes(member, "node");
        bool named = bytes_equal_str(name, node) || bytes_equal_str(name, twin);
        mem_free(twin);
        if (named && by_name != NULL) {
            (void)control_error("several nodes are named '%s'; use the ID "
                                "that 'avocetctl cluster status' shows",
                                node);
            return NULL;
        }
        by_name = named ? member : by_name;
        if (numeric &&
            (uint64_t)json_integer_value(json_object_get(member, "id")) == id) {
            by_id = member;
        }
    }
    if (by_name == NULL && by_id == NULL) {
        (void)control_error("node '%s' is not a member; 'avocetctl cluster "
                            "status' lists the IDs and names",
                            node);
    }
    return by_name != NULL ? by_name : by_id;
}

bool word_split(const char *text, struct word *out)
{
    const char *eq = strchr(text, '=');
    if (eq == NULL || eq == text || eq[1] == '\0') {
        return false;
    }
    out->name = bytes_of(text, (size_t)(eq - text));
    out->value = eq + 1;
    return true;
}
