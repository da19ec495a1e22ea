#include "admin/http/assets/openapi.h"

#include "admin/http/core/context.h"
#include "admin/http/routes.h"
#include "base/mem.h"

#include <criterion/criterion.h>

Test(openapi, every_route_is_described)
{
    json_t *source = openapi_source();
    const json_t *operations = json_object_get(source, "operations");
    for (size_t i = 0; i < http_route_count; i++) {
        const struct route *r = &http_routes[i];
        char *name =
            mem_printf("%s %s", http_method_name(r->method), r->pattern);
        const json_t *o = json_object_get(operations, name);
        if (r->role == ROLE_PEER) {
            cr_assert_null(o, "%s is internal", name);
        } else {
            cr_assert_not_null(o, "admin/api-docs/api.json lacks \"%s\"", name);
            cr_assert_not_null(json_object_get(o, "tag"), "%s", name);
            cr_assert_not_null(json_object_get(o, "summary"), "%s", name);
        }
        mem_free(name);
    }
    json_decref(source);
}

static bool is_route(const char *operation)
{
    bool found = false;
    for (size_t i = 0; i < http_route_count && !found; i++) {
        char *name =
            mem_printf("%s %s", http_method_name(http_routes[i].method),
                       http_routes[i].pattern);
        found = strcmp(name, operation) == 0;
        mem_free(name);
    }
    return found;
}

Test(openapi, nothing_else_is_described)
{
    json_t *source = openapi_source();
    const char *name;
    json_t *value;
    json_object_foreach(json_object_get(source, "operations"), name, value)
    {
        cr_assert(is_route(name), "there is no %s", name);
    }
    json_decref(source);
}

/* Every "$ref" leads to something. */
static void check_refs(const json_t *part, const json_t *schemas)
{
    const char *name;
    json_t *value;
    size_t i;
    json_object_foreach((json_t *)(uintptr_t)part, name, value)
    {
        if (strcmp(name, "$ref") == 0) {
            const char *to = strrchr(json_string_value(value), '/');
            cr_assert_not_null(json_object_get(schemas, to + 1), "%s", to);
        }
        check_refs(value, schemas);
    }
    json_array_foreach(part, i, value)
    {
        check_refs(value, schemas);
    }
}

Test(openapi, the_document_says_who_may_and_what_the_path_holds)
{
    json_t *d = openapi_document(http_routes, http_route_count);
    const json_t *path =
        json_object_get(json_object_get(d, "paths"), "/banned/{as}/{who}");
    const json_t *o = json_object_get(path, "delete");
    const json_t *parameters = json_object_get(o, "parameters");
    cr_assert_eq(json_array_size(parameters), 2);
    cr_assert_str_eq(json_string_value(json_object_get(
                         json_array_get(parameters, 1), "name")),
                     "who");
    cr_assert_str_eq(json_string_value(json_object_get(o, "description")),
                     "Administrators.");
    cr_assert_str_eq(json_string_value(json_object_get(o, "operationId")),
                     "delete_banned__as__who");
    check_refs(d, json_object_get(json_object_get(d, "components"), "schemas"));
    json_decref(d);
}
