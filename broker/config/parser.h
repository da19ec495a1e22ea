/* What the files of the configuration's parser share: the state of one load,
 * the values, the table of options. Private to broker/config.
 * Owner: the thread that loads. */
#ifndef BROKER_CONFIG_PARSER_H
#define BROKER_CONFIG_PARSER_H

#include "broker/config/config.h"

#include <sys/stat.h>

#define CONFIG_LINE_MAX    65536       /* bytes, line feed and NUL included */
#define CONFIG_FILE_MAX    (16u << 20) /* bytes */
#define CONFIG_WORDS_MAX   8
#define CONFIG_DEPTH_MAX   8   /* files that include one another */
#define CONFIG_SOURCES_MAX 4096 /* files of one configuration */
#define CONFIG_PLUGINS_MAX 32  /* of one realm */
#define CONFIG_BLANKS      " \t\r\n"

/* A plugin that the files name. */
struct config_plugin {
    struct plugin_spec spec;
    char *name;   /* plugin_load's; NULL: none */
    bool implied; /* by password_file and the like */
    /* For a Mosquitto plugin that Avocet replaces: */
    const char *file_option; /* its name for the option `file`; NULL: none */
    bool is_ignored;         /* nothing is loaded for it */
};

/* What the options about rights say, for all listeners or for one. */
struct config_rights {
    struct config_plugin *plugins[CONFIG_PLUGINS_MAX]; /* the parser's */
    size_t plugin_count;
    int anonymous, empty_client_id; /* -1: not said */
    char prefix[64];                /* empty: not said */
    const char *option;             /* the first of them; NULL: none */
    struct config_origin at;
};

/* Mosquitto's default listener (default_listener.c). */
struct config_standard {
    struct listener_options options;
    struct listener_options *place; /* in the configuration; NULL: not opened */
    const char *first_option;       /* that was stored in it; NULL: none */
    struct config_origin first_at;
    bool port_set;
    /* The listener whose section contains a port or bind_address line. */
    const struct listener_options *interrupted;
};

struct config_parser {
    struct config *config;
    FILE *errors;
    unsigned failures;
    bool strict; /* a value from the API: reject it rather than adjust it */
    struct stat chain[CONFIG_DEPTH_MAX]; /* files being read, outermost first */
    unsigned depth;

    /* the line */
    struct config_origin at;
    const char *option;            /* its first word */
    char written[CONFIG_LINE_MAX]; /* its value in the file */
    char value[CONFIG_LINE_MAX];   /* the same, variables replaced */
    bool expanded;                 /* the two differ: show `written` only */

    /* the file */
    struct listener_options *listener; /* that options belong to */
    struct config_plugin *plugin;      /* that plugin_opt_ belongs to */
    bool bridging;                     /* behind a connection line */
    bool in_sink;                      /* after a sink line */

    /* the whole */
    struct config_standard standard;
    char required_prefix[128];   /* clientid_prefixes */
    char *persistence_file;      /* NULL: not set */
    struct config_rights rights; /* of all listeners; with
                                    per_listener_settings of `standard` */
    struct config_rights global; /* with it: global_plugin */
    struct config_rights own[CONFIG_LISTENERS_MAX + 1];
    struct listener_options lost; /* of a line that was no listener: takes the
                                     options behind it, the last of own[] */
    bool local;                   /* no listener line at all */
    struct config_plugin **plugins;
    size_t plugin_count, plugin_cap;
    struct config_plugin *bridge;             /* of all connection lines */
    struct listener_options *bridge_listener; /* its own */
    bool log_type_set, log_dest_set, sources_told;
};

/* ---- the table of options (options.c) */
enum config_kind {
    CONFIG_BOOL,
    CONFIG_BOOL_NOT, /* stored the other way round */
    CONFIG_CHOICE,   /* a byte: the index of one of the `words` */
    CONFIG_SWITCH,   /* enum config_switch, in a byte */
    CONFIG_U8,
    CONFIG_U16,
    CONFIG_U32,
    CONFIG_U64,
    CONFIG_SIZE,
    CONFIG_MOST32, /* a limit whose 0 is shown as -1 */
    CONFIG_MOST64,
    CONFIG_DURATION,
    CONFIG_LEVELS,  /* of the log: several, separated by commas */
    CONFIG_TEXT,    /* the rest of the line */
    CONFIG_FILE,    /* likewise; has to be readable */
    CONFIG_DIR,     /* likewise, a directory */
    CONFIG_ADDRESS, /* HOST:PORT */
    CONFIG_TAKE,    /* a function, given at most `max` words */
    CONFIG_REST,    /* a function, given the rest of the line as one word */
    CONFIG_IGNORED, /* accepted; `why` says that it has no effect */
    CONFIG_WARNED,  /* a bool; any but `min` is ignored, and `why` says so */
};

#define CONFIG_LISTENER 0x01u /* `at` is in the listener above the line */
#define CONFIG_TLS      0x02u /* likewise; a listener that has it has TLS */
#define CONFIG_RESTART  0x04u /* cannot change while the broker runs */
#define CONFIG_PRIVATE  0x08u /* nobody else should be able to read the file */
#define CONFIG_CLUSTER  0x10u /* the cluster may set it while nodes run */
/* The unit of a number; a value may also name its own unit. */
#define CONFIG_BYTES        0x0020u
#define CONFIG_SECONDS      0x0040u
#define CONFIG_MILLISECONDS 0x0080u
/* 0, a negative number and "unlimited" store 0, or `max` if `min` is not 0. */
#define CONFIG_LIMIT 0x0100u
#define CONFIG_CLAMP                                                           \
    0x0200u /* a value above `max` is lowered, with a warning */
#define CONFIG_VERBATIM 0x0400u /* the line cannot end with a comment */
#define CONFIG_EXPLICIT                                                        \
    0x0800u /* needs a listener, port or bind_address line */
#define CONFIG_PROTECTS 0x1000u /* a listener option that restricts access */
#define CONFIG_AT_START 0x2000u /* only the start requires a readable file */

struct config_option {
    const char *name; /* a star at its end stands for anything */
    uint8_t kind;     /* enum config_kind */
    uint16_t flags;
    size_t at; /* in struct config or struct listener_options */
    uint64_t min, max;
    void (*take)(struct config_parser *p, char **words, size_t n);
    const char *why;
    const char *words[3]; /* CONFIG_CHOICE */
    const char *setting; /* the limit of the machine that it is; NULL: none */
};

extern const struct config_option config_options[];
extern const size_t config_option_count;

/* NULL: none of that name. */
const struct config_option *config_option_find(const char *name);
/* What the option is stored in; NULL when it is not one plain value. */
void *config_option_slot(const struct config_option *o, void *base);
bool config_option_is_text(const struct config_option *o);
/* Checks the line's value and stores it. */
void config_option_store(struct config_parser *p,
                         const struct config_option *o);
/* Says why this name is not one of the table (refused.c). */
void config_option_refuse(struct config_parser *p);

/* ---- messages (config.c) */
void config_complain(struct config_parser *p, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));
void config_complain_at(struct config_parser *p, struct config_origin at,
                        const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));
void config_warn(struct config_parser *p, const char *why);
void config_warn_at(struct config_parser *p, struct config_origin at,
                    const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* Where an option of the table was last set. */
const struct config_said *config_said_of(const struct config *c,
                                         const char *option);
/* What a message may show of a word: never what a variable brought in. */
const char *config_show(const struct config_parser *p, const char *word);

/* All lines of a stream, a file (include.c: 0, ERR_IO with errno, or
 * ERR_EXISTS when the file is being read already) or a directory; `name` is
 * what messages call it. */
void config_read_stream(struct config_parser *p, FILE *f, const char *name);
int config_read_file(struct config_parser *p, const char *path,
                     const char *name);
void config_take_include_dir(struct config_parser *p, char **words, size_t n);

/* ---- values (value.c) */
/* Replaces ${NAME}; false when that cannot be done, and said. */
bool config_expand(struct config_parser *p);
bool config_parse_number(struct config_parser *p, const char *text,
                         uint64_t min, uint64_t max, uint64_t *out);
bool config_parse_bool(struct config_parser *p, const char *text, bool *out);
/* The line's value as a number in the option's unit and range (quantity.c). */
bool config_parse_quantity(struct config_parser *p,
                           const struct config_option *o, uint64_t *out);
/* The line's value as a duration in which a lone "m" means months. */
bool config_parse_expiry(struct config_parser *p, uint32_t *out_s);
bool config_address_ok(const char *text);
/* Reports an error and returns false if the address has more than 63 bytes. */
bool config_address_fits(struct config_parser *p, const char *text);
void config_set_text(char **out, const char *text);
/* Remembers that `path`, which `o` puts into `slot`, has to be readable. */
void config_note_file(struct config_parser *p, const void *slot,
                      const char *path, const struct config_option *o);

/* ---- listeners (listener.c) */
/* Resets it to the defaults. */
void config_listener_init(struct listener_options *l);
/* Appends a listener; at the limit, reports an error and returns `p->lost`. */
struct listener_options *config_listener_reserve(struct config_parser *p);
void config_listener_set_address(struct config_parser *p,
                                 struct listener_options *l, const char *text);
/* What it says of rights itself. */
struct config_rights *config_listener_rights(struct config_parser *p,
                                             const struct listener_options *l);
void config_listener_settle(struct config_parser *p);
/* One more, on a unix socket; NULL when that cannot be, and said. */
struct listener_options *config_listener_add(struct config_parser *p,
                                             const char *path);
void config_take_listener(struct config_parser *p, char **words, size_t n);
void config_take_bind_interface(struct config_parser *p, char **words,
                                size_t n);
void config_take_socket_domain(struct config_parser *p, char **words, size_t n);
void config_take_protocol(struct config_parser *p, char **words, size_t n);
void config_take_versions(struct config_parser *p, char **words, size_t n);
void config_take_mount_point(struct config_parser *p, char **words, size_t n);
void config_take_path(struct config_parser *p, char **words, size_t n);
void config_take_origin(struct config_parser *p, char **words, size_t n);
void config_take_tls_version(struct config_parser *p, char **words, size_t n);
void config_take_tls_keyform(struct config_parser *p, char **words, size_t n);
void config_take_tls_sni(struct config_parser *p, char **words, size_t n);
void config_take_identity(struct config_parser *p, char **words, size_t n);
void config_take_subject(struct config_parser *p, char **words, size_t n);

/* ---- the default listener (default_listener.c) */
void config_standard_init(struct config_parser *p);
/* The listener that option `o` of this line belongs to; NULL after an error. */
struct listener_options *config_listener(struct config_parser *p,
                                         const struct config_option *o);
/* Reports a listener's option that follows a port or bind_address line. */
void config_check_section(struct config_parser *p, bool protects);
/* Decides whether the default listener is opened. */
void config_standard_settle(struct config_parser *p);
void config_take_port(struct config_parser *p, char **words, size_t n);
void config_take_bind_address(struct config_parser *p, char **words, size_t n);

/* ---- moving from Mosquitto (migration.c) */
/* True for a known plugin of Mosquitto. It then becomes its bundled equivalent,
 * or is ignored with a warning, or an error names its replacement. */
bool config_replace_mosquitto_plugin(struct config_parser *p,
                                     struct config_plugin *plugin);
void config_take_persistence_file(struct config_parser *p, char **words,
                                  size_t n);
void config_warn_of_old_database(struct config_parser *p);

/* ---- bridges (bridge.c) */
#define CONFIG_BRIDGE_SOCKET "bridge.sock" /* in the data directory */
void config_take_bridge(struct config_parser *p, char **words, size_t n);
/* Gives them the listener that their clients come through … */
void config_bridge_settle(struct config_parser *p);
/* … and the realm that decides about these. */
void config_bridge_settle_realm(struct config_parser *p);

/* ---- rights (rights.c) */
/* The parser owns it. */
struct config_plugin *config_plugin_new(struct config_parser *p,
                                        const char *plugin);
void config_rights_init(struct config_rights *r);
void config_rights_settle(struct config_parser *p);
void config_rights_close(struct config_parser *p);
void config_take_per_listener(struct config_parser *p, char **words, size_t n);
void config_take_anonymous(struct config_parser *p, char **words, size_t n);
void config_take_listener_anonymous(struct config_parser *p, char **words,
                                    size_t n);
void config_take_empty_client_id(struct config_parser *p, char **words,
                                 size_t n);
void config_take_prefix(struct config_parser *p, char **words, size_t n);
void config_take_listener_prefix(struct config_parser *p, char **words,
                                 size_t n);
void config_take_required_prefix(struct config_parser *p, char **words,
                                 size_t n);
void config_take_rights_file(struct config_parser *p, char **words, size_t n);
void config_take_user_database(struct config_parser *p, char **words, size_t n);
void config_take_plugin(struct config_parser *p, char **words, size_t n);
void config_take_global_plugin(struct config_parser *p, char **words, size_t n);
void config_take_plugin_load(struct config_parser *p, char **words, size_t n);
void config_take_plugin_use(struct config_parser *p, char **words, size_t n);
void config_take_plugin_option(struct config_parser *p, char **words, size_t n);

/* ---- the rest (log.c, cluster.c, groups.c) */
void config_take_log_type(struct config_parser *p, char **words, size_t n);
/* Appends them as the file names them. */
void config_put_levels(struct buf *out, unsigned mask);
void config_take_log_dest(struct config_parser *p, char **words, size_t n);
void config_take_log_facility(struct config_parser *p, char **words, size_t n);
void config_take_log_format(struct config_parser *p, char **words, size_t n);
void config_take_cluster_node(struct config_parser *p, char **words, size_t n);
void config_take_delayed_expiry(struct config_parser *p, char **words,
                                size_t n);
void config_take_shared_group(struct config_parser *p, char **words, size_t n);

/* ---- sinks (sinks.c) */
void config_take_sink(struct config_parser *p, char **words, size_t n);
void config_take_sink_option(struct config_parser *p, char **words, size_t n);

/* ---- what a configuration owns (own.c) */
void config_listener_close(struct listener_options *l);
/* A copy with texts of its own. */
void config_listener_copy(struct listener_options *out,
                          const struct listener_options *l);
void config_plugin_add_option(struct plugin_spec *s, const char *name,
                              const char *value);
void config_plugin_copy(struct plugin_spec *out, const struct plugin_spec *s);
void config_plugin_close(struct plugin_spec *s);
void config_realm_add(struct plugin_realm *r, const struct plugin_spec *s);
void config_realm_copy(struct plugin_realm *out, const struct plugin_realm *r);
void config_realm_close(struct plugin_realm *r);

#endif
