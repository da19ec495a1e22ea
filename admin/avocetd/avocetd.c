/* avocetd: reads the configuration, starts the broker and the administration
 * server, waits for signals. */
#include "admin/avocetd/libraries.h"
#include "admin/avocetd/notify.h"
#include "admin/avocetd/offline.h"
#include "admin/avocetd/password.h"
#include "admin/avocetd/preflight.h"
#include "admin/avocetd/skips.h"
#include "admin/avocetd/user.h"
#include "admin/http/http.h"
#include "base/counter.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/os/descriptors.h"
#include "base/tls/ca_store.h"
#include "broker/broker.h"
#include "broker/certificates.h"
#include "broker/log_topic.h"
#include "broker/replica/crash/crash.h"

#include <errno.h>
#include <getopt.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Read by jemalloc: what was freed goes back to the system on a thread of its
 * own, so that no worker spends its time on that, and within a second: blocks
 * that one thread makes and another one frees would else pile up in a flood.
 * Large blocks (to hash passwords in) not at once either.
 *
 * Freed neighbours merge, and by default jemalloc does not split a free extent
 * for a request below 1/64 of its size. Bursts of messages above 16 KiB would
 * then take new pages until the old ones decay. */
extern const char *malloc_conf;
const char *malloc_conf = "background_thread:true,max_background_threads:1,"
                          "oversize_threshold:0,dirty_decay_ms:1000,"
                          "lg_extent_max_active_fit:64";

struct arguments {
    const char *config;
    bool test;
    struct offline_order offline;
};

static void usage(FILE *out)
{
    fputs(
        "Usage: avocetd [--config FILE] [ACTION]\n"
        "\n"
        "Runs one node of the Avocet MQTT broker in the foreground.\n"
        "\n"
        "Options:\n"
        "  -c, --config FILE   configuration file in mosquitto.conf syntax;\n"
        "                      without it, listen on 127.0.0.1:1883\n"
        "      --test-config   check the configuration and exit\n"
        "      --version       print the version and exit\n"
        "  -h, --help          print this help and exit\n"
        "\n"
        "Offline actions (stop the node first):\n"
        "      --rejoin        move this node's data aside, so that it copies\n"
        "                      the state from the other nodes when it starts\n"
        "      --recover       form a one-node cluster from this node's data,\n"
        "                      after the majority is permanently lost\n"
        "      --inspect       with --recover: only show the last log term "
        "and\n"
        "                      index, to choose the node to recover\n"
        "      --restore FILE  start a new cluster from a backup (-: stdin);\n"
        "                      it holds time-outs, expiry and deliveries\n"
        "                      until 'avocetctl cluster unfreeze'\n"
        "      --paused        with --restore: only pause sinks and bridges\n"
        "      --frozen        hold them also with --paused or --salvage\n"
        "      --salvage DIR   copy what is intact in damaged data to DIR\n"
        "      --skip COMMAND  with --salvage: leave out a command that\n"
        "                      crashes the node, such as 4711.2; repeatable\n"
        "      --compact       return unused disk space to the file system\n"
        "      --identify      show which node the data belongs to, as JSON\n"
        "      --yes           do not ask for confirmation\n"
        "\n"
        "For 'avocetctl cluster' (the node may be running):\n"
        "      --describe      show the node's id, directory and hosts\n"
        "      --prepare       write new data beside the present data\n"
        "\n"
        "Signals:\n"
        "  SIGTERM, SIGINT     shut down gracefully\n"
        "  SIGHUP              reload the configuration, reopen the log file\n"
        "  SIGUSR1, SIGRTMIN   reopen the log file\n"
        "\n"
        "See avocetd(8) and avocet.conf(5).\n",
        out);
}

/* Returns -1 to go on, else the exit status. */
static int parse_arguments(int argc, char **argv, struct arguments *out)
{
    static const struct option options[] = {
        {"config", required_argument, NULL, 'c'},
        {"test-config", no_argument, NULL, 't'},
        {"rejoin", no_argument, NULL, 'j'},
        {"recover", no_argument, NULL, 'r'},
        {"inspect", no_argument, NULL, 'i'},
        {"restore", required_argument, NULL, 'b'},
        {"paused", no_argument, NULL, 'P'},
        {"frozen", no_argument, NULL, 'F'},
        {"salvage", required_argument, NULL, 's'},
        {"skip", required_argument, NULL, 'k'},
        {"compact", no_argument, NULL, 'p'},
        {"identify", no_argument, NULL, 'd'},
        {"describe", no_argument, NULL, 'D'},
        {"prepare", optional_argument, NULL, 'R'},
        {"yes", no_argument, NULL, 'y'},
        {"version", no_argument, NULL, 'v'},
        {"help", no_argument, NULL, 'h'},
        {NULL, 0, NULL, 0}};
    int c;
    while ((c = getopt_long(argc, argv, "c:h", options, NULL)) != -1) {
        switch (c) {
        case 'c':
            out->config = optarg;
            break;
        case 't':
            out->test = true;
            break;
        case 'j':
            out->offline.task = OFFLINE_REJOIN;
            break;
        case 'r':
            out->offline.task = OFFLINE_RECOVER;
            break;
        case 'i':
            out->offline.inspect = true;
            break;
        case 'b':
            out->offline.task = OFFLINE_RESTORE;
            out->offline.file = optarg;
            break;
        case 'P':
            out->offline.paused = true;
            break;
        case 'F':
            out->offline.frozen = true;
            break;
        case 's':
            out->offline.task = OFFLINE_SALVAGE;
            out->offline.file = optarg;
            break;
        case 'k':
            if (!skips_parse(out->offline.skips, optarg)) {
                fprintf(stderr,
                        "avocetd: invalid --skip '%s': name at most %u "
                        "commands as the crash report does, such as 4711.2\n",
                        optarg, SKIPS_MAX);
                return 2;
            }
            break;
        case 'p':
            out->offline.task = OFFLINE_COMPACT;
            break;
        case 'd':
            out->offline.task = OFFLINE_IDENTIFY;
            break;
        case 'D':
            out->offline.task = OFFLINE_DESCRIBE;
            break;
        case 'R':
            if (!daemon_parse_prepare(&out->offline, optarg)) {
                fprintf(stderr, "avocetd: invalid --prepare '%s'\n", optarg);
                return 2;
            }
            break;
        case 'y':
            out->offline.yes = true;
            break;
        case 'v':
            puts("avocetd " AVOCET_VERSION VERSION_SUFFIX);
            return 0;
        case 'h':
            usage(stdout);
            return 0;
        default:
            usage(stderr);
            return 2;
        }
    }
    if (optind < argc) {
        fprintf(stderr, "avocetd: unexpected argument '%s'\n", argv[optind]);
        return 2;
    }
    if (out->offline.task == OFFLINE_SALVAGE && out->offline.file[0] == '\0') {
        fputs("avocetd: --salvage requires a directory\n", stderr);
        return 2;
    }
    bool salvages = out->offline.task == OFFLINE_SALVAGE;
    if (out->offline.skips->count > 0 && !salvages) {
        fputs("avocetd: --skip requires --salvage\n", stderr);
        return 2;
    }
    if ((out->offline.paused || (out->offline.frozen && !salvages)) &&
        out->offline.task != OFFLINE_RESTORE) {
        fputs(out->offline.paused
                  ? "avocetd: --paused requires --restore\n"
                  : "avocetd: --frozen requires --restore or --salvage\n",
              stderr);
        return 2;
    }
    if (out->offline.prepare && out->offline.task != OFFLINE_RESTORE) {
        fputs("avocetd: --prepare requires a value or --restore\n", stderr);
        return 2;
    }
    if (out->offline.inspect && out->offline.task != OFFLINE_RECOVER) {
        fputs("avocetd: --inspect requires --recover\n", stderr);
        return 2;
    }
    return -1;
}

/* The stores are mapped: this is how a page that cannot be read shows. Then the
 * signal ends the process, as it would have. */
static void on_bus_error(int sig)
{
    static const char text[] =
        "avocetd: the data cannot be read: the disk is full or failing, or "
        "the store is corrupt. If the disk is full, free up space. Otherwise "
        "check the disk, then " ERROR_DAMAGE_ADVICE "\n";
    ssize_t ignored = write(STDERR_FILENO, text, sizeof text - 1);
    (void)ignored;
    (void)raise(sig);
}

static void explain_bus_errors(void)
{
    struct sigaction action = {.sa_handler = on_bus_error,
                               .sa_flags = (int)SA_RESETHAND};
    (void)sigaction(SIGBUS, &action, NULL); /* cannot fail */
}

#define STATUS_CONFIG 3 /* the configuration has errors, as in Mosquitto */

/* Reads the configuration; *text is what there is to say about it, one sentence
 * a line, freed by the caller. */
static int load(const char *path, struct config *out, char **text)
{
    size_t len = 0;
    *text = NULL;
    FILE *errors = open_memstream(text, &len);
    if (errors == NULL) {
        return ERR_IO;
    }
    int rc = config_load(out, path == NULL ? "/dev/null" : path, errors);
    (void)fclose(errors); /* is memory */
    if (rc == 0) {
        config_reserve_bridge_listener(out);
    }
    return rc;
}

/* The sentences go to the log. */
static void log_sentences(char *text, enum log_level otherwise)
{
    char *save = NULL;
    char *line = text == NULL ? NULL : strtok_r(text, "\n", &save);
    for (; line != NULL; line = strtok_r(NULL, "\n", &save)) {
        bool warning = strstr(line, ": warning: ") != NULL;
        log_write(warning ? LOG_LEVEL_WARNING : otherwise, "config", "%s",
                  line);
    }
}

static struct log_options log_options_of(const struct config *cfg)
{
    return (struct log_options){.mask = cfg->log_mask,
                                .timestamp = cfg->log_timestamp,
                                .format = cfg->log_timestamp_format,
                                .node = cfg->node_name,
                                .to_stderr = cfg->log_stderr,
                                .to_stdout = cfg->log_stdout,
                                .file = cfg->log_file,
                                .to_syslog = cfg->log_syslog,
                                .facility = cfg->log_facility,
                                .json = cfg->log_json,
                                .tap = cfg->log_topic ? log_topic_add : NULL};
}

/* As in Mosquitto, a log file that cannot be opened does not stop the start. */
static void start_log(const struct config *cfg)
{
    struct log_options opt = log_options_of(cfg);
    if (log_open(&opt) == 0) {
        return;
    }
    int reason = errno;
    opt.file = NULL;
    opt.to_stderr = true;
    opt.mask |= LOG_MASK(LOG_LEVEL_ERROR);
    (void)log_open(&opt); /* only a file can fail */
    log_error("config",
              "log_dest file cannot be opened; logging to stderr instead: %s",
              strerror(reason));
}

static int write_pid_file(const char *path)
{
    FILE *f = path == NULL ? NULL : fopen(path, "we");
    if (path == NULL) {
        return 0;
    }
    if (f == NULL || fprintf(f, "%ld\n", (long)getpid()) < 0 ||
        fclose(f) != 0) {
        log_error("avocetd", "pid_file %s cannot be written: %s", path,
                  strerror(errno));
        return ERR_IO;
    }
    return 0;
}

static int open_tls(const struct config *cfg, struct ssl_ctx_st **out,
                    char *error)
{
    int rc = http_tls_open(out, cfg->admin_certfile, cfg->admin_keyfile, error);
    node_certificate_offer(*out, cfg->cluster_certfile, cfg->cluster_keyfile);
    return rc;
}

struct serving {
    struct broker *broker;
    struct http *http;      /* NULL: none */
    uint64_t password_hash; /* keyed, of the configured password; 0: none */
};

static int start_admin(struct serving *s, const struct config *cfg)
{
    if (cfg->admin_listener == NULL) {
        return 0;
    }
    char password[DAEMON_PASSWORD_SIZE] = {0};
    char error[256] = {0};
    bool made = false;
    int rc = daemon_find_password(cfg, password, &made);
    if (rc == 0) {
        s->password_hash = made ? 0 : hash_bytes(password, strlen(password));
        struct http_options opt = {.broker = s->broker,
                                   .listen = cfg->admin_listener,
                                   .password = password,
                                   .one_time = made};
        rc = open_tls(cfg, &opt.tls, error);
        rc = rc != 0 ? rc : http_start(&s->http, &opt, error);
        if (rc != 0) {
            log_error("admin", "%s", error);
        }
    }
    explicit_bzero(password, sizeof(password));
    return rc;
}

/* ---- reload */
static void warn_of_changes(const struct config *running,
                            const struct config *fresh)
{
    char *text = NULL;
    size_t len = 0;
    FILE *warnings = open_memstream(&text, &len);
    if (warnings == NULL) {
        return;
    }
    (void)config_compare(running, fresh, warnings);
    (void)fclose(warnings); /* is memory */
    log_sentences(text, LOG_LEVEL_WARNING);
    free(text);
}

/* TLS that `fresh` gets from `running`, not from the file, is marked so. */
static void align(struct config *fresh, const struct config *running)
{
    struct config marked = *running; /* owns nothing */
    for (size_t i = 0; i < marked.listener_count; i++) {
        marked.listeners[i].tls.left_over = true;
    }
    config_align(fresh, &marked);
}

/* Leaves `out` empty if the password is to stay. A node that has switched its
 * user may be unable to read the file again, which must not prevent reloads. */
static int reread_password(const struct config *fresh,
                           const struct config *running, char *out, char *error)
{
    const char *path = fresh->admin_password_file;
    if (path == NULL || fresh->admin_listener == NULL) {
        return 0;
    }
    int rc = daemon_read_password(path, out, error);
    if (rc == ERR_IO && running->admin_password_file != NULL &&
        strcmp(path, running->admin_password_file) == 0) {
        log_warning("config", "%s; the previous password stays valid", error);
        return 0;
    }
    return rc;
}

/* An unchanged password ends no login. */
static void apply_password(struct serving *s, const char *password)
{
    uint64_t hash = hash_bytes(password, strlen(password));
    if (password[0] != '\0' && hash != s->password_hash) {
        s->password_hash = hash;
        http_set_password(s->http, password);
    }
}

/* Makes broker and interface take over *out, made from the file as it is now.
 */
static int load_again(struct serving *s, const char *path,
                      const struct config *running, struct config *out)
{
    struct ssl_ctx_st *tls = NULL;
    char *text = NULL;
    char error[256] = {0};
    config_init(out);
    out->reload = true;
    int rc = load(path, out, &text);
    log_sentences(text, LOG_LEVEL_ERROR);
    free(text);
    if (rc != 0) {
        return rc;
    }
    warn_of_changes(running, out);
    align(out, running);
    char password[DAEMON_PASSWORD_SIZE] = {0};
    rc = reread_password(out, running, password, error);
    rc = rc != 0 ? rc : open_tls(out, &tls, error);
    rc = rc != 0 ? rc : http_check_config(out, error);
    rc = rc != 0 ? rc : broker_reload(s->broker, out, error);
    if (rc != 0) {
        log_error("config", "%s", error);
    } else {
        apply_password(s, password);
    }
    explicit_bzero(password, sizeof password);
    if (rc == 0 && s->http != NULL && tls != NULL) {
        http_set_tls(s->http, tls);
    } else {
        http_tls_close(tls);
    }
    return rc;
}

static void drop(struct config *cfg)
{
    if (cfg != NULL) {
        config_close(cfg);
        mem_free(cfg);
    }
}

/* What is not the broker's goes by what is in force, too. `file` is the node's
 * own configuration. */
static void follow(const struct serving *s, const struct config *file)
{
    if (s->http != NULL) {
        http_set_config(s->http, file);
    }
    struct log_options opt = log_options_of(broker_config_now(s->broker));
    if (log_open(&opt) != 0) {
        log_error("config",
                  "log_dest file cannot be opened; keeping the previous log "
                  "destination: %s",
                  strerror(errno));
    }
}

/* All of it or nothing. The broker points into *last, the configuration of the
 * reload before. */
static void reload(struct serving *s, const char *path, struct config **last)
{
    struct config *fresh = mem_zalloc(1, sizeof(*fresh));
    const struct config *running =
        *last != NULL ? *last : broker_config(s->broker);
    if (load_again(s, path, running, fresh) != 0) {
        counter_add(COUNTER_RELOAD_FAILED, 1);
        log_error("config",
                  "reload failed; the previous configuration stays in use");
        drop(fresh);
        return;
    }
    drop(*last);
    *last = fresh;
    certificates_read(fresh);
    follow(s, fresh);
}

static void take_shared(const struct serving *s, const struct config *last)
{
    broker_take_shared(s->broker);
    follow(s, last != NULL ? last : broker_config(s->broker));
}

/* Of nobody else's: the main thread waits for signals. */
#define SIGNAL_SHARED SIGUSR2

static void on_shared(void)
{
    (void)kill(getpid(), SIGNAL_SHARED); /* cannot fail */
}

static void reopen_log(void)
{
    if (log_reopen() != 0) {
        log_error("config", "cannot reopen the log file: %s", strerror(errno));
    }
}

static void wait_for_end(struct serving *s, const char *path,
                         const sigset_t *signals, struct watchdog *watchdog,
                         struct config **last)
{
    for (;;) {
        int sig = watchdog_sigwait(watchdog, signals);
        if (sig == 0) {
            certificates_remind();
            continue;
        }
        if (sig == SIGTERM || sig == SIGINT) {
            log_notice("avocetd", "stopping (signal %d)", sig);
            return;
        }
        if (sig == SIGNAL_SHARED) {
            take_shared(s, *last);
            continue;
        }
        reopen_log();
        if (sig == SIGHUP) {
            daemon_notify_reloading();
            reload(s, path, last);
            daemon_notify("READY=1");
        }
    }
}

static int serve(const struct config *cfg, const char *path)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGHUP);
    sigaddset(&signals, SIGUSR1);
    sigaddset(&signals, SIGNAL_SHARED);
    sigaddset(&signals, SIGRTMIN);
    /* Blocked before any thread starts, so that only sigwait sees them. */
    (void)pthread_sigmask(SIG_BLOCK, &signals, NULL);
    (void)signal(SIGPIPE, SIG_IGN);
    descriptors_set_limit();
    crash_watch_node(cfg->data_dir);

    char error[256] = {0};
    struct broker *b = NULL;
    struct config *last = NULL;
    struct watchdog *watchdog = NULL;
    if (broker_open(&b, cfg, error) != 0) {
        log_error("avocetd", "%s", error);
        return 1;
    }
    certificates_read(cfg); /* perhaps only root can read the files */
    struct serving serving = {.broker = b};
    int rc = daemon_become_user(cfg->user, cfg->data_dir, cfg->log_file);
    if (rc == 0) {
        broker_on_shared(b, on_shared);
        broker_start(b);
        rc = start_admin(&serving, cfg);
    }
    if (rc == 0) {
        rc = write_pid_file(cfg->pid_file);
    }
    if (rc == 0) {
        log_notice("avocetd", "version " AVOCET_VERSION " started");
        daemon_notify("READY=1");
        watchdog = watchdog_create(b);
        wait_for_end(&serving, path, &signals, watchdog, &last);
        daemon_notify("STOPPING=1");
    }
    if (serving.http != NULL) {
        http_stop(serving.http);
    }
    broker_stop(b, true);
    http_destroy(serving.http);
    broker_close(b);
    watchdog_destroy(watchdog);
    drop(last);
    if (cfg->pid_file != NULL) {
        (void)unlink(cfg->pid_file);
    }
    return rc == 0 ? 0 : 1;
}

/* What reading the file could not find. */
static int test(const struct config *cfg, const char *path)
{
    if (!preflight_check(cfg, path)) {
        return STATUS_CONFIG;
    }
    puts("the configuration is valid");
    return 0;
}

int main(int argc, char **argv)
{
    struct skips skips = {0};
    struct arguments args = {.offline.skips = &skips};
    int status = parse_arguments(argc, argv, &args);
    if (status < 0 && !libraries_check()) {
        status = STATUS_CONFIG; /* a restart does not help */
    }
    if (status >= 0) {
        skips_close(&skips);
        return status;
    }
    explain_bus_errors();
    ca_store_locate();
    struct config cfg;
    config_init(&cfg);
    char *text = NULL;
    status = load(args.config, &cfg, &text) == 0 ? 0 : STATUS_CONFIG;
    if (status != 0 || args.test) {
        fputs(text == NULL ? "" : text, stderr);
    }
    if (status == 0 && args.test) {
        status = test(&cfg, args.config);
    } else if (status == 0 && !daemon_complete_replacement(&cfg)) {
        status = 1;
    } else if (status == 0 && args.offline.task != OFFLINE_NONE) {
        status = daemon_offline(&cfg, &args.offline);
    } else if (status == 0) {
        start_log(&cfg);
        log_sentences(text, LOG_LEVEL_WARNING);
        status = serve(&cfg, args.config);
    }
    free(text);
    config_close(&cfg);
    skips_close(&skips);
    return status;
}
