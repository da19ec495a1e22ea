#include "broker/cluster_secrets.h"

#include "base/error.h"
#include "base/log.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#define ERROR_SIZE 256

struct secret_file {
    const char *option, *path;
    bool may_be_empty;
};

/* Returns the length without final line breaks, or -1 with errno. A result of
 * HELLO_SECRET_SIZE means that the file is longer than a secret can be. */
static ssize_t read_trimmed(const char *path, char *out)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return -1;
    }
    ssize_t n = read(fd, out, HELLO_SECRET_SIZE);
    int reason = errno;
    (void)close(fd); /* read only */
    errno = reason;
    bool too_long = n == HELLO_SECRET_SIZE;
    n -= too_long;
    while (n > 0 && (out[n - 1] == '\n' || out[n - 1] == '\r')) {
        n--;
    }
    out[n < 0 ? 0 : n] = '\0';
    return too_long ? HELLO_SECRET_SIZE : n;
}

static int read_secret(const struct secret_file *f, char *out, char *error)
{
    ssize_t n = read_trimmed(f->path, out);
    if (n < 0) {
        (void)snprintf(error, ERROR_SIZE, "%s %s cannot be read: %s", f->option,
                       f->path, strerror(errno));
        return ERR_IO;
    }
    if (n == 0 && f->may_be_empty) {
        return 0;
    }
    if (n < CLUSTER_SECRET_LEN_MIN || out[0] == '\0') {
        (void)snprintf(error, ERROR_SIZE,
                       "%s %s is shorter than %d characters; use a long random "
                       "string, the same on every node",
                       f->option, f->path, CLUSTER_SECRET_LEN_MIN);
        return ERR_INVALID;
    }
    /* Released versions accept such a file, and derive the same secret. */
    if (strlen(out) < (size_t)n) {
        log_warning("config",
                    "%s is binary or too long, so only its first %zu bytes are "
                    "the secret; rotate to a text of less than %u bytes",
                    f->option, strlen(out), HELLO_SECRET_SIZE);
    }
    return 0;
}

int cluster_secrets_read(struct hello_secrets *out, const struct config *cfg,
                         char *error)
{
    const struct secret_file primary = {"cluster_secret_file",
                                        cfg->cluster_secret_file, false};
    const struct secret_file secondary = {"cluster_secondary_secret_file",
                                          cfg->cluster_secondary_secret_file,
                                          true};
    *out = (struct hello_secrets){0};
    if (primary.path == NULL) {
        return 0;
    }
    int rc = read_secret(&primary, out->primary, error);
    if (rc == 0 && secondary.path != NULL) {
        rc = read_secret(&secondary, out->secondary, error);
    }
    return rc;
}
