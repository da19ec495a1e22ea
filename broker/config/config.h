/* Configuration: mosquitto.conf's syntax and option names with Mosquitto's
 * meaning, Avocet's own options beside them. Parsed into one struct; every
 * value is checked at parse time, and an error names file, line, option and
 * what would be right. Pure but for reading files and the environment. */
#ifndef BROKER_CONFIG_H
#define BROKER_CONFIG_H

#include "broker/net/options.h"
#include "cluster/common/types.h"
#include "plugins/api/spec.h"

#include <stdio.h>

#define CONFIG_FEATURE_LEVEL_MAX 10U

#define CONFIG_LISTENERS_MAX 256u
/* A PUBLISH has to fit into one log entry, behind what its batch holds. */
#define CONFIG_PACKET_SIZE_MAX 16000000u

/* A lower memory_limit is raised to this: an idle node needs a good part of it.
 */
#define CONFIG_MEMORY_LIMIT_MIN (UINT64_C(32) << 20)

/* Where an option stands; `file` is one of the configuration's sources. */
struct config_origin {
    const char *file;
    unsigned line;
};

/* What a shared_group line says, as a setting of the machine. */
struct config_group {
    char *setting; /* share_setting_name() */
    char *value;   /* share_setting_value() */
};

/* A file or directory that an option names and that has to be readable. */
struct config_file {
    const char *option;
    const void *slot; /* what the option sets: a later line replaces it */
    char *path;
    char *shown; /* as it was written, variables not replaced */
    struct config_origin at;
    bool directory;
    bool at_start; /* only then must it be readable */
    bool secret;   /* worth a warning when everybody can read it */
};

/* Where the value of a plain option comes from. */
struct config_said {
    struct config_origin at; /* file NULL: it is the default */
    bool secret;             /* a text with variables in it */
};

struct config {
    /* listeners; none given: 1883 on loopback, as Mosquitto's local mode */
    struct listener_options listeners[CONFIG_LISTENERS_MAX];
    size_t listener_count;
    struct config_origin listener_lines[CONFIG_LISTENERS_MAX];
    /* Realm 0 decides for every listener; with per_listener_settings, or where
     * listeners have plugins of their own (plugin_use), listener i has realm i:
     * policy.realm of each listener says which. Specs of two realms with equal
     * plugin, line and options come from one line: they are one plugin. */
    bool per_listener_settings;
    bool realms_apart; /* listener i has realm i */
    struct plugin_realm realms[CONFIG_LISTENERS_MAX];
    size_t realm_count;      /* at least 1 */
    bool retain_available;   /* of all listeners; it is in their policies */
    unsigned worker_threads; /* 0: one per core */
    unsigned busy_poll_us;
    unsigned gather_interval_us; /* 0: off */
    struct session_limits limits;

    /* log */
    unsigned log_mask;
    bool log_syslog;            /* log_dest syslog */
    int log_facility;           /* of syslog, LOG_DAEMON … */
    char *log_timestamp_format; /* strftime(3); NULL: ISO 8601 with ms */
    bool log_stderr, log_stdout;
    char *log_file; /* NULL: none */
    bool log_timestamp;
    bool log_json;  /* log_format json */
    bool log_topic; /* log_dest topic */

    /* storage */
    char *data_dir;                     /* persistence_location */
    size_t map_bytes;                   /* storage_map_size */
    uint64_t retained_max, delayed_max; /* 0: no limit */
    uint64_t retained_bytes_max;        /* 0: no limit */
    uint64_t shared_queue_max;          /* waiting messages per durable group */
    uint64_t clients_max;               /* sessions of the cluster, 0: no limit
                                           (global_max_clients) */
    struct config_group *groups;        /* of shared_group lines */
    size_t group_count, group_cap;
    struct plugin_realm sinks; /* of sink lines; `plugin` is a sink's name */
    /* Bounds of backlogs, the same on all nodes; 0: automatic. */
    uint64_t queue_memory_max;  /* bytes of all queued messages in memory */
    uint64_t queue_disk_max;    /* bytes of all backlogs on disk */
    uint64_t backlog_bytes_max; /* of one session or undeclared group */
    uint64_t queue_head_max;    /* messages of one queue in memory */
    uint64_t dedup_max;         /* deduplication keys */
    uint64_t ended_max;         /* ended names of delayed messages */
    uint64_t tenant_share;      /* percent */
    bool no_delayed_history;
    uint8_t durable_queues; /* enum config_switch */
    uint64_t dedup_window_s;
    uint64_t memory_limit;             /* bytes, of this node; 0: automatic */
    uint32_t sys_interval_s;           /* of $SYS; 0: off */
    uint32_t tls_ticket_lifetime_s;    /* 0: no session tickets */
    uint32_t consumer_silence_alarm_s; /* 0: no alarm */

    /* cluster; cluster_listener empty: a cluster of one */
    char *node_name; /* shown by the API; default "avocet@host" */
    uint64_t node_id;
    char *cluster_name;
    char *cluster_listener; /* host:port */
    char *cluster_advertise;
    char *cluster_secret_file, *cluster_secondary_secret_file;
    char *cluster_certfile, *cluster_keyfile; /* of this node; NULL: no TLS */
    char *cluster_cafile;
    struct cluster_member members[CLUSTER_NODES_MAX]; /* cluster_node ID ADDR */
    size_t member_count;
    char *cluster_role; /* "voter" or "replica"; NULL: voter */
    bool cluster_join;  /* blank node: wait to be added */
    unsigned election_ms, heartbeat_ms, lease_ms;
    unsigned feature_level; /* the highest that this node offers */

    /* administration */
    char *admin_listener; /* host:port; empty: none */
    char *admin_host;     /* names that browsers may reach it by */
    char *admin_public_url, *admin_trusted_proxies; /* lists; NULL: empty */
    char *admin_certfile, *admin_keyfile; /* NULL: no TLS */
    char *admin_password_file; /* password of "admin"; else environment
                                  AVOCET_ADMIN_PASSWORD; else generated */
    char *admin_api_key_file;  /* NULL: none */
    bool admin_prometheus_anonymous;
    uint32_t admin_max_connections;
    char *sink_secrets_dir; /* NULL: sinks cannot name secret files */
    char *pid_file;
    char *user; /* switch to after binding, when root */

    /* Set after config_init() by who has a broker running: it may have
     * given up the right to read the files that are marked at_start. */
    bool reload;

    /* where it comes from */
    char **sources; /* the files read, in order */
    size_t source_count;
    struct config_file *files;
    size_t file_count, file_cap;
    struct config_said *said; /* by option; NULL: nobody wants to know */
};

void config_init(struct config *c);
void config_close(struct config *c);
/* Parses a file and those that it includes; on failure returns ERR_SYNTAX or
 * ERR_IO and writes sentences to `errors` ("FILE:LINE: …"), one a line; goes on
 * to find them all. Warnings (options accepted without effect) go there too,
 * marked "warning". ${NAME} in a value stands for an environment variable, and
 * what that brings in is never shown. */
int config_load(struct config *c, const char *path, FILE *errors);
/* Checks that concern several options or the files that they name; same
 * convention. Part of config_load(). */
int config_check(const struct config *c, FILE *errors);

/* A reload: writes a sentence about everything in `fresh` that a running broker
 * cannot take over, one a line; returns how many. */
size_t config_compare(const struct config *running, const struct config *fresh,
                      FILE *warnings);
/* Then: makes `fresh` what the broker can take over. It gets the listeners of
 * `running`, in the same order, each with the policy, the certificates and the
 * plugins that `fresh` has for it (one that is gone keeps its own), and keeps
 * the values that cannot change. */
void config_align(struct config *fresh, const struct config *running);

/* After config_load(). Without a bridge, it adds the bridges' listener as a
 * dormant one, so that a reload can bring the first bridge. */
void config_reserve_bridge_listener(struct config *c);

/* True for cluster_role replica. */
bool config_is_replica(const struct config *c);

/* True when only this machine's programs can reach it. */
bool config_listener_is_local(const struct listener_options *l);

/* The names of all options, in order; NULL beyond the last. A star at the end
 * stands for anything ("plugin_opt_*"). */
const char *config_option_name(size_t i);

/* ---- options that are one value (items.c) */
enum config_change {
    CONFIG_CHANGE_CLUSTER, /* by config_share(), while nodes run */
    CONFIG_CHANGE_RELOAD,  /* in the node's file, which it then reads again */
    CONFIG_CHANGE_START,   /* in the node's file, before it starts */
};
struct config_item {
    struct bytes name;
    struct bytes value; /* as a file says it; empty: none, or a secret */
    struct bytes file;  /* that says it; empty: it is the default */
    uint32_t line;
    enum config_change change;
    bool text; /* else a number, a duration, true or false */
    /* Of CONFIG_CHANGE_CLUSTER: the machine's setting that comes before it. */
    struct bytes setting;
    /* Of a limit that all nodes keep: its value while there is no setting. */
    struct bytes none;
};
/* Appends all of them, for config_item_next(). */
void config_items(const struct config *c, struct buf *out);
/* False at the end. */
bool config_item_next(struct reader *r, struct config_item *out);

/* Before the names of options that the cluster sets, but for limits. */
#define CONFIG_SETTING "config/"
/* Sets a number, duration or bool as the cluster says. ERR_* with a sentence in
 * error (256 bytes): the value is wrong, or the option is the nodes' own. */
int config_share(struct config *c, struct bytes name, struct bytes value,
                 char *error);
/* Appends a value that config_share() accepts in the form to store: "1MB"
 * becomes "1000000". The state machine and older nodes read only this form. */
void config_normalize(struct bytes name, struct bytes value, struct buf *out);

#endif
