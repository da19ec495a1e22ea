#include "admin/avocetctl/logins.h"

#include "admin/avocetctl/passwd.h"
#include "admin/json/reply.h"
#include "base/mem.h"

#include <string.h>

#define LOGINS "/authentication/password_based%3Abuilt_in_database/users"
#define RULES  "/authorization/sources/built_in_database/rules/"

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
    char password[PASSWD_SIZE] = {0};
    int rc = passwd_read(password);
    if (rc == DONE) {
        json_object_set_new(body, "password", json_string(password));
        rc = control_change(c, method, path, body);
    } else {
        json_decref(body);
    }
    explicit_bzero(password, sizeof password);
    return rc;
}

int logins_add(const struct control *c)
{
    bool superuser =
        c->count == 2 && strcmp(c->words[1], "superuser=true") == 0;
    if (c->count != 1 && !superuser) {
        return control_usage("logins add needs NAME, and may have "
                             "superuser=true");
    }
    return with_password(c, "POST", LOGINS,
                         json_pack("{s:s,s:b}", "user_id", c->words[0],
                                   "is_superuser", superuser));
}

int logins_passwd(const struct control *c)
{
    if (c->count != 1) {
        return control_usage("logins passwd needs NAME");
    }
    char *path = control_path(LOGINS "/", c->words[0], "");
    int rc = with_password(c, "PUT", path, json_object());
    mem_free(path);
    return rc;
}

int logins_remove(const struct control *c)
{
    if (c->count != 1) {
        return control_usage("logins remove needs NAME");
    }
    char *path = control_path(LOGINS "/", c->words[0], "");
    int rc = control_change(c, "DELETE", path, NULL);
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

json_t *rules_body(char *const *words, int count)
{
    json_t *rules = json_array();
    for (int i = 0; i < count; i++) {
        const char *action = strchr(words[i], ' ');
        const char *topic = action == NULL ? NULL : strchr(action + 1, ' ');
        if (topic == NULL) {
            json_decref(rules);
            return NULL;
        }
        json_t *rule = json_object();
        json_object_set_new(
            rule, "permission",
            json_stringn(words[i], (size_t)(action - words[i])));
        json_object_set_new(
            rule, "action",
            json_stringn(action + 1, (size_t)(topic - action - 1)));
        json_object_set_new(rule, "topic", json_string(topic + 1));
        json_array_append_new(rules, rule);
    }
    return json_pack("{s:o}", "rules", rules);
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
        json_object_set_new(rule, "who", who);
        json_array_append(lines, rule);
    }
}

static void print_rules(const struct control *c, const json_t *body)
{
    static const struct column columns[] = {
        {"WHO", "who"},       {"PERMISSION", "permission"},
        {"ACTION", "action"}, {"TOPIC", "topic"},
        {"QOS", "qos"},       {"RETAIN", "retain"}};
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
    char *path = c->count == 1 ? rules_path(c->words[0], true) : NULL;
    if (path == NULL) {
        return control_usage("rules list needs users, clients, " WHO);
    }
    char *page =
        mem_printf("%s?page=%s&limit=%s", path, c->page != NULL ? c->page : "1",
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
    char *path = c->count > 1 ? rules_path(c->words[0], false) : NULL;
    json_t *body = path == NULL ? NULL : rules_body(c->words + 1, c->count - 1);
    int rc;
    if (body == NULL) {
        rc = control_usage("rules set needs " WHO ", and rules like "
                           "'allow publish home/#'");
    } else {
        bool all = strcmp(c->words[0], "all") == 0;
        rc = control_change(c, all ? "POST" : "PUT", path, body);
    }
    mem_free(path);
    return rc;
}

int rules_remove(const struct control *c)
{
    char *path = c->count == 1 ? rules_path(c->words[0], false) : NULL;
    if (path == NULL) {
        return control_usage("rules remove needs " WHO);
    }
    int rc = control_change(c, "DELETE", path, NULL);
    mem_free(path);
    return rc;
}
