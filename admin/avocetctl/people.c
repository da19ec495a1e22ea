#include "admin/avocetctl/people.h"

#include "admin/avocetctl/delayed.h"
#include "admin/avocetctl/passwd.h"
#include "admin/json/reply.h"
#include "base/mem.h"

#include <string.h>
#include <time.h>

/* ---- bans */
#define BAN_NEEDS                                                              \
    "a KIND=WHO is needed; KIND is clientid, username, peerhost, "             \
    "clientid_re, username_re or peerhost_net"

/* A time as the API takes it; NULL when it is none. */
static json_t *until_of(const char *when, uint64_t now_s)
{
    struct buf text = {0};
    json_t *until = NULL;
    uint64_t n = 0;
    bool valid = delayed_when(&text, when);
    struct bytes b = buf_bytes(&text);
    if (valid && b.p[0] == '+') {
        (void)text_number(bytes_of(b.p + 1, b.len - 1), &n);
        until = json_uint(now_s + n);
    } else if (valid && text_number(b, &n)) {
        until = json_uint(n / 1000);
    } else if (valid) {
        until = json_bytes(b);
    }
    buf_close(&text);
    return until;
}

static bool take_word(json_t *body, const struct word *w, uint64_t now_s)
{
    if (bytes_equal_str(w->name, "until")) {
        json_t *until = until_of(w->value, now_s);
        return until != NULL && json_object_set_new(body, "until", until) == 0;
    }
    if (bytes_equal_str(w->name, "reason") || bytes_equal_str(w->name, "by")) {
        return json_object_setn_new(body, (const char *)w->name.p, w->name.len,
                                    json_string(w->value)) == 0;
    }
    return false;
}

json_t *ban_body(char *const *words, int count, uint64_t now_s)
{
    struct word w;
    if (count < 1 || !word_split(words[0], &w)) {
        return NULL;
    }
    json_t *body = json_object();
    json_object_set_new(body, "as", json_bytes(w.name));
    json_object_set_new(body, "who", json_string(w.value));
    json_object_set_new(body, "by", json_string("avocetctl"));
    for (int i = 1; i < count; i++) {
        if (!word_split(words[i], &w) || !take_word(body, &w, now_s)) {
            json_decref(body);
            return NULL;
        }
    }
    return body;
}

int ban_list(const struct control *c)
{
    static const struct column columns[] = {
        {"AS", "as"},       {"WHO", "who"}, {"REASON", "reason"},
        {"UNTIL", "until"}, {"BY", "by"},   {"AT", "at"}};
    return control_list(c, "/banned", columns, COUNT(columns));
}

int ban_add(const struct control *c)
{
    json_t *body = ban_body(c->words, c->count, (uint64_t)time(NULL));
    if (body == NULL) {
        return control_usage(BAN_NEEDS "; behind it may stand until=WHEN, "
                                       "reason=TEXT, by=NAME");
    }
    return control_change(c, "POST", "/banned", body);
}

int ban_remove(const struct control *c)
{
    struct word w;
    if (c->count != 1 || !word_split(c->words[0], &w)) {
        return control_usage(BAN_NEEDS);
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
    static const struct column columns[] = {
        {"USER", "username"}, {"ROLE", "role"}, {"DESCRIPTION", "description"}};
    return control_get_rows(c, "/users", columns, COUNT(columns));
}

int users_add(const struct control *c)
{
    char password[PASSWD_SIZE] = {0};
    struct word w = {0};
    bool valid =
        c->count == 1 || (c->count == 2 && word_split(c->words[1], &w) &&
                          bytes_equal_str(w.name, "role"));
    if (!valid) {
        return control_usage("users add needs NAME, and may have role=ROLE: "
                             "administrator, viewer or publisher");
    }
    int rc = passwd_read(password);
    if (rc == DONE) {
        json_t *body = json_pack("{s:s,s:s}", "username", c->words[0],
                                 "password", password);
        if (w.value != NULL) {
            json_object_set_new(body, "role", json_string(w.value));
        }
        rc = control_change(c, "POST", "/users", body);
    }
    explicit_bzero(password, sizeof password);
    return rc;
}

/* One's own with the old one, which the call needs anyway; another's as an
 * administrator. */
int users_passwd(const struct control *c)
{
    char password[PASSWD_SIZE] = {0};
    if (c->count != 1) {
        return control_usage("users passwd needs NAME");
    }
    bool own = strcmp(c->words[0], c->api.user) == 0 && c->api.password != NULL;
    int rc = passwd_read(password);
    if (rc == DONE) {
        char *path =
            control_path("/users/", c->words[0], own ? "/change_pwd" : "");
        json_t *body = own ? json_pack("{s:s,s:s}", "old_pwd", c->api.password,
                                       "new_pwd", password)
                           : json_pack("{s:s}", "password", password);
        rc = control_change(c, own ? "POST" : "PUT", path, body);
        mem_free(path);
    }
    explicit_bzero(password, sizeof password);
    return rc;
}

int users_remove(const struct control *c)
{
    if (c->count != 1) {
        return control_usage("users remove needs NAME");
    }
    char *path = control_path("/users/", c->words[0], "");
    int rc = control_change(c, "DELETE", path, NULL);
    mem_free(path);
    return rc;
}
