#include "admin/avocetd/preflight.h"

#include "admin/http/http.h"
#include "base/mem.h"
#include "broker/broker.h"

#include <errno.h>
#include <libgen.h>
#include <pwd.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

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

bool preflight_check(const struct config *cfg)
{
    bool writable = check_files(cfg);
    char error[256] = {0};
    struct ssl_ctx_st *tls = NULL;
    int rc =
        http_tls_open(&tls, cfg->admin_certfile, cfg->admin_keyfile, error);
    http_tls_close(tls);
    if (rc != 0 || http_check_config(cfg, error) != 0 ||
        broker_check(cfg, error) != 0) {
        fprintf(stderr, "%s\n", error);
        return false;
    }
    return writable;
}
