#include "admin/http/access/authenticator.h"

#include "admin/http/access/handlers.h"
#include "admin/http/core/context.h"
#include "admin/http/core/node_names.h"
#include "admin/http/core/records.h"
#include "plugins/database/database.h"

#define BACKEND     "built_in_database"
#define RECORD_KIND "authenticator"

bool authenticator_check_id(struct request *q)
{
    if (bytes_equal_str(request_parameter(q, 0), AUTHENTICATOR_ID)) {
        return true;
    }
    request_error(q, 404, "NOT_FOUND",
                  "authenticator \"%s\" not found; the API manages "
                  "only " AUTHENTICATOR_ID,
                  PARAMETER_TEXT(q, 0));
    return false;
}

void authenticator_read(struct request *q, job_done_fn *done)
{
    records_read(q, RECORD_KIND, bytes_str(BACKEND), done);
}

struct record_emqx authenticator_hash(const json_t *algorithm)
{
    return (struct record_emqx){
        .algorithm = json_string_value(json_object_get(algorithm, "name")),
        .salt_position =
            json_string_value(json_object_get(algorithm, "salt_position")),
        .mac_fun = json_string_value(json_object_get(algorithm, "mac_fun")),
        .iterations = (uint32_t)json_integer_value(
            json_object_get(algorithm, "iterations"))};
}

/* ---- the authenticator */

/* Consumes `algorithm`, which may be NULL. */
static json_t *authenticator_json(json_t *algorithm)
{
    if (algorithm == NULL) {
        algorithm =
            json_pack("{s:s,s:s}", "name", "sha256", "salt_position", "prefix");
    }
    return json_pack("{s:s,s:s,s:s,s:s,s:b,s:o}", "id", AUTHENTICATOR_ID,
                     "mechanism", "password_based", "backend", BACKEND,
                     "user_id_type", "username", "enable", database_is_used(),
                     "password_hash_algorithm", algorithm);
}

static void reply_authenticator(struct request *q, struct job *j)
{
    json_t *one = authenticator_json(record_only((struct setting_rows *)j));
    bool is_list = q->method == HTTP_GET && q->parameters.count == 0;
    request_reply(q, 200, is_list ? json_pack("[o]", one) : one);
}

void api_authenticator_get(struct request *q)
{
    if (q->parameters.count == 0 || authenticator_check_id(q)) {
        authenticator_read(q, reply_authenticator);
    }
}

static void reply_configured(struct request *q)
{
    if (q->method == HTTP_PUT) {
        request_no_content(q);
    } else {
        authenticator_read(q, reply_authenticator);
    }
}

static void stored(struct request *q, struct job *j)
{
    if (record_is_set(q, j)) {
        reply_configured(q);
    }
}

void api_authenticator_configure(struct request *q)
{
    if ((q->parameters.count > 0 && !authenticator_check_id(q)) ||
        !request_wants_object(q)) {
        return;
    }
    const json_t *algorithm =
        json_object_get(q->body, "password_hash_algorithm");
    struct record_emqx how = authenticator_hash(algorithm);
    const char *error = record_emqx_validate(&how);
    if (q->method == HTTP_POST && json_object_get(q->body, "backend") == NULL) {
        request_error(q, 400, "BAD_REQUEST", "backend must be " BACKEND);
    } else if (error != NULL) {
        request_error(q, 400, "BAD_REQUEST",
                      "invalid password_hash_algorithm: %s", error);
    } else if (algorithm == NULL) {
        reply_configured(q);
    } else {
        json_t *known = json_pack("{s:s*,s:s*,s:s*}", "name", how.algorithm,
                                  "salt_position", how.salt_position, "mac_fun",
                                  how.mac_fun);
        if (how.iterations != 0) {
            json_object_set_new(known, "iterations", json_uint(how.iterations));
        }
        record_set(q, RECORD_KIND, bytes_str(BACKEND), known, stored);
        json_decref(known);
    }
}

/* ---- status */

/* Consumes `metrics`. */
static void reply_status(struct request *q, bool rules, json_t *metrics)
{
    const char *status =
        database_why_unenforced(rules) == NULL ? "connected" : "disconnected";
    json_t *node = node_name_json(q->http, http_self(q->http));
    request_reply(q, 200,
                  json_pack("{s:s,s:[{s:O,s:s}],s:O,s:[{s:O,s:O}],s:[]}",
                            "status", status, "node_status", "node", node,
                            "status", status, "metrics", metrics,
                            "node_metrics", "node", node, "metrics", metrics,
                            "node_error"));
    json_decref(node);
    json_decref(metrics);
}

static json_t *outcomes(const char *good, enum counter good_count,
                        const char *bad, enum counter bad_count)
{
    json_int_t accepted = (json_int_t)counter_sum(good_count);
    json_int_t refused = (json_int_t)counter_sum(bad_count);
    return json_pack("{s:I,s:I,s:I}", "total", accepted + refused, good,
                     accepted, bad, refused);
}

void api_authenticator_status(struct request *q)
{
    if (authenticator_check_id(q)) {
        reply_status(q, false,
                     outcomes("success", COUNTER_AUTHENTICATION_SUCCESS,
                              "failed", COUNTER_AUTHENTICATION_FAILURE));
    }
}

/* ---- the authorization source */

static json_t *source_json(void)
{
    return json_pack("{s:s,s:b,s:i}", "type", BACKEND, "enable",
                     database_why_unenforced(true) == NULL, "max_rules",
                     DATABASE_RULES_MAX);
}

void api_sources_list(struct request *q)
{
    request_reply(q, 200, json_pack("{s:[o]}", "sources", source_json()));
}

void api_source_get(struct request *q)
{
    request_reply(q, 200, source_json());
}

void api_source_configure(struct request *q)
{
    if (!request_wants_object(q)) {
        return;
    }
    if (q->method == HTTP_POST && json_object_get(q->body, "type") == NULL) {
        request_error(q, 400, "BAD_REQUEST", "type must be " BACKEND);
    } else {
        request_no_content(q);
    }
}

void api_source_status(struct request *q)
{
    reply_status(q, true,
                 outcomes("allow", COUNTER_AUTHORIZATION_ALLOW, "deny",
                          COUNTER_AUTHORIZATION_DENY));
}
