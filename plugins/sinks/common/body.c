#include "plugins/sinks/common/body.h"

#include "plugins/sinks/common/decimals.h"
#include "plugins/sinks/common/fields.h"
#include "plugins/sinks/common/quote.h"
#include "plugins/sinks/common/result.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define PATH_SIZE 80u /* a longer position is cut off in an error */

static const struct {
    const char *name, *content_type;
} escapings[] = {
    [SINK_ESCAPE_JSON] = {"json", "application/json"},
    [SINK_ESCAPE_INFLUXDB] = {"influxdb", "text/plain; charset=utf-8"},
    [SINK_ESCAPE_CSV] = {"csv", "text/csv; charset=utf-8"},
    [SINK_ESCAPE_SPREADSHEET] = {"spreadsheet", "text/csv; charset=utf-8"},
    [SINK_ESCAPE_URL] = {"url", "application/x-www-form-urlencoded"},
    [SINK_ESCAPE_NONE] = {"none", "text/plain; charset=utf-8"},
    [SINK_ESCAPE_LINE] = {"none", "text/plain; charset=utf-8"},
};

/* ---- checking */

static int check_string(const json_t *string, const char *path, char *error)
{
    if (json_string_length(string) == 0) {
        return 0;
    }
    return sink_field_check_text(path, string, false, error) != 0
               ? -1
               : sink_template_check(json_string_value(string), path, error);
}

static int check_node(json_t *node, const char *path, unsigned depth,
                      char *error)
{
    char inner[PATH_SIZE];
    if (json_is_string(node)) {
        return check_string(node, path, error);
    }
    if ((json_is_array(node) || json_is_object(node)) &&
        depth == SINK_BODY_DEPTH_MAX) {
        return sink_error(error, "%s is nested deeper than %u levels", path,
                          SINK_BODY_DEPTH_MAX);
    }
    for (size_t i = 0; i < json_array_size(node); i++) {
        (void)snprintf(inner, sizeof inner, "%.56s[%zu]", path, i);
        if (check_node(json_array_get(node, i), inner, depth + 1, error) != 0) {
            return -1;
        }
    }
    const char *name;
    json_t *member;
    json_object_foreach(node, name, member)
    {
        (void)snprintf(inner, sizeof inner, "%.46s.%.32s", path, name);
        if (sink_template_has_placeholder(name)) {
            return sink_error(
                error, "%s: the name of a member cannot have a placeholder",
                inner);
        }
        if (check_node(member, inner, depth + 1, error) != 0) {
            return -1;
        }
    }
    return 0;
}

static int check_text(struct sink_body *body, char *error)
{
    if (!json_is_string(body->template)) {
        return sink_error(error, "body must be a JSON object or a string");
    }
    if (sink_field_check_text("body", body->template, false, error) != 0) {
        return -1;
    }
    if (body->escaping_name == NULL) {
        return sink_error(
            error, "body is text, not a JSON object, so it requires "
                   "escaping: json, influxdb, csv, spreadsheet, url or none");
    }
    while (strcmp(escapings[body->escaping].name, body->escaping_name) != 0) {
        body->escaping++;
        assert(body->escaping <= SINK_ESCAPE_NONE);
    }
    int count = sink_escaping_check(body->escaping,
                                    json_string_value(body->template), error);
    body->is_one_json_value = body->escaping == SINK_ESCAPE_JSON && count == 1;
    return count < 0 ? -1 : 0;
}

int sink_body_check(struct sink_body *body, char *error)
{
    body->escaping = SINK_ESCAPE_JSON;
    if (body->template != NULL && !json_is_object(body->template)) {
        return check_text(body, error);
    }
    if (body->escaping_name != NULL) {
        return sink_error(error, "escaping requires a body that is text");
    }
    body->is_one_json_value = body->template != NULL;
    return check_node(body->template, "body", 0, error);
}

const char *sink_body_content_type(const struct sink_body *body)
{
    return escapings[body->escaping].content_type;
}

/* ---- writing */

static void write_constant(struct buf *out, const json_t *node)
{
    if (json_is_integer(node)) {
        buf_printf(out, "%" JSON_INTEGER_FORMAT, json_integer_value(node));
    } else if (json_is_real(node)) {
        decimals_write(out, json_real_value(node));
    } else {
        buf_add_str(out, json_is_null(node)   ? "null"
                         : json_is_true(node) ? "true"
                                              : "false");
    }
}

static int write_node(const struct sink_output *output, json_t *node)
{
    struct buf *out = output->out;
    if (json_is_string(node)) {
        return sink_escaping_write_json(output, json_string_value(node));
    }
    if (!json_is_array(node) && !json_is_object(node)) {
        write_constant(out, node);
        return 0;
    }
    buf_add_u8(out, json_is_array(node) ? '[' : '{');
    for (size_t i = 0; i < json_array_size(node); i++) {
        buf_add_str(out, i > 0 ? "," : "");
        if (write_node(output, json_array_get(node, i)) != 0) {
            return -1;
        }
    }
    const char *separator = "";
    const char *name;
    json_t *member;
    json_object_foreach(node, name, member)
    {
        buf_add_str(out, separator);
        sink_json_quote(out, bytes_str(name));
        buf_add_u8(out, ':');
        if (write_node(output, member) != 0) {
            return -1;
        }
        separator = ",";
    }
    buf_add_u8(out, json_is_array(node) ? ']' : '}');
    return 0;
}

int sink_body_write(struct buf *out, const struct sink_body *body,
                    struct sink_values *values, bool is_test, char *error)
{
    const struct sink_output output = {out, out->len, values, is_test, error};
    assert(body->template != NULL);
    return json_is_object(body->template)
               ? write_node(&output, body->template)
               : sink_escaping_write(&output, body->escaping,
                                     json_string_value(body->template));
}
