#include "admin/http/assets/public_schemas.h"

#include "admin/http/validate/validate_common.h"
#include "base/mem.h"

/* Generators make a property with a default mandatory. */
static void describe_default(json_t *schema)
{
    json_t *value = json_object_get(schema, "default");
    if (value == NULL) {
        return;
    }
    const char *before =
        json_string_value(json_object_get(schema, "description"));
    char *text = json_dumps(value, JSON_ENCODE_ANY);
    json_object_set_new(schema, "description",
                        json_sprintf("%s%sDefault: %s.",
                                     before != NULL ? before : "",
                                     before != NULL ? " " : "", text));
    json_object_set_new(schema, "examples", json_pack("[O]", value));
    json_object_del(schema, "default");
    mem_free(text);
}

static void rewrite_all(json_t *named);

static void rewrite(json_t *schema)
{
    if (schema == NULL) {
        return;
    }
    describe_default(schema);
    if (json_object_get(schema, "x-serialize") != NULL) {
        json_object_del(schema, "type");
    }
    /* Generators take an object without properties for an empty one. */
    if (schema_allows(schema, "object") &&
        json_object_get(schema, "properties") == NULL &&
        json_object_get(schema, "additionalProperties") == NULL) {
        json_object_set_new(schema, "additionalProperties", json_true());
    }
    rewrite_all(json_object_get(schema, "properties"));
    rewrite(json_object_get(schema, "items"));
}

static void rewrite_all(json_t *named)
{
    for (void *it = json_object_iter(named); it != NULL;
         it = json_object_iter_next(named, it)) {
        rewrite(json_object_iter_value(it));
    }
}

/* A change has the fields of a policy, and a quantity may have a unit. */
static void expand_policy_change(json_t *change, const json_t *policy)
{
    json_t *fields = json_deep_copy(json_object_get(policy, "properties"));
    for (void *it = json_object_iter(fields); it != NULL;
         it = json_object_iter_next(fields, it)) {
        json_t *field = json_object_iter_value(it);
        if (units_of_name(bytes_str(json_object_iter_key(it))) != UNIT_NONE) {
            json_object_del(field, "$ref");
            json_object_set_new(field, "type",
                                json_pack("[s,s]", "integer", "string"));
        }
    }
    json_object_del(change, "allOf");
    json_object_set_new(change, "properties", fields);
}

void public_schemas_rewrite(json_t *schemas)
{
    expand_policy_change(json_object_get(schemas, "PolicyChange"),
                         json_object_get(schemas, "Policy"));
    rewrite_all(schemas);
}
