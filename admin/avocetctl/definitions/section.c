#include "admin/avocetctl/definitions/section.h"

#include "admin/avocetctl/walk.h"
#include "base/mem.h"
#include "broker/mqtt/topic.h"
#include "plugins/kit/rights_json.h"

#include <string.h>

#define DATABASE "/authorization/sources/built_in_database"
#define PART_MAX 1024U /* entries; so many lists of rules are one request */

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

static int read_pages(const struct control *c, struct section *s,
                      const struct source *from)
{
    const char *query =
        c->url_paths && s->id == SECTION_SINKS ? "&url_paths=true" : "";
    json_t *rows = json_object();
    int rc = walk_list(c, from->list, query, from->key, rows);
    for (void *it = json_object_iter(rows); it != NULL;
         it = json_object_iter_next(rows, it)) {
        add_row(s, from, json_object_iter_value(it));
    }
    json_decref(rows);
    return rc;
}

static int read_source(const struct control *c, struct section *s,
                       const struct source *from)
{
    if (from->paged) {
        return read_pages(c, s, from);
    }
    struct api_reply r;
    int rc = control_call(c, "GET", from->list, NULL, &r);
    for (size_t i = 0; i < json_array_size(r.body); i++) {
        add_row(s, from, json_array_get(r.body, i));
    }
    /* The rules for all always exist, but an empty list defines nothing. */
    const json_t *only = json_object_get(r.body, from->value);
    if (from->key == NULL &&
        (json_array_size(only) > 0 ||
         json_equal(only, json_object_get(s->file, from->prefix)))) {
        add_row(s, from, r.body);
    }
    api_reply_close(&r);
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

#define IMPORT_RULES DATABASE "/import_rules"

static void add_rules(json_t *import, const char *name, json_t *rules)
{
    const struct source *to = source_of(SECTION_RULES, name);
    const char *kind = strrchr(to->list, '/') + 1;
    if (to->key == NULL) {
        json_object_set(import, kind, rules);
        return;
    }
    if (json_object_get(import, kind) == NULL) {
        json_object_set_new(import, kind, json_array());
    }
    json_array_append_new(json_object_get(import, kind),
                          json_pack("{s:s,s:O}", to->key,
                                    name + strlen(to->prefix), "rules", rules));
}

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
        json_t *body = json_object();
        add_rules(body, name, value);
        return (struct change){"POST", mem_strdup(IMPORT_RULES), body};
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

/* Sends the entries of one section, and passes each success to `answered`. */
struct sender {
    const struct control *control;
    const struct section *section;
    bool is_dry_run, removes;
    int (*answered)(void *ctx, const char *name, json_t *body);
    void *ctx;

    const char *query;
    struct api_batch *batch;
    const char *names[API_BATCH_MAX]; /* a ring */
    size_t added, taken;
    int rc; /* UNREACHABLE wins over other errors */
};

static void note_result(struct sender *to, int rc)
{
    to->rc = rc == DONE || to->rc == UNREACHABLE ? to->rc : rc;
}

static int take_answer(struct sender *to, const char *name)
{
    char error[API_ERROR_SIZE] = "";
    struct api_reply r;
    if (api_batch_take(to->batch, &r, error) != 0) {
        if (to->rc != UNREACHABLE) {
            (void)refuse(to->section, name, error);
        }
        return UNREACHABLE;
    }
    const char *message = text_of(r.body, "message");
    int rc = r.status >= 300 && message[0] != '\0'
                 ? refuse(to->section, name, message)
                 : control_check(to->control, &r);
    rc = rc != DONE ? rc : to->answered(to->ctx, name, r.body);
    api_reply_close(&r);
    return rc;
}

static void take_answers(struct sender *to, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        note_result(to,
                    take_answer(to, to->names[to->taken++ % API_BATCH_MAX]));
    }
}

static void flush(struct sender *to)
{
    take_answers(to, to->added - to->taken);
}

/* Is it the policy of one queue? */
static bool is_independent(const struct section *s, const char *name)
{
    struct topic_filter parsed;
    return s->id == SECTION_POLICIES &&
           topic_filter_parse(&parsed, bytes_str(name)) == 0 &&
           parsed.group.len > 0;
}

/* `name` must outlive the next flush(). A NULL value removes the entry. */
static void submit(struct sender *to, const char *name, json_t *value)
{
    struct change change = change_of(to->section, name, value);
    char *path = mem_printf("%s%s", change.path, to->query);
    api_batch_add(to->batch, change.method, path, change.body);
    mem_free(path);
    mem_free(change.path);
    to->names[to->added++ % API_BATCH_MAX] = name;
    if (!is_independent(to->section, name)) {
        flush(to);
    } else if (to->added - to->taken == API_BATCH_MAX) {
        /* The node works on one half while the other is renewed. */
        take_answers(to, API_BATCH_MAX / 2);
    }
}

/* False if that has failed. Sending each list alone then names the causes. */
static bool import_lists(struct sender *to, json_t *lists)
{
    char error[API_ERROR_SIZE];
    struct api_reply r;
    json_t *import = json_object();
    const char *name = NULL;
    json_t *rules = NULL;
    json_object_foreach(lists, name, rules)
    {
        add_rules(import, name, rules);
    }
    char *path = mem_printf(IMPORT_RULES "%s", to->query);
    bool imported =
        api_call(&to->control->api, "POST", path, import, &r, error) == 0 &&
        r.status < 300 && control_check(to->control, &r) == DONE;
    for (void *it = json_object_iter(lists); imported && it != NULL;
         it = json_object_iter_next(lists, it)) {
        json_t *body = json_copy(r.body);
        note_result(to, to->answered(to->ctx, json_object_iter_key(it), body));
        json_decref(body);
    }
    api_reply_close(&r);
    mem_free(path);
    return imported;
}

static bool goes_on(const struct sender *to)
{
    return to->rc == DONE || (to->is_dry_run && to->rc != UNREACHABLE);
}

static void send_each(struct sender *to, json_t *entries)
{
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach(entries, name, value)
    {
        if (!is_independent(to->section, name)) {
            flush(to);
        }
        if (goes_on(to)) {
            submit(to, name, to->removes ? NULL : value);
        }
    }
    flush(to);
}

static int send_all(struct sender *to, json_t *entries)
{
    bool are_lists = to->section->id == SECTION_RULES && !to->removes;
    to->query = to->is_dry_run ? "?dry_run=true" : "";
    to->batch = api_batch_create(&to->control->api, to->is_dry_run);
    for (void *it = json_object_iter(entries); it != NULL && goes_on(to);) {
        json_t *part = json_object();
        for (; it != NULL && json_object_size(part) < PART_MAX;
             it = json_object_iter_next(entries, it)) {
            json_object_set(part, json_object_iter_key(it),
                            json_object_iter_value(it));
        }
        if (!are_lists || !import_lists(to, part)) {
            send_each(to, part);
        }
        json_decref(part);
    }
    api_batch_destroy(to->batch);
    return to->rc;
}

struct storing {
    const struct section *section;
    section_stored_fn *stored;
    void *ctx;
};

static int note_stored(void *ctx, const char *name, json_t *body)
{
    const struct storing *storing = ctx;
    if (storing->stored != NULL) {
        storing->stored(storing->ctx, storing->section, name);
    }
    return DONE;
}

int section_store(const struct control *c, const struct section *s,
                  json_t *definitions, section_stored_fn *stored, void *ctx)
{
    struct storing storing = {s, stored, ctx};
    struct sender to = {.control = c,
                        .section = s,
                        .removes = json_is_null(json_object_iter_value(
                            json_object_iter(definitions))),
                        .answered = note_stored,
                        .ctx = &storing};
    return send_all(&to, definitions);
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

static int note_dry_run(void *ctx, const char *name, json_t *body)
{
    struct section *s = ctx;
    if (s->id == SECTION_RULES) {
        json_object_set_new(body, "definition",
                            normalize_rules(json_object_get(s->file, name)));
    } else if (s->id == SECTION_OPTIONS) {
        json_object_set(
            body, "definition",
            json_object_get(json_object_get(body, "definition"), name));
    }
    json_t *result = json_object_get(body, "definition");
    if (result == NULL) {
        return refuse(s, name, "the node's response has no definition");
    }
    strip_state(result);
    if (!json_equal(result, json_object_get(s->stored, name)) ||
        json_is_true(json_object_get(body, "settings_changed"))) {
        json_object_set(s->changes, name, body);
    }
    return DONE;
}

int section_check(const struct control *c, struct section *s)
{
    struct sender to = {.control = c,
                        .section = s,
                        .is_dry_run = true,
                        .answered = note_dry_run,
                        .ctx = s};
    json_t *different = json_object();
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach(s->file, name, value)
    {
        int rc = check_form(s, name, value);
        note_result(&to, rc);
        if (rc == DONE &&
            !json_equal(value, json_object_get(s->stored, name))) {
            json_object_set(different, name, value);
        }
    }
    int rc = send_all(&to, different);
    json_decref(different);
    return rc;
}

json_t *section_result(const struct section *s, const char *name)
{
    const json_t *change = json_object_get(s->changes, name);
    return change != NULL ? json_object_get(change, "definition")
                          : json_object_get(s->stored, name);
}
