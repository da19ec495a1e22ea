#include "admin/avocetctl/deploy/system.h"

#include "admin/avocetctl/call.h"
#include "base/io/file.h"
#include "base/mem.h"
#include "storage/dir.h"

#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define PASSWORD_MAX 255U /* bytes that avocetd reads */

int system_read(const char *path, char **out)
{
    struct buf text = {0};
    int reason = strcmp(path, "-") == 0
                     ? file_read_fd(&text, STDIN_FILENO, SYSTEM_FILE_MAX)
                     : file_read(&text, path, SYSTEM_FILE_MAX);
    *out = NULL;
    if (reason == 0) {
        buf_add_u8(&text, 0);
        *out = (char *)text.data;
        return DONE;
    }
    buf_close(&text);
    return reason == ENOENT
               ? DONE
               : control_error("cannot read %s: %s", path, strerror(reason));
}

int system_read_password(const char *path, char **out)
{
    if (system_read(path, out) != DONE) {
        return FAILED;
    }
    size_t length = *out != NULL ? strcspn(*out, "\r\n") : 0;
    if (length == 0 || length > PASSWORD_MAX) {
        return control_error("%s must hold a password of 1 to %u bytes", path,
                             PASSWORD_MAX);
    }
    (*out)[length] = '\0';
    return DONE;
}

int system_write(const char *path, const char *text, mode_t mode, gid_t group)
{
    char *temporary = mem_printf("%s.XXXXXX", path);
    int fd = mkostemp(temporary, O_CLOEXEC);
    int rc = DONE;
    if (fd < 0 || dprintf(fd, "%s", text) < 0 ||
        fchown(fd, (uid_t)-1, group) != 0 || fchmod(fd, mode) != 0 ||
        fsync(fd) != 0 || rename(temporary, path) != 0 ||
        dir_sync_parent(path) != 0) {
        rc = control_error("cannot write %s: %s", path, strerror(errno));
    }
    if (fd >= 0) {
        (void)close(fd);
        (void)unlink(temporary); /* left only after an error */
    }
    mem_free(temporary);
    return rc;
}

bool system_run(const char *const *argv, struct buf *output)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0) {
        (void)control_error("cannot run %s: %s", argv[0], strerror(errno));
        return false;
    }
    /* posix_spawnp() does not change the strings, despite its type. */
    union {
        const char *const *given;
        char *const *wanted;
    } words = {argv};
    posix_spawn_file_actions_t actions;
    pid_t pid = 0;
    (void)posix_spawn_file_actions_init(&actions);
    (void)posix_spawn_file_actions_adddup2(&actions, ends[1], STDOUT_FILENO);
    int reason =
        posix_spawnp(&pid, argv[0], &actions, NULL, words.wanted, environ);
    (void)posix_spawn_file_actions_destroy(&actions);
    (void)close(ends[1]);

    struct buf discarded = {0};
    bool complete = file_read_fd(output != NULL ? output : &discarded, ends[0],
                                 SYSTEM_FILE_MAX) == 0;
    (void)close(ends[0]);
    buf_close(&discarded);
    if (reason != 0) {
        (void)control_error("cannot run %s: %s", argv[0], strerror(reason));
        return false;
    }
    int status = 0;
    return TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) == pid && status == 0 &&
           complete;
}
