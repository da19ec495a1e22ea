#include "storage/dir.h"

#include "base/error.h"
#include "base/mem.h"
#include "base/os/descriptors.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

int dir_error(int err)
{
    switch (err) {
    case ENOSPC:
    case EDQUOT:
        return ERR_NOSPACE;
    case EACCES:
    case EPERM:
        return ERR_DENIED;
    case EROFS:
        return ERR_READONLY;
    default:
        return ERR_IO;
    }
}

int dir_create(const char *path)
{
    if (mkdir(path, 0700) == 0 || (errno == EEXIST && dir_exists(path))) {
        return 0;
    }
    return dir_error(errno);
}

bool dir_exists(const char *path)
{
    struct stat st;
    int saved = errno;
    bool is = stat(path, &st) == 0 && S_ISDIR(st.st_mode);
    errno = saved;
    return is;
}

int dir_lock(const char *path, int *fd)
{
    *fd = descriptors_open(path, O_RDONLY | O_DIRECTORY);
    if (*fd < 0) {
        return dir_error(errno);
    }
    if (flock(*fd, LOCK_EX | LOCK_NB) == 0) {
        return 0;
    }
    int rc = errno == EWOULDBLOCK ? ERR_BUSY : dir_error(errno);
    (void)close(*fd); /* nothing was written to it */
    *fd = -1;
    return rc;
}

bool dir_is_locked(const char *path)
{
    int fd = -1;
    int rc = dir_lock(path, &fd);
    if (rc == 0) {
        (void)close(fd); /* read only */
    }
    return rc == ERR_BUSY;
}

bool dir_write_in_place(int dir_fd)
{
    int flags = 0;
    if (ioctl(dir_fd, FS_IOC_GETFLAGS, &flags) != 0) {
        return false;
    }
    flags |= FS_NOCOW_FL;
    return ioctl(dir_fd, FS_IOC_SETFLAGS, &flags) == 0 &&
           ioctl(dir_fd, FS_IOC_GETFLAGS, &flags) == 0 &&
           (flags & FS_NOCOW_FL) != 0;
}

bool dir_file_is_copied(int dir_fd, const char *name)
{
    int fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    int flags = 0;
    bool is_copied =
        ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0 && (flags & FS_NOCOW_FL) == 0;
    (void)close(fd); /* read only */
    return is_copied;
}

static char *mark_name(const char *path)
{
    return mem_printf("%s/complete", path);
}

int dir_mark(const char *path)
{
    char *name = mark_name(path);
    int fd = descriptors_open(name, O_WRONLY | O_CREAT);
    mem_free(name);
    if (fd < 0) {
        return dir_error(errno);
    }
    int rc = fsync(fd) == 0 ? 0 : dir_error(errno);
    (void)close(fd); /* nothing was written to it */
    return rc != 0 ? rc : dir_sync(path);
}

bool dir_marked(const char *path)
{
    char *name = mark_name(path);
    bool marked = access(name, F_OK) == 0;
    mem_free(name);
    return marked;
}

int dir_unmark(const char *path)
{
    char *name = mark_name(path);
    int rc = unlink(name) == 0 || errno == ENOENT ? 0 : dir_error(errno);
    mem_free(name);
    return rc;
}

static int remove_files(DIR *dir)
{
    for (;;) {
        errno = 0;
        const struct dirent *entry = readdir(dir);
        if (entry == NULL) {
            return errno == 0 ? 0 : dir_error(errno);
        }
        const char *name = entry->d_name;
        if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0) {
            continue;
        }
        if (unlinkat(dirfd(dir), name, 0) != 0) {
            return dir_error(errno);
        }
    }
}

int dir_remove(const char *path)
{
    /* The mark first: what is half removed must not pass for complete. */
    if (dir_marked(path)) {
        int rc = dir_unmark(path);
        rc = rc != 0 ? rc : dir_sync(path);
        if (rc != 0) {
            return rc;
        }
    }
    DIR *dir = opendir(path);
    if (dir == NULL && errno == EMFILE) {
        descriptors_borrow_begin();
        dir = opendir(path);
        descriptors_borrow_end();
    }
    if (dir == NULL) {
        return errno == ENOENT ? 0 : dir_error(errno);
    }
    int rc = remove_files(dir);
    (void)closedir(dir); /* read only */
    if (rc != 0) {
        return rc;
    }
    return rmdir(path) == 0 ? 0 : dir_error(errno);
}

int dir_rename(const char *from, const char *to)
{
    return rename(from, to) == 0 ? 0 : dir_error(errno);
}

int dir_sync(const char *path)
{
    int fd = descriptors_open(path, O_RDONLY | O_DIRECTORY);
    if (fd < 0) {
        return dir_error(errno);
    }
    int rc = fsync(fd) == 0 ? 0 : dir_error(errno);
    (void)close(fd); /* read only */
    return rc;
}

int dir_sync_parent(const char *path)
{
    size_t len = strlen(path);
    while (len > 1 && path[len - 1] == '/') {
        len--;
    }
    while (len > 0 && path[len - 1] != '/') {
        len--;
    }
    char *parent = len == 0 ? mem_strdup(".") : mem_strndup(path, len);
    int rc = dir_sync(parent);
    mem_free(parent);
    return rc;
}
