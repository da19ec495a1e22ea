/* The state that all parts of the HTTP API server share. Private to admin/http.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_CORE_CONTEXT_H
#define ADMIN_HTTP_CORE_CONTEXT_H

#include "admin/http/core/job.h"
#include "admin/http/core/limits.h"
#include "admin/http/core/request.h"
#include "base/counter.h"
#include "base/hashmap.h"
#include "base/list.h"
#include "broker/broker.h"
#include "broker/state/model/backlog.h"
#include "broker/state/model/clock.h"
#include "cluster/cluster.h"

struct evhttp;

/* Requests awaiting a response, besides one for each possible connection. */
#define HTTP_PEER_REQUESTS_MAX 256u
#define HTTP_LATE_MAX          32768u /* timed out, with commands pending */
/* Rows scanned per event-loop iteration of the cluster thread or a worker. */
#define HTTP_SLICE          1000u
#define HTTP_NODE_NAME_SIZE 128u

/* Counters are sampled once a second into a ring, to compute rates. */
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

/* The account in the node's configuration. */
struct own_account {
    struct buf record;    /* $argon2id$… */
    uint64_t fingerprint; /* auth_fingerprint() */
    bool one_time;        /* generated; valid until a password is set */
    struct buf unsynced;  /* the configured password; see password_reset.h */
    struct buf syncing;   /* the one that is being compared and stored */
};

/* The options of alarms that can change while the node runs. */
struct alarm_options {
    uint32_t silence_s; /* consumer_silence_alarm; 0: no alarm */
    bool published;     /* under $SYS, unless sys_interval is 0 */
};

/* Waiting calls of POST /request, and the size of their unsent messages. */
struct call_usage {
    size_t calls, bytes;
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
    struct token_store *tokens;
    struct hasher *hasher;
    unsigned hashing;   /* passwords queued for the hasher */
    struct list checks; /* the logins among them */
    struct own_account own;
    json_t *used_keys;          /* copies of stored API keys, by name */
    uint64_t used_keys_version; /* replica_settings_version() of them */
    json_t *file_keys;          /* key_file_load() */
    bool anonymous_metrics;     /* admin_prometheus_anonymous */
    struct proxies proxies;
    struct alarm_options alarm_options;
    struct audit *audit;
    /* Called before each request is answered; records it in the audit log. */
    void (*on_answer)(struct request *q, int status);
    const struct route *routes; /* the API's route table */
    size_t route_count;
    struct buf description; /* openapi_document(); empty until requested */
    json_t *spec; /* openapi_source(), which requests are validated against */
    uint64_t unenforced_log_ms; /* boot time before which it is not logged */
    struct ssl_ctx_st *tls;     /* NULL: plain HTTP */

    struct connections *connections;
    struct list requests;             /* by deadline */
    struct list late;                 /* timed out, with jobs pending */
    size_t request_count, late_count; /* all; those that timed out */
    size_t list_count;                /* request_page() */
    struct list long_lists;           /* see list_reply.h */
    struct list turns;                /* turn_take() */
    unsigned calls;               /* pending jobs that finish in bounded time */
    size_t submits, submit_bytes; /* commands in flight */
    struct list held_submits;     /* those that wait for a lease, in order */
    size_t visits;                /* see job_cluster() */
    struct list waiting_visits;
    struct call_usage call_usage;
    struct u64map call_shares; /* of struct call_usage, by caller */
    struct u64map call_topics; /* of lists of calls, by response topic */
    bool evacuated; /* from the start of an evacuation until it is stopped */
    bool connected; /* /status?connected=true has succeeded once */
    bool stopping;  /* only finishes pending requests */
    bool closing;   /* the agent is being closed */
    uint64_t started_ms, stop_at_ms; /* boot time */

    struct cluster_status status; /* as of the last refresh */
    struct machine_clock clock;   /* the same */
    bool was_refusing;            /* see nodes_sample() */
    struct node_known {
        char name[HTTP_NODE_NAME_SIZE];       /* "": not known */
        char unique[HTTP_NODE_NAME_SIZE + 4]; /* see node_name() */
        uint64_t asked_ms;                    /* 0: never */
        unsigned failures;                    /* since its last response */
    } nodes[CLUSTER_NODES_MAX + 1];           /* by id */

    struct gauges now, highest;
    struct backlog_status backlog;        /* at most a second old */
    uint64_t plain[EXCHANGE_WORKERS_MAX]; /* of local_subscriptions */
    uint64_t samples[SAMPLES][SAMPLED_COUNT];
    size_t sample_count; /* since the start */

    struct history *history;
    struct group_history *group_history;
    struct archive *archive;
    struct watch *watch;
    struct traces *traces;
    struct listeners *listeners;
    struct evacuation *evacuation;
    struct buf options;       /* config_items() of the node's file */
    struct api_limits limits; /* effective limits for publishing */
    struct export *exporting; /* one at a time; NULL: none */
    unsigned sink_tests;      /* that are running */
};

static inline uint64_t http_self(const struct http *h)
{
    return broker_config(h->broker)->node_id;
}

#endif
