#include "cluster/offline/replace.h"

#include "cluster/offline/places.h"
#include "storage/dir.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define COMMITTED "replacing" /* receives the old stores */
#define NEW       "/new"      /* the new stores, within either directory */
#define WALK_FDS  8

/* The log is first: as long as the new one has not moved, every store in the
 * data directory is an old one. */
static const char *const stores[] = {"log", "state", "staging"};
#define STORES (sizeof stores / sizeof *stores)

static int failed(char *error, const char *action, const char *path, int rc)
{
    (void)snprintf(error, 256, "cannot %s %.160s: %s", action, path,
                   rc == ERR_BUSY ? "stop the node first" : strerror(errno));
    return rc;
}

static int move(const char *from, const char *to, char *error)
{
    int rc = dir_rename(from, to);
    rc = rc != 0 ? rc : dir_sync_parent(to);
    rc = rc != 0 ? rc : dir_sync_parent(from);
    return rc == 0 ? 0 : failed(error, "move", from, rc);
}

static int move_stores(const char *source, const char *target, char *error)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < STORES; i++) {
        char *from = mem_printf("%s/%s", source, stores[i]);
        char *to = mem_printf("%s/%s", target, stores[i]);
        rc = dir_exists(from) ? move(from, to, error) : 0;
        mem_free(from);
        mem_free(to);
    }
    return rc;
}

static int check_movable(const char *data_dir, const char *store, char *error)
{
    char *path = mem_printf("%s/%s", data_dir, store);
    struct statx st;
    int rc = 0;
    if (statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, STATX_TYPE, &st) != 0) {
        rc = errno == ENOENT ? 0 : failed(error, "examine", path, ERR_IO);
    } else if (S_ISLNK(st.stx_mode) ||
               (st.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0) {
        (void)snprintf(error, 256,
                       "%.100s is a link or a mount point, and cannot be moved "
                       "aside; follow \"Restore by hand\" in "
                       "operations/backup.md",
                       path);
        rc = ERR_INVALID;
    } else if (access(path, W_OK) != 0) {
        rc = failed(error, "move", path, ERR_IO);
    }
    mem_free(path);
    return rc;
}

int replace_begin(const char *data_dir, char **directory, char *error)
{
    char *prepared = mem_printf("%s/" REPLACE_PREPARED, data_dir);
    *directory = mem_printf("%s" NEW, prepared);
    replace_cancel(data_dir);
    const char *const paths[] = {data_dir, prepared, *directory};
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < STORES; i++) {
        rc = check_movable(data_dir, stores[i], error);
    }
    for (size_t i = 0; rc == 0 && i < sizeof paths / sizeof *paths; i++) {
        rc = dir_create(paths[i]);
        rc = rc == 0 ? 0 : failed(error, "create", paths[i], rc);
    }
    mem_free(prepared);
    return rc;
}

int replace_write_empty(const struct offline_options *opt, uint32_t origin,
                        char *error)
{
    assert(origin != 0);
    struct places p = places_of(opt);
    struct entry_log *log = NULL;
    struct buf value = {0};
    /* With a term, the node founds no cluster. With the origin, the nodes that
     * still run the old cluster cannot send it their data. */
    struct entry_log_batch batch = {.vote_set = true, .term = 1};
    log_start_recovered(&batch, &value, origin, 0);
    int rc = open_log(opt, &p, &log, error);
    if (rc == 0) {
        rc = entry_log_commit(log, &batch);
        rc = rc == 0 ? 0 : broken(error, p.log, rc);
        entry_log_close(log);
    }
    buf_close(&value);
    places_free(&p);
    return rc;
}

static int remove_entry(const char *path, const struct stat *st, int type,
                        struct FTW *walk)
{
    return remove(path);
}

void replace_cancel(const char *data_dir)
{
    char *prepared = mem_printf("%s/" REPLACE_PREPARED, data_dir);
    (void)nftw(prepared, remove_entry, WALK_FDS, FTW_DEPTH | FTW_PHYS);
    mem_free(prepared);
}

static char *unused_kept_path(const char *data_dir)
{
    for (unsigned n = 1;; n++) {
        char *path = mem_printf("%s/" REPLACE_KEPT "%u", data_dir, n);
        if (access(path, F_OK) != 0) {
            return path;
        }
        mem_free(path);
    }
}

int replace_commit(const char *data_dir, char **kept, char *error)
{
    *kept = unused_kept_path(data_dir);
    if (dir_is_locked(data_dir)) {
        return failed(error, "replace the data in", data_dir, ERR_BUSY);
    }
    char *prepared = mem_printf("%s/" REPLACE_PREPARED, data_dir);
    char *committed = mem_printf("%s/" COMMITTED, data_dir);
    int rc = move(prepared, committed, error);
    mem_free(prepared);
    mem_free(committed);
    return rc;
}

bool replace_is_pending(const char *data_dir)
{
    char *committed = mem_printf("%s/" COMMITTED, data_dir);
    bool pending = dir_exists(committed);
    mem_free(committed);
    return pending;
}

static int exchange(const char *data_dir, const char *committed, char *error)
{
    char *fresh = mem_printf("%s" NEW, committed);
    char *fresh_log = mem_printf("%s/%s", fresh, stores[0]);
    char *kept = unused_kept_path(data_dir);
    int rc =
        dir_exists(fresh_log) ? move_stores(data_dir, committed, error) : 0;
    rc = rc != 0 ? rc : move_stores(fresh, data_dir, error);
    if (rc == 0) {
        (void)rmdir(fresh);
        rc = move(committed, kept, error);
    }
    mem_free(kept);
    mem_free(fresh_log);
    mem_free(fresh);
    return rc;
}

int replace_complete(const char *data_dir, char *error)
{
    char *committed = mem_printf("%s/" COMMITTED, data_dir);
    int rc = 0;
    if (dir_exists(committed)) {
        int lock = -1;
        rc = dir_lock(data_dir, &lock);
        if (rc == 0) {
            rc = exchange(data_dir, committed, error);
            (void)close(lock);
        } else {
            rc = failed(error, "replace the data in", data_dir, rc);
        }
    }
    mem_free(committed);
    return rc;
}
