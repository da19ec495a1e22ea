/* Users of the API and the dashboard, see accounts.h. */
#include "admin/http/auth/accounts.h"
#include "admin/http/auth/auth.h"
#include "admin/http/auth/handlers.h"
#include "admin/http/auth/login_tenant.h"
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
#include "broker/state/model/tenants.h"

#define USERS_MAX       1000u
#define DESCRIPTION_MAX 256u

/* A deleted user stays listed in a tenant with shared_names, so that the other
 * members can still cancel its time-outs. This record, {"tenant"}, keeps a new
 * user of that name from inheriting the place. */
#define DELETED_KIND "deleted_user"

#define NEEDS_TOPICS                                                           \
    "tenant must name a declared tenant that has topics; declare one with "    \
    "avocetctl tenants set NAME topics=FILTER"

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
    login_tenant_reply(q, false, rows);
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
        login_tenant_reply(q, false, user_json(name, user));
    }
    json_decref(user);
}

void api_users_get(struct request *q)
{
    records_read(q, "user", request_parameter(q, 0), got);
}

/* ---- changing: on the leader, one after the other */
struct change {
    json_t *user;    /* as stored, and then as it will be */
    json_t *deleted; /* the record of an earlier user of this name, or NULL */
    struct buf name;
};

static void change_close(void *state)
{
    struct change *c = state;
    json_decref(c->user);
    json_decref(c->deleted);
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
    login_tenant_reply(q, false, user_json(buf_bytes(&c->name), c->user));
}

static void changed(struct request *q, struct job *j)
{
    if (record_is_set(q, j)) {
        routes_barrier_wait_briefly(q, answer_change);
    }
}

/* Takes `user`. */
static struct change *change_begin(struct request *q, struct bytes name,
                                   json_t *user)
{
    struct change *c = request_state(q, sizeof *c, change_close);
    c->user = user;
    buf_add(&c->name, name.p, name.len);
    return c;
}

/* Applies the body to `user`. Returns false after answering. */
static bool change_apply(struct request *q, json_t *user)
{
    const struct bytes name = buf_bytes(&((struct change *)q->state)->name);
    const char *wrong = take_options(user, name, q->body);
    if (wrong == NULL && json_object_get(q->body, "password") != NULL) {
        wrong = check_password_source(q, name);
    }
    if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
    }
    return wrong == NULL;
}

static void change_store(struct request *q)
{
    const struct change *c = q->state;
    struct bytes password = json_get_bytes(q->body, "password");
    if (password.p != NULL) {
        account_set_password(q, buf_bytes(&c->name), password, changed);
    }
    record_set(q, "user", buf_bytes(&c->name), c->user, changed);
}

/* Returns false after answering. */
static bool place_new_user(struct request *q, const struct setting_rows *all,
                           struct bytes tenant)
{
    const struct change *c = q->state;
    const struct tenant_login login = {.name = buf_bytes(&c->name)};
    struct tenant listing;
    if (!tenants_find_listing(all, login, &listing) ||
        !bytes_equal(listing.name, json_get_bytes(c->deleted, "tenant"))) {
        return tenant.p == NULL ||
               tenants_add_login(q, all, tenant, login, changed);
    }
    if (tenant.p != NULL && !tenants_check_move(q, all, tenant, login)) {
        return false;
    }
    tenants_move_login(q, all, tenant, login, changed);
    return true;
}

/* `j` has the tenants. */
static void create(struct request *q, struct job *j)
{
    const struct setting_rows *all = (struct setting_rows *)j;
    const struct change *c = q->state;
    struct bytes tenant = json_get_bytes(q->body, "tenant");
    if (tenants_has_topics(all, tenant)) {
        json_object_set_new(c->user, SCOPE_FIELD, json_true());
    } else if (tenant.p != NULL) {
        request_error(q, 400, "BAD_REQUEST", NEEDS_TOPICS);
        return;
    }
    if (change_apply(q, c->user) && place_new_user(q, all, tenant)) {
        if (c->deleted != NULL) {
            record_set(q, DELETED_KIND, buf_bytes(&c->name), NULL, changed);
        }
        change_store(q);
    }
}

static void create_read_deleted(struct request *q, struct job *j)
{
    json_t *user =
        json_pack("{s:s,s:s,s:I}", "role", role_name(ROLE_VIEWER),
                  "description", "", "created_at", (json_int_t)clock_wall_ms());
    change_begin(q, json_get_bytes(q->body, "username"), user)->deleted =
        record_only((struct setting_rows *)j);
    tenants_read(q, create);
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
        records_read(q, DELETED_KIND, wanted, create_read_deleted);
    }
}

static void create_turn(struct request *q)
{
    records_list(q, "user", create_read);
}

void api_users_create(struct request *q)
{
    if (!record_wants_name(q, "username", AUTH_NAME_MAX)) {
        return;
    }
    if (json_get_bytes(q->body, "password").p == NULL) {
        request_error(q, 400, "BAD_REQUEST", "password is required");
    } else {
        turn_take(q, create_turn);
    }
}

/* NULL, or why a user cannot have the body's tenant. */
static const char *check_target(const struct request *q,
                                const struct setting_rows *all)
{
    const struct bytes target = json_get_bytes(q->body, "tenant");
    if (is_admin(request_parameter(q, 0))) {
        return "no tenant can limit the user admin";
    }
    if (target.len > 0) {
        return tenants_has_topics(all, target) ? NULL : NEEDS_TOPICS;
    }
    return json_is_false(json_object_get(q->body, SCOPE_FIELD))
               ? NULL
               : "without a tenant, the user's role applies to the whole "
                 "cluster; confirm this with scoped=false";
}

/* `j` has the tenants. The old record gets its mark first, so a move that stops
 * midway leaves the user locked out, and never with the whole cluster. */
static void move(struct request *q, struct job *j)
{
    const struct setting_rows *all = (struct setting_rows *)j;
    const struct change *c = q->state;
    const struct tenant_login login = {.name = buf_bytes(&c->name)};
    const struct bytes target = json_get_bytes(q->body, "tenant");
    const char *wrong = check_target(q, all);
    json_object_set_new(c->user, SCOPE_FIELD, json_true());
    json_t *marked = json_deep_copy(c->user);
    if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
    } else if (change_apply(q, c->user) &&
               tenants_check_move(q, all, target, login)) {
        record_set(q, "user", login.name, marked, changed);
        tenants_move_login(q, all, target, login, changed);
        if (target.len == 0) {
            scope_marks_lift(c->user, q->body);
        }
        change_store(q);
    }
    json_decref(marked);
}

static void update_read(struct request *q, struct job *j)
{
    json_t *user = record_only((struct setting_rows *)j);
    struct bytes name = request_parameter(q, 0);
    if (user == NULL && !is_admin(name)) {
        not_found(q);
        return;
    }
    const struct change *c =
        change_begin(q, name, user != NULL ? user : json_object());
    if (json_object_get(q->body, "tenant") != NULL) {
        tenants_read(q, move);
    } else if (change_apply(q, c->user)) {
        scope_marks_lift(c->user, q->body);
        change_store(q);
    }
}

static void update_turn(struct request *q)
{
    role_change_read_login(q, false, update_read);
}

void api_users_update(struct request *q)
{
    if (request_wants_object(q)) {
        turn_take(q, update_turn);
    }
}

static void deleted(struct request *q, struct job *j)
{
    if (record_is_set(q, j)) {
        routes_barrier_wait_briefly(q, request_no_content);
    }
}

/* `j` has the tenants. The user loses its password before its tenant. */
static void delete_user(struct request *q, struct job *j)
{
    const struct setting_rows *all = (struct setting_rows *)j;
    const struct tenant_login login = {.name = request_parameter(q, 0)};
    struct tenant listing;
    record_set(q, "password", login.name, NULL, deleted);
    if (tenants_find_listing(all, login, &listing) && listing.shared_names) {
        json_t *record = json_pack("{s:o}", "tenant", json_bytes(listing.name));
        record_set(q, DELETED_KIND, login.name, record, deleted);
        json_decref(record);
    } else {
        tenants_remove_login(q, all, login, deleted);
    }
    caller_delete_account(q, ACCOUNT_API_USER, login.name, deleted);
}

static void delete_read(struct request *q, struct job *j)
{
    json_t *user = record_only((struct setting_rows *)j);
    if (user == NULL) {
        not_found(q);
    } else {
        tenants_read(q, delete_user);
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
