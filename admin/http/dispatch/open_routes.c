#include "admin/http/dispatch/open_routes.h"

#include <string.h>

#define GROUP "/shared_groups/{subscription}"

static const struct {
    const char *pattern;
    unsigned methods;
    enum scope_check check;
} tenant_routes[] = {
    {"/publish", HTTP_POST, SCOPE_MESSAGES},
    {"/publish/bulk", HTTP_POST, SCOPE_MESSAGES},
    {"/request", HTTP_POST, SCOPE_FILTERED},
    {"/plugin_api/emqx_sync_request/request", HTTP_POST, SCOPE_FILTERED},
    {"/mqtt/delayed/names/{name}", HTTP_GET | HTTP_PUT | HTTP_DELETE,
     SCOPE_MESSAGES},
    {"/mqtt/delayed/names/{name}/move", HTTP_POST, SCOPE_MESSAGES},
    {"/mqtt/delayed/messages", HTTP_GET | HTTP_DELETE, SCOPE_TOPIC_LIST},
    {"/mqtt/delayed/messages/{node}/{msgid}", HTTP_GET | HTTP_PUT | HTTP_DELETE,
     SCOPE_DELAYED},
    {"/mqtt/delayed/unmatched", HTTP_GET | HTTP_DELETE, SCOPE_TOPIC_LIST},
    {"/mqtt/delayed/unmatched/replay", HTTP_POST, SCOPE_FILTERED},
    {"/mqtt/delayed/messages/{topic}", HTTP_DELETE, SCOPE_PATH_TOPIC},
    {"/mqtt/retainer/messages", HTTP_GET, SCOPE_TOPIC_LIST},
    {"/mqtt/retainer/messages", HTTP_DELETE, SCOPE_QUERY_TOPIC},
    {"/mqtt/retainer/message/{topic}", HTTP_GET | HTTP_DELETE,
     SCOPE_PATH_TOPIC},
    {"/history", HTTP_GET, SCOPE_TOPIC_LIST},
    {"/clients/{clientid}/disconnects", HTTP_GET, SCOPE_FILTERED},
    {"/alarms", HTTP_GET, SCOPE_FILTERED},
    {"/backlogs", HTTP_GET, SCOPE_FILTERED},
    {"/dead_letters", HTTP_GET, SCOPE_FILTERED},
    {"/shared_groups", HTTP_GET, SCOPE_FILTERED},
    {GROUP, HTTP_GET, SCOPE_GROUP_COUNTS},
    {GROUP "/messages", HTTP_GET, SCOPE_GROUP},
    {GROUP "/messages/{job}", HTTP_DELETE, SCOPE_GROUP},
    {GROUP "/messages/{job}/retry", HTTP_POST, SCOPE_GROUP},
    {GROUP "/monitor", HTTP_GET, SCOPE_GROUP_COUNTS},
    {GROUP "/inflight", HTTP_GET, SCOPE_GROUP},
    {GROUP "/job", HTTP_GET, SCOPE_GROUP},
    {GROUP "/keys", HTTP_GET, SCOPE_GROUP},
    {GROUP "/pause", HTTP_POST, SCOPE_GROUP},
    {GROUP "/resume", HTTP_POST, SCOPE_GROUP},
    {GROUP "/retry", HTTP_POST, SCOPE_GROUP},
    {GROUP "/dead_letters", HTTP_GET | HTTP_DELETE, SCOPE_GROUP},
    {GROUP "/dead_letters/replay", HTTP_POST, SCOPE_GROUP},
    {"/streams", HTTP_GET, SCOPE_FILTERED},
    {"/stream/{name}", HTTP_GET, SCOPE_STREAM},
    {"/stream/{name}/messages", HTTP_GET, SCOPE_STREAM},
    {"/tenant_usage", HTTP_GET, SCOPE_USAGE},
    {"/whoami", HTTP_GET, SCOPE_SELF},
    {"/logout", HTTP_POST, SCOPE_SELF},
    {"/users/{username}/change_pwd", HTTP_POST, SCOPE_OWN_NAME},
};

static const char *const monitor_routes[] = {
    "/prometheus/stats",
    "/alarms",
    "/stats",
    "/metrics",
    "/nodes",
    "/nodes/{node}",
    "/nodes/{node}/stats",
    "/nodes/{node}/metrics",
    "/cluster",
    "/monitor",
    "/monitor/nodes/{node}",
    "/monitor_current",
    "/monitor_current/nodes/{node}",
    "/tenant_usage",
};

enum scope_check route_scope_check(const struct route *route)
{
    for (size_t i = 0; i < sizeof tenant_routes / sizeof *tenant_routes; i++) {
        if ((tenant_routes[i].methods & route->method) != 0 &&
            strcmp(tenant_routes[i].pattern, route->pattern) == 0) {
            return tenant_routes[i].check;
        }
    }
    return SCOPE_CLOSED;
}

static bool is_monitoring(const struct route *route)
{
    for (size_t i = 0; i < sizeof monitor_routes / sizeof *monitor_routes;
         i++) {
        if (strcmp(monitor_routes[i], route->pattern) == 0) {
            return route->method == HTTP_GET;
        }
    }
    return false;
}

bool route_is_open_to_role(const struct route *route, enum role role)
{
    return role_allows(role, route->role) ||
           (role == ROLE_MONITOR && is_monitoring(route));
}
