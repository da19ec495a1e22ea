#include "admin/avocetctl/call.h"

#include "admin/json/reply.h"
#include "base/mem.h"

#include <stdio.h>
#include <string.h>

int control_usage(const char *what)
{
    fprintf(stderr, "avocetctl: %s (see --help)\n", what);
    return USAGE;
}

static void print_error(const struct api_reply *r)
{
    const char *message =
        json_string_value(json_object_get(r->body, "message"));
    fprintf(stderr, "avocetctl: %s (HTTP %d)\n",
            message != NULL ? message : "refused", r->status);
}

/* `fine`: a status that is no failure, though it looks like one. */
static int call(const struct control *c, const char *method, const char *path,
                json_t *body, struct api_reply *out, int fine)
{
    char error[API_ERROR_SIZE] = {0};
    if (api_call(&c->api, method, path, body, out, error) != 0) {
        fprintf(stderr, "avocetctl: %s\n", error);
        return UNREACHABLE;
    }
    if (out->status == 401 && c->api.password == NULL) {
        fprintf(stderr, "avocetctl: the node wants a password: set "
                        "AVOCET_ADMIN_PASSWORD or give --password-file\n");
        return FAILED;
    }
    if (out->status >= 300 && out->status != fine) {
        print_error(out);
        return FAILED;
    }
    return DONE;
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

void control_print_json(const json_t *body)
{
    (void)json_dumpf(body, stdout, JSON_INDENT(2) | JSON_ENCODE_ANY);
    (void)fputc('\n', stdout);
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
    if (json_is_true(json_object_get(meta, "hasnext"))) {
        printf("(more: --page %lld)\n",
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

int control_get_rows(const struct control *c, const char *path,
                     const struct column *columns, size_t count)
{
    struct api_reply r;
    int rc = control_call(c, "GET", path, NULL, &r);
    while (rc == DONE && cut_at(r.body) != NULL) {
        rc = get_rest(c, path, r.body);
    }
    if (rc == DONE) {
        control_print_rows(c, r.body, columns, count);
    }
    api_reply_close(&r);
    return rc;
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

int control_change(const struct control *c, const char *method,
                   const char *path, json_t *body)
{
    struct api_reply r;
    int rc = control_call(c, method, path, body, &r);
    if (rc == DONE && c->json && r.body != NULL) {
        control_print_json(r.body);
    } else if (rc == DONE && !c->json) {
        puts(r.status == 202 ? "started" : "done");
    }
    api_reply_close(&r);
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

/* The list's path with page, limit and the words FILTER=VALUE; NULL when one
 * of them is none. */
static char *list_path(const struct control *c, const char *list)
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
    char *path = list_path(c, what);
    if (path == NULL) {
        return control_usage("filters are NAME=VALUE");
    }
    int rc = control_get_rows(c, path, columns, count);
    mem_free(path);
    return rc;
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
