/* Who may connect with MQTT: EMQX's built-in database. */
#include "admin/http/access/authenticator.h"
#include "admin/http/access/database.h"
#include "admin/http/access/handlers.h"
#include "admin/http/access/login_purge.h"
#include "admin/http/auth/accounts.h"
#include "admin/http/core/caller.h"
#include "admin/http/core/context.h"
#include "admin/http/core/records.h"
#include "admin/http/core/routes_barrier.h"
#include "base/log.h"
#include "base/mem.h"
#include "plugins/passwd/record.h"

static void not_found(struct request *q)
{
    request_error(q, 404, "NOT_FOUND", "MQTT user \"%s\" not found",
                  PARAMETER_TEXT(q, 1));
}

/* ---- showing */
static json_t *user_json(struct bytes name, bool superuser)
{
    json_t *o = json_object();
    json_object_set_new(o, "user_id", json_bytes(name));
    json_object_set_new(o, "is_superuser", json_boolean(superuser));
    return o;
}

static json_t *listed(struct request *q, struct bytes name, struct bytes value)
{
    return user_json(name, database_user_read(value).superuser);
}

void api_mqtt_users_list(struct request *q)
{
    if (authenticator_check_id(q)) {
        database_list(q, DATABASE_USERS, "like_user_id", listed);
    }
}

static void got(struct request *q, struct job *j)
{
    struct bytes value = setting_only((struct setting_rows *)j);
    if (value.len == 0) {
        not_found(q);
    } else {
        request_reply(q, 200,
                      user_json(request_parameter(q, 1),
                                database_user_read(value).superuser));
    }
}

void api_mqtt_users_get(struct request *q)
{
    if (authenticator_check_id(q)) {
        database_read(q, DATABASE_USERS, request_parameter(q, 1), got);
    }
}

/* ---- changing: the hash is made first, then comes the turn */
struct change {
    struct bytes name; /* the request's */
    struct buf hash;   /* empty: the password stays */
    bool superuser;
};

static void change_close(void *state)
{
    struct change *c = state;
    if (c->hash.data != NULL) {
        explicit_bzero(c->hash.data, c->hash.len);
    }
    buf_close(&c->hash);
}

static void answer_change(struct request *q)
{
    const struct change *c = q->state;
    request_reply(q, q->method == HTTP_POST ? 201 : 200,
                  user_json(c->name, c->superuser));
}

static void changed(struct request *q, struct job *j)
{
    if (record_is_set(q, j)) {
        routes_barrier_wait_briefly(q, answer_change);
    }
}

/* `before`: empty for a new one. */
static void store(struct request *q, struct bytes before)
{
    struct change *c = q->state;
    const json_t *superuser = json_object_get(q->body, "is_superuser");
    struct database_user u = database_user_read(before);
    struct buf value = {0};
    if (superuser != NULL) {
        u.superuser = json_is_true(superuser);
    }
    if (c->hash.len > 0) {
        u.hash = buf_bytes(&c->hash);
    }
    c->superuser = u.superuser;
    database_user_add(&value, &u);
    database_set(q, DATABASE_USERS, c->name, buf_bytes(&value), changed);
    explicit_bzero(value.data, value.len);
    buf_close(&value);
}

static void change_read(struct request *q, struct job *j)
{
    struct bytes before = setting_only((struct setting_rows *)j);
    bool creates = q->method == HTTP_POST;
    if (creates && before.len > 0) {
        request_error(q, 409, "ALREADY_EXISTS",
                      "MQTT user \"%s\" already exists; use PUT to change it",
                      FIELD_TEXT(q, "user_id"));
    } else if (creates && database_count(DATABASE_USERS) >= DATABASE_MAX) {
        request_error(q, 400, "EXCEED_LIMIT", "limit of %u MQTT users reached",
                      DATABASE_MAX);
    } else if (!creates && before.len == 0) {
        not_found(q);
    } else {
        store(q, before);
    }
}

static void change_turn(struct request *q)
{
    const struct change *c = q->state;
    database_read(q, DATABASE_USERS, c->name, change_read);
}

struct hashing {
    struct job job;
    struct buf password, hash;
};

static void hashing_drop(struct job *j)
{
    struct hashing *h = (struct hashing *)j;
    explicit_bzero(h->password.data, h->password.len);
    buf_close(&h->password);
    buf_close(&h->hash);
}

static void make_hash(void *owner, struct job *j)
{
    struct hashing *h = (struct hashing *)j;
    if (record_add_argon2id(&h->hash, buf_bytes(&h->password)) != 0) {
        fatal("admin", "argon2id is not available");
    }
}

static void made_hash(struct request *q, struct job *j)
{
    struct change *c = q->state;
    struct hashing *h = (struct hashing *)j;
    c->hash = h->hash;
    h->hash = (struct buf){0};
    turn_take(q, change_turn);
}

/* NULL, or what is wrong. */
static const char *body_wrong(const struct request *q, struct bytes name)
{
    const json_t *superuser = json_object_get(q->body, "is_superuser");
    struct bytes password = json_get_bytes(q->body, "password");
    if (password.p == NULL && (q->method == HTTP_POST ||
                               json_object_get(q->body, "password") != NULL)) {
        return "password is required";
    }
    if (password.p != NULL &&
        (password.len == 0 || password.len > PASSWORD_LEN_MAX)) {
        return "password must be 1 to 256 bytes long";
    }
    if (superuser != NULL && !json_is_boolean(superuser)) {
        return "is_superuser must be true or false";
    }
    return name.p == NULL ? "user_id is required" : database_name_wrong(name);
}

static void change(struct request *q, struct bytes name)
{
    struct bytes password = json_get_bytes(q->body, "password");
    const char *wrong = body_wrong(q, name);
    if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
        return;
    }
    struct change *c = request_state(q, sizeof *c, change_close);
    c->name = name;
    if (password.p == NULL) {
        turn_take(q, change_turn);
        return;
    }
    struct hashing *h = mem_zalloc(1, sizeof *h);
    h->job.drop = hashing_drop;
    buf_add(&h->password, password.p, password.len);
    job_hasher(q->http, q, &h->job, make_hash, made_hash);
}

static void create(struct request *q)
{
    change(q, json_get_bytes(q->body, "user_id"));
}

void api_mqtt_users_create(struct request *q)
{
    if (!authenticator_check_id(q) || !request_wants_object(q)) {
        return;
    }
    const struct bytes name = json_get_bytes(q->body, "user_id");
    /* Only on request, because it visits every session. */
    if (bytes_equal_str(query_get(&q->query, "check"), "true") &&
        body_wrong(q, name) == NULL) {
        login_purge_warn_of_rest(q, name, create);
    } else {
        create(q);
    }
}

void api_mqtt_users_update(struct request *q)
{
    if (authenticator_check_id(q) && request_wants_object(q)) {
        change(q, request_parameter(q, 1));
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
    if (setting_only((struct setting_rows *)j).len == 0) {
        not_found(q);
    } else {
        caller_delete_account(q, ACCOUNT_MQTT_USER, request_parameter(q, 1),
                              deleted);
    }
}

static void delete_turn(struct request *q)
{
    const struct bytes user = request_parameter(q, 1);
    if (bytes_equal_str(query_get(&q->query, "purge"), "true")) {
        login_purge(q, user);
    } else {
        database_read(q, DATABASE_USERS, user, delete_read);
    }
}

void api_mqtt_users_delete(struct request *q)
{
    if (authenticator_check_id(q)) {
        turn_take(q, delete_turn);
    }
}
