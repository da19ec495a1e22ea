#include "admin/avocetctl/people.h"

#include "admin/avocetctl/values.h"
#include "admin/json/reply.h"
#include "base/mem.h"

#include <string.h>
#include <time.h>

/* ---- bans */
static bool parse_subject(const char *text, struct word *out)
{
    if (word_split(text, out)) {
        return true;
    }
    (void)control_usage(
        "expected KIND=VALUE instead of '%s'; KIND is clientid, "
        "username, peerhost, clientid_re, username_re or "
        "peerhost_net",
        text);
    return false;
}

json_t *ban_body(char *const *words, int count, uint64_t now_s)
{
    struct word w;
    if (!parse_subject(words[0], &w)) {
        return NULL;
    }
    json_t *body = values_object(words + 1, count - 1, "until reason by");
    if (body == NULL || !values_deadline(body, "until", now_s * 1000)) {
        json_decref(body);
        return NULL;
    }
    json_object_set_new(body, "as", json_bytes(w.name));
    json_object_set_new(body, "who", json_string(w.value));
    if (json_object_get(body, "by") == NULL) {
        json_object_set_new(body, "by", json_string("avocetctl"));
    }
    return body;
}

int ban_list(const struct control *c)
{
    static const struct column columns[] = {
        {"KIND", "as"},     {"VALUE", "who"}, {"REASON", "reason"},
        {"EXPIRES", "until"}, {"BY", "by"},     {"CREATED", "at"}};
    return control_list(c, "/banned", columns, COUNT(columns));
}

int ban_add(const struct control *c)
{
    json_t *body = ban_body(c->words, c->count, (uint64_t)time(NULL));
    if (body == NULL) {
        return USAGE;
    }
    return control_change(c, "POST", "/banned", body);
}

int ban_remove(const struct control *c)
{
    struct word w;
    if (!parse_subject(c->words[0], &w)) {
        return USAGE;
    }
    char *as = mem_strndup((const char *)w.name.p, w.name.len);
    char *before = control_path("/banned/", as, "/");
    char *path = control_path(before, w.value, "");
    int rc = control_change(c, "DELETE", path, NULL);
    mem_free(path);
    mem_free(before);
    mem_free(as);
    return rc;
}

/* ---- users */
int users_list(const struct control *c)
{
    static const struct column columns[] = {{"USER", "username"},
                                            {"ROLE", "role"},
                                            {"TENANT", "tenant"},
                                            {"LOCKED OUT", "locked_out"},
                                            {"DESCRIPTION", "description"}};
    return control_get_rows(c, "/users", columns, COUNT(columns));
}

int users_add(const struct control *c)
{
    json_t *body = values_object(c->words + 1, c->count - 1, "role tenant");
    int rc = body == NULL ? USAGE : values_password(body, "password");
    if (rc != DONE) {
        json_decref(body);
        return rc;
    }
    json_object_set_new(body, "username", json_string(c->words[0]));
    return control_change(c, "POST", "/users", body);
}

int users_set(const struct control *c)
{
    char **words = mem_zalloc((size_t)c->count, sizeof *words);
    int count = 0;
    for (int i = 1; i < c->count; i++) {
        if (strcmp(c->words[i], "tenant=") != 0) {
            words[count++] = c->words[i];
        }
    }
    json_t *body =
        values_object(words, count, "role tenant scoped description");
    mem_free(words);
    if (body == NULL || !values_boolean(body, "scoped")) {
        json_decref(body);
        return USAGE;
    }
    if (count < c->count - 1 && json_object_get(body, "tenant") == NULL) {
        json_object_set_new(body, "tenant", json_string(""));
    }
    char *path = control_path("/users/", c->words[0], "");
    int rc = control_change(c, "PUT", path, body);
    mem_free(path);
    return rc;
}

/* One's own with the old one, which the call needs anyway; another's as an
 * administrator. */
int users_passwd(const struct control *c)
{
    bool own = strcmp(c->words[0], c->api.user) == 0 && c->api.password != NULL;
    json_t *body = json_object();
    int rc = values_password(body, own ? "new_pwd" : "password");
    if (rc != DONE) {
        json_decref(body);
        return rc;
    }
    if (own) {
        json_object_set_new(body, "old_pwd", json_string(c->api.password));
    }
    char *path = control_path("/users/", c->words[0], own ? "/change_pwd" : "");
    rc = control_change(c, own ? "POST" : "PUT", path, body);
    mem_free(path);
    return rc;
}

int users_remove(const struct control *c)
{
    return control_call_named(c, "DELETE", "/users/", "");
}
