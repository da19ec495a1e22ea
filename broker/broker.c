#include "broker/broker.h"

#include "base/budget.h"
#include "base/clock.h"
#include "base/dictionary.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/tls/ticket_keys.h"
#include "broker/auth/access.h"
#include "broker/limits/admission.h"
#include "broker/mqtt/levels.h"
#include "broker/net/worker.h"
#include "broker/replica/policies/policy_file.h"
#include "broker/replica/repair.h"
#include "broker/resources.h"
#include "broker/settings.h"
#include "broker/sinks/file.h"
#include "broker/sinks/secret_file.h"
#include "broker/sinks/sinks.h"
#include "broker/sys.h"
#include "broker/ticket_store.h"
#include "cluster/common/levels.h"
#include "storage/dir.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#define BROKER_STOP_GRACE_MS  2000u
#define BROKER_MESH_BYTES_MAX (32u << 20)

_Static_assert(CONFIG_FEATURE_LEVEL_MAX == MACHINE_LEVEL_MAX,
               "by default, a node offers its highest level");

/* The cluster rises to a level when every node offers it. */
static uint32_t offered_level(const struct config *cfg)
{
    if (cfg->feature_level >= CONFIG_FEATURE_LEVEL_MAX) {
        return MACHINE_LEVEL_MAX;
    }
    log_warning("cluster",
                "cluster_feature_level limits this node to level %u; remove "
                "the option to use newer features, or if the cluster's level "
                "is already higher",
                cfg->feature_level);
    return cfg->feature_level;
}

_Static_assert(CONFIG_PACKET_SIZE_MAX + (512u << 10) < CLUSTER_ENTRY_BYTES_MAX,
               "the largest packet and a batch fit into a log entry");
_Static_assert(CONFIG_LISTENERS_MAX < WORKER_LISTENERS_MAX,
               "the API can add listeners to those of the file");

struct broker {
    const struct config *config; /* of the start */
    struct settings *settings;
    struct admission *admission; /* of all workers */
    struct replica *replica;
    int data_lock; /* dir_lock() of data_dir, or -1 */
    struct sys *sys;
    struct ticket_keys *ticket_keys;   /* NULL: no listener has TLS */
    struct ticket_store *ticket_store; /* likewise; NULL unless running */
    struct sinks *sinks;
    unsigned worker_count;
    struct worker *workers[EXCHANGE_WORKERS_MAX];
    struct listener_options listeners[CONFIG_LISTENERS_MAX]; /* as bound */
    size_t listener_count;
    _Atomic uint32_t connections[WORKER_LISTENERS_MAX]; /* of all workers */
    uint64_t started_ms;
    bool running;
    struct dictionary shared; /* options that the cluster sets: their values */
    void (*on_shared)(void);
    atomic_bool caught_up; /* and the workers have not been told yet */
};

/* ---- TLS session tickets */
static bool has_tls_listener(const struct config *cfg)
{
    for (size_t i = 0; i < cfg->listener_count; i++) {
        if (cfg->listeners[i].tls.enabled) {
            return true;
        }
    }
    return false;
}

/* Before any worker has the new contexts of `s`. */
static void use_tickets(struct broker *b, const struct settings *s,
                        const struct settings *before)
{
    if (b->ticket_keys == NULL) {
        return;
    }
    const struct config *cfg = s->config;
    struct tls_tickets tickets = {.keys = b->ticket_keys,
                                  .lifetime_s = cfg->tls_ticket_lifetime_s};
    ticket_keys_set_lifetime(tickets.keys, tickets.lifetime_s,
                             clock_wall_ms() / 1000);
    for (size_t i = 0; i < cfg->listener_count; i++) {
        if (s->tls[i] == NULL) {
            continue;
        }
        if (before == NULL || s->tls[i] != before->tls[i]) {
            tls_context_use_tickets(s->tls[i], &cfg->listeners[i].tls,
                                    &tickets);
        }
        tickets.position++;
    }
}

/* Returns the keys if other nodes may have them. An eavesdropper with the keys
 * could decrypt TLS 1.2 sessions. Links with neither TLS nor a secret are on
 * loopback. */
static struct ticket_keys *shared_ticket_keys(const struct broker *b)
{
    const struct config *cfg = b->settings->config;
    if (b->ticket_keys == NULL || cfg->cluster_listener == NULL) {
        return NULL;
    }
    if (b->settings->peers == NULL && cfg->cluster_secret_file != NULL) {
        log_notice("tls", "session tickets are valid on this node only, "
                          "because the links between nodes are not encrypted; "
                          "set cluster_certfile to share them");
        return NULL;
    }
    return b->ticket_keys;
}

/* ---- opening */
/* No other process touches anything in it. */
static int take_directory(struct broker *b, const char *path, char *error)
{
    int rc = dir_create(path);
    if (rc != 0) {
        snprintf(error, 256, "persistence_location %s cannot be created: %s",
                 path, strerror(errno));
        return rc;
    }
    rc = dir_lock(path, &b->data_lock);
    if (rc == ERR_BUSY) {
        snprintf(error, 256,
                 "persistence_location %s is in use: stop the other process "
                 "first",
                 path);
    } else if (rc != 0) {
        snprintf(error, 256, "persistence_location %s cannot be locked: %s",
                 path, strerror(errno));
    }
    return rc;
}

/* On the cluster thread. */
static void on_config(void *ctx, struct bytes option, struct bytes value)
{
    struct broker *b = ctx;
    if (option.len == 0) {
        dictionary_clear(&b->shared);
    } else {
        dictionary_set(&b->shared, option, value);
    }
    if (b->on_shared != NULL) {
        b->on_shared();
    }
}

static void serve(struct broker *b)
{
    for (unsigned w = 0; w < b->worker_count; w++) {
        worker_serve(b->workers[w]);
    }
}

/* On the cluster thread. Logins depend on cluster-wide options, such as
 * session_owner, so the workers must get those first. */
static void on_caught_up(void *ctx)
{
    struct broker *b = ctx;
    if (b->on_shared == NULL) {
        serve(b);
        return;
    }
    atomic_store(&b->caught_up, true);
    b->on_shared();
}

static int open_replica(struct broker *b, char *error)
{
    const struct config *cfg = b->settings->config;
    int rc = take_directory(b, cfg->data_dir, error);
    if (rc != 0) {
        return rc;
    }
    bool join = cfg->cluster_join || cfg->cluster_listener == NULL;
    struct replica_options opt = {
        .cluster = {.id = cfg->node_id,
                    .name = cfg->cluster_name,
                    .secrets = b->settings->secrets,
                    .tls = b->settings->peers,
                    .listen = cfg->cluster_listener,
                    .advertise = cfg->cluster_advertise,
                    .bootstrap = join ? NULL : cfg->members,
                    .bootstrap_n = join ? 0 : cfg->member_count,
                    .replica = config_is_replica(cfg),
                    .election_ms = cfg->election_ms,
                    .heartbeat_ms = cfg->heartbeat_ms,
                    .paced =
                        cfg->gather_interval_us > 0 && cfg->busy_poll_us == 0,
                    .lease_ms = cfg->lease_ms,
                    .map_bytes = cfg->map_bytes,
                    .level = offered_level(cfg),
                    .serving_level = SERVING_LEVEL},
        .data_dir = cfg->data_dir,
        .node_name = cfg->node_name,
        .workers = b->worker_count,
        .retained_max = cfg->retained_max,
        .delayed_max = cfg->delayed_max,
        .retained_bytes_max = cfg->retained_bytes_max,
        .shared_queue_max = cfg->shared_queue_max,
        .clients_max = cfg->clients_max,
        .queue_memory_max = cfg->queue_memory_max,
        .queue_disk_max = cfg->queue_disk_max,
        .backlog_bytes_max = cfg->backlog_bytes_max,
        .queue_head_max = cfg->queue_head_max,
        .dedup_max = cfg->dedup_max,
        .ended_max = cfg->ended_max,
        .tenant_share = cfg->tenant_share,
        .no_delayed_history = cfg->no_delayed_history,
        .durable_queues = cfg->durable_queues,
        .dedup_window_s = cfg->dedup_window_s,
        .groups = cfg->groups,
        .group_count = cfg->group_count,
        .access = b->settings->access,
        .admission = b->admission,
        .ticket_keys = shared_ticket_keys(b),
        .on_config = on_config,
        .on_caught_up = on_caught_up,
        .on_config_ctx = b,
    };
    rc = replica_open_or_rejoin(&b->replica, &opt, error);
    explicit_bzero(&opt.cluster.secrets, sizeof opt.cluster.secrets);
    return rc;
}

static void create_worker(struct broker *b, unsigned n)
{
    const struct settings *settings = b->settings;
    const struct config *cfg = settings->config;
    struct worker_options opt = {
        .number = n,
        .workers = b->worker_count,
        .listeners = b->listeners,
        .listener_count = b->listener_count,
        .policies = settings->policies,
        .tls = settings->tls,
        .admission = b->admission,
        .limits = cfg->limits,
        .access = access_table(settings->access),
        .cluster = replica_inbox(b->replica),
        .lease = replica_lease(b->replica),
        .paused = cluster_paused(replica_cluster(b->replica)),
        .time_offset = replica_time_offset(b->replica),
        .retained_count = replica_retained(b->replica),
        .alone = cluster_alone(replica_cluster(b->replica)),
        .starting = true,
        .dialer = cluster_mesh_hello(replica_cluster(b->replica)),
        .mesh_tls = settings->peers,
        .unreachable_ms = cfg->lease_ms,
        .mesh_bytes_max = BROKER_MESH_BYTES_MAX,
        .gather_us = 200,
        .busy_poll_us = cfg->busy_poll_us,
        .gather_interval_us = cfg->gather_interval_us,
    };
    b->workers[n] = worker_create(&opt);
}

/* Worker 0 learns the ports that the kernel picked; the others, made after
 * that, share them. */
static int create_workers(struct broker *b, char *error)
{
    for (unsigned w = 0; w < b->worker_count; w++) {
        create_worker(b, w);
        int rc = worker_listen(b->workers[w], error);
        if (rc != 0) {
            return rc;
        }
        for (size_t i = 0; w == 0 && i < b->listener_count; i++) {
            b->listeners[i].port = worker_listener_port(b->workers[0], i);
        }
    }
    return 0;
}

static void connect_workers(struct broker *b)
{
    struct inbox *inboxes[EXCHANGE_WORKERS_MAX];
    for (unsigned w = 0; w < b->worker_count; w++) {
        inboxes[w] = worker_inbox(b->workers[w]);
    }
    for (unsigned w = 0; w < b->worker_count; w++) {
        worker_connect(b->workers[w], inboxes, b->worker_count);
    }
    replica_connect(b->replica, inboxes, b->worker_count);
}

int broker_check(const struct config *cfg, char *error)
{
    struct settings *s = NULL;
    hash_init();
    int rc = broker_settings_open(&s, cfg, NULL, error);
    broker_settings_close(s);
    return rc;
}

int broker_open(struct broker **out, const struct config *cfg, char *error)
{
    hash_init();
    budget_attach_thread();
    resources_set_memory_limit(cfg);
    struct broker *b = mem_zalloc(1, sizeof(*b));
    b->config = cfg;
    b->data_lock = -1;
    b->worker_count = resources_worker_count(cfg);
    b->listener_count = cfg->listener_count;
    memcpy(b->listeners, cfg->listeners, sizeof(b->listeners));
    for (size_t i = 0; i < cfg->listener_count; i++) {
        b->listeners[i].connections = &b->connections[i];
    }
    b->started_ms = clock_boot_ms();
    b->shared = (struct dictionary)DICTIONARY_EMPTY;
    b->admission = admission_create();
    b->ticket_keys = has_tls_listener(cfg) ? ticket_keys_create() : NULL;
    int rc = broker_settings_open(&b->settings, cfg, NULL, error);
    if (rc == 0) {
        use_tickets(b, b->settings, NULL);
        rc = open_replica(b, error);
    }
    if (rc == 0) {
        rc = create_workers(b, error);
    }
    if (rc != 0) {
        broker_close(b);
        return rc;
    }
    connect_workers(b);
    secret_files_set_directory(b->config->sink_secrets_dir);
    b->sinks = sinks_create(b->replica);
    sinks_set_file(b->sinks, b->settings->sinks);
    *out = b;
    return 0;
}

void broker_start(struct broker *b)
{
    if (b->ticket_keys != NULL) {
        b->ticket_store =
            ticket_store_start(b->config->data_dir, b->ticket_keys);
    } else {
        ticket_store_erase(b->config->data_dir);
    }
    replica_start(b->replica);
    for (unsigned w = 0; w < b->worker_count; w++) {
        worker_start(b->workers[w]);
    }
    struct sys_options sys = {.node_name = b->config->node_name,
                              .interval_s = b->config->sys_interval_s,
                              .replica = b->replica,
                              .workers = b->workers,
                              .worker_count = b->worker_count};
    b->sys = sys_start(&sys);
    b->running = true;
}

void broker_stop(struct broker *b, bool graceful)
{
    if (!b->running) {
        return;
    }
    b->running = false;
    sys_stop(b->sys);
    b->sys = NULL;
    for (unsigned w = 0; w < b->worker_count; w++) {
        worker_stop(b->workers[w], graceful ? BROKER_STOP_GRACE_MS : 0);
    }
    for (unsigned w = 0; w < b->worker_count; w++) {
        worker_await_drained(b->workers[w]);
    }
    sinks_stop(b->sinks, graceful);
    for (unsigned w = 0; w < b->worker_count; w++) {
        worker_release(b->workers[w]);
    }
    for (unsigned w = 0; w < b->worker_count; w++) {
        worker_join(b->workers[w]);
    }
    replica_stop(b->replica, graceful);
    ticket_store_stop(b->ticket_store);
    b->ticket_store = NULL;
    /* No late answer finds an inbox that is gone. */
    access_stop(b->settings->access);
}

void broker_close(struct broker *b)
{
    if (b == NULL) {
        return;
    }
    assert(!b->running);
    for (unsigned w = 0; w < b->worker_count; w++) {
        if (b->workers[w] != NULL) {
            worker_destroy(b->workers[w]);
        }
    }
    admission_destroy(b->admission);
    replica_destroy(b->replica);
    sinks_destroy(b->sinks);
    ticket_keys_destroy(b->ticket_keys);
    if (b->data_lock >= 0) {
        (void)close(b->data_lock); /* nothing was written to it */
    }
    broker_settings_close(b->settings);
    dictionary_clear(&b->shared);
    mem_free(b);
}

/* ---- reload: every thread takes the new settings over between two turns; when
 * all have, nobody knows the old ones any more */
struct settings_call {
    struct exchange_call call;
    const struct settings *settings;
    struct sinks *sinks;
};

static void apply_worker(void *owner, struct exchange_call *call)
{
    const struct settings *s =
        container_of(call, struct settings_call, call)->settings;
    struct worker_settings ws = {.limits = s->shared.limits,
                                 .listeners = s->policies,
                                 .access = access_table(s->access),
                                 .tls = s->tls,
                                 .mesh_tls = s->peers};
    worker_apply(owner, &ws);
}

static void apply_replica(void *owner, struct exchange_call *call)
{
    const struct settings *s =
        container_of(call, struct settings_call, call)->settings;
    replica_set_access(owner, s->access);
    policy_file_set(replica_policies(owner), s->config->groups,
                    s->config->group_count);
    cluster_set_tls(replica_cluster(owner), s->peers);
    cluster_set_secrets(replica_cluster(owner), &s->secrets);
    struct sinks *sinks = container_of(call, struct settings_call, call)->sinks;
    sinks_set_file(sinks, s->sinks);
    sinks_reopen(sinks);
}

static void settings_call(struct inbox *to, struct settings_call *c,
                          void (*fn)(void *, struct exchange_call *),
                          struct inbox *back, const struct settings *settings)
{
    c->call = (struct exchange_call){
        .item = {.type = EXCHANGE_CALL}, .fn = fn, .reply_to = back};
    c->settings = settings;
    inbox_post(to, &c->call.item);
}

static void call_back(void *ctx, struct inbox_item *item)
{
    unsigned *waiting = ctx;
    (*waiting)--;
}

/* The first `n` threads: workers, then the cluster thread. */
static void apply_to(struct broker *b, const struct settings *s, unsigned n)
{
    unsigned waiting = n;
    struct settings_call calls[EXCHANGE_WORKERS_MAX + 1];
    struct inbox *back = inbox_create(NULL, call_back, &waiting);
    for (unsigned i = 0; i < n; i++) {
        bool worker = i < b->worker_count;
        calls[i].sinks = b->sinks;
        settings_call(
            worker ? worker_inbox(b->workers[i]) : replica_inbox(b->replica),
            &calls[i], worker ? apply_worker : apply_replica, back, s);
    }
    while (waiting > 0) {
        (void)inbox_wait(back, -1);
    }
    inbox_destroy(back);
    sys_set_interval(b->sys, s->shared.sys_interval_s);
}

/* Opens the last listener, which is the bridges', for the first bridge. */
static int wake_listener(struct broker *b, const struct config *cfg,
                         char *error)
{
    unsigned last = (unsigned)b->listener_count - 1;
    int rc = 0;
    if (b->listeners[last].dormant && !cfg->listeners[last].dormant) {
        rc = worker_wake_listener(b->workers[0], last, error);
        b->listeners[last].dormant = rc != 0;
    }
    return rc;
}

/* ---- what the cluster sets */
static void copy_value(void *ctx, struct bytes value)
{
    buf_add(ctx, value.p, value.len);
}

/* Puts it above what the file says. */
static void share_settings(struct broker *b, struct settings *s)
{
    s->shared = *s->config;
    s->shared.said = NULL;
    const char *name;
    for (size_t i = 0; (name = config_option_name(i)) != NULL; i++) {
        char error[256] = {0};
        struct buf value = {0};
        bool set =
            dictionary_get(&b->shared, bytes_str(name), copy_value, &value);
        if (set && config_share(&s->shared, bytes_str(name), buf_bytes(&value),
                                error) != 0) {
            log_warning("config",
                        "ignoring an invalid cluster-wide setting: %s", error);
        } else if (set) {
            log_info("config",
                     "applied a cluster-wide setting option=%s value=%.*s",
                     name, (int)value.len, (const char *)value.data);
        }
        buf_close(&value);
    }
    access_set_system_publish(s->access, s->shared.limits.system_publish);
    access_set_message_size_max(s->access, s->shared.limits.message_size_max);
}

void broker_on_shared(struct broker *b, void (*fn)(void))
{
    assert(!b->running);
    b->on_shared = fn;
}

void broker_take_shared(struct broker *b)
{
    assert(b->running);
    bool caught_up = atomic_exchange(&b->caught_up, false);
    share_settings(b, b->settings);
    apply_to(b, b->settings, b->worker_count);
    if (caught_up) {
        serve(b);
        replica_discard_expected_clients(b->replica);
    }
}

const struct config *broker_config_now(const struct broker *b)
{
    return &b->settings->shared;
}

static void log_new_secrets(const struct hello_secrets *before,
                            const struct hello_secrets *now)
{
    if (strcmp(before->primary, now->primary) != 0 ||
        strcmp(before->secondary, now->secondary) != 0) {
        log_notice("config", "the cluster secrets have changed accepted=%d",
                   now->secondary[0] != '\0' ? 2 : 1);
    }
}

int broker_reload(struct broker *b, const struct config *cfg, char *error)
{
    assert(b->running);
    if (cfg->listener_count != b->listener_count) {
        snprintf(error, 256,
                 "listeners cannot be added or removed while the "
                 "node runs: restart it");
        return ERR_INVALID;
    }
    struct settings *fresh = NULL;
    int rc = broker_settings_open(&fresh, cfg, b->settings, error);
    rc = rc != 0 ? rc : wake_listener(b, cfg, error);
    if (rc != 0) {
        broker_settings_close(fresh);
        return rc;
    }
    resources_set_memory_limit(cfg);
    use_tickets(b, fresh, b->settings);
    access_succeed(fresh->access, b->settings->access);
    share_settings(b, fresh);
    apply_to(b, fresh, b->worker_count + 1);
    log_new_secrets(&b->settings->secrets, &fresh->secrets);
    broker_settings_close(b->settings);
    b->settings = fresh;
    log_notice("broker", "configuration reloaded");
    return 0;
}

/* ---- reading */
bool broker_is_starting(const struct broker *b)
{
    for (unsigned w = 0; w < b->worker_count; w++) {
        if (worker_is_starting(b->workers[w])) {
            return true;
        }
    }
    return false;
}

struct replica *broker_replica(struct broker *b)
{
    return b->replica;
}

struct sinks *broker_sinks(struct broker *b)
{
    return b->sinks;
}

unsigned broker_worker_count(const struct broker *b)
{
    return b->worker_count;
}

struct worker *broker_worker(struct broker *b, unsigned i)
{
    assert(i < b->worker_count);
    return b->workers[i];
}

uint16_t broker_listener_port(const struct broker *b, size_t i)
{
    return b->listeners[i].port;
}

_Atomic uint32_t *broker_listener_connections(struct broker *b, size_t i)
{
    assert(i < WORKER_LISTENERS_MAX);
    return &b->connections[i];
}

const struct config *broker_config(const struct broker *b)
{
    return b->config;
}

uint64_t broker_started_ms(const struct broker *b)
{
    return b->started_ms;
}
