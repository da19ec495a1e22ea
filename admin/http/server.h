/* What the files of the administration server share. Private to admin/http.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_SERVER_H
#define ADMIN_HTTP_SERVER_H

#include "admin/http/auth/accounts.h"
#include "admin/http/core/job.h"
#include "admin/http/core/request.h"
#include "admin/http/http.h"
#include "admin/http/messages/publish.h"
#include "base/counter.h"
#include "base/list.h"
#include "broker/broker.h"
#include "cluster/cluster.h"

struct evhttp;

#define HTTP_REQUESTS_MAX    256u  /* that wait for an answer */
#define HTTP_LATE_MAX        8192u /* answered, and their commands not done */
#define HTTP_CONNECTIONS_MAX 256u
/* Rows looked at per turn of the cluster thread or a worker. */
#define HTTP_SLICE          1000u
#define HTTP_NODE_NAME_SIZE 128u

/* Values that only the clock can tell: highest since the start, and a ring of
 * counters once a second for rates. */
#define SAMPLES 11u
enum sampled {
    SAMPLED_RECEIVED,
    SAMPLED_SENT,
    SAMPLED_DROPPED,
    SAMPLED_PERSISTED,
    SAMPLED_COUNT
};

struct gauges {
    uint64_t connections, cluster_sessions, durable, subscriptions, shared,
        local_subscriptions, topics, retained, delayed;
};

struct http {
    struct broker *broker;
    struct replica *replica;
    struct thread *thread;
    struct event_base *base;
    struct evhttp *evhttp;
    struct evconnlistener *listener;
    struct event *tick, *deadline, *stop;
    struct inbox *inbox;
    struct agent *agent;
    struct auth *auth;
    struct hasher *hasher;
    unsigned hashing; /* passwords that wait for it */
    struct own_account own;
    struct audit *audit;
    struct buf description; /* openapi_document() */
    uint16_t port;
    struct ssl_ctx_st *tls; /* NULL: plain HTTP */

    struct connections *connections;
    struct list requests;             /* by deadline */
    size_t request_count, late_count; /* all; those that were answered late */
    struct list turns;                /* turn_take() */
    unsigned calls; /* jobs under way that come back in bounded time */
    size_t submits, submit_bytes; /* commands under way */
    bool stopping;                /* answers what runs */
    bool closing;                 /* the agent is being closed */
    uint64_t stop_at_ms;

    struct cluster_status status; /* as of the last refresh */
    struct node_known {
        char name[HTTP_NODE_NAME_SIZE]; /* "": not known */
        uint64_t asked_ms;              /* 0: never */
        unsigned failures;              /* since it answered */
    } nodes[CLUSTER_NODES_MAX + 1];     /* by id */

    struct gauges now, highest;
    uint64_t plain[EXCHANGE_WORKERS_MAX]; /* of local_subscriptions */
    uint64_t samples[SAMPLES][SAMPLED_COUNT];
    size_t sample_count; /* ever taken */

    struct history *history;
    struct watch *watch;
    struct traces *traces;
    struct listeners *listeners;
    struct evacuation *evacuation;
    struct buf options;       /* config_items() of the node's file */
    struct api_limits limits; /* in force, of what is published */
    struct export *exporting; /* one at a time; NULL: none */
};

static inline uint64_t http_self(const struct http *h)
{
    return broker_config(h->broker)->node_id;
}

/* ---- tls.c */
struct bufferevent;
/* evhttp's callback: what a connection is read and written through. */
struct bufferevent *http_connection(struct event_base *base, void *http);

/* ---- connections.c */
struct connections *connections_create(void);
/* After evhttp is freed. */
void connections_destroy(struct connections *all);
/* A new one: another one may have to go for it. */
void connections_add(struct connections *all, struct bufferevent *stream);
/* So many bytes of its request are kept still. */
void connections_hold(struct connections *all, const struct bufferevent *stream,
                      size_t bytes);
/* A right password came through it. */
void connections_know(struct connections *all,
                      const struct bufferevent *stream);
/* Closes those that evhttp is done with: once a second. */
void connections_sweep(struct connections *all);

/* ---- requests */
/* Authenticates (login.c), then request_route(). */
void request_begin(struct request *q);
/* Its role is known: checks it, brings in what the route needs, calls the
 * handler. */
void request_route(struct request *q);
extern const struct route http_routes[];
extern const size_t http_route_count;

/* ---- login.c */
void login_check(struct request *q);
/* Where a client's request comes from; empty for another node's. */
struct bytes request_address(const struct request *q);

/* ---- keys.c */
/* Is it the secret of an API key that is in force? */
bool key_fits(const json_t *key, struct bytes secret);

/* ---- audit.c */
struct audit *audit_create(void);
void audit_destroy(struct audit *a);
/* Before a request is answered with this status. */
void audit_note(struct request *q, int status);

/* ---- nodes.c */
/* "node<ID>" while the name is not known. */
const char *node_name(struct http *h, uint64_t node, char *scratch);
/* 0 when there is no such node. */
uint64_t node_by_name(struct http *h, struct bytes name);
json_t *node_name_json(struct http *h, uint64_t node);
const struct cluster_member *node_member(const struct http *h, uint64_t node);
/* Of a path whose parameter 0 is a node: `here` answers for this one, with
 * `now` up to date; others answer themselves. */
void node_answer(struct request *q, void (*here)(struct request *q));
/* Learns members and their names, then calls `then`. */
void nodes_refresh(struct request *q, void (*then)(struct request *q));
/* Once a second. */
void nodes_sample(struct http *h);
/* Resident bytes of this process. */
uint64_t nodes_memory_used(void);

/* ---- cluster.c */
const char *cluster_role_name(enum cluster_role role);

/* ---- fresh.c */
/* After nodes_refresh(): lets this node catch up with what is committed, then
 * calls `then`. */
void fresh_wait(struct request *q, void (*then)(struct request *q));

/* ---- peers.c */
struct peer_answer {
    uint64_t node;
    bool ok;
    int status;
    json_t *body;
};
struct peers {
    struct peer_answer v[CLUSTER_NODES_MAX];
    size_t count, waiting;
    void (*then)(struct request *q, struct peers *p);
};
/* Asks all of `nodes` (bits) the same and calls `then` with what they said, by
 * id. The request has no other state. */
void peers_ask(struct request *q, uint64_t nodes, const char *path,
               void (*then)(struct request *q, struct peers *p));
/* The same with another method than GET. */
void peers_tell(struct request *q, uint64_t nodes, enum http_method method,
                const char *path,
                void (*then)(struct request *q, struct peers *p));
/* Live nodes other than this one, bits. */
uint64_t peers_live(const struct http *h);
/* Another node answers this request instead. */
void peers_forward(struct request *q, uint64_t node);

/* ---- metrics.c */
void metrics_sample(struct http *h);
/* Brings `now` and `highest` up to date, then calls `then`. */
void metrics_refresh(struct request *q, void (*then)(struct request *q));
/* The same for nobody: `now` is up to date soon. */
void metrics_count(struct http *h, struct request *q);
json_t *metrics_stats_json(const struct http *h);
json_t *metrics_counters_json(void);
json_t *metrics_monitor_json(const struct http *h);
/* Adds what one node said to the sum; what each says of the whole cluster is
 * not added (`counters`: everything is). Pure. */
void metrics_add(json_t *sum, const json_t *part, bool counters);

/* ---- history.c */
struct history *history_create(void);
void history_destroy(struct history *y);
/* Once a second, after metrics_sample(). */
void history_tick(struct http *h);

/* ---- watch.c */
struct alarms;
struct watch *watch_create(struct http *h);
void watch_destroy(struct watch *w);
/* Once a second. */
void watch_tick(struct http *h);
const struct alarms *watch_alarms(const struct http *h);

/* ---- traces.c */
struct traces *traces_create(void);
void traces_destroy(struct traces *all);
/* Once a second. */
void traces_tick(struct http *h);

/* ---- prometheus_groups.c */
/* A label's value as the format wants it, without the quotes. */
void prometheus_label(struct buf *out, struct bytes text);
/* Appends the groups that keep messages to the request's state, a struct buf,
 * then calls `then`. */
void prometheus_groups(struct request *q, void (*then)(struct request *q));

/* ---- export.c */
/* Breaks off the one that runs. */
void export_stop(struct http *h);

/* ---- handlers, by file */
void api_login_post(struct request *q);
void api_logout_post(struct request *q);
void api_tokens_use(struct request *q);
void api_tokens_end(struct request *q);
void api_mqtt_users_list(struct request *q);
void api_mqtt_users_create(struct request *q);
void api_mqtt_users_get(struct request *q);
void api_mqtt_users_update(struct request *q);
void api_mqtt_users_delete(struct request *q);
void api_rules_list(struct request *q);
void api_rules_create(struct request *q);
void api_rules_clear(struct request *q);
void api_rules_get(struct request *q);
void api_rules_update(struct request *q);
void api_rules_delete(struct request *q);
void api_banned_list(struct request *q);
void api_banned_create(struct request *q);
void api_banned_delete(struct request *q);
void api_banned_clear(struct request *q);
void api_alarms_list(struct request *q);
void api_alarms_forget(struct request *q);
void api_alarms_internal(struct request *q);
void api_alarms_forget_internal(struct request *q);
void api_trace_list(struct request *q);
void api_trace_create(struct request *q);
void api_trace_stop(struct request *q);
void api_trace_delete(struct request *q);
void api_trace_log(struct request *q);
void api_trace_download(struct request *q);
void api_trace_internal(struct request *q);
void api_audit_list(struct request *q);
void api_audit_internal(struct request *q);
void api_users_list(struct request *q);
void api_users_create(struct request *q);
void api_users_get(struct request *q);
void api_users_update(struct request *q);
void api_users_delete(struct request *q);
void api_users_change_password(struct request *q);
void api_keys_list(struct request *q);
void api_keys_get(struct request *q);
void api_keys_create(struct request *q);
void api_keys_update(struct request *q);
void api_keys_delete(struct request *q);
void api_status_get(struct request *q);
void api_nodes_list(struct request *q);
void api_nodes_get(struct request *q);
void api_nodes_stats(struct request *q);
void api_nodes_metrics(struct request *q);
void api_nodes_info(struct request *q);
void api_cluster_get(struct request *q);
void api_cluster_state(struct request *q);
void api_cluster_join(struct request *q);
void api_cluster_leave(struct request *q);
void api_cluster_hand_over(struct request *q);
void api_configs_get(struct request *q);
void api_configs_change(struct request *q);
void api_configs_reset(struct request *q);
void api_evacuation_status(struct request *q);
void api_evacuation_all(struct request *q);
void api_evacuation_check(struct request *q);
void api_evacuation_start(struct request *q);
void api_evacuation_stop(struct request *q);
void api_listeners_list(struct request *q);
void api_listeners_get(struct request *q);
void api_listeners_add(struct request *q);
void api_listeners_remove(struct request *q);
void api_listeners_act(struct request *q);
void api_data_export(struct request *q);
void api_clients_list(struct request *q);
void api_clients_list_on(struct request *q);
void api_clients_get(struct request *q);
void api_clients_kick(struct request *q);
void api_clients_end(struct request *q);
void api_clients_kick_bulk(struct request *q);
void api_clients_subscriptions(struct request *q);
void api_clients_queue(struct request *q);
void api_clients_inflight(struct request *q);
void api_clients_subscribe(struct request *q);
void api_clients_subscribe_bulk(struct request *q);
void api_clients_unsubscribe(struct request *q);
void api_clients_unsubscribe_bulk(struct request *q);
void api_subscriptions_list(struct request *q);
void api_subscriptions_local(struct request *q);
void api_slow_list(struct request *q);
void api_slow_internal(struct request *q);
void api_topics_list(struct request *q);
void api_topics_get(struct request *q);
void api_publish_post(struct request *q);
void api_publish_bulk(struct request *q);
void api_delayed_config(struct request *q);
void api_delayed_configure(struct request *q);
void api_delayed_list_messages(struct request *q);
void api_delayed_get_message(struct request *q);
void api_delayed_density(struct request *q);
void api_delayed_cancel(struct request *q);
void api_delayed_move(struct request *q);
void api_delayed_cancel_topic(struct request *q);
void api_delayed_cancel_all(struct request *q);
void api_groups_list(struct request *q);
void api_groups_get(struct request *q);
void api_groups_configure(struct request *q);
void api_groups_unset(struct request *q);
void api_groups_drain(struct request *q);
void api_retained_list_messages(struct request *q);
void api_retained_get_message(struct request *q);
void api_retained_delete(struct request *q);
void api_retained_delete_all(struct request *q);
void api_plugins_call(struct request *q);
void api_stats_get(struct request *q);
void api_metrics_get(struct request *q);
void api_monitor_current(struct request *q);
void api_history_get(struct request *q);
void api_history_of_node(struct request *q);
void api_monitor_of_node(struct request *q);
void api_stats_internal(struct request *q);
void api_metrics_internal(struct request *q);
void api_monitor_internal(struct request *q);
void api_history_internal(struct request *q);
void api_commit_internal(struct request *q);
void api_prometheus_stats(struct request *q);

#endif
