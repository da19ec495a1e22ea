#include "admin/avocetd/password.h"

#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/rand.h"
#include "base/text.h"
#include "broker/config/config.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define MADE_LENGTH 20u

int daemon_read_password(const char *path, char *out, char *error)
{
    uint8_t raw[4 * DAEMON_PASSWORD_SIZE];
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    /* Not up to the end of the file: it may be a pipe that stays open. */
    ssize_t n = fd < 0 ? -1 : TEMP_FAILURE_RETRY(read(fd, raw, sizeof raw));
    const char *reason = n < 0 ? strerror(errno) : "its first line is empty";
    if (fd >= 0) {
        (void)close(fd); /* read only */
    }
    struct buf text = {0};
    (void)buf_reserve(&text,
                      2 * sizeof raw); /* never moves, so it can be wiped */
    /* Only the first line matters, and the read may end inside a character. */
    (void)text_decode_file(&text, bytes_of(raw, n < 0 ? 0 : (size_t)n));
    buf_add_u8(&text, 0);
    const char *line = (const char *)text.data;
    (void)snprintf(out, DAEMON_PASSWORD_SIZE, "%.*s", (int)strcspn(line, "\n"),
                   line);
    explicit_bzero(raw, sizeof raw);
    explicit_bzero(text.data, text.cap);
    buf_close(&text);
    if (out[0] == '\0') {
        (void)snprintf(error, 256,
                       "cannot read the administrator password from %s: %s",
                       path, reason);
        return n < 0 ? ERR_IO : ERR_INVALID;
    }
    return 0;
}

static int read_password(const char *path, char *out)
{
    char error[256];
    if (daemon_read_password(path, out, error) != 0) {
        log_error("admin", "%s", error);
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
        log_error("admin", "cannot write the administrator password to %s: %s",
                  path, strerror(why));
        return ERR_IO;
    }
    log_notice(
        "admin",
        "generated a one-time password for the user admin in %s; use it to set "
        "a new one: avocetctl --password-file %s users passwd admin",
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
