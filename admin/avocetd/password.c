#include "admin/avocetd/password.h"

#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/rand.h"
#include "broker/config/config.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define MADE_LENGTH 20u

/* The first line of a file. */
static int read_password(const char *path, char *out)
{
    FILE *f = fopen(path, "re");
    bool read = f != NULL && fgets(out, DAEMON_PASSWORD_SIZE, f) != NULL;
    if (f != NULL) {
        (void)fclose(f); /* read only */
    }
    out[read ? strcspn(out, "\r\n") : 0] = '\0';
    if (out[0] == '\0') {
        log_error("admin", "no administrator's password can be read from %s",
                  path);
        return ERR_IO;
    }
    return 0;
}

static void make_password(char *out)
{
    static const char alphabet[] = "abcdefghijkmnpqrstuvwxyz23456789";
    uint8_t random[MADE_LENGTH];
    rand_secret(random, sizeof random);
    for (size_t i = 0; i < sizeof random; i++) {
        out[i] = alphabet[random[i] % (sizeof alphabet - 1)];
    }
    out[sizeof random] = '\0';
}

/* Whole or not at all: under another name first. */
static int write_password(const char *path, const char *password)
{
    char *beside = mem_printf("%s.new", path);
    (void)unlink(beside); /* of a start that was cut short */
    int fd = open(beside, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    bool written = fd >= 0 && dprintf(fd, "%s\n", password) > 0 &&
                   fsync(fd) == 0 && rename(beside, path) == 0;
    int why = errno;
    if (fd >= 0) {
        (void)close(fd); /* synced */
    }
    mem_free(beside);
    if (!written) {
        log_error("admin",
                  "the administrator's password cannot be written to %s: %s",
                  path, strerror(why));
        return ERR_IO;
    }
    log_notice("admin",
               "a first password of the user admin was made: it is in %s, and "
               "good for setting another: avocetctl --password-file %s users "
               "passwd admin",
               path, path);
    return 0;
}

int daemon_find_password(const struct config *cfg, char *out, bool *made)
{
    *made = false;
    const char *environment = getenv("AVOCET_ADMIN_PASSWORD");
    if (cfg->admin_password_file != NULL) {
        return read_password(cfg->admin_password_file, out);
    }
    if (environment != NULL && environment[0] != '\0') {
        (void)snprintf(out, DAEMON_PASSWORD_SIZE, "%s", environment);
        (void)unsetenv("AVOCET_ADMIN_PASSWORD");
        return 0;
    }
    char *path = mem_printf("%s/admin-password", cfg->data_dir);
    int rc = 0;
    *made = true;
    if (access(path, F_OK) == 0) {
        rc = read_password(path, out);
    } else {
        make_password(out);
        rc = write_password(path, out);
    }
    mem_free(path);
    return rc;
}
