#include "admin/http/core/tenant_json.h"

#include "admin/json/reply.h"
#include "base/log.h"
#include "base/mem.h"

const struct login_kind login_kinds[LOGIN_KINDS] = {
    {"users", "", "MQTT user"},
    {"keys", "key:", "API key"},
    {"api_users", "user:", "API user"},
};

const char *const tenant_limit_fields[TENANT_LIMITS] = {
    [TENANT_MAX_SESSIONS] = "max_sessions",
    [TENANT_MAX_MEMORY] = "max_memory",
    [TENANT_MAX_DISK] = "max_disk",
};

/* Removes the kind's prefix from the login. */
static const struct login_kind *split(struct delayed_owner *login)
{
    for (size_t i = 1; login->api && i < LOGIN_KINDS; i++) {
        size_t len = strlen(login_kinds[i].prefix);
        if (login->name.len > len &&
            memcmp(login->name.p, login_kinds[i].prefix, len) == 0) {
            login->name = bytes_of(login->name.p + len, login->name.len - len);
            return &login_kinds[i];
        }
    }
    return &login_kinds[0];
}

char *login_describe(struct delayed_owner login)
{
    const struct login_kind *kind = split(&login);
    if (login.name.len == 0) {
        return mem_strdup(login.api ? "an unknown API caller"
                                    : "the anonymous MQTT user");
    }
    return mem_printf("%s \"%s\"", kind->noun,
                      LOG_TEXT(login.name.p, login.name.len));
}

json_t *tenant_json(const struct tenant *t)
{
    json_t *o = json_pack("{s:o}", "name", json_bytes(t->name));
    for (size_t i = 0; i < LOGIN_KINDS; i++) {
        json_object_set_new(o, login_kinds[i].field, json_array());
    }
    for (size_t i = 0; i < t->member_count; i++) {
        struct delayed_owner login = t->members[i];
        json_t *list = json_object_get(o, split(&login)->field);
        if (login.name.len > 0) {
            json_array_append_new(list, json_bytes(login.name));
        }
    }
    bool anonymous = tenant_has_member(t, (struct delayed_owner){0});
    json_object_set_new(o, "anonymous", json_boolean(anonymous));
    json_object_set_new(o, "shared_names", json_boolean(t->shared_names));
    json_t *topics = json_array();
    for (size_t i = 0; i < t->topic_count; i++) {
        json_array_append_new(topics, json_bytes(t->topics[i]));
    }
    json_object_set_new(o, "topics", topics);
    for (size_t i = 0; i < TENANT_LIMITS; i++) {
        json_object_set_new(o, tenant_limit_fields[i], json_uint(t->limits[i]));
    }
    return o;
}
