#include "admin/http/dispatch/dispatch.h"

#include "admin/http/core/fresh.h"
#include "admin/http/core/node_names.h"
#include "admin/http/core/peers.h"
#include "admin/http/core/refusal.h"
#include "admin/http/dispatch/open_routes.h"
#include "admin/http/dispatch/scope.h"
#include "admin/http/validate/payloads.h"
#include "admin/http/validate/validate.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "broker/mqtt/reason.h"
#include "plugins/database/database.h"

#include <strings.h>

/* A change waits for a commit, and some also for the routers of all nodes. */
#define LEADER_TIMEOUT_MS (REQUEST_TIMEOUT_MS - 500u)

#define OPEN_BODY_MAX     4096u /* before authentication */
#define BODY_VALUES_MAX   65536u
#define UPLOAD_VALUES_MAX 2000000u

static bool is_json(const struct request *q)
{
    const char *type = request_header(q, "Content-Type");
    return type != NULL && strncasecmp(type, "application/json", 16) == 0;
}

static size_t body_max(const struct request *q)
{
    if (q->route->role == ROLE_NONE) {
        return OPEN_BODY_MAX;
    }
    return (q->route->flags & (ROUTE_LARGE | ROUTE_UPLOAD)) != 0
               ? LARGE_BODY_MAX
               : REQUEST_BODY_MAX;
}

static bool parse_json(struct request *q, struct bytes text)
{
    json_error_t error;
    unsigned values_max = (q->route->flags & ROUTE_UPLOAD) != 0
                              ? UPLOAD_VALUES_MAX
                              : BODY_VALUES_MAX;
    if (json_count(text) > values_max) {
        request_error(q, 400, "BAD_REQUEST",
                      "request body has more than %u JSON values; split it "
                      "into several requests",
                      values_max);
        return false;
    }
    q->body = json_loadb((const char *)text.p, text.len,
                         JSON_ALLOW_NUL | JSON_DECODE_ANY, &error);
    if (q->body == NULL) {
        request_error(q, 400, "BAD_REQUEST",
                      "request body is not valid JSON: line %d, column %d: %s",
                      error.line, error.column, json_error_cause(&error));
    } else if ((q->route->flags & ROUTE_LARGE) != 0) { /* it publishes */
        q->rounded_payloads = payloads_keep_decimals(q->body, text);
    }
    return q->body != NULL;
}

/* Reads the body; false when it was answered. Only JSON is taken: a form of a
 * foreign web page cannot send that. */
static bool take_body(struct request *q, const json_t *operation)
{
    struct bytes text = request_content(q);
    if (text.len == 0) {
        return true;
    }
    if (text.len > body_max(q)) {
        request_error(q, 413, "BAD_REQUEST",
                      "request body has %zu bytes; the limit is %zu", text.len,
                      body_max(q));
        return false;
    }
    if (json_object_get(operation, "file") != NULL) {
        return true; /* the handler parses it */
    }
    if (q->dialect == NULL && !is_json(q)) { /* EMQX 4 accepts any type */
        request_error(q, 415, "UNSUPPORTED_MEDIA_TYPE",
                      "send the request body as JSON, with the header "
                      "Content-Type: application/json");
        return false;
    }
    return parse_json(q, utf8_without_bom(text));
}

/* The route's entry in the API description; NULL for internal routes. */
static const json_t *operation_of(const struct request *q)
{
    char *name = mem_printf("%s %s", http_method_name(q->route->method),
                            q->route->pattern);
    const json_t *operation =
        json_object_get(json_object_get(q->http->spec, "operations"), name);
    mem_free(name);
    return operation;
}

/* Returns false after answering 400. */
static bool validate(struct request *q, const json_t *operation)
{
    const json_t *spec = q->http->spec;
    struct validation v = {.now_ms = q->now_ms,
                           .read_only = q->method == HTTP_GET};
    if (operation == NULL) {
        return true;
    }
    if (!validate_query(spec, operation, &q->query, &v) ||
        !validate_body(spec, operation, q->body, &v)) {
        json_t *error = json_error("BAD_REQUEST", v.error);
        if ((q->route->flags & ROUTE_LARGE) != 0) { /* a refused PUBLISH */
            json_object_set_new(error, "reason_code",
                                json_integer(REASON_UNSPECIFIED));
        }
        request_reply(q, 400, error);
        return false;
    }
    /* A node that forwards a request has warned its client already. */
    if (v.ignored[0] != '\0' && q->client != NULL) {
        request_warn(q, "ignored unknown parameters or fields: %s", v.ignored);
    }
    return true;
}

static bool validate_translated(struct request *q)
{
    return validate(q, operation_of(q));
}

static bool translate_and_validate(struct request *q, const json_t *operation)
{
    return q->dialect != NULL && q->dialect->body != NULL
               ? q->dialect->body(q, validate_translated)
               : validate(q, operation);
}

bool request_is_on_leader(struct request *q)
{
    struct http *h = q->http;
    uint64_t leader = h->status.leader;
    if (leader == http_self(h)) {
        return true;
    }
    if (leader == 0) {
        request_refuse(q, REASON_SERVER_UNAVAILABLE,
                       "the cluster has no leader; check that a majority of "
                       "the nodes is running, and retry");
    } else if (q->client == NULL) {
        char scratch[32];
        request_error(q, 409, "CONFLICT", "the leader changed to %s; retry",
                      node_name(h, leader, scratch));
    } else {
        peers_forward_within(q, leader, LEADER_TIMEOUT_MS);
    }
    return false;
}

static void to_handler(struct request *q)
{
    if (q->freshness == FRESHNESS_STALE && fresh_is_required(q)) {
        request_reply(q, 503, refusal_stale_json());
    } else if ((q->route->flags & ROUTE_LEADER) == 0 ||
               request_is_on_leader(q)) {
        q->route->handler(q);
    }
}

/* A leader may have been deposed without knowing it. */
static void to_leader(struct request *q)
{
    if (request_is_on_leader(q)) {
        fresh_confirm(q, to_handler);
    }
}

static void to_named_node(struct request *q)
{
    uint64_t node = node_resolve(q, query_get(&q->query, "node"));
    if (node == http_self(q->http)) {
        q->route->handler(q);
    } else if (node != 0) {
        peers_forward(q, node);
    }
}

/* Status and metrics never wait for the cluster. */
static void with_members(struct request *q)
{
    if (q->method == HTTP_GET && !node_is_current(q->http)) {
        q->freshness = FRESHNESS_STALE;
    }
    q->route->handler(q);
}

/* A read warns only if something is stored that could be enforced. */
static void warn_of_unenforced(struct request *q)
{
    bool rules = strstr(q->route->pattern, "/authorization/") != NULL;
    size_t stored =
        rules ? database_count_rules() : database_count(DATABASE_USERS);
    if (q->method != HTTP_GET || stored > 0) {
        request_warn_unenforced(q, database_why_unenforced(rules));
    }
}

static void dispatch(struct request *q)
{
    const json_t *operation = operation_of(q);
    if (!take_body(q, operation) || !translate_and_validate(q, operation) ||
        !scope_authorize_body(q)) {
        return;
    }
    const struct route *route = q->route;
    if ((route->flags & ROUTE_DATABASE) != 0) {
        warn_of_unenforced(q);
    }
    if ((route->flags & ROUTE_LEADER) != 0) {
        nodes_refresh(q, to_leader);
    } else if ((route->flags & ROUTE_NODE) != 0 && q->client != NULL &&
               query_has(&q->query, "node")) {
        nodes_refresh(q, to_named_node);
    } else if ((route->flags & ROUTE_FRESH) != 0) {
        fresh_confirm(q, to_handler);
    } else if ((route->flags & ROUTE_MEMBERS) != 0) {
        nodes_refresh(q, with_members);
    } else {
        route->handler(q);
    }
}

static void authorize_scope(struct request *q)
{
    scope_authorize(q, dispatch);
}

void request_route(struct request *q)
{
    const struct route *route = q->route;
    if (!route_is_open_to_role(route, q->role)) {
        request_error(q, 403, "UNAUTHORIZED_ROLE",
                      "the role %s is not permitted to use this endpoint",
                      role_name(q->role));
        return;
    }
    if (q->by_key && route->role == ROLE_BACKUP && q->role != ROLE_BACKUP) {
        request_error(q, 401, "API_KEY_NOT_ALLOW",
                      "a backup contains all secrets, so an API key needs the "
                      "role backup; use such a key, or authenticate as a user");
        return;
    }
    if (q->by_key && (route->flags & ROUTE_USER_ONLY) != 0) {
        request_error(
            q, 401, "API_KEY_NOT_ALLOW",
            "API keys cannot use this endpoint; authenticate as a user");
        return;
    }
    if (q->must_change && (route->flags & ROUTE_FIRST) == 0) {
        request_error(
            q, 403, "PASSWORD_MUST_BE_CHANGED",
            "the initial password must be changed first: run avocetctl users "
            "passwd admin, or POST /api/v5/users/admin/change_pwd");
        return;
    }
    if (q->scoped && (route->flags & ROUTE_FRESH) != 0) {
        fresh_confirm(q, authorize_scope); /* which looks the target up */
    } else if (q->scoped) {
        authorize_scope(q);
    } else {
        dispatch(q);
    }
}
