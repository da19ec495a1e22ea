#include "admin/avocetctl/passwd.h"

#include "base/bytes.h"
#include "base/io/file.h"
#include "base/mem.h"
#include "base/text.h"
#include "base/utf8.h"
#include "plugins/passwd/record.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <termios.h>
#include <unistd.h>

#define FILE_MAX (64u << 20)

enum { DONE = 0, FAILED = 1, USAGE = 2 };

static int complain(const char *what, const char *file)
{
    fprintf(stderr, "avocetctl: %s %s: %s\n", what, file, strerror(errno));
    return FAILED;
}

/* ---- the password */

/* A line without its end; false when there is none or it is too long. */
static bool read_line(FILE *in, char *out)
{
    if (fgets(out, PASSWD_SIZE, in) == NULL) {
        return false;
    }
    size_t len = strcspn(out, "\r\n");
    bool whole = out[len] != '\0' || feof(in) != 0;
    out[len] = '\0';
    return whole;
}

/* Signals wait meanwhile, so that none leaves the terminal without echo. */
static bool ask(FILE *terminal, const char *prompt, char *out)
{
    struct termios before;
    sigset_t waiting;
    sigset_t mask;
    if (tcgetattr(fileno(terminal), &before) != 0) {
        return false;
    }
    struct termios silent = before;
    silent.c_lflag &= ~(tcflag_t)ECHO;
    (void)sigemptyset(&waiting);
    (void)sigaddset(&waiting, SIGINT);
    (void)sigaddset(&waiting, SIGQUIT);
    (void)sigaddset(&waiting, SIGTERM);
    (void)sigaddset(&waiting, SIGTSTP);
    (void)sigprocmask(SIG_BLOCK, &waiting, &mask);
    (void)fputs(prompt, terminal);
    bool read = tcsetattr(fileno(terminal), TCSAFLUSH, &silent) == 0 &&
                read_line(terminal, out);
    (void)tcsetattr(fileno(terminal), TCSAFLUSH, &before);
    (void)fputc('\n', terminal);
    (void)sigprocmask(SIG_SETMASK, &mask, NULL);
    return read;
}

/* NULL, or what is wrong. */
static const char *ask_twice(char *out)
{
    char again[PASSWD_SIZE] = {0};
    FILE *terminal = fopen("/dev/tty", "r+e");
    if (terminal == NULL) {
        return "cannot open the terminal to prompt for the password";
    }
    (void)setvbuf(terminal, NULL, _IONBF, 0);
    const char *wrong = NULL;
    if (!ask(terminal, "Password: ", out) ||
        !ask(terminal, "Repeat password: ", again)) {
        wrong = "the password is missing or longer than 1022 bytes";
    } else if (strcmp(out, again) != 0) {
        wrong = "the passwords do not match";
    }
    explicit_bzero(again, sizeof again);
    (void)fclose(terminal);
    return wrong;
}

int passwd_read(char *out)
{
    const char *wrong = NULL;
    if (isatty(STDIN_FILENO)) {
        wrong = ask_twice(out);
    } else if (!read_line(stdin, out)) {
        wrong = "expected the password on standard input, as one line of "
                "at most 1022 bytes";
    }
    if (wrong == NULL && out[0] == '\0') {
        wrong = "the password is empty";
    }
    if (wrong != NULL) {
        fprintf(stderr, "avocetctl: %s\n", wrong);
        return FAILED;
    }
    return DONE;
}

/* "USER:HASH\n" */
static int make_line(const struct passwd_edit *e, struct buf *out)
{
    char password[PASSWD_SIZE] = {0};
    int rc = passwd_read(password);
    if (rc == DONE) {
        buf_printf(out, "%s:", e->user);
        rc = e->scram ? record_add_scram(out, bytes_str(password))
                      : record_add_argon2id(out, bytes_str(password));
        buf_add_u8(out, '\n');
        if (rc != 0) {
            fprintf(stderr, "avocetctl: cannot hash the password\n");
            rc = FAILED;
        }
    }
    explicit_bzero(password, sizeof password);
    return rc;
}

/* ---- the file */

static int read_file(const char *file, struct buf *out, struct stat *st)
{
    int fd = open(file, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || fstat(fd, st) != 0) {
        int rc = complain("cannot open", file);
        if (fd >= 0) {
            (void)close(fd);
        }
        return rc;
    }
    int error = S_ISREG(st->st_mode) ? file_read_fd(out, fd, FILE_MAX) : EINVAL;
    (void)close(fd);
    errno = error;
    return error == 0 ? DONE : complain("cannot read", file);
}

static struct bytes skip_spaces(struct bytes text)
{
    while (text.len > 0 && (text.p[0] == ' ' || text.p[0] == '\t')) {
        text = bytes_of(text.p + 1, text.len - 1);
    }
    return text;
}

static bool skip_prefix(struct bytes *text, const char *prefix)
{
    size_t n = strlen(prefix);
    if (text->len < n || memcmp(text->p, prefix, n) != 0) {
        return false;
    }
    *text = bytes_of(text->p + n, text->len - n);
    return true;
}

/* Matches every spelling of the user's line that a node accepts. */
static bool is_users(struct bytes line, const char *user)
{
    line = skip_spaces(utf8_without_bom(line));
    if (!skip_prefix(&line, user)) {
        return false;
    }
    line = skip_spaces(line);
    return skip_prefix(&line, ":");
}

/* Converts a file that cannot be edited line by line: UTF-16, or one with lone
 * carriage returns as line ends. */
static int normalize(const char *file, struct buf *content)
{
    const uint8_t *p = content->data;
    bool needed = content->len > 0 && p[0] >= 0xFE;
    for (size_t i = 0; i < content->len && !needed; i++) {
        needed = p[i] == '\r' && i + 1 < content->len && p[i + 1] != '\n';
    }
    if (!needed) {
        return DONE;
    }
    struct buf text = {0};
    int rc = text_decode_file(&text, buf_bytes(content));
    buf_close(content);
    *content = text;
    if (rc != 0) {
        fprintf(stderr, "avocetctl: %s is not valid UTF-16\n", file);
    }
    return rc == 0 ? DONE : FAILED;
}

/* Puts `line` (empty: nothing) where the user's line is, or at the end. Returns
 * whether the user was there. */
static bool replace(struct bytes text, const char *user, struct bytes line,
                    struct buf *out)
{
    bool found = false;
    while (text.len > 0) {
        const uint8_t *end = memchr(text.p, '\n', text.len);
        size_t n = end == NULL ? text.len : (size_t)(end - text.p) + 1;
        struct bytes old = bytes_of(text.p, n);
        text = bytes_of(text.p + n, text.len - n);
        if (!is_users(old, user)) {
            buf_add(out, old.p, old.len);
            continue;
        }
        if (!found) {
            buf_add(out, line.p, line.len);
        }
        found = true;
    }
    if (!found && line.len > 0) {
        if (out->len > 0 && out->data[out->len - 1] != '\n') {
            buf_add_u8(out, '\n');
        }
        buf_add(out, line.p, line.len);
    }
    return found;
}

static bool write_all(int fd, struct bytes text)
{
    while (text.len > 0) {
        ssize_t n = write(fd, text.p, text.len);
        if (n < 0 && errno != EINTR) {
            return false;
        }
        if (n > 0) {
            text = bytes_of(text.p + n, text.len - (size_t)n);
        }
    }
    return true;
}

/* A file's directory, so that its new name is on disk. */
static void sync_directory(const char *file)
{
    char *dir = mem_strdup(file);
    char *slash = strrchr(dir, '/');
    if (slash != NULL) {
        slash[slash == dir ? 1 : 0] = '\0';
    }
    int fd =
        open(slash != NULL ? dir : ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0) {
        (void)fsync(fd); /* the change is made; it is safe a little later */
        (void)close(fd);
    }
    mem_free(dir);
}

/* Beside the file, then in its place: readers see the old or the new one. Mode
 * and owner stay those of the old. */
static int write_file(const char *file, struct bytes text,
                      const struct stat *old)
{
    char *path = realpath(file, NULL); /* through a symbolic link, if one */
    char *beside = mem_printf("%s.XXXXXX", path != NULL ? path : file);
    int rc = DONE;
    int fd = mkostemp(beside, O_CLOEXEC); /* mode 0600 */
    if (fd < 0) {
        rc = complain("cannot create a temporary file next to", file);
        goto end;
    }
    bool written = write_all(fd, text);
    if (written && old != NULL) {
        written = fchmod(fd, old->st_mode & 07777) == 0 &&
                  (fchown(fd, old->st_uid, old->st_gid) == 0 || errno == EPERM);
    }
    written = written && fsync(fd) == 0;
    written = close(fd) == 0 && written;
    if (!written || rename(beside, path != NULL ? path : file) != 0) {
        rc = complain("cannot replace", file);
        (void)unlink(beside);
        goto end;
    }
    sync_directory(path != NULL ? path : file);
end:
    mem_free(beside);
    free(path); /* realpath's */
    return rc;
}

/* ---- the command */

static int check_user(const char *user)
{
    bool wrong = user[0] == '\0' || user[0] == '#' || user[0] == ' ' ||
                 user[strlen(user) - 1] == ' ' || strchr(user, ':') != NULL;
    for (const char *c = user; *c != '\0'; c++) {
        wrong = wrong || (unsigned char)*c < 0x20 || *c == 0x7F;
    }
    if (wrong) {
        fprintf(stderr, "avocetctl: invalid user name: it must not be empty, "
                        "start with #, start or end with a space, or contain a "
                        "colon or control characters\n");
        return USAGE;
    }
    return DONE;
}

int passwd_edit(const struct passwd_edit *e)
{
    struct stat st = {0};
    struct buf before = {0};
    struct buf line = {0};
    struct buf after = {0};
    int rc = check_user(e->user);
    if (rc == DONE && !e->create) {
        rc = read_file(e->file, &before, &st);
    }
    if (rc == DONE) {
        rc = normalize(e->file, &before);
    }
    if (rc == DONE && !e->remove) {
        rc = make_line(e, &line);
    }
    if (rc == DONE) {
        bool found =
            replace(buf_bytes(&before), e->user, buf_bytes(&line), &after);
        if (e->remove && !found) {
            fprintf(stderr, "avocetctl: user %s not found in %s\n", e->user,
                    e->file);
            rc = FAILED;
        }
    }
    if (rc == DONE) {
        rc = write_file(e->file, buf_bytes(&after), e->create ? NULL : &st);
    }
    buf_close(&before);
    buf_close(&line);
    buf_close(&after);
    return rc;
}
