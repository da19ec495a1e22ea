#include "admin/avocetctl/tenants/tenants.h"

#include "base/mem.h"

#include <string.h>

int ctl_tenants_list(const struct control *c)
{
    static const struct column columns[] = {
        {"TENANT", "name"},         {"SHARED NAMES", "shared_names"},
        {"ANONYMOUS", "anonymous"}, {"API USERS", "api_users"},
        {"KEYS", "keys"},           {"MQTT USERS", "users"}};
    return control_get_rows(c, "/tenants", columns, COUNT(columns));
}

int ctl_tenants_show(const struct control *c)
{
    return control_call_named(c, "GET", "/tenants/", "");
}

static json_t *split_list(const char *text)
{
    json_t *list = json_array();
    while (*text != '\0') {
        size_t len = strcspn(text, ",");
        json_array_append_new(list, json_stringn(text, len));
        text += len + strspn(text + len, ", ");
    }
    return list;
}

/* The node checks the keyword and its value. Only a list may be empty. */
static bool add_field(json_t *body, const char *word)
{
    size_t len = strcspn(word, "=");
    struct bytes name = bytes_of(word, len);
    bool is_list = bytes_equal_str(name, "users") ||
                   bytes_equal_str(name, "keys") ||
                   bytes_equal_str(name, "api_users");
    if (word[len] != '=' || (word[len + 1] == '\0' && !is_list) ||
        json_object_getn(body, word, len) != NULL) {
        return false;
    }
    const char *value = word + len + 1;
    json_object_setn_new(body, word, len,
                         is_list ? split_list(value) : json_string(value));
    return true;
}

int ctl_tenants_set(const struct control *c)
{
    json_t *body = json_object();
    for (int i = 1; i < c->count; i++) {
        if (!add_field(body, c->words[i])) {
            json_decref(body);
            return control_usage(
                "expected KEYWORD=VALUE, each keyword once, instead of '%s'",
                c->words[i]);
        }
    }
    char *path = control_path("/tenants/", c->words[0], "");
    int rc = control_change(c, "PUT", path, body);
    mem_free(path);
    return rc;
}

int ctl_tenants_delete(const struct control *c)
{
    return control_call_named(c, "DELETE", "/tenants/", "");
}
