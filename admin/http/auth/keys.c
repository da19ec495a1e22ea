/* API keys: records "api_key/<name>", {"hash": SHA-256 of the secret, "role",
 * "created_at" and "expired_at" in UNIX ms (0: never), "enable", "desc"}.
 * During a rotation, "previous_hash" is that of the older secret. */
#include "admin/http/auth/keys.h"

#include "admin/http/auth/accounts.h"
#include "admin/http/auth/auth.h"
#include "admin/http/auth/handlers.h"
#include "admin/http/auth/login_tenant.h"
#include "admin/http/auth/role_change.h"
#include "admin/http/auth/scope_marks.h"
#include "admin/http/auth/tenants.h"
#include "admin/http/core/caller.h"
#include "admin/http/core/records.h"
#include "admin/http/core/wipe.h"
#include "admin/http/dispatch/scope.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/rand.h"

#define KEYS_MAX     1000u
#define KEY_DESC_MAX 256u

/* ---- checking one */

static bool is_expired(const json_t *key)
{
    json_int_t at = json_integer_value(json_object_get(key, "expired_at"));
    return at != 0 && clock_wall_ms() >= (uint64_t)at;
}

static bool is_rotating(const json_t *key)
{
    return json_object_get(key, "previous_hash") != NULL;
}

json_t *key_from_file(const struct http *h, struct bytes name)
{
    return name.len == 0
               ? NULL
               : json_object_getn(h->file_keys, (const char *)name.p, name.len);
}

bool key_fits(const json_t *key, struct bytes secret)
{
    uint8_t hash[AUTH_HASH_SIZE];
    struct buf text = {0};
    auth_hash(secret, hash);
    hex_encode(&text, bytes_of(hash, sizeof hash));
    bool fits =
        bytes_equal_secret(buf_bytes(&text), json_get_bytes(key, "hash"));
    fits |= bytes_equal_secret(buf_bytes(&text),
                               json_get_bytes(key, "previous_hash"));
    buf_close(&text);
    return fits && json_is_true(json_object_get(key, "enable")) &&
           !is_expired(key);
}

/* ---- showing */

static json_t *key_json(struct bytes name, const json_t *key)
{
    json_t *o = json_object();
    json_int_t expires = json_integer_value(json_object_get(key, "expired_at"));
    json_int_t created = json_integer_value(json_object_get(key, "created_at"));
    json_object_set_new(o, "name", json_bytes(name));
    json_object_set_new(o, "api_key", json_bytes(name));
    json_object_set_new(o, "role", json_bytes(json_get_bytes(key, "role")));
    json_object_set_new(o, "desc", json_bytes(json_get_bytes(key, "desc")));
    json_object_set(o, "enable", json_object_get(key, "enable"));
    json_object_set_new(o, "created_at", json_time((uint64_t)created));
    json_object_set_new(o, "expired_at",
                        expires == 0 ? json_string("infinity")
                                     : json_time((uint64_t)expires));
    json_object_set_new(o, "expired", json_boolean(is_expired(key)));
    json_object_set_new(o, "rotating", json_boolean(is_rotating(key)));
    if (json_is_true(json_object_get(key, SCOPE_FIELD))) {
        json_object_set_new(o, "needs_tenant", json_true());
    }
    return o;
}

static void listed(struct request *q, struct job *j)
{
    struct reader r = reader_of(buf_bytes(&((struct setting_rows *)j)->rows));
    struct bytes name;
    json_t *key;
    json_t *rows = json_array();
    while ((key = record_next(&r, &name)) != NULL) {
        json_array_append_new(rows, key_json(name, key));
        json_decref(key);
    }
    const char *file_name;
    json_object_foreach(q->http->file_keys, file_name, key)
    {
        json_array_append_new(rows, key_json(bytes_str(file_name), key));
    }
    login_tenant_reply(q, true, rows);
}

void api_keys_list(struct request *q)
{
    records_list(q, "api_key", listed);
}

static void not_found(struct request *q)
{
    if (key_from_file(q->http, request_parameter(q, 0)) != NULL) {
        request_error(q, 400, "BAD_REQUEST",
                      "API key \"%s\" is defined in admin_api_key_file; edit "
                      "that file and reload",
                      PARAMETER_TEXT(q, 0));
        return;
    }
    request_error(q, 404, "NOT_FOUND", "API key \"%s\" not found",
                  PARAMETER_TEXT(q, 0));
}

static void got(struct request *q, struct job *j)
{
    json_t *key = record_only((struct setting_rows *)j);
    if (key == NULL) {
        key = json_incref(key_from_file(q->http, request_parameter(q, 0)));
    }
    if (key == NULL) {
        not_found(q);
    } else {
        login_tenant_reply(q, true, key_json(request_parameter(q, 0), key));
    }
    json_decref(key);
}

void api_keys_get(struct request *q)
{
    records_read(q, "api_key", request_parameter(q, 0), got);
}

/* ---- changing: on the leader, one after the other */
/* Answers with it when it is confirmed. */
static json_t *store(struct request *q, struct bytes name, const json_t *key)
{
    json_t *answer = key_json(name, key);
    record_answer(q, answer);
    record_set(q, "api_key", name, key, record_changed);
    return answer;
}

/* Takes over what the body says; NULL, or what is wrong. */
static const char *take_options(json_t *key, const json_t *body)
{
    static const char *const texts[] = {"role", "desc"};
    const json_t *enable = json_object_get(body, "enable");
    struct bytes role = json_get_bytes(body, "role");
    struct bytes desc = json_get_bytes(body, "desc");
    uint64_t expires_ms = 0;
    if (!json_are_texts(body, texts, 2)) {
        return "role and desc must be strings";
    }
    if (role.p != NULL && role_parse(role) == ROLE_NONE) {
        return "role must be administrator, viewer, monitor, publisher or backup";
    }
    if (desc.len > KEY_DESC_MAX) {
        return "desc must be at most 256 bytes long";
    }
    if (!json_get_time(body, "expired_at", &expires_ms)) {
        return "expired_at must be an RFC 3339 time, a UNIX time or infinity";
    }
    if (enable != NULL && !json_is_boolean(enable)) {
        return "enable must be true or false";
    }
    if (role.p != NULL) {
        json_object_set_new(key, "role", json_bytes(role));
    }
    if (desc.p != NULL) {
        json_object_set_new(key, "desc", json_bytes(desc));
    }
    if (json_object_get(body, "expired_at") != NULL) {
        json_object_set_new(key, "expired_at", json_uint(expires_ms));
    }
    if (enable != NULL) {
        json_object_set_new(key, "enable", json_boolean(json_is_true(enable)));
    }
    return NULL;
}

static void set_secret(json_t *key, struct bytes secret)
{
    uint8_t hash[AUTH_HASH_SIZE];
    struct buf hex = {0};
    auth_hash(secret, hash);
    hex_encode(&hex, bytes_of(hash, sizeof hash));
    json_object_set_new(key, "hash", json_bytes(buf_bytes(&hex)));
    buf_close(&hex);
}

json_t *key_create(struct bytes secret, enum role role)
{
    json_t *key = json_object();
    set_secret(key, secret);
    json_object_set_new(key, "role", json_string(role_name(role)));
    json_object_set_new(key, "created_at", json_uint(clock_wall_ms()));
    json_object_set_new(key, "expired_at", json_uint(0));
    json_object_set_new(key, "enable", json_true());
    json_object_set_new(key, "desc", json_string(""));
    return key;
}

/* Only this answer has the secret. */
static void store_with_new_secret(struct request *q, struct bytes name,
                                  json_t *key)
{
    struct buf secret = {0};
    uint8_t random[32];
    rand_secret(random, sizeof random);
    hex_encode(&secret, bytes_of(random, sizeof random));
    set_secret(key, buf_bytes(&secret));
    json_object_set_new(store(q, name, key), "api_secret",
                        json_bytes(buf_bytes(&secret)));
    explicit_bzero(random, sizeof random);
    buf_wipe(&secret);
}

/* `j` has the tenants. */
static void create(struct request *q, struct job *j)
{
    struct bytes name = json_get_bytes(q->body, "name");
    struct bytes tenant = json_get_bytes(q->body, "tenant");
    json_t *key = key_create(
        bytes_str(""), tenant.p != NULL ? ROLE_PUBLISHER : ROLE_ADMINISTRATOR);
    const char *wrong = take_options(key, q->body);
    if (tenants_has_topics((struct setting_rows *)j, tenant)) {
        json_object_set_new(key, SCOPE_FIELD, json_true());
    }
    if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
    } else if (tenant.p == NULL ||
               tenants_add_login(q, (struct setting_rows *)j, tenant,
                                 (struct tenant_login){.is_key = true, .name = name},
                                 record_changed)) {
        store_with_new_secret(q, name, key);
    }
    json_decref(key);
}

static void create_read(struct request *q, struct job *j)
{
    struct bytes wanted = json_get_bytes(q->body, "name");
    bool exists = key_from_file(q->http, wanted) != NULL;
    size_t count = records_count((struct setting_rows *)j, wanted, &exists);
    if (exists) {
        request_error(q, 409, "ALREADY_EXISTS", "API key \"%s\" already exists",
                      FIELD_TEXT(q, "name"));
    } else if (count >= KEYS_MAX) {
        request_error(q, 400, "EXCEED_LIMIT", "limit of %u API keys reached",
                      KEYS_MAX);
    } else {
        role_change_admit_key(q, create);
    }
}

static void create_turn(struct request *q)
{
    records_list(q, "api_key", create_read);
}

void api_keys_create(struct request *q)
{
    if (record_wants_name(q, "name", AUTH_NAME_MAX)) {
        turn_take(q, create_turn);
    }
}

static void update_read(struct request *q, struct job *j)
{
    json_t *key = record_only((struct setting_rows *)j);
    const char *wrong = key == NULL ? NULL : take_options(key, q->body);
    if (key == NULL) {
        not_found(q);
    } else if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
    } else {
        scope_marks_lift(key, q->body);
        (void)store(q, request_parameter(q, 0), key);
    }
    json_decref(key);
}

static void update_turn(struct request *q)
{
    role_change_read_login(q, true, update_read);
}

void api_keys_update(struct request *q)
{
    if (request_wants_object(q)) {
        turn_take(q, update_turn);
    }
}

static void rotate_read(struct request *q, struct job *j)
{
    json_t *key = record_only((struct setting_rows *)j);
    bool was_expired = key != NULL && is_expired(key);
    const char *wrong = key == NULL ? NULL : take_options(key, q->body);
    if (key == NULL) {
        not_found(q);
    } else if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
    } else if (is_expired(key)) {
        request_error(q, 400, "BAD_REQUEST",
                      "the new secret of API key \"%s\" would be expired; set "
                      "expired_at to a future time",
                      PARAMETER_TEXT(q, 0));
    } else if (was_expired) { /* the new expiry must not revive old secrets */
        (void)json_object_del(key, "previous_hash");
        store_with_new_secret(q, request_parameter(q, 0), key);
    } else if (is_rotating(key) &&
               !json_is_true(json_object_get(q->body, "force"))) {
        request_error(q, 409, "CONFLICT",
                      "API key \"%s\" already has two secrets; retire the older "
                      "one, or use force to replace the newer one, which then "
                      "stops working",
                      PARAMETER_TEXT(q, 0));
    } else {
        if (!is_rotating(key)) {
            json_object_set(key, "previous_hash", json_object_get(key, "hash"));
        }
        store_with_new_secret(q, request_parameter(q, 0), key);
    }
    json_decref(key);
}

static void rotate_turn(struct request *q)
{
    records_read(q, "api_key", request_parameter(q, 0), rotate_read);
}

void api_keys_rotate(struct request *q)
{
    turn_take(q, rotate_turn);
}

static void retire_read(struct request *q, struct job *j)
{
    json_t *key = record_only((struct setting_rows *)j);
    if (key == NULL) {
        not_found(q);
    } else if (!is_rotating(key)) {
        request_error(q, 409, "CONFLICT",
                      "API key \"%s\" has only one secret, which stays valid; "
                      "rotate the key first, or delete it",
                      PARAMETER_TEXT(q, 0));
    } else {
        (void)json_object_del(key, "previous_hash");
        (void)store(q, request_parameter(q, 0), key);
    }
    json_decref(key);
}

static void retire_turn(struct request *q)
{
    records_read(q, "api_key", request_parameter(q, 0), retire_read);
}

void api_keys_retire(struct request *q)
{
    turn_take(q, retire_turn);
}

static void delete_read(struct request *q, struct job *j)
{
    json_t *key = record_only((struct setting_rows *)j);
    if (key == NULL) {
        not_found(q);
    } else {
        caller_delete_account(q, ACCOUNT_API_KEY, request_parameter(q, 0),
                              record_changed);
    }
    json_decref(key);
}

static void delete_turn(struct request *q)
{
    records_read(q, "api_key", request_parameter(q, 0), delete_read);
}

void api_keys_delete(struct request *q)
{
    turn_take(q, delete_turn);
}
