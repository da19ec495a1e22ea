#include "admin/http/core/dispatch.h"

#include "admin/http/core/fresh.h"
#include "admin/http/core/node_names.h"
#include "admin/http/core/peers.h"

#include <event2/buffer.h>
#include <event2/http.h>
#include <strings.h>

#define OPEN_BODY_MAX   4096u /* before authentication */
#define BODY_VALUES_MAX 65536u

static bool is_json(const struct request *q)
{
    const char *type = evhttp_find_header(
        evhttp_request_get_input_headers(q->client), "Content-Type");
    return type != NULL && strncasecmp(type, "application/json", 16) == 0;
}

static size_t body_max(const struct request *q)
{
    if (q->route->role == ROLE_NONE) {
        return OPEN_BODY_MAX;
    }
    return q->route->flags & ROUTE_LARGE ? LARGE_BODY_MAX : REQUEST_BODY_MAX;
}

/* Reads the body; false when it was answered. Only JSON is taken: a form of a
 * foreign web page cannot send that. */
static bool take_body(struct request *q)
{
    if (q->client == NULL) {
        return true;
    }
    struct evbuffer *in = evhttp_request_get_input_buffer(q->client);
    size_t len = evbuffer_get_length(in);
    json_error_t error;
    if (len == 0) {
        return true;
    }
    if (len > body_max(q)) {
        request_error(q, 413, "BAD_REQUEST", "the body is too large");
        return false;
    }
    if (!is_json(q)) {
        request_error(q, 415, "UNSUPPORTED_MEDIA_TYPE",
                      "Content-Type must be application/json");
        return false;
    }
    const char *text = (const char *)evbuffer_pullup(in, -1);
    if (json_count(bytes_of((const uint8_t *)text, len)) > BODY_VALUES_MAX) {
        request_error(q, 400, "BAD_REQUEST", "the body has too many values");
        return false;
    }
    q->body = json_loadb(text, len, JSON_ALLOW_NUL | JSON_DECODE_ANY, &error);
    if (q->body == NULL) {
        request_error(q, 400, "BAD_REQUEST", "the body is no JSON: %s",
                      error.text);
    }
    return q->body != NULL;
}

static void to_leader(struct request *q)
{
    struct http *h = q->http;
    uint64_t leader = h->status.leader;
    if (leader == http_self(h)) {
        q->route->handler(q);
    } else if (leader == 0) {
        request_error(q, 503, "SERVICE_UNAVAILABLE",
                      "the cluster has no leader at the moment");
    } else if (q->client == NULL) {
        char scratch[32];
        request_error(q, 409, "CONFLICT", "the leader is %s",
                      node_name(h, leader, scratch));
    } else {
        peers_forward(q, leader);
    }
}

/* What was waited for may have changed the members. */
static void caught_up(struct request *q)
{
    nodes_refresh(q, q->route->handler);
}

static void to_fresh(struct request *q)
{
    fresh_wait(q, caught_up);
}

void request_route(struct request *q)
{
    const struct route *route = q->route;
    if (!role_allows(q->role, route->role)) {
        request_error(q, 403, "UNAUTHORIZED_ROLE",
                      "the role %s may not do that", role_name(q->role));
        return;
    }
    if (q->by_key && (route->flags & ROUTE_USER_ONLY) != 0) {
        request_error(q, 401, "API_KEY_NOT_ALLOW",
                      "This API Key don't have permission to access this "
                      "resource");
        return;
    }
    if (q->must_change && (route->flags & ROUTE_FIRST) == 0) {
        request_error(q, 403, "PASSWORD_MUST_BE_CHANGED",
                      "this password is good for one thing only: POST "
                      "/api/v5/users/admin/change_pwd, or avocetctl users "
                      "passwd admin");
        return;
    }
    if (!take_body(q)) {
        return;
    }
    if ((route->flags & ROUTE_LEADER) != 0) {
        nodes_refresh(q, to_leader);
    } else if ((route->flags & ROUTE_FRESH) != 0) {
        nodes_refresh(q, to_fresh);
    } else if ((route->flags & ROUTE_MEMBERS) != 0) {
        nodes_refresh(q, route->handler);
    } else {
        route->handler(q);
    }
}
