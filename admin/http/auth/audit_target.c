#include "admin/http/auth/audit_target.h"

static const char *const recorded[] = {
    "name", "username", "user_id",      "clientid", "as",    "who",
    "id",   "node",     "address",      "bind",     "topic", "to",
    "role", "tenant",   "is_superuser", "enable",   "scoped"};

/* Adds "NAME=VALUE", or only the value if the name is empty. */
static void add_scalar(struct buf *out, const char *name, const json_t *value)
{
    if (!json_is_string(value) && !json_is_integer(value) &&
        !json_is_boolean(value)) {
        return;
    }
    buf_printf(out, "%s%s%s", out->len > 0 ? " " : "", name,
               name[0] != '\0' ? "=" : "");
    if (json_is_string(value)) {
        buf_add(out, json_string_value(value), json_string_length(value));
    } else if (json_is_integer(value)) {
        buf_printf(out, "%lld", (long long)json_integer_value(value));
    } else {
        buf_add_str(out, json_is_true(value) ? "true" : "false");
    }
}

static void add_fields(struct buf *out, const json_t *object)
{
    for (size_t i = 0; i < sizeof recorded / sizeof *recorded; i++) {
        add_scalar(out, recorded[i], json_object_get(object, recorded[i]));
    }
}

static void add_keys(struct buf *out, json_t *object)
{
    for (void *it = json_object_iter(object); it != NULL;
         it = json_object_iter_next(object, it)) {
        buf_printf(out, "%s%s", out->len > 0 ? " " : "",
                   json_object_iter_key(it));
    }
}

void audit_target_describe(struct buf *out, const char *route_pattern,
                           json_t *body)
{
    if (strstr(route_pattern, "/plugins/") == route_pattern) {
        return; /* only the plugin knows which of its fields are secret */
    }
    if (strcmp(route_pattern, "/configs") == 0) {
        add_keys(out, body);
    } else {
        add_fields(out, body);
    }
    bool client_ids = strcmp(route_pattern, "/clients/kickout/bulk") == 0;
    for (size_t i = 0;
         i < json_array_size(body) && out->len <= AUDIT_TARGET_MAX; i++) {
        if (client_ids) {
            add_scalar(out, "", json_array_get(body, i));
        } else {
            add_fields(out, json_array_get(body, i));
        }
    }
    if (out->len > AUDIT_TARGET_MAX) {
        out->len = AUDIT_TARGET_MAX;
        buf_add_str(out, "...");
    }
}
