#include "admin/avocetctl/definitions/section.h"

#include "base/mem.h"
#include "plugins/kit/rights_json.h"

#include <string.h>

#define DATABASE  "/authorization/sources/built_in_database"
#define PAGE_ROWS 500U

/* A list of the API. A section's sources have distinct prefixes. */
static const struct source {
    enum section_id section;
    bool paged;
    const char *prefix; /* of the names in the file */
    const char *list;
    const char *key; /* the row's field with the name; NULL: there is one row */
    const char *value; /* that with the definition; NULL: the row itself */
    const char *entry; /* the path before a name */
} sources[] = {
    {SECTION_OPTIONS, false, "", "/configs", "name", "value",
     "/configs_reset/"},
    {SECTION_TENANTS, false, "", "/tenants", "name", NULL, "/tenants/"},
    {SECTION_RULES, false, "all", DATABASE "/rules/all", NULL, "rules",
     DATABASE "/rules/all"},
    {SECTION_RULES, true, "user:", DATABASE "/rules/users", "username", "rules",
     DATABASE "/rules/users/"},
    {SECTION_RULES, true, "client:", DATABASE "/rules/clients", "clientid",
     "rules", DATABASE "/rules/clients/"},
    {SECTION_STREAMS, true, "", "/streams", "name", NULL, "/stream/"},
    {SECTION_SINKS, true, "", "/sinks", "name", NULL, "/sinks/"},
    {SECTION_POLICIES, true, "", "/shared_policies", "subscription", "setting",
     "/shared_groups/"},
};

/* Fields of the API that are not part of a definition. */
static const char *const state_fields[] = {"name",  "status",   "usage",
                                           "group", "built_in", "paused"};

const char *section_name(enum section_id id)
{
    static const char *const names[SECTIONS] = {
        "options", "tenants", "rules", "streams", "sinks", "policies"};
    return names[id];
}

static const struct source *source_of(enum section_id id, const char *name)
{
    for (const struct source *s = sources; s < sources + COUNT(sources); s++) {
        size_t len = strlen(s->prefix);
        if (s->section == id && strncmp(name, s->prefix, len) == 0 &&
            (name[len] == '\0') == (s->key == NULL)) {
            return s;
        }
    }
    return NULL;
}

static void strip_state(json_t *definition)
{
    for (size_t i = 0; i < COUNT(state_fields); i++) {
        (void)json_object_del(definition, state_fields[i]);
    }
}

/* ---- reading */

static const char *text_of(const json_t *row, const char *field)
{
    const char *text = json_string_value(json_object_get(row, field));
    return text != NULL ? text : "";
}

/* The cluster also stores the limits of the configuration file. They cannot be
 * removed, so they count only if the definitions name them. */
static bool is_defined(const struct section *s, const char *name,
                       const json_t *row)
{
    if (s->id != SECTION_OPTIONS) {
        return !json_is_true(json_object_get(row, "built_in"));
    }
    return json_is_true(json_object_get(row, "overridden")) ||
           (json_object_get(s->file, name) != NULL &&
            strcmp(text_of(row, "source"), "cluster") == 0);
}

static void add_row(struct section *s, const struct source *from, json_t *row)
{
    char *name = mem_printf("%s%s", from->prefix, text_of(row, from->key));
    json_t *value =
        from->value != NULL ? json_object_get(row, from->value) : row;
    bool defined = is_defined(s, name, row);
    strip_state(value);
    bool only_a_pause = json_is_object(value) && json_object_size(value) == 0;
    if (defined && !only_a_pause) {
        json_object_set(s->stored, name, value);
    }
    mem_free(name);
}

static int read_source(const struct control *c, struct section *s,
                       const struct source *from)
{
    int rc = DONE;
    bool more = true;
    const char *query =
        c->url_paths && s->id == SECTION_SINKS ? "&url_paths=true" : "";
    for (unsigned page = 1; rc == DONE && more; page++) {
        struct api_reply r;
        char *path = from->paged
                         ? mem_printf("%s?page=%u&limit=%u%s", from->list, page,
                                      PAGE_ROWS, query)
                         : mem_strdup(from->list);
        rc = control_call(c, "GET", path, NULL, &r);
        json_t *rows = from->paged ? json_object_get(r.body, "data") : r.body;
        for (size_t i = 0; i < json_array_size(rows); i++) {
            add_row(s, from, json_array_get(rows, i));
        }
        /* The rules for all always exist, but an empty list defines nothing. */
        const json_t *only = json_object_get(r.body, from->value);
        if (from->key == NULL &&
            (json_array_size(only) > 0 ||
             json_equal(only, json_object_get(s->file, from->prefix)))) {
            add_row(s, from, r.body);
        }
        more = json_is_true(
            json_object_get(json_object_get(r.body, "meta"), "hasnext"));
        api_reply_close(&r);
        mem_free(path);
    }
    return rc;
}

int section_read(const struct control *c, struct section *s)
{
    int rc = DONE;
    for (size_t i = 0; rc == DONE && i < COUNT(sources); i++) {
        if (sources[i].section == s->id) {
            rc = read_source(c, s, &sources[i]);
        }
    }
    return rc;
}

/* ---- changing */

struct change {
    const char *method;
    char *path;
    json_t *body;
};

static struct change change_of(const struct section *s, const char *name,
                               json_t *value)
{
    const struct source *to = source_of(s->id, name);
    const char *key = name + strlen(to->prefix);
    if (value == NULL) {
        return (struct change){s->id == SECTION_OPTIONS ? "POST" : "DELETE",
                               control_path(to->entry, key, ""), NULL};
    }
    if (s->id == SECTION_OPTIONS) {
        return (struct change){"PUT", mem_strdup(to->list),
                               json_pack("{s:O}", name, value)};
    }
    if (s->id == SECTION_RULES) {
        const char *kind = strrchr(to->list, '/') + 1;
        json_t *body = to->key == NULL
                           ? json_pack("{s:O}", kind, value)
                           : json_pack("{s:[{s:s,s:O}]}", kind, to->key, key,
                                       "rules", value);
        return (struct change){"POST", mem_strdup(DATABASE "/import_rules"),
                               body};
    }
    json_t *body = json_copy(value);
    if (s->id == SECTION_STREAMS && json_object_get(s->stored, name) == NULL) {
        json_object_set_new(body, "name", json_string(name));
        return (struct change){"POST", mem_strdup(to->list), body};
    }
    return (struct change){"PUT", control_path(to->entry, key, ""), body};
}

static int refuse(const struct section *s, const char *name, const char *why)
{
    return control_error("%s '%s': %s", section_name(s->id), name, why);
}

static int submit(const struct control *c, const struct section *s,
                  const char *name, json_t *value, const char *query,
                  struct api_reply *out)
{
    char error[API_ERROR_SIZE] = "";
    struct change change = change_of(s, name, value);
    char *path = mem_printf("%s%s", change.path, query);
    int rc = api_call(&c->api, change.method, path, change.body, out, error);
    mem_free(path);
    mem_free(change.path);
    if (rc != 0) {
        (void)refuse(s, name, error);
        return UNREACHABLE;
    }
    const char *message = text_of(out->body, "message");
    return out->status >= 300 && message[0] != '\0' ? refuse(s, name, message)
                                                    : control_check(c, out);
}

int section_store(const struct control *c, const struct section *s,
                  const char *name, json_t *definition)
{
    struct api_reply r;
    int rc = submit(c, s, name, definition, "", &r);
    api_reply_close(&r);
    return rc;
}

/* ---- checking */

static int check_form(const struct section *s, const char *name,
                      const json_t *value)
{
    static const char queue_alias[] = "$share/$queue/";
    if (source_of(s->id, name) == NULL) {
        return refuse(s, name,
                      s->id == SECTION_RULES
                          ? "the name must be all, user:NAME or client:ID"
                          : "the name must not be empty");
    }
    if (strncmp(name, queue_alias, sizeof queue_alias - 1) == 0) {
        return refuse(s, name, "write this name as $queue/FILTER");
    }
    if (s->id == SECTION_RULES) {
        return json_is_array(value)
                   ? DONE
                   : refuse(s, name, "expected an array of rules");
    }
    if (s->id != SECTION_OPTIONS && !json_is_object(value)) {
        return refuse(s, name, "expected an object");
    }
    for (size_t i = 0; i < COUNT(state_fields); i++) {
        if (json_object_get(value, state_fields[i]) != NULL) {
            return control_error(
                "%s '%s': the field %s is not part of a definition; remove it",
                section_name(s->id), name, state_fields[i]);
        }
    }
    return DONE;
}

/* Returns the rules as the API shows them, or NULL if they are invalid. */
static json_t *normalize_rules(const json_t *rules)
{
    char error[RIGHTS_ERROR_SIZE];
    struct buf packed = {0};
    json_t *shown = rights_parse(&packed, rules, NULL, error)
                        ? rights_unpack(buf_bytes(&packed))
                        : NULL;
    buf_close(&packed);
    return shown;
}

int section_check(const struct control *c, struct section *s, const char *name)
{
    json_t *value = json_object_get(s->file, name);
    const json_t *stored = json_object_get(s->stored, name);
    int rc = check_form(s, name, value);
    if (rc != DONE || json_equal(value, stored)) {
        return rc;
    }
    struct api_reply r;
    rc = submit(c, s, name, value, "?dry_run=true", &r);
    if (s->id == SECTION_RULES) {
        json_object_set_new(r.body, "definition", normalize_rules(value));
    } else if (s->id == SECTION_OPTIONS) {
        json_object_set(
            r.body, "definition",
            json_object_get(json_object_get(r.body, "definition"), name));
    }
    json_t *result = json_object_get(r.body, "definition");
    strip_state(result);
    if (rc == DONE && result == NULL) {
        rc = refuse(s, name, "the node's response has no definition");
    }
    if (rc == DONE &&
        (!json_equal(result, stored) ||
         json_is_true(json_object_get(r.body, "settings_changed")))) {
        json_object_set(s->changes, name, r.body);
    }
    api_reply_close(&r);
    return rc;
}

json_t *section_result(const struct section *s, const char *name)
{
    const json_t *change = json_object_get(s->changes, name);
    return change != NULL ? json_object_get(change, "definition")
                          : json_object_get(s->stored, name);
}
