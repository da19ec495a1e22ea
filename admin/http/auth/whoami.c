/* GET /whoami: the caller's role and tenant, and the routes open to it. */
#include "admin/http/auth/handlers.h"
#include "admin/http/core/context.h"
#include "admin/http/dispatch/open_routes.h"
#include "broker/state/model/tenants.h"

/* Mirrors the refusals of request_route(). */
static bool is_open(const struct request *q, const struct route *route)
{
    bool needs_user = (route->flags & ROUTE_USER_ONLY) != 0 ||
                      (route->role == ROLE_BACKUP && q->role != ROLE_BACKUP);
    return route->role == ROLE_NONE ||
           (route_is_open_to_role(route, q->role) &&
            !(q->by_key && needs_user) &&
            (q->scope == NULL || route_scope_check(route) != SCOPE_CLOSED));
}

void api_whoami_get(struct request *q)
{
    json_t *routes = json_array();
    for (size_t i = 0; i < q->http->route_count; i++) {
        const struct route *route = &q->http->routes[i];
        if (is_open(q, route)) {
            json_array_append_new(
                routes, json_sprintf("%s %s", http_method_name(route->method),
                                     route->pattern));
        }
    }
    json_t *topics = json_array();
    for (size_t i = 0; q->scope != NULL && i < q->scope->topic_count; i++) {
        json_array_append_new(topics, json_bytes(q->scope->topics[i]));
    }
    json_t *o = json_object();
    json_object_set_new(o, "name", json_bytes(buf_bytes(&q->who)));
    json_object_set_new(o, "role", json_string(role_name(q->role)));
    json_object_set_new(o, "tenant",
                        q->scope != NULL ? json_bytes(q->scope->name)
                                         : json_null());
    json_object_set_new(o, "topics", topics);
    json_object_set_new(o, "routes", routes);
    request_reply(q, 200, o);
}
