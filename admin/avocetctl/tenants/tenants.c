#include "admin/avocetctl/tenants/tenants.h"

#include "admin/avocetctl/deletion.h"
#include "admin/avocetctl/tenants/lost_access.h"
#include "base/mem.h"
#include "base/units.h"

#include <stdio.h>
#include <string.h>

static void describe_row(json_t *row)
{
    if (json_string_length(json_object_get(row, "name")) == 0) {
        json_object_set_new(row, "name", json_string("(anonymous)"));
    }
    const char *field =
        json_string_value(json_object_get(row, "nearest_bound"));
    const json_t *bound = json_object_get(json_object_get(row, "bound"), field);
    if (field == NULL || !json_is_integer(bound)) {
        return;
    }
    char amount[UNITS_TEXT_SIZE];
    (void)snprintf(amount, sizeof amount, "%lld", json_integer_value(bound));
    if (strstr(field, "_bytes") != NULL) {
        (void)units_format_size((uint64_t)json_integer_value(bound), amount);
    }
    json_object_set_new(
        row, "summary",
        json_sprintf("%s: %lld %% of %s", field,
                     json_integer_value(json_object_get(row, "percent")),
                     amount));
}

int ctl_tenants_list(const struct control *c)
{
    static const struct column columns[] = {
        {"TENANT", "name"},           {"KIND", "kind"},
        {"SESSIONS", "use.sessions"}, {"MEMORY", "use.memory_bytes"},
        {"DISK", "use.disk_bytes"},   {"DELAYED", "use.delayed"},
        {"RETAINED", "use.retained"}, {"REFUSALS", "refusals"},
        {"NEAREST BOUND", "summary"}};
    struct api_reply r;
    char *path = control_path(
        "/tenant_usage?limit=", c->limit != NULL ? c->limit : "100", "");
    int rc = control_call(c, "GET", path, NULL, &r);
    const json_t *rows = json_object_get(r.body, "data");
    for (size_t i = 0; !c->json && i < json_array_size(rows); i++) {
        describe_row(json_array_get(rows, i));
    }
    if (rc == DONE) {
        control_print_rows(c, r.body, columns, COUNT(columns));
    }
    long long omitted = json_integer_value(json_object_get(r.body, "omitted"));
    if (omitted > 0 && !c->json) {
        (void)fprintf(stderr,
                      "%lld smaller tenants are not shown; see --limit\n",
                      omitted);
    }
    api_reply_close(&r);
    mem_free(path);
    return rc;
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
    bool is_list =
        bytes_equal_str(name, "users") || bytes_equal_str(name, "keys") ||
        bytes_equal_str(name, "topics") || bytes_equal_str(name, "api_users");
    if (word[len] != '=' || (word[len + 1] == '\0' && !is_list) ||
        json_object_getn(body, word, len) != NULL) {
        return false;
    }
    const char *value = word + len + 1;
    json_object_setn_new(body, word, len,
                         is_list ? split_list(value) : json_string(value));
    return true;
}

/* The definitions by name, or NULL if they cannot be read. */
static json_t *read_tenants(const struct control *c)
{
    char error[API_ERROR_SIZE] = "";
    struct api_reply r;
    bool listed = api_call(&c->api, "GET", "/tenants", NULL, &r, error) == 0 &&
                  r.status == 200;
    json_t *all = listed ? json_object() : NULL;
    for (size_t i = 0; listed && i < json_array_size(r.body); i++) {
        json_t *row = json_array_get(r.body, i);
        (void)json_object_set(
            all, json_string_value(json_object_get(row, "name")), row);
    }
    api_reply_close(&r);
    return all;
}

/* Takes the tenants from before a change, and returns its exit code `rc`. */
static int warn_of_losses(const struct control *c, json_t *before, int rc)
{
    json_t *after = rc == DONE && before != NULL ? read_tenants(c) : NULL;
    json_t *all = after != NULL ? lost_access_find(c, before, after) : NULL;
    const json_t *losses = json_object_get(all, c->words[0]);
    for (size_t i = 0; i < json_array_size(losses); i++) {
        (void)control_error("warning: %s",
                            json_string_value(json_array_get(losses, i)));
    }
    json_decref(all);
    json_decref(after);
    json_decref(before);
    return rc;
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
    json_t *before = read_tenants(c);
    int rc = control_change(c, "PUT", path, body);
    mem_free(path);
    return warn_of_losses(c, before, rc);
}

int ctl_tenants_delete(const struct control *c)
{
    json_t *before = read_tenants(c);
    return warn_of_losses(c, before,
                          control_call_named(c, "DELETE", "/tenants/", ""));
}

/* Follows the cursor, and adds up the counts. */
static int purge_pages(const struct control *c, bool dry_run, json_int_t *count)
{
    char *tenant = control_path("/tenants/", c->words[0], "/");
    char *base = control_path(tenant, c->words[1], "");
    char *path = mem_printf("%s%s", base, dry_run ? "?dry_run=true" : "");
    int rc = DONE;
    while (path != NULL) {
        struct api_reply r = {0};
        rc = control_call(c, "DELETE", path, NULL, &r);
        mem_free(path);
        path = NULL;
        if (rc == DONE) {
            const char *cursor =
                json_string_value(json_object_get(r.body, "cursor"));
            json_int_t page =
                json_integer_value(json_object_get(r.body, "count"));
            *count += page;
            if (cursor != NULL && page == 0 &&
                strcmp(c->words[1], "retained") == 0) {
                rc = control_error("the search ran out of time; delete the "
                                   "remaining retained messages by topic");
            } else if (cursor != NULL) {
                path = mem_printf("%s?cursor=%s", base, cursor);
            }
        }
        api_reply_close(&r);
    }
    mem_free(base);
    mem_free(tenant);
    return rc;
}

static int purge_count(const struct control *c, json_int_t *count)
{
    return purge_pages(c, true, count);
}

static int purge(const struct control *c)
{
    json_int_t count = 0;
    int rc = purge_pages(c, false, &count);
    if (rc == DONE) {
        printf(c->json ? "{\"deleted\": %lld}\n" : "deleted: %lld\n",
               (long long)count);
    }
    return rc;
}

int ctl_tenants_purge(const struct control *c)
{
    const char *noun = "message";
    if (strcmp(c->words[1], "sessions") == 0) {
        noun = "session";
    } else if (strcmp(c->words[1], "groups") == 0) {
        noun = "group";
    }
    return deletion_run_of(c, noun, purge_count, purge);
}
