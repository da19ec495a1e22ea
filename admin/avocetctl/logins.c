#include "admin/avocetctl/logins.h"

#include "admin/avocetctl/format.h"
#include "admin/avocetctl/values.h"
#include "admin/json/reply.h"
#include "admin/avocetctl/walk.h"
#include "base/mem.h"

#include <stdio.h>
#include <string.h>

#define LOGINS "/authentication/password_based%3Abuilt_in_database/users"
#define RULES  "/authorization/sources/built_in_database/rules/"
#define KICKED_MAX 1000U /* clients in one request */

/* ---- logins */
int logins_list(const struct control *c)
{
    static const struct column columns[] = {{"USER", "user_id"},
                                            {"SUPERUSER", "is_superuser"}};
    return control_list(c, LOGINS, columns, COUNT(columns));
}

/* Takes the body, to which it adds the password. */
static int with_password(const struct control *c, const char *method,
                         const char *path, json_t *body)
{
    int rc = values_password(body, "password");
    if (rc != DONE) {
        json_decref(body);
        return rc;
    }
    return control_change(c, method, path, body);
}

int logins_add(const struct control *c)
{
    const char *setting = c->count == 2 ? c->words[1] : "superuser=false";
    bool superuser = strcmp(setting, "superuser=true") == 0;
    if (!superuser && strcmp(setting, "superuser=false") != 0) {
        return control_usage("expected superuser=true or superuser=false "
                             "instead of '%s'",
                             setting);
    }
    return with_password(c, "POST", LOGINS "?check=true",
                         json_pack("{s:s,s:b}", "user_id", c->words[0],
                                   "is_superuser", superuser));
}

/* It lists all first, because each disconnect would shift the later pages. */
static int disconnect_clients(const struct control *c)
{
    json_t *clients = json_object();
    char *query =
        control_path("&username=", c->words[0], "&conn_state=connected");
    int rc = walk_list(c, "/clients", query, "clientid", clients);
    mem_free(query);
    for (void *it = json_object_iter(clients); rc == DONE && it != NULL;) {
        json_t *ids = json_array();
        for (; it != NULL && json_array_size(ids) < KICKED_MAX;
             it = json_object_iter_next(clients, it)) {
            json_array_append_new(ids, json_string(json_object_iter_key(it)));
        }
        struct api_reply r;
        rc = control_call(c, "POST", "/clients/kickout/bulk", ids, &r);
        api_reply_close(&r);
    }
    json_decref(clients);
    if (rc != DONE) {
        (void)control_error("the password is changed, but clients may still be "
                            "connected; repeat the command");
    }
    return rc;
}

int logins_passwd(const struct control *c)
{
    char *path = control_path(LOGINS "/", c->words[0], "");
    int rc = with_password(c, "PUT", path, json_object());
    mem_free(path);
    if (rc == DONE && c->disconnect) {
        rc = disconnect_clients(c);
    } else if (rc == DONE) {
        (void)fputs("avocetctl: the user's clients stay connected; if the old "
                    "password has leaked, repeat this with --disconnect\n",
                    stderr);
    }
    return rc;
}

int logins_remove(const struct control *c)
{
    char *query = mem_printf("?purge=true%s%s", c->discard ? "&discard=true" : "",
                             c->force ? "&force=true" : "");
    char *path = control_path(LOGINS "/", c->words[0], query);
    int rc = control_change(c, "DELETE", path, NULL);
    mem_free(query);
    mem_free(path);
    return rc;
}

/* ---- rules */
#define WHO "all, username=NAME or clientid=ID"

char *rules_path(const char *who, bool many)
{
    struct word w;
    if (strcmp(who, "all") == 0 ||
        (many && (strcmp(who, "users") == 0 || strcmp(who, "clients") == 0))) {
        return mem_printf(RULES "%s", who);
    }
    if (!word_split(who, &w)) {
        return NULL;
    }
    return bytes_equal_str(w.name, "username")
               ? control_path(RULES "users/", w.value, "")
           : bytes_equal_str(w.name, "clientid")
               ? control_path(RULES "clients/", w.value, "")
               : NULL;
}

static const char *const conditions[] = {
    "qos",      "retain",      "ipaddr",     "username",
    "clientid", "username_re", "clientid_re"};

/* "0,1" as [0, 1]. Anything else stays a string, which the node rejects. */
static json_t *qos_list(const char *text)
{
    json_t *list = json_array();
    for (const char *p = text; *p >= '0' && *p <= '2'; p += 2) {
        json_array_append_new(list, json_integer(*p - '0'));
        if (p[1] == '\0') {
            return list;
        }
        if (p[1] != ',') {
            break;
        }
    }
    json_decref(list);
    return json_string(text);
}

static json_t *condition_value(const char *name, const char *text)
{
    bool yes = strcmp(text, "true") == 0;
    if (strcmp(name, "retain") == 0 && (yes || strcmp(text, "false") == 0)) {
        return json_boolean(yes);
    }
    return strcmp(name, "qos") == 0 ? qos_list(text) : json_string(text);
}

/* Moves a trailing " NAME=VALUE" condition from `text` into the rule. */
static bool move_condition(json_t *rule, char *text)
{
    char *space = strrchr(text, ' ');
    const char *equals = space != NULL ? strchr(space, '=') : NULL;
    if (equals == NULL) {
        return false;
    }
    /* The value may be empty: "username=" selects anonymous clients. */
    const struct word w = {bytes_of(space + 1, (size_t)(equals - space - 1)),
                           equals + 1};
    for (size_t i = 0; i < COUNT(conditions); i++) {
        if (bytes_equal_str(w.name, conditions[i]) &&
            json_object_get(rule, conditions[i]) == NULL) {
            json_object_set_new(rule, conditions[i],
                                condition_value(conditions[i], w.value));
            while (space > text && space[-1] == ' ') {
                space--;
            }
            *space = '\0';
            return true;
        }
    }
    return false;
}

/* Stores the first word of `text` and returns the rest. */
static const char *move_word(json_t *rule, const char *name, const char *text)
{
    size_t len = strcspn(text, " ");
    json_object_set_new(rule, name, json_stringn(text, len));
    return text + len + strspn(text + len, " ");
}

/* The topic may contain spaces, so conditions are parsed from the end. */
static json_t *parse_rule(const char *text)
{
    json_t *rule = json_object();
    char *topic = mem_strdup(
        move_word(rule, "action", move_word(rule, "permission", text)));
    while (move_condition(rule, topic)) {
    }
    const char *last = strrchr(topic, ' ');
    bool valid = false;
    if (topic[0] == '\0') {
        (void)control_usage(
            "invalid rule '%s'; use one quoted argument such as "
            "'allow publish home/#'",
            text);
    } else if (last != NULL && strchr(last, '=') != NULL) {
        (void)control_usage("unknown or repeated condition '%s'", last + 1);
    } else {
        valid = json_object_set_new(rule, "topic", json_string(topic)) == 0;
    }
    mem_free(topic);
    if (!valid) {
        json_decref(rule);
    }
    return valid ? rule : NULL;
}

json_t *rules_body(char *const *words, int count)
{
    json_t *rules = json_array();
    for (int i = 0; i < count; i++) {
        if (json_array_append_new(rules, parse_rule(words[i])) != 0) {
            json_decref(rules);
            return NULL;
        }
    }
    return json_pack("{s:o}", "rules", rules);
}

/* The conditions of a rule, in the syntax of `rules set`. */
static json_t *conditions_text(const json_t *rule)
{
    struct buf text = {0};
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)(uintptr_t)rule, name, value)
    {
        bool basic = strcmp(name, "permission") == 0 ||
                     strcmp(name, "action") == 0 || strcmp(name, "topic") == 0;
        bool any = (strcmp(name, "qos") == 0 && json_array_size(value) == 3) ||
                   (strcmp(name, "retain") == 0 && json_is_string(value));
        if (basic || any) {
            continue;
        }
        buf_printf(&text, "%s%s=", text.len > 0 ? " " : "", name);
        if (json_is_boolean(value)) {
            buf_add_str(&text, json_is_true(value) ? "true" : "false");
        } else if (json_is_string(value)) {
            buf_add_str(&text, json_string_value(value));
        }
        for (size_t i = 0; i < json_array_size(value); i++) {
            buf_add_str(&text, i > 0 ? "," : "");
            format_field(&text, name, json_array_get(value, i));
        }
    }
    json_t *out = json_bytes(buf_bytes(&text));
    buf_close(&text);
    return out;
}

/* A line for each rule, with whose it is. */
static void add_lines(json_t *lines, const json_t *row)
{
    static const char *const names[] = {"username", "clientid"};
    size_t i;
    json_t *rule;
    json_array_foreach(json_object_get(row, "rules"), i, rule)
    {
        json_t *who = json_string("all");
        for (size_t n = 0; n < COUNT(names); n++) {
            json_t *name = json_object_get(row, names[n]);
            if (name != NULL) {
                json_decref(who);
                who = json_incref(name);
            }
        }
        json_object_set_new(rule, "conditions", conditions_text(rule));
        json_object_set_new(rule, "who", who);
        json_array_append(lines, rule);
    }
}

static void print_rules(const struct control *c, const json_t *body)
{
    static const struct column columns[] = {{"APPLIES TO", "who"},
                                            {"PERMISSION", "permission"},
                                            {"ACTION", "action"},
                                            {"TOPIC", "topic"},
                                            {"CONDITIONS", "conditions"}};
    const json_t *rows = json_object_get(body, "data");
    json_t *page =
        json_pack("{s:[],s:O?}", "data", "meta", json_object_get(body, "meta"));
    json_t *lines = json_object_get(page, "data");
    for (size_t i = 0; i < json_array_size(rows); i++) {
        add_lines(lines, json_array_get(rows, i));
    }
    if (rows == NULL) {
        add_lines(lines, body);
    }
    control_print_rows(c, page, columns, COUNT(columns));
    json_decref(page);
}

int rules_list(const struct control *c)
{
    struct api_reply r;
    char *path = rules_path(c->words[0], true);
    if (path == NULL) {
        return control_usage("expected users, clients, " WHO);
    }
    bool paged = strcmp(c->words[0], "users") == 0 ||
                 strcmp(c->words[0], "clients") == 0;
    char *page = !paged ? mem_strdup(path)
                        : mem_printf("%s?page=%s&limit=%s", path,
                                     c->page != NULL ? c->page : "1",
                                     c->limit != NULL ? c->limit : "100");
    int rc = control_call(c, "GET", page, NULL, &r);
    if (rc == DONE && c->json) {
        control_print_json(r.body);
    } else if (rc == DONE) {
        print_rules(c, r.body);
    }
    api_reply_close(&r);
    mem_free(page);
    mem_free(path);
    return rc;
}

int rules_set(const struct control *c)
{
    char *path = rules_path(c->words[0], false);
    json_t *body = path == NULL ? NULL : rules_body(c->words + 1, c->count - 1);
    int rc;
    if (body == NULL) {
        rc = path == NULL ? control_usage("expected " WHO) : USAGE;
    } else {
        bool all = strcmp(c->words[0], "all") == 0;
        rc = control_change(c, all ? "POST" : "PUT", path, body);
    }
    mem_free(path);
    return rc;
}

int rules_remove(const struct control *c)
{
    char *path = rules_path(c->words[0], false);
    if (path == NULL) {
        return control_usage("expected " WHO);
    }
    int rc = control_change(c, "DELETE", path, NULL);
    mem_free(path);
    return rc;
}
