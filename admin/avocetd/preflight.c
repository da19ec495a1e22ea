#include "admin/avocetd/preflight.h"

#include "admin/avocetd/password.h"
#include "admin/avocetd/user.h"
#include "admin/http/http.h"
#include "base/mem.h"
#include "broker/broker.h"
#include "broker/config/parser.h"

#include <errno.h>
#include <libgen.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define SERVICE_CONFIG "/etc/avocet/avocet.conf"

/* These return 0 or an errno value. */
static int check_writable(const char *path, bool directory)
{
    struct stat st;
    if (stat(path, &st) != 0) {
        return errno;
    }
    if (S_ISDIR(st.st_mode) != directory) {
        return directory ? ENOTDIR : EISDIR;
    }
    return access(path, directory ? W_OK | X_OK : W_OK) == 0 ? 0 : errno;
}

/* The node creates a missing file, or a directory with all its parents. */
static int check_creatable(const char *path, bool directory)
{
    int reason = check_writable(path, directory);
    if (reason != ENOENT) {
        return reason;
    }
    char *copy = mem_strdup(path);
    const char *parent = dirname(copy);
    bool climb = directory && strcmp(parent, path) != 0;
    reason =
        climb ? check_creatable(parent, true) : check_writable(parent, true);
    mem_free(copy);
    return reason;
}

static bool report(const char *what, const char *path, bool directory)
{
    int reason = path == NULL ? 0 : check_creatable(path, directory);
    if (reason != 0) {
        fprintf(stderr, "%s cannot be written by the current user: %s\n", what,
                strerror(reason));
    }
    return reason == 0;
}

/* The service manager usually creates the data and runtime directories, so
 * problems with these are only warnings. */
static bool check_files(const struct config *cfg)
{
    (void)report("warning: persistence_location", cfg->data_dir, true);
    (void)report("warning: pid_file", cfg->pid_file, false);
    if (cfg->user != NULL && geteuid() == 0 && getpwnam(cfg->user) == NULL) {
        fputs("warning: the account named by the user option does not exist\n",
              stderr);
    }
    return report("log_dest file", cfg->log_file, false);
}

static bool check_api(const struct config *cfg)
{
    char error[256] = {0};
    struct ssl_ctx_st *tls = NULL;
    int rc =
        http_tls_open(&tls, cfg->admin_certfile, cfg->admin_keyfile, error);
    http_tls_close(tls);
    if (rc == 0 && cfg->admin_listener != NULL &&
        cfg->admin_password_file != NULL) {
        char password[DAEMON_PASSWORD_SIZE];
        rc = daemon_read_password(cfg->admin_password_file, password, error);
        explicit_bzero(password, sizeof password);
    }
    if (rc != 0 || http_check_config(cfg, error) != 0) {
        fprintf(stderr, "%s\n", error);
        return false;
    }
    return true;
}

static bool check_broker(const struct config *cfg)
{
    char error[256] = {0};
    if (broker_check(cfg, error) != 0) {
        fprintf(stderr, "%s\n", error);
        return false;
    }
    return true;
}

static bool check_all(const struct config *cfg)
{
    bool writable = check_files(cfg);
    return check_api(cfg) && check_broker(cfg) && writable;
}

/* The user who starts the node: the owner of its log, or before the first start
 * of its data directory. The default directory says nothing about a file that
 * the service does not use. NULL for root, or if it is unknown. */
static const struct passwd *find_service_user(const struct config *cfg,
                                              const char *path)
{
    if (path == NULL ||
        (strcmp(path, SERVICE_CONFIG) != 0 &&
         config_said_of(cfg, "persistence_location")->at.line == 0)) {
        return NULL;
    }
    struct stat st;
    char *log = mem_printf("%s/log", cfg->data_dir);
    bool found = stat(log, &st) == 0 || stat(cfg->data_dir, &st) == 0;
    mem_free(log);
    return found && st.st_uid != 0 ? getpwuid(st.st_uid) : NULL;
}

static bool become(const struct passwd *user)
{
    fprintf(stderr, "checking as the user %s\n", user->pw_name);
    return daemon_switch_user(user) == 0;
}

/* Prints nothing on success, because the warnings are already printed. */
static bool can_load(const char *path)
{
    char *text = NULL;
    size_t size = 0;
    FILE *errors = open_memstream(&text, &size);
    struct config *again = mem_alloc(sizeof *again);
    config_init(again);
    bool loaded =
        config_load(again, path, errors != NULL ? errors : stderr) == 0;
    if (errors != NULL && fclose(errors) == 0 && !loaded) {
        fputs(text, stderr);
    }
    free(text);
    config_close(again);
    mem_free(again);
    return loaded;
}

bool preflight_check(const struct config *cfg, const char *path)
{
    if (geteuid() != 0) {
        return check_all(cfg);
    }
    if (cfg->user == NULL) {
        const struct passwd *user = find_service_user(cfg, path);
        return (user == NULL || (become(user) && can_load(path))) &&
               check_all(cfg);
    }
    /* With that option, the node reads only the API's files as its user. */
    if (!check_all(cfg)) {
        return false;
    }
    const struct passwd *user = getpwnam(cfg->user);
    return user == NULL || cfg->admin_listener == NULL ||
           (become(user) && check_api(cfg));
}
