/* Users of the API and the dashboard, see accounts.h. */
#include "admin/http/auth/accounts.h"
#include "admin/http/auth/auth.h"
#include "admin/http/auth/handlers.h"
#include "admin/http/auth/role_change.h"
#include "admin/http/auth/scope_marks.h"
#include "admin/http/auth/tenants.h"
#include "admin/http/core/caller.h"
#include "admin/http/core/context.h"
#include "admin/http/core/records.h"
#include "admin/http/core/routes_barrier.h"
#include "admin/http/dispatch/scope.h"
#include "base/clock.h"
#include "base/mem.h"

#define USERS_MAX       1000u
#define DESCRIPTION_MAX 256u

static bool is_admin(struct bytes name)
{
    return bytes_equal_str(name, ACCOUNT_ADMIN);
}

/* Returns an error if the configuration would override a new password. */
static const char *check_password_source(const struct request *q,
                                         struct bytes name)
{
    if (!is_admin(name) || q->http->own.one_time) {
        return NULL;
    }
    return "the password of admin is set by admin_password_file or "
           "AVOCET_ADMIN_PASSWORD on this node; change the file and reload, "
           "or the variable and restart";
}

/* ---- showing; `user` NULL: the administrator, of whom nothing is kept */
static json_t *user_json(struct bytes name, const json_t *user)
{
    struct bytes role = json_get_bytes(user, "role");
    struct bytes description = json_get_bytes(user, "description");
    if (is_admin(name)) {
        role = bytes_str(role_name(ROLE_ADMINISTRATOR));
    }
    json_t *o = json_object();
    json_object_set_new(o, "username", json_bytes(name));
    json_object_set_new(o, "role", json_bytes(role));
    json_object_set_new(o, "description", json_bytes(description));
    json_object_set_new(o, "backend", json_string("local"));
    if (json_is_true(json_object_get(user, SCOPE_FIELD))) {
        json_object_set_new(o, "needs_tenant", json_true());
    }
    return o;
}

static void listed(struct request *q, struct job *j)
{
    struct reader r = reader_of(buf_bytes(&((struct setting_rows *)j)->rows));
    struct bytes name;
    json_t *user;
    json_t *rows = json_array();
    bool admin = false;
    while ((user = record_next(&r, &name)) != NULL) {
        admin |= is_admin(name);
        json_array_append_new(rows, user_json(name, user));
        json_decref(user);
    }
    if (!admin) {
        json_array_insert_new(rows, 0,
                              user_json(bytes_str(ACCOUNT_ADMIN), NULL));
    }
    request_reply(q, 200, rows);
}

void api_users_list(struct request *q)
{
    records_list(q, "user", listed);
}

static void not_found(struct request *q)
{
    request_error(q, 404, "USER_NOT_FOUND", "user \"%s\" not found",
                  PARAMETER_TEXT(q, 0));
}

static void got(struct request *q, struct job *j)
{
    json_t *user = record_only((struct setting_rows *)j);
    struct bytes name = request_parameter(q, 0);
    if (user == NULL && !is_admin(name)) {
        not_found(q);
    } else {
        request_reply(q, 200, user_json(name, user));
    }
    json_decref(user);
}

void api_users_get(struct request *q)
{
    records_read(q, "user", request_parameter(q, 0), got);
}

/* ---- changing: on the leader, one after the other */
struct change {
    json_t *user; /* as it will be */
    struct buf name;
};

static void change_close(void *state)
{
    struct change *c = state;
    json_decref(c->user);
    buf_close(&c->name);
}

/* Takes over what the body says; NULL, or what is wrong. */
static const char *take_options(json_t *user, struct bytes name,
                                const json_t *body)
{
    static const char *const texts[] = {"role", "description", "password"};
    struct bytes role = json_get_bytes(body, "role");
    struct bytes description = json_get_bytes(body, "description");
    struct bytes password = json_get_bytes(body, "password");
    if (!json_are_texts(body, texts, 3)) {
        return "role, description and password must be strings";
    }
    if (role.p != NULL &&
        (role_parse(role) == ROLE_NONE || role_parse(role) == ROLE_BACKUP)) {
        return "role must be administrator, viewer, monitor or publisher";
    }
    if (role.p != NULL && is_admin(name) &&
        role_parse(role) != ROLE_ADMINISTRATOR) {
        return "the role of the user admin cannot be changed";
    }
    if (description.len > DESCRIPTION_MAX) {
        return "description must be at most 256 bytes long";
    }
    if (role.p != NULL) {
        json_object_set_new(user, "role", json_bytes(role));
    }
    if (description.p != NULL) {
        json_object_set_new(user, "description", json_bytes(description));
    }
    return password.p == NULL ? NULL : password_wrong(password);
}

static void answer_change(struct request *q)
{
    struct change *c = q->state;
    request_reply(q, 200, user_json(buf_bytes(&c->name), c->user));
}

static void changed(struct request *q, struct job *j)
{
    if (record_is_set(q, j)) {
        routes_barrier_wait_briefly(q, answer_change);
    }
}

/* Stores what the body makes of `user`. */
static void change(struct request *q, json_t *user, struct bytes name)
{
    struct change *c = request_state(q, sizeof *c, change_close);
    const char *wrong = take_options(user, name, q->body);
    struct bytes password = json_get_bytes(q->body, "password");
    c->user = json_incref(user);
    buf_add(&c->name, name.p, name.len);
    if (wrong == NULL && password.p != NULL) {
        wrong = check_password_source(q, name);
    }
    if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
        return;
    }
    if (password.p != NULL) {
        account_set_password(q, name, password, changed);
    }
    record_set(q, "user", name, user, changed);
}

/* `j` has the tenants. */
static void create(struct request *q, struct job *j)
{
    const struct setting_rows *all = (struct setting_rows *)j;
    struct tenant_login login = {.name = json_get_bytes(q->body, "username")};
    struct bytes tenant = json_get_bytes(q->body, "tenant");
    json_t *user =
        json_pack("{s:s,s:s,s:I}", "role", role_name(ROLE_VIEWER),
                  "description", "", "created_at", (json_int_t)clock_wall_ms());
    const char *wrong = take_options(user, login.name, q->body);
    if (tenants_has_topics(all, tenant)) {
        json_object_set_new(user, SCOPE_FIELD, json_true());
    } else if (tenant.p != NULL) {
        wrong = "tenant must name a declared tenant that has topics; declare "
                "one with avocetctl tenants set NAME topics=FILTER";
    }
    if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
    } else if (tenant.p == NULL ||
               tenants_add_login(q, all, tenant, login, changed)) {
        change(q, user, login.name);
    }
    json_decref(user);
}

static void create_read(struct request *q, struct job *j)
{
    struct bytes wanted = json_get_bytes(q->body, "username");
    bool exists = is_admin(wanted);
    size_t count = records_count((struct setting_rows *)j, wanted, &exists);
    if (exists) {
        request_error(q, 400, "ALREADY_EXISTS", "user \"%s\" already exists",
                      FIELD_TEXT(q, "username"));
    } else if (count >= USERS_MAX) {
        request_error(q, 400, "EXCEED_LIMIT", "limit of %u users reached",
                      USERS_MAX);
    } else {
        tenants_read(q, create);
    }
}

static void create_turn(struct request *q)
{
    records_list(q, "user", create_read);
}

void api_users_create(struct request *q)
{
    if (!record_wants_name(q, "username", AUTH_NAME_MAX) ||
        !account_role_is_supported(q)) {
        return;
    }
    if (json_get_bytes(q->body, "password").p == NULL) {
        request_error(q, 400, "BAD_REQUEST", "password is required");
    } else {
        turn_take(q, create_turn);
    }
}

static void update_read(struct request *q, struct job *j)
{
    json_t *user = record_only((struct setting_rows *)j);
    struct bytes name = request_parameter(q, 0);
    if (user == NULL && is_admin(name)) {
        user = json_object();
    }
    if (user == NULL) {
        not_found(q);
    } else {
        scope_marks_lift(user, q->body);
        change(q, user, name);
    }
    json_decref(user);
}

static void update_turn(struct request *q)
{
    role_change_read_login(q, false, update_read);
}

void api_users_update(struct request *q)
{
    if (request_wants_object(q) && account_role_is_supported(q)) {
        turn_take(q, update_turn);
    }
}

static void deleted(struct request *q, struct job *j)
{
    if (record_is_set(q, j)) {
        routes_barrier_wait_briefly(q, request_no_content);
    }
}

static void delete_read(struct request *q, struct job *j)
{
    json_t *user = record_only((struct setting_rows *)j);
    struct bytes name = request_parameter(q, 0);
    if (user == NULL) {
        not_found(q);
    } else {
        record_set(q, "password", name, NULL, deleted);
        caller_delete_account(q, ACCOUNT_API_USER, name, deleted);
    }
    json_decref(user);
}

static void delete_turn(struct request *q)
{
    records_read(q, "user", request_parameter(q, 0), delete_read);
}

void api_users_delete(struct request *q)
{
    if (is_admin(request_parameter(q, 0))) {
        request_error(q, 400, "BAD_REQUEST",
                      "the user admin cannot be deleted");
    } else {
        turn_take(q, delete_turn);
    }
}

/* ---- POST /users/{username}/change_pwd: on this node, whose own account may
 * be the one */
static void old_was_right(struct request *q, const struct account *a)
{
    account_set_password(q, a->name, json_get_bytes(q->body, "new_pwd"),
                         deleted);
}

void api_users_change_password(struct request *q)
{
    if (!request_wants_object(q)) {
        return;
    }
    struct account_question what = {.name = request_parameter(q, 0),
                                    .secret =
                                        json_get_bytes(q->body, "old_pwd"),
                                    .changing = true,
                                    .again = api_users_change_password,
                                    .then = old_was_right};
    struct bytes password = json_get_bytes(q->body, "new_pwd");
    const char *wrong = password_wrong(password);
    if (what.secret.p == NULL || password.p == NULL) {
        wrong = "old_pwd and new_pwd are required";
    } else if (bytes_equal(what.secret, password)) {
        wrong = "the new password must differ from the old one";
    } else if (wrong == NULL) {
        wrong = check_password_source(q, what.name);
    }
    if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
        return;
    }
    account_check(q, &what);
}
