#include "admin/avocetd/user.h"

#include "base/error.h"
#include "cluster/offline/offline.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define DEPTH_MAX 4 /* of directories in the node's */

/* Files are not opened: closing one would drop the store's locks on it. */
static bool give(int at, const char *name, const struct passwd *pw, int depth);

static bool give_entries(int fd, const struct passwd *pw, int depth)
{
    bool given = true;
    DIR *dir = fdopendir(fd);
    if (dir == NULL) {
        (void)close(fd); /* read only */
        return false;
    }
    for (const struct dirent *e = readdir(dir); e != NULL; e = readdir(dir)) {
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0) {
            given = give(dirfd(dir), e->d_name, pw, depth) && given;
        }
    }
    (void)closedir(dir); /* read only */
    return given;
}

static bool give(int at, const char *name, const struct passwd *pw, int depth)
{
    struct stat st;
    if (fstatat(at, name, &st, AT_SYMLINK_NOFOLLOW) != 0) {
        return errno == ENOENT;
    }
    bool file = S_ISREG(st.st_mode) && st.st_nlink == 1;
    if (!file && !S_ISDIR(st.st_mode)) {
        return true;
    }
    if (st.st_uid == 0 &&
        fchownat(at, name, pw->pw_uid, pw->pw_gid, AT_SYMLINK_NOFOLLOW) != 0) {
        return false;
    }
    if (file || depth == DEPTH_MAX) {
        return true;
    }
    int fd = openat(at, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    return fd >= 0 && give_entries(fd, pw, depth + 1);
}

static bool is_closed(const char *dir)
{
    struct stat st;
    return stat(dir, &st) == 0 && (st.st_mode & 0077) == 0;
}

int daemon_become_user(const char *user, const char *dir, const char *log)
{
    if (user == NULL || geteuid() != 0) {
        return 0;
    }
    const struct passwd *pw = getpwnam(user);
    if (pw == NULL) {
        fprintf(stderr, "avocetd: the user '%s' does not exist\n", user);
        return ERR_DENIED;
    }
    if (is_closed(dir) && !give(AT_FDCWD, dir, pw, 0)) {
        fprintf(stderr,
                "avocetd: cannot change the owner of %s to user '%s': %s\n",
                dir, user, strerror(errno));
        return ERR_DENIED;
    }
    if (log != NULL) {
        /* One that stays root's is written on until it is moved. */
        (void)give(AT_FDCWD, log, pw, DEPTH_MAX);
    }
    return daemon_switch_user(pw);
}

int daemon_switch_user(const struct passwd *pw)
{
    const char *user = pw->pw_name;
    if (initgroups(user, pw->pw_gid) != 0 || setgid(pw->pw_gid) != 0 ||
        setuid(pw->pw_uid) != 0) {
        fprintf(stderr, "avocetd: cannot switch to user '%s': %s\n", user,
                strerror(errno));
        return ERR_DENIED;
    }
    return 0;
}

int daemon_return_stores(const char *data_dir, const char *dir)
{
    static const char *const stores[] = {"log", "state", "staging",
                                         OFFLINE_ONLY_COPY};
    struct stat st;
    if (geteuid() != 0 || stat(data_dir, &st) != 0 || st.st_uid == 0) {
        return 0;
    }
    const struct passwd owner = {.pw_uid = st.st_uid, .pw_gid = st.st_gid};
    /* The owner may have put a link in place of the directory of a copy. */
    int follow = strcmp(dir, data_dir) == 0 ? 0 : O_NOFOLLOW;
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC | follow);
    if (fd < 0) {
        return 0;
    }
    bool given = true;
    for (size_t i = 0; given && i < sizeof stores / sizeof *stores; i++) {
        /* A directory that is open to others was not made by avocetd. */
        given = fstatat(fd, stores[i], &st, AT_SYMLINK_NOFOLLOW) != 0 ||
                (st.st_mode & 0077) != 0 || give(fd, stores[i], &owner, 1);
    }
    if (!given) {
        fprintf(stderr,
                "avocetd: cannot give the files in %s to the owner of %s: %s\n",
                dir, data_dir, strerror(errno));
    }
    (void)close(fd); /* read only */
    return given ? 0 : ERR_DENIED;
}

int daemon_become_owner(const char *dir)
{
    struct stat st;
    if (geteuid() != 0 || stat(dir, &st) != 0 || st.st_uid == 0) {
        return 0;
    }
    const struct passwd *pw = getpwuid(st.st_uid);
    if (pw == NULL) {
        fprintf(stderr, "avocetd: the owner of %s is not a known user\n", dir);
        return ERR_DENIED;
    }
    return daemon_switch_user(pw);
}
