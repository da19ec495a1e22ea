#include "admin/http/assets/openapi.h"

#include "admin/http/assets/embed.h"
#include "admin/http/assets/public_schemas.h"
#include "admin/http/dispatch/open_routes.h"
#include "admin/json/reply.h"
#include "base/log.h"
#include "base/mem.h"

#include <ctype.h>
#include <stdlib.h>

EMBED(api_json, API_DOCS "/api.json");

json_t *openapi_source(void)
{
    json_error_t error;
    struct bytes text = EMBEDDED(api_json);
    json_t *source = json_loadb((const char *)text.p, text.len, 0, &error);
    if (source == NULL) {
        fatal("admin", "api.json:%d: %s", error.line, error.text);
    }
    return source;
}

static const char *text_of(const json_t *o, const char *name)
{
    const char *text = json_string_value(json_object_get(o, name));
    return text == NULL ? "" : text;
}

/* ---- types: "Node", "[Node]", "page Node", "text", "binary" */
static json_t *ref(const char *name, size_t len)
{
    char *path = mem_printf("#/components/schemas/%.*s", (int)len, name);
    json_t *o = json_pack("{s:s}", "$ref", path);
    mem_free(path);
    return o;
}

static json_t *array_of(json_t *items)
{
    return json_pack("{s:s,s:o}", "type", "array", "items", items);
}

static json_t *schema_of(const char *type)
{
    size_t len = strlen(type);
    if (type[0] == '[') {
        return array_of(ref(type + 1, len - 2));
    }
    if (strncmp(type, "page ", 5) != 0) {
        return ref(type, len);
    }
    return json_pack("{s:s,s:[s,s],s:{s:o,s:o}}", "type", "object", "required",
                     "data", "meta", "properties", "data",
                     array_of(ref(type + 5, len - 5)), "meta", ref("Meta", 4));
}

/* Adds a type to a "content" object, as an alternative to those in it. */
static void add_content(json_t *content, const char *type)
{
    const char *media = "application/json";
    json_t *schema;
    if (strcmp(type, "text") == 0) {
        media = "text/plain";
        schema = json_pack("{s:s}", "type", "string");
    } else if (strcmp(type, "binary") == 0) {
        media = "application/octet-stream";
        schema = json_pack("{s:s,s:s}", "type", "string", "format", "binary");
    } else {
        schema = schema_of(type);
    }
    json_t *other = json_object_get(json_object_get(content, media), "schema");
    if (other != NULL) {
        schema = json_pack("{s:[O,o]}", "anyOf", other, schema);
    }
    json_object_set_new(content, media, json_pack("{s:o}", "schema", schema));
}

static json_t *content_of(const char *type)
{
    json_t *content = json_object();
    add_content(content, type);
    return content;
}

/* ---- parameters */
/* `name` is NAME, or NAME:KEY if it is described under another key. */
static json_t *parameter(const json_t *known, const char *name, size_t len,
                         const char *in)
{
    const char *colon = memchr(name, ':', len);
    const char *key = colon == NULL ? name : colon + 1;
    const json_t *more =
        json_object_getn(known, key, len - (size_t)(key - name));
    json_t *o =
        json_pack("{s:s%,s:s}", "name", name,
                  colon == NULL ? len : (size_t)(colon - name), "in", in);
    if (strcmp(in, "path") == 0) {
        json_object_set_new(o, "required", json_true());
    }
    json_object_set_new(o, "schema", json_pack("{s:s}", "type", "string"));
    (void)json_object_update(o, (json_t *)(uintptr_t)more);
    return o;
}

static json_t *parameters_of(const json_t *known, const char *pattern,
                             const char *query)
{
    json_t *all = json_array();
    const char *at = pattern;
    while ((at = strchr(at, '{')) != NULL) {
        size_t len = strcspn(++at, "}");
        json_array_append_new(all, parameter(known, at, len, "path"));
    }
    for (size_t len; *query != '\0'; query += len) {
        query += strspn(query, " ");
        len = strcspn(query, " ");
        json_array_append_new(all, parameter(known, query, len, "query"));
    }
    return all;
}

/* ---- operations */
static json_t *operation_id(const struct route *r)
{
    struct buf id = {0};
    const char *method = http_method_name(r->method);
    for (const char *c = method; *c != '\0'; c++) {
        buf_add_u8(&id, (uint8_t)tolower(*c));
    }
    for (const char *c = r->pattern; *c != '\0'; c++) {
        if (isalnum((unsigned char)*c)) {
            buf_add_u8(&id, (uint8_t)*c);
        } else if (*c != '}') {
            buf_add_u8(&id, '_');
        }
    }
    json_t *text = json_bytes(buf_bytes(&id));
    buf_close(&id);
    return text;
}

static bool can_return(const json_t *what, long status)
{
    size_t i;
    const json_t *other;
    json_array_foreach(json_object_get(what, "also"), i, other)
    {
        if (json_integer_value(other) == status) {
            return true;
        }
    }
    json_int_t success = json_integer_value(json_object_get(what, "status"));
    if (success == 0) {
        success = json_object_get(what, "answer") == NULL ? 204 : 200;
    }
    return status == success;
}

/* "or" is a second form of the "answer". With "answer_in_errors", an error's
 * body can also be the usual answer. */
static json_t *response_of(const char *description, const json_t *what,
                           long status)
{
    static const char *const forms[] = {"answer", "or"};
    json_t *content = status >= 400 ? content_of("Error") : json_object();
    bool answers = status >= 400
                       ? json_is_true(json_object_get(what, "answer_in_errors"))
                       : status != 204;
    for (size_t i = 0; answers && i < sizeof forms / sizeof *forms; i++) {
        if (json_object_get(what, forms[i]) != NULL) {
            add_content(content, text_of(what, forms[i]));
        }
    }
    json_t *o = json_pack("{s:s,s:O*}", "description", description, "content",
                          json_object_size(content) > 0 ? content : NULL);
    json_decref(content);
    return o;
}

/* An operation returns its "status", those in "also", and the common ones. */
static json_t *answers_of(const json_t *what, json_t *statuses)
{
    json_t *all = json_object();
    const char *code;
    const json_t *entry;
    json_object_foreach(statuses, code, entry)
    {
        long status = strtol(code, NULL, 10);
        if (can_return(what, status) ||
            json_is_true(json_object_get(entry, "common"))) {
            json_object_set_new(
                all, code,
                response_of(text_of(entry, "description"), what, status));
        }
    }
    json_object_set_new(all, "default", response_of("Error", NULL, 500));
    return all;
}

static const char *who_may(const struct route *r)
{
    switch (r->role) {
    case ROLE_NONE:
        return "No authentication required";
    case ROLE_VIEWER:
    case ROLE_MONITOR:
        return route_is_open_to_role(r, ROLE_MONITOR)
                   ? "Monitors, viewers and administrators"
                   : "Viewers and administrators";
    case ROLE_PUBLISHER:
        return "Publishers and administrators";
    case ROLE_BACKUP:
        return "API keys with the role backup, and administrator users";
    case ROLE_ANY:
        return "Any authenticated user";
    case ROLE_ADMINISTRATOR:
    case ROLE_PEER:
        break;
    }
    return "Administrators";
}

static json_t *operation(const struct route *r, const json_t *what,
                         const json_t *source)
{
    const json_t *known = json_object_get(source, "parameters");
    const char *body = text_of(what, "body");
    bool users = (r->flags & ROUTE_USER_ONLY) != 0;
    char *who = mem_printf("%s%s.", who_may(r),
                           users ? "; not available to API keys" : "");
    json_t *o = json_object();
    json_object_set_new(o, "operationId", operation_id(r));
    json_object_set_new(o, "tags", json_pack("[s]", text_of(what, "tag")));
    json_object_set(o, "summary", json_object_get(what, "summary"));
    json_object_set_new(o, "description", json_string(who));
    json_object_set_new(
        o, "parameters",
        parameters_of(known, r->pattern, text_of(what, "query")));
    if (body[0] != '\0') {
        json_t *content = content_of(body);
        if (json_object_get(what, "file") != NULL) {
            json_object_set_new(content, "text/csv", json_object());
            json_object_set_new(content, "multipart/form-data", json_object());
        }
        json_object_set_new(
            o, "requestBody",
            json_pack("{s:b,s:o}", "required",
                      json_object_get(what, "optional_body") == NULL, "content",
                      content));
    }
    json_object_set_new(o, "responses",
                        answers_of(what, json_object_get(source, "statuses")));
    if (r->role == ROLE_NONE) {
        json_object_set_new(o, "security", json_array());
    }
    mem_free(who);
    return o;
}

static void add_operation(json_t *paths, const struct route *r, json_t *o)
{
    json_t *path = json_object_get(paths, r->pattern);
    char method[8];
    size_t i = 0;
    for (const char *c = http_method_name(r->method); *c != '\0'; c++) {
        method[i++] = (char)tolower(*c);
    }
    method[i] = '\0';
    if (path == NULL) {
        path = json_object();
        json_object_set_new(paths, r->pattern, path);
    }
    json_object_set_new(path, method, o);
}

json_t *openapi_document(const struct route *routes, size_t count)
{
    json_t *source = openapi_source();
    json_t *paths = json_object();
    const json_t *operations = json_object_get(source, "operations");
    for (size_t i = 0; i < count; i++) {
        const struct route *r = &routes[i];
        char *name =
            mem_printf("%s %s", http_method_name(r->method), r->pattern);
        const json_t *what = json_object_get(operations, name);
        mem_free(name);
        if (what != NULL && r->role != ROLE_PEER) {
            add_operation(paths, r, operation(r, what, source));
        }
    }
    public_schemas_rewrite(json_object_get(source, "schemas"));
    json_t *document = json_pack(
        "{s:s,s:{s:s,s:s},s:[{s:s}],s:o,s:{s:O,s:{s:{s:s,s:s},s:{s:s,s:s}}},"
        "s:[{s:[]},{s:[]}]}",
        "openapi", "3.1.0", "info", "title", "Avocet", "version",
        AVOCET_VERSION, "servers", "url", "/api/v5", "paths", paths,
        "components", "schemas", json_object_get(source, "schemas"),
        "securitySchemes", "basic", "type", "http", "scheme", "basic", "bearer",
        "type", "http", "scheme", "bearer", "security", "basic", "bearer");
    json_decref(source);
    return document;
}
