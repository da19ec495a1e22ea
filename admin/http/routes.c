/* The table of what there is. */
#include "admin/http/routes.h"

#include "admin/http/access/handlers.h"
#include "admin/http/auth/handlers.h"
#include "admin/http/bridges/bridges.h"
#include "admin/http/calls/handlers.h"
#include "admin/http/clients/handlers.h"
#include "admin/http/core/context.h"
#include "admin/http/core/fresh.h"
#include "admin/http/messages/handlers.h"
#include "admin/http/messages/policies.h"
#include "admin/http/monitoring/handlers.h"
#include "admin/http/monitoring/last_backup.h"
#include "admin/http/operations/handlers.h"
#include "admin/http/operations/import.h"
#include "admin/http/sinks/handlers.h"
#include "admin/http/streams/handlers.h"
#include "admin/http/tenants/purge.h"
#include "admin/http/tenants/usage.h"

#define READ(pattern, flags, handler)                                          \
    {                                                                          \
        HTTP_GET, pattern, ROLE_VIEWER, flags, handler                         \
    }
#define CHANGE(method, pattern, flags, handler)                                \
    {                                                                          \
        method, pattern, ROLE_ADMINISTRATOR, flags, handler                    \
    }
#define INTERNAL(pattern, flags, handler)                                      \
    {                                                                          \
        HTTP_GET, pattern, ROLE_PEER, flags, handler                           \
    }

#define INTERNAL_END(pattern, handler)                                         \
    {                                                                          \
        HTTP_DELETE, pattern, ROLE_PEER, 0, handler                            \
    }

#define LOGINS    "/authentication/{id}/users"
#define SOURCE    "/authorization/sources/built_in_database"
#define RULES     SOURCE "/rules"
#define LETTERS   "/shared_groups/{subscription}/dead_letters"
#define JOB       "/shared_groups/{subscription}/messages/{job}"
#define UNMATCHED "/mqtt/delayed/unmatched"
#define PLUGINS   "/plugins/{plugin}/{route}"
#define DATABASE  (ROUTE_FRESH | ROUTE_DATABASE)
#define CURRENT   (ROUTE_FRESH | ROUTE_CURRENT)
#define KEYS      (ROUTE_LEADER | ROUTE_USER_ONLY)

const struct route http_routes[] = {
    {HTTP_GET, "/status", ROLE_NONE, 0, api_status_get},
    {HTTP_POST, "/login", ROLE_NONE, 0, api_login_post},
    {HTTP_POST, "/logout", ROLE_ANY, ROUTE_USER_ONLY | ROUTE_FIRST,
     api_logout_post},
    CHANGE(HTTP_GET, "/users", ROUTE_USER_ONLY | ROUTE_FRESH, api_users_list),
    CHANGE(HTTP_POST, "/users", KEYS, api_users_create),
    CHANGE(HTTP_GET, "/users/{username}", ROUTE_USER_ONLY | ROUTE_FRESH,
           api_users_get),
    CHANGE(HTTP_PUT, "/users/{username}", KEYS, api_users_update),
    CHANGE(HTTP_DELETE, "/users/{username}", KEYS, api_users_delete),
    {HTTP_POST, "/users/{username}/change_pwd", ROLE_ANY,
     ROUTE_USER_ONLY | ROUTE_FIRST | ROUTE_FRESH, api_users_change_password},
    CHANGE(HTTP_GET, "/api_key", ROUTE_USER_ONLY | ROUTE_FRESH, api_keys_list),
    CHANGE(HTTP_POST, "/api_key", KEYS, api_keys_create),
    CHANGE(HTTP_GET, "/api_key/{name}", ROUTE_USER_ONLY | ROUTE_FRESH,
           api_keys_get),
    CHANGE(HTTP_PUT, "/api_key/{name}", KEYS, api_keys_update),
    CHANGE(HTTP_DELETE, "/api_key/{name}", KEYS, api_keys_delete),
    CHANGE(HTTP_POST, "/api_key/{name}/rotate", KEYS, api_keys_rotate),
    CHANGE(HTTP_POST, "/api_key/{name}/retire", KEYS, api_keys_retire),
    {HTTP_GET, "/whoami", ROLE_ANY, 0, api_whoami_get},
    READ("/tenant_usage", ROUTE_FRESH, api_tenant_usage),
    READ("/tenants", ROUTE_FRESH, api_tenants_list),
    READ("/tenants/{name}", ROUTE_FRESH, api_tenants_get),
    CHANGE(HTTP_PUT, "/tenants/{name}", ROUTE_LEADER, api_tenants_put),
    CHANGE(HTTP_DELETE, "/tenants/{name}", ROUTE_LEADER, api_tenants_delete),
    CHANGE(HTTP_DELETE, "/tenants/{name}/{resource}", ROUTE_FRESH,
           api_tenant_purge),

    CHANGE(HTTP_GET, "/audit", ROUTE_MEMBERS, api_audit_list),

    READ("/nodes", ROUTE_FRESH, api_nodes_list),
    READ("/nodes/{node}", ROUTE_FRESH, api_nodes_get),
    READ("/nodes/{node}/stats", ROUTE_MEMBERS, api_nodes_stats),
    READ("/nodes/{node}/metrics", ROUTE_MEMBERS, api_nodes_metrics),
    READ("/cluster", ROUTE_MEMBERS, api_cluster_get),
    CHANGE(HTTP_GET, "/cluster/state", 0, api_cluster_state),
    CHANGE(HTTP_POST, "/cluster/members", ROUTE_LEADER, api_cluster_join),
    CHANGE(HTTP_DELETE, "/cluster/members/{id}", ROUTE_LEADER,
           api_cluster_leave),
    CHANGE(HTTP_POST, "/cluster/members/{id}/promote", ROUTE_LEADER,
           api_cluster_promote),
    CHANGE(HTTP_POST, "/cluster/members/{id}/demote", ROUTE_LEADER,
           api_cluster_demote),
    CHANGE(HTTP_POST, "/cluster/transfer", ROUTE_LEADER | ROUTE_ACTION,
           api_cluster_hand_over),
    CHANGE(HTTP_POST, "/cluster/confirm_time", ROUTE_FRESH,
           api_cluster_confirm_time),
    CHANGE(HTTP_POST, "/cluster/unfreeze", ROUTE_FRESH, api_cluster_unfreeze),
    READ("/configs", ROUTE_FRESH, api_configs_get),
    CHANGE(HTTP_PUT, "/configs", ROUTE_FRESH, api_configs_change),
    READ("/configs/{option}", ROUTE_FRESH, api_configs_get),
    CHANGE(HTTP_POST, "/configs_reset/{option}", ROUTE_FRESH,
           api_configs_reset),
    {HTTP_GET, "/load_rebalance/availability_check", ROLE_NONE, 0,
     api_evacuation_check},
    READ("/load_rebalance/status", 0, api_evacuation_status),
    READ("/load_rebalance/global_status", ROUTE_MEMBERS, api_evacuation_all),
    CHANGE(HTTP_POST, "/load_rebalance/{node}/evacuation/start", ROUTE_MEMBERS,
           api_evacuation_start),
    CHANGE(HTTP_POST, "/load_rebalance/{node}/evacuation/stop", ROUTE_MEMBERS,
           api_evacuation_stop),
    READ("/listeners", ROUTE_NODE, api_listeners_list),
    CHANGE(HTTP_POST, "/listeners", ROUTE_NODE, api_listeners_add),
    READ("/listeners/{listener}", ROUTE_NODE, api_listeners_get),
    CHANGE(HTTP_DELETE, "/listeners/{listener}", ROUTE_NODE, api_listeners_remove),
    CHANGE(HTTP_POST, "/listeners/{listener}/{action}", ROUTE_NODE, api_listeners_act),

    READ("/alarms", ROUTE_MEMBERS, api_alarms_list),
    CHANGE(HTTP_DELETE, "/alarms", ROUTE_MEMBERS, api_alarms_forget),

    CHANGE(HTTP_GET, "/trace", ROUTE_FRESH, api_trace_list),
    CHANGE(HTTP_POST, "/trace", ROUTE_LEADER, api_trace_create),
    CHANGE(HTTP_DELETE, "/trace", ROUTE_LEADER, api_trace_delete),
    CHANGE(HTTP_DELETE, "/trace/{name}", ROUTE_LEADER, api_trace_delete),
    CHANGE(HTTP_PUT, "/trace/{name}/stop", ROUTE_LEADER, api_trace_stop),
    CHANGE(HTTP_GET, "/trace/{name}/log", ROUTE_FRESH, api_trace_log),
    CHANGE(HTTP_GET, "/trace/{name}/download", ROUTE_FRESH, api_trace_download),

    {HTTP_POST, "/data/export", ROLE_BACKUP, ROUTE_FRESH | ROUTE_ACTION,
     api_data_export},
    {HTTP_POST, "/data/export/verified", ROLE_BACKUP, 0,
     api_last_backup_record},
    READ("/data/export/verified", ROUTE_FRESH, api_last_backup_get),
    CHANGE(HTTP_POST, "/data/import", ROUTE_FRESH | ROUTE_UPLOAD,
           api_data_import),

    READ("/clients", ROUTE_FRESH, api_clients_list),
    READ("/clients_v2", ROUTE_FRESH, api_clients_list_on),
    CHANGE(HTTP_POST, "/clients/kickout/bulk", 0, api_clients_kick_bulk),
    READ("/clients/{clientid}", ROUTE_FRESH, api_clients_get),
    CHANGE(HTTP_DELETE, "/clients/{clientid}", 0, api_clients_kick),
    CHANGE(HTTP_DELETE, "/clients/{clientid}/session", 0, api_clients_end),
    READ("/clients/{clientid}/subscriptions", ROUTE_FRESH,
         api_clients_subscriptions),
    READ("/clients/{clientid}/disconnects", ROUTE_MEMBERS,
         api_disconnects_list),
    READ("/clients/{clientid}/mqueue_messages", ROUTE_FRESH, api_clients_queue),
    READ("/clients/{clientid}/inflight_messages", ROUTE_FRESH,
         api_clients_inflight),
    CHANGE(HTTP_POST, "/clients/{clientid}/subscribe", ROUTE_FRESH,
           api_clients_subscribe),
    CHANGE(HTTP_POST, "/clients/{clientid}/subscribe/bulk", ROUTE_FRESH,
           api_clients_subscribe_bulk),
    CHANGE(HTTP_POST, "/clients/{clientid}/unsubscribe", ROUTE_FRESH,
           api_clients_unsubscribe),
    CHANGE(HTTP_POST, "/clients/{clientid}/unsubscribe/bulk", ROUTE_FRESH,
           api_clients_unsubscribe_bulk),
    READ("/authentication", DATABASE, api_authenticator_get),
    CHANGE(HTTP_POST, "/authentication", DATABASE, api_authenticator_configure),
    READ("/authentication/{id}", DATABASE, api_authenticator_get),
    CHANGE(HTTP_PUT, "/authentication/{id}", DATABASE,
           api_authenticator_configure),
    READ("/authentication/{id}/status", ROUTE_DATABASE,
         api_authenticator_status),
    CHANGE(HTTP_POST, "/authentication/{id}/import_users",
           DATABASE | ROUTE_UPLOAD, api_mqtt_users_import),
    READ("/authorization/sources", ROUTE_DATABASE, api_sources_list),
    CHANGE(HTTP_POST, "/authorization/sources", ROUTE_DATABASE,
           api_source_configure),
    READ(SOURCE, ROUTE_DATABASE, api_source_get),
    CHANGE(HTTP_PUT, SOURCE, ROUTE_DATABASE, api_source_configure),
    READ(SOURCE "/status", ROUTE_DATABASE, api_source_status),
    CHANGE(HTTP_POST, SOURCE "/import_rules", DATABASE | ROUTE_UPLOAD,
           api_rules_import),
    READ(LOGINS, DATABASE, api_mqtt_users_list),
    CHANGE(HTTP_POST, LOGINS, ROUTE_LEADER | ROUTE_DATABASE,
           api_mqtt_users_create),
    READ(LOGINS "/{user_id}", DATABASE, api_mqtt_users_get),
    CHANGE(HTTP_PUT, LOGINS "/{user_id}", ROUTE_LEADER | ROUTE_DATABASE,
           api_mqtt_users_update),
    CHANGE(HTTP_DELETE, LOGINS "/{user_id}", ROUTE_LEADER | ROUTE_DATABASE,
           api_mqtt_users_delete),
    READ(RULES "/{kind}", DATABASE, api_rules_list),
    CHANGE(HTTP_POST, RULES "/{kind}", DATABASE, api_rules_create),
    CHANGE(HTTP_DELETE, RULES "/{kind}", ROUTE_LEADER | ROUTE_DATABASE,
           api_rules_clear),
    READ(RULES "/{kind}/{name}", DATABASE, api_rules_get),
    CHANGE(HTTP_PUT, RULES "/{kind}/{name}", DATABASE, api_rules_update),
    CHANGE(HTTP_DELETE, RULES "/{kind}/{name}", ROUTE_LEADER | ROUTE_DATABASE,
           api_rules_delete),
    READ("/banned", ROUTE_FRESH, api_banned_list),
    CHANGE(HTTP_POST, "/banned", ROUTE_LEADER, api_banned_create),
    CHANGE(HTTP_DELETE, "/banned", ROUTE_FRESH, api_banned_clear),
    CHANGE(HTTP_DELETE, "/banned/{as}/{who}", ROUTE_LEADER, api_banned_delete),
    READ("/subscriptions", ROUTE_FRESH, api_subscriptions_list),
    READ("/slow_subscriptions", ROUTE_FRESH, api_slow_list),
    READ("/topics", ROUTE_FRESH, api_topics_list),
    READ("/topics/{topic}", ROUTE_FRESH, api_topics_get),

    {HTTP_POST, "/publish", ROLE_PUBLISHER, ROUTE_LARGE, api_publish_post},
    {HTTP_POST, "/publish/bulk", ROLE_PUBLISHER, ROUTE_LARGE, api_publish_bulk},
    {HTTP_POST, "/request", ROLE_PUBLISHER, ROUTE_LARGE, api_request_post},
    {HTTP_POST, "/plugin_api/emqx_sync_request/request", ROLE_PUBLISHER,
     ROUTE_LARGE, api_request_post_emqx},

    READ("/mqtt/delayed", ROUTE_FRESH, api_delayed_config),
    CHANGE(HTTP_PUT, "/mqtt/delayed", 0, api_delayed_configure),
    READ("/mqtt/delayed/density", ROUTE_FRESH, api_delayed_density),
    READ("/mqtt/delayed/messages", ROUTE_FRESH, api_delayed_list_messages),
    READ("/mqtt/delayed/messages/{node}/{msgid}", CURRENT,
         api_delayed_get_message),
    CHANGE(HTTP_DELETE, "/mqtt/delayed/messages/{node}/{msgid}", ROUTE_FRESH,
           api_delayed_cancel),
    CHANGE(HTTP_PUT, "/mqtt/delayed/messages/{node}/{msgid}", ROUTE_FRESH,
           api_delayed_move),
    CHANGE(HTTP_DELETE, "/mqtt/delayed/messages/{topic}", ROUTE_FRESH,
           api_delayed_cancel_topic),
    CHANGE(HTTP_DELETE, "/mqtt/delayed/messages", ROUTE_FRESH,
           api_delayed_cancel_all),
    {HTTP_GET, "/mqtt/delayed/names/{name}", ROLE_PUBLISHER, CURRENT,
     api_delayed_name_get},
    {HTTP_PUT, "/mqtt/delayed/names/{name}", ROLE_PUBLISHER, ROUTE_LARGE,
     api_delayed_name_put},
    {HTTP_DELETE, "/mqtt/delayed/names/{name}", ROLE_PUBLISHER, ROUTE_UNAUDITED,
     api_delayed_name_delete},
    {HTTP_POST, "/mqtt/delayed/names/{name}/move", ROLE_PUBLISHER,
     ROUTE_FRESH | ROUTE_UNAUDITED, api_delayed_name_move},
    READ("/mqtt/retainer/messages", ROUTE_FRESH, api_retained_list_messages),
    CHANGE(HTTP_DELETE, "/mqtt/retainer/messages", ROUTE_FRESH,
           api_retained_delete_all),
    READ("/mqtt/retainer/message/{topic}", ROUTE_FRESH,
         api_retained_get_message),
    CHANGE(HTTP_DELETE, "/mqtt/retainer/message/{topic}", ROUTE_FRESH,
           api_retained_delete),

    READ("/history", ROUTE_FRESH, api_history_search),

    READ("/shared_groups", ROUTE_FRESH, api_groups_list),
    READ("/shared_groups/{subscription}", ROUTE_FRESH, api_groups_get),
    CHANGE(HTTP_PUT, "/shared_groups/{subscription}", ROUTE_FRESH,
           api_groups_configure),
    CHANGE(HTTP_PATCH, "/shared_groups/{subscription}", ROUTE_LEADER,
           api_groups_patch),
    CHANGE(HTTP_DELETE, "/shared_groups/{subscription}", ROUTE_FRESH,
           api_groups_unset),
    CHANGE(HTTP_POST, "/shared_groups/{subscription}/drain", ROUTE_FRESH,
           api_groups_drain),
    CHANGE(HTTP_POST, "/shared_groups/{subscription}/delete", ROUTE_FRESH,
           api_groups_delete),
    CHANGE(HTTP_POST, "/shared_groups/{subscription}/move", ROUTE_FRESH,
           api_groups_move),
    CHANGE(HTTP_POST, "/shared_groups/{subscription}/pause", ROUTE_FRESH,
           api_groups_pause),
    CHANGE(HTTP_POST, "/shared_groups/{subscription}/resume", ROUTE_FRESH,
           api_groups_resume),

    READ("/shared_groups/{subscription}/messages", ROUTE_FRESH,
         api_group_messages),
    CHANGE(HTTP_POST, "/shared_groups/{subscription}/retry", ROUTE_FRESH,
           api_jobs_retry_all),
    CHANGE(HTTP_POST, JOB "/retry", ROUTE_FRESH, api_jobs_retry),
    CHANGE(HTTP_DELETE, JOB, ROUTE_FRESH, api_jobs_delete),
    READ("/shared_groups/{subscription}/job", ROUTE_FRESH, api_jobs_look_up),
    READ("/shared_groups/{subscription}/keys", ROUTE_FRESH, api_groups_keys),
    READ("/shared_groups/{subscription}/inflight", ROUTE_FRESH,
         api_groups_inflight),
    READ("/shared_groups/{subscription}/monitor", 0, api_group_history_get),
    READ("/shared_policies", ROUTE_FRESH, api_policies_list),
    READ("/shared_policies/{subscription}", ROUTE_FRESH, api_policies_get),
    READ("/backlogs", ROUTE_FRESH, api_backlogs_get),
    READ("/dead_letters", ROUTE_FRESH, api_dead_letters_summary),
    READ(LETTERS, ROUTE_FRESH, api_dead_letters_list),
    CHANGE(HTTP_POST, LETTERS "/replay", ROUTE_FRESH, api_dead_letters_change),
    CHANGE(HTTP_DELETE, LETTERS, ROUTE_FRESH, api_dead_letters_change),
    READ(UNMATCHED, ROUTE_FRESH, api_dead_letters_list),
    CHANGE(HTTP_POST, UNMATCHED "/replay", ROUTE_FRESH,
           api_dead_letters_change),
    CHANGE(HTTP_DELETE, UNMATCHED, ROUTE_FRESH, api_dead_letters_change),
    READ("/mqtt/misaddressed", ROUTE_FRESH, api_dead_letters_list),
    CHANGE(HTTP_POST, "/mqtt/misaddressed/replay", ROUTE_FRESH,
           api_dead_letters_change),
    CHANGE(HTTP_DELETE, "/mqtt/misaddressed", ROUTE_FRESH,
           api_dead_letters_change),

    CHANGE(HTTP_GET, "/sinks", ROUTE_FRESH, api_sinks_list),
    CHANGE(HTTP_GET, "/sinks/{name}", ROUTE_FRESH, api_sinks_get),
    CHANGE(HTTP_PUT, "/sinks/{name}", ROUTE_FRESH, api_sinks_put),
    CHANGE(HTTP_DELETE, "/sinks/{name}", ROUTE_FRESH, api_sinks_delete),
    CHANGE(HTTP_POST, "/sinks/{name}/pause", ROUTE_FRESH, api_sinks_pause),
    CHANGE(HTTP_POST, "/sinks/{name}/resume", ROUTE_FRESH, api_sinks_resume),
    CHANGE(HTTP_POST, "/sinks/{name}/test", ROUTE_FRESH | ROUTE_ACTION,
           api_sinks_test),
    READ("/bridges", ROUTE_LEADER | ROUTE_MEMBERS, api_bridges_list),
    CHANGE(HTTP_DELETE, "/bridges/{name}", ROUTE_LEADER, api_bridges_delete),
    CHANGE(HTTP_POST, "/bridges/resume", ROUTE_LEADER, api_bridges_resume),

    READ("/streams", ROUTE_FRESH, api_streams_list),
    CHANGE(HTTP_POST, "/streams", ROUTE_FRESH, api_streams_create),
    READ("/stream/{name}", ROUTE_FRESH, api_streams_get),
    CHANGE(HTTP_PUT, "/stream/{name}", ROUTE_FRESH, api_streams_update),
    CHANGE(HTTP_DELETE, "/stream/{name}", ROUTE_FRESH, api_streams_delete),
    READ("/stream/{name}/messages", ROUTE_FRESH, api_streams_messages),
    CHANGE(HTTP_POST, "/shared_groups/{subscription}/seek", ROUTE_FRESH,
           api_streams_seek),

    READ(PLUGINS, 0, api_plugins_call),
    CHANGE(HTTP_POST, PLUGINS, 0, api_plugins_call),
    CHANGE(HTTP_PUT, PLUGINS, 0, api_plugins_call),
    CHANGE(HTTP_DELETE, PLUGINS, 0, api_plugins_call),

    READ("/stats", ROUTE_MEMBERS, api_stats_get),
    READ("/metrics", ROUTE_MEMBERS, api_metrics_get),
    READ("/monitor_current", ROUTE_MEMBERS, api_monitor_current),
    READ("/monitor_current/nodes/{node}", ROUTE_MEMBERS, api_monitor_of_node),
    READ("/monitor", ROUTE_MEMBERS, api_history_get),
    READ("/monitor/nodes/{node}", ROUTE_MEMBERS, api_history_of_node),
    READ("/prometheus/stats", ROUTE_MEMBERS | ROUTE_METRICS,
         api_prometheus_stats),

    INTERNAL("/internal/info", 0, api_nodes_info),
    INTERNAL("/internal/stats", 0, api_stats_internal),
    INTERNAL("/internal/metrics", 0, api_metrics_internal),
    INTERNAL("/internal/monitor", 0, api_monitor_internal),
    INTERNAL("/internal/history", 0, api_history_internal),
    INTERNAL("/internal/subscriptions", 0, api_subscriptions_local),
    INTERNAL("/internal/slow_subscriptions", 0, api_slow_internal),
    INTERNAL("/internal/connections", 0, api_connections_internal),
    INTERNAL("/internal/disconnects/{clientid}", 0, api_disconnects_internal),
    INTERNAL("/internal/trace", 0, api_trace_internal),
    INTERNAL("/internal/audit", 0, api_audit_internal),
    INTERNAL("/internal/alarms", 0, api_alarms_internal),
    INTERNAL_END("/internal/alarms", api_alarms_forget_internal),
    INTERNAL("/internal/tokens/{id}", 0, api_tokens_use),
    INTERNAL_END("/internal/tokens/{id}", api_tokens_end),
};
const size_t http_route_count = sizeof http_routes / sizeof *http_routes;
