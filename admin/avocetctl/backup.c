#include "admin/avocetctl/backup.h"

#include "admin/avocetctl/backup_directory.h"
#include "admin/avocetctl/call.h"
#include "base/error.h"
#include "base/mem.h"
#include "base/units.h"
#include "cluster/core/entry.h"
#include "storage/dir.h"
#include "storage/snapshot.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define PROGRESS_BYTES (16u << 20)
/* The node writes a checkpoint before it sends the first byte. */
#define STALL_TIMEOUT_S 300u
/* Twice a node's disk reserve, which may be on the same file system. */
#define SPARE_BYTES  (UINT64_C(512) << 20)
#define PIPE_POLL_MS 20

struct backup {
    const char *file;
    int fd;
    bool shows, spares_disk;
    uint64_t bytes, shown;
    struct snapshot_writer *checker;
    char why[API_ERROR_SIZE]; /* "": nothing is wrong */
};

static bool fail(struct backup *b, const char *why)
{
    (void)snprintf(b->why, sizeof b->why, "%s: %s", b->file, why);
    return false;
}

static bool is_disk_low(int fd)
{
    struct statvfs fs;
    return fstatvfs(fd, &fs) == 0 && fs.f_bavail < fs.f_blocks / 2 &&
           (uint64_t)fs.f_bavail * fs.f_frsize < SPARE_BYTES;
}

static bool on_bytes(void *ctx, struct bytes piece)
{
    struct backup *b = ctx;
    int rc = snapshot_writer_feed(b->checker, piece);
    if (rc != 0) {
        return fail(b, "the data received from the node is corrupt");
    }
    if (b->spares_disk && is_disk_low(b->fd)) {
        return fail(b, "not written: less than 512 MiB would stay free; delete "
                       "old backups, or use another disk");
    }
    while (piece.len > 0) {
        ssize_t n = write(b->fd, piece.p, piece.len);
        if (n < 0 && errno != EINTR) {
            return fail(b, strerror(errno));
        }
        size_t done = n > 0 ? (size_t)n : 0;
        piece = bytes_of(piece.p + done, piece.len - done);
        b->bytes += done;
    }
    if (b->shows && b->bytes - b->shown >= PROGRESS_BYTES) {
        b->shown = b->bytes;
        fprintf(stderr, "\r%llu MiB", (unsigned long long)(b->bytes >> 20));
    }
    return true;
}

/* The meta record starts with the log position of the state. A node that serves
 * has applied at least the entry that made it live. */
static bool has_position(const struct snapshot_writer *checker)
{
    struct reader r = reader_of(snapshot_writer_meta(checker));
    struct position at;
    return position_decode(reader_blob(&r), &at) == 0 && at.roster.live != 0;
}

/* Into b->fd; a sentence in b->why when it is not whole and on the disk. */
static int download(const struct control *c, struct backup *b)
{
    char error[API_ERROR_SIZE] = "";
    struct api api = c->api;
    api.timeout_s = STALL_TIMEOUT_S;
    int rc = api_download(&api, "/data/export", on_bytes, b, error);
    if (b->shown > 0) {
        fputc('\n', stderr);
    }
    if (rc != 0 && b->why[0] == '\0') {
        (void)snprintf(b->why, sizeof b->why, "%s", error);
    } else if (rc == 0 && snapshot_writer_finish(b->checker) != 0) {
        (void)fail(b, "the backup is incomplete: the transfer ended early; "
                      "the node's log names the cause");
    } else if (rc == 0 && !has_position(b->checker)) {
        (void)fail(b, "not written: the node has sent a backup without a "
                      "state; retry when it serves clients");
    } else if (rc == 0 && fsync(b->fd) != 0 && errno != EINVAL) {
        (void)fail(b, strerror(errno));
    }
    if (b->why[0] == '\0') {
        return DONE;
    }
    return rc == API_UNREACHABLE ? UNREACHABLE : FAILED;
}

/* The file takes the place of what has its name: never that of /dev/null. */
static bool can_replace(const char *file)
{
    struct stat st;
    return stat(file, &st) != 0 || S_ISREG(st.st_mode);
}

/* Renames; without `overwrite`, fails if the file has appeared meanwhile. */
static int install(const char *part, const char *file, bool overwrite)
{
    if (overwrite) {
        return rename(part, file);
    }
    int rc = renameat2(AT_FDCWD, part, AT_FDCWD, file, RENAME_NOREPLACE);
    if (rc != 0 && (errno == EINVAL || errno == ENOSYS)) { /* such as NFS */
        rc = link(part, file) == 0 ? unlink(part) : -1;
    }
    return rc;
}

/* False if another backup to the same file has replaced `part` with its own. */
static bool is_same_file(const char *part, const struct stat *opened)
{
    struct stat st;
    return lstat(part, &st) == 0 && st.st_dev == opened->st_dev &&
           st.st_ino == opened->st_ino;
}

static int write_file(const struct control *c, const char *file)
{
    if (!can_replace(file)) {
        return control_usage("'%s' is not a regular file", file);
    }
    struct stat st;
    if (!c->force && lstat(file, &st) == 0) {
        return control_error("%s already exists; use --force to overwrite it",
                             file);
    }
    struct backup b = {.file = file,
                       .spares_disk = c->keep != NULL,
                       .shows = isatty(STDERR_FILENO) == 1};
    char *part = mem_printf("%s.part", b.file);
    /* It holds what clients sent, and the hashes of passwords: nothing that
     * somebody else may have put there is written to. */
    (void)unlink(part);
    b.fd = open(part, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (b.fd < 0) {
        fprintf(stderr, "avocetctl: %s: %s\n", part, strerror(errno));
        mem_free(part);
        return FAILED;
    }
    b.checker = snapshot_checker_open();
    int rc = download(c, &b);
    snapshot_writer_close(b.checker);
    bool owned = fstat(b.fd, &st) == 0 && is_same_file(part, &st);
    if (!owned && rc == DONE) {
        (void)fail(&b, "not written: another backup has taken over the file");
        rc = FAILED;
    }
    if (close(b.fd) != 0 && rc == DONE) {
        rc = fail(&b, strerror(errno)) ? DONE : FAILED;
    }
    if (rc == DONE && install(part, b.file, c->force) != 0) {
        rc = fail(&b, strerror(errno)) ? DONE : FAILED;
    }
    if (rc != DONE && owned) {
        (void)unlink(part);
    }
    if (rc != DONE) {
        (void)control_error("%s", b.why);
    } else {
        char size[UNITS_TEXT_SIZE];
        (void)dir_sync_parent(b.file); /* a crash leaves a whole file anyway */
        printf("%s: backup complete and verified, %s\n", b.file,
               units_format_size(b.bytes, size));
    }
    mem_free(part);
    return rc;
}

/* A small backup fits into the pipe, even if its reader is about to fail. */
static bool wait_until_read(int fd)
{
    struct stat st;
    struct pollfd reader = {.fd = fd};
    int unread = 0;
    if (fstat(fd, &st) != 0 || !S_ISFIFO(st.st_mode)) {
        return true;
    }
    while (ioctl(fd, FIONREAD, &unread) == 0 && unread > 0 &&
           reader.revents == 0) {
        (void)poll(&reader, 1, PIPE_POLL_MS);
    }
    return unread == 0;
}

static int write_output(const struct control *c)
{
    if (isatty(STDOUT_FILENO) == 1) {
        return control_usage(
            "standard output is a terminal; redirect it, or name a file");
    }
    (void)signal(SIGPIPE, SIG_IGN);
    struct backup b = {.file = "standard output",
                       .fd = STDOUT_FILENO,
                       .shows = isatty(STDERR_FILENO) == 1,
                       .checker = snapshot_checker_open()};
    int rc = download(c, &b);
    snapshot_writer_close(b.checker);
    if (rc != DONE) {
        (void)control_error("%s", b.why);
    } else if (!wait_until_read(b.fd)) {
        rc = control_error("%s: %s", b.file, strerror(EPIPE));
    }
    return rc;
}

/* The backup is good even if this fails. */
static void record_success(const struct control *c)
{
    struct api_reply r;
    char error[API_ERROR_SIZE] = "";
    if (api_call(&c->api, "POST", "/data/export/verified", NULL, &r, error) !=
            0 ||
        r.status >= 300) {
        const char *why = json_string_value(json_object_get(r.body, "message"));
        (void)control_error(
            "warning: the cluster has not recorded the time of this backup: %s",
            why != NULL ? why : error);
    }
    api_reply_close(&r);
}

int backup_make(const struct control *c)
{
    int rc;
    if (c->keep != NULL) {
        rc = backup_directory_add(c, write_file);
    } else if (strcmp(c->words[0], "-") == 0) {
        rc = write_output(c);
    } else {
        rc = write_file(c, c->words[0]);
    }
    if (rc == DONE) {
        record_success(c);
    }
    return rc;
}
