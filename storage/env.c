#include "storage/env_lmdb.h"

#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/os/descriptors.h"
#include "base/planted.h"
#include "storage/dir.h"
#include "storage/flags.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/auxv.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#define ERROR_SIZE     256u /* of every `error` argument of this room */
#define DBS_MAX        40u  /* format stamp, meta, tables */
#define MAP_STEP_BYTES (1u << 20)

/* LMDB's, with its default number of readers. */
#define LOCK_FILE  "lock.mdb"
#define LOCK_BYTES 8192

/* Written ahead of the data at a time, and what may be left of it. */
#define AHEAD_BYTES (1u << 20)
#define AHEAD_LEAST (AHEAD_BYTES / 4)

struct env {
    MDB_env *mdb;
    char *path;
    char *file;
    ino_t inode; /* of that file */
    int lock_fd; /* dir_lock() */
    uint32_t version, version_max, stamp;
    uint64_t ahead; /* env_write_ahead() was here */
};

int env_error(int rc)
{
    switch (rc) {
    case 0:
        return 0;
    case MDB_NOTFOUND:
        return ERR_NOTFOUND;
    case MDB_MAP_FULL:
        return ERR_FULL;
    case EFBIG:
        return ERR_NOSPACE;
    case MDB_CORRUPTED:
    case MDB_PAGE_NOTFOUND:
    case MDB_INVALID:
    case MDB_VERSION_MISMATCH:
    case MDB_INCOMPATIBLE:
        return ERR_CORRUPT;
    case MDB_READERS_FULL:
        return ERR_BUSY;
    default:
        return dir_error(rc);
    }
}

int env_begin(struct env *e, unsigned flags, MDB_txn **out)
{
    int rc = mdb_txn_begin(e->mdb, NULL, flags, out);
    /* LMDB gives up after a failed write of its meta page. That overwrites a
     * block, which needs free space only with copy-on-write. */
    if (rc == MDB_PANIC) {
        fatal("storage",
              "%s: a commit could not be completed, so this node stops; that "
              "happens on a full disk with copy-on-write, and loses no "
              "acknowledged message; free space, or check the disk, and start "
              "the node again",
              e->file);
    }
    return env_error(rc);
}

int env_db(MDB_txn *txn, const char *name, unsigned flags, MDB_dbi *out)
{
    return env_error(mdb_dbi_open(txn, name, flags, out));
}

/* LMDB calls a write that was cut short EIO and leaves errno alone: on a file
 * system that has room for a part only, that is what a full disk looks like. A
 * write or sync that failed sets errno. */
int env_commit(MDB_txn *txn)
{
    errno = 0;
    int rc = mdb_txn_commit(txn);
    return rc == EIO && errno == 0 ? ERR_NOSPACE : env_error(rc);
}

/* A system without this call leaves the pages to the next sync. A write error
 * must be returned, because that sync would not report it again. */
static int write_back(struct env *e)
{
    int fd = -1;
    int rc = mdb_env_get_fd(e->mdb, &fd);
    assert(rc == 0); /* fails for NULL arguments only */
    rc = sync_file_range(fd, 0, 0,
                         SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE);
    return rc == 0 || errno == ENOSYS || errno == EPERM ? 0 : dir_error(errno);
}

int env_commit_unsynced(struct env *e, MDB_txn *txn)
{
    unsigned flags = 0;
    (void)mdb_env_get_flags(e->mdb, &flags);
    if ((flags & MDB_NOSYNC) != 0) {
        return env_commit(txn);
    }
    (void)mdb_env_set_flags(e->mdb, MDB_NOSYNC, 1);
    int rc = env_commit(txn);
    (void)mdb_env_set_flags(e->mdb, MDB_NOSYNC, 0);
    return rc != 0 ? rc : write_back(e);
}

int env_grow(struct env *e)
{
    MDB_envinfo info = {0};
    int rc = mdb_env_info(e->mdb, &info);
    rc = rc != 0
             ? rc
             : mdb_env_set_mapsize(e->mdb, info.me_mapsize + MAP_STEP_BYTES);
    return env_error(rc);
}

int env_copy_compact(struct env *e, int fd)
{
    return env_error(mdb_env_copyfd2(e->mdb, fd, MDB_CP_COMPACT));
}

static uint32_t named_crc(struct bytes name, struct bytes v)
{
    return hash_crc32c(hash_crc32c(0, name.p, name.len), v.p, v.len);
}

bool env_is_checked(struct bytes name, struct bytes stored)
{
    struct reader r = reader_of(stored);
    struct bytes v = reader_bytes(&r, stored.len < 4 ? 0 : stored.len - 4);
    return reader_u32(&r) == named_crc(name, v) && !r.failed;
}

static int get_named(MDB_txn *txn, MDB_dbi db, const char *name,
                     struct bytes *out)
{
    MDB_val key = env_val(name, strlen(name));
    MDB_val val;
    int rc = env_error(mdb_get(txn, db, &key, &val));
    if (rc != 0) {
        return rc;
    }
    if (!env_is_checked(bytes_str(name), bytes_of(val.mv_data, val.mv_size))) {
        return ERR_CORRUPT;
    }
    *out = bytes_of(val.mv_data, val.mv_size - 4);
    return 0;
}

static int check_names(MDB_txn *txn, MDB_dbi db)
{
    MDB_cursor *cursor = NULL;
    MDB_val key;
    size_t sound = 0;
    int rc = mdb_cursor_open(txn, db, &cursor);
    while (rc == 0 &&
           (rc = mdb_cursor_get(cursor, &key, NULL, MDB_NEXT)) == 0) {
        struct bytes v;
        char *name = mem_strndup(key.mv_data, key.mv_size);
        sound += get_named(txn, db, name, &v) == 0;
        mem_free(name);
    }
    mdb_cursor_close(cursor);
    return rc == MDB_NOTFOUND ? env_check_count(txn, db, sound) : env_error(rc);
}

int env_get_checked(MDB_txn *txn, MDB_dbi db, const char *name,
                    struct bytes *out)
{
    int rc = get_named(txn, db, name, out);
    /* One of the others may be this one, with a damaged name. */
    int others = rc == ERR_NOTFOUND ? check_names(txn, db) : 0;
    return others != 0 ? others : rc;
}

int env_put_checked(MDB_txn *txn, MDB_dbi db, const char *name, struct bytes v)
{
    struct buf b = {0};
    buf_add(&b, v.p, v.len);
    buf_add_u32(&b, named_crc(bytes_str(name), v));
    MDB_val key = env_val(name, strlen(name));
    MDB_val val = env_val(b.data, b.len);
    int rc = env_error(mdb_put(txn, db, &key, &val, 0));
    buf_close(&b);
    return rc;
}

int env_check_count(MDB_txn *txn, MDB_dbi db, size_t found)
{
    MDB_stat stat;
    int rc = env_error(mdb_stat(txn, db, &stat));
    return rc == 0 && stat.ms_entries != found ? ERR_CORRUPT : rc;
}

int env_check_databases(MDB_txn *txn, size_t count)
{
    MDB_dbi main_db = 0;
    int rc = env_db(txn, NULL, 0, &main_db);
    return rc != 0 ? rc : env_check_count(txn, main_db, 1 + count);
}

/* ---- opening */

const char *env_advice(int rc)
{
    switch (rc) {
    case ERR_FULL:
        return "raise storage_map_size";
    case ERR_NOSPACE:
        return "free up disk space";
    case ERR_CORRUPT:
        return ERROR_DAMAGE_ADVICE;
    case ERR_BUSY:
        return "stop the other process first";
    case ERR_DENIED:
        return "the user that avocetd runs as must own the directory and have "
               "write permission";
    case ERR_READONLY:
        return "check the mount options, the service's ReadWritePaths, and "
               "the kernel log";
    default:
        return "check the disk";
    }
}

void env_explain(char *error, const struct env_options *opt, int rc,
                 const char *doing)
{
    (void)snprintf(error, ERROR_SIZE, "%.100s: cannot %s: %s; %s", opt->path,
                   doing, error_text(rc), env_advice(rc));
}

/* A file that lost its end would give SIGBUS where its pages are read. With a
 * hole in their place they read as zeros, which is found to be corrupt. (Pages
 * that were freed by the transaction that allocated them are never written, so
 * a file may be short and sound.) */
static int fill_short_file(MDB_env *mdb)
{
    MDB_envinfo info;
    MDB_stat stat;
    struct stat st;
    int fd = -1;
    int rc = mdb_env_info(mdb, &info);
    rc = rc != 0 ? rc : mdb_env_stat(mdb, &stat);
    rc = rc != 0 ? rc : mdb_env_get_fd(mdb, &fd);
    if (rc != 0) {
        return env_error(rc);
    }
    if (fstat(fd, &st) != 0) {
        return ERR_IO;
    }
    off_t need = (off_t)((info.me_last_pgno + 1) * stat.ms_psize);
    if (st.st_size < need && ftruncate(fd, need) != 0) {
        return dir_error(errno);
    }
    return 0;
}

/* What LMDB cannot go on with, found in the middle of something. */
static void on_assert(MDB_env *mdb, const char *what)
{
    const struct env *e = mdb_env_get_userctx(mdb);
    /* After a restart, the other nodes repair this one. */
    (void)flag_store(e->path, FLAG_DAMAGED, true);
    fatal("storage",
          "%s is damaged (%s): " ERROR_DAMAGE_ADVICE,
          e->path, what);
}

size_t env_fit_map(size_t wanted)
{
    /* The kernel puts these bytes on the initial stack, near the top. */
    uint64_t top = getauxval(AT_RANDOM);
    uint64_t space = top == 0 ? UINT64_MAX : UINT64_MAX >> __builtin_clzll(top);
    struct rlimit limit;
    if (getrlimit(RLIMIT_AS, &limit) == 0 && limit.rlim_cur < space) {
        space = limit.rlim_cur;
    }
    uint64_t most = (space / 8 / MAP_STEP_BYTES + 1) * MAP_STEP_BYTES;
    return wanted < most ? wanted : (size_t)most;
}

/* Returns LMDB's error code. */
static int create_mdb(struct env *e, const struct env_options *opt)
{
    unsigned flags = MDB_NORDAHEAD | MDB_NOTLS;
    if (!opt->sync || PLANTED(skip_lmdb_sync)) {
        flags |= MDB_NOSYNC;
    }
    int rc = mdb_env_create(&e->mdb);
    rc = rc != 0 ? rc : mdb_env_set_userctx(e->mdb, e);
    rc = rc != 0 ? rc : mdb_env_set_assert(e->mdb, on_assert);
    rc = rc != 0 ? rc : mdb_env_set_maxdbs(e->mdb, DBS_MAX);
    size_t map_bytes = env_fit_map(opt->map_bytes);
    rc = rc != 0 ? rc : mdb_env_set_mapsize(e->mdb, map_bytes);
    return rc != 0 ? rc : mdb_env_open(e->mdb, opt->path, flags, 0600);
}

/* Returns LMDB's error code. */
static int open_mdb(struct env *e, const struct env_options *opt)
{
    struct stat st;
    bool is_new = lstat(e->file, &st) != 0 && errno == ENOENT;
    int rc = create_mdb(e, opt);
    if (rc == EMFILE) {
        mdb_env_close(e->mdb);
        e->mdb = NULL;
        descriptors_borrow_begin();
        rc = create_mdb(e, opt);
        descriptors_borrow_end();
    }
    if (rc != 0 && is_new) {
        /* A full disk can cut it short, and it would then seem corrupt. */
        (void)unlink(e->file);
    }
    return rc;
}

/* LMDB writes its lock file through a mapping, so a full disk would give SIGBUS
 * where that file has no block. LMDB reports all other errors itself. */
static int allocate_lock_file(int dir_fd)
{
    int fd = openat(dir_fd, LOCK_FILE,
                    O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0) {
        return 0;
    }
    struct stat st;
    bool is_full = fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, LOCK_BYTES) != 0 &&
                   dir_error(errno) == ERR_NOSPACE && fstat(fd, &st) == 0 &&
                   st.st_blocks == 0;
    (void)close(fd); /* nothing was written to it */
    return is_full ? ERR_NOSPACE : 0;
}

/* With copy-on-write, overwriting a block needs free space too. A full disk
 * would then give SIGBUS in the lock file, and stop consumers. Only new files
 * can be exempted, and the lock file holds nothing while the store is closed.
 */
static void avoid_copy_on_write(const struct env *e)
{
    if (!dir_write_in_place(e->lock_fd)) {
        return;
    }
    if (dir_file_is_copied(e->lock_fd, LOCK_FILE)) {
        (void)unlinkat(e->lock_fd, LOCK_FILE, 0);
    }
    if (dir_file_is_copied(e->lock_fd, ENV_DATA_FILE)) {
        log_warning("storage",
                    "%s uses copy-on-write, so this node can stop when the "
                    "disk is full; stop the node, run chattr +C on a new "
                    "directory, copy the data directory's contents into it "
                    "with cp -a --reflink=never, and let it replace the old one",
                    e->file);
    }
}

/* LMDB syncs its file, but not the entries that lead to it. */
static int sync_entries(const struct env_options *opt)
{
    if (!opt->sync) {
        return 0;
    }
    int rc = dir_sync(opt->path);
    return rc != 0 ? rc : dir_sync_parent(opt->path);
}

int env_put_version(MDB_txn *txn, uint32_t version)
{
    MDB_dbi db = 0;
    uint8_t value[4];
    (void)bytes_put_u32(value, version);
    int rc = env_db(txn, FORMAT_DB, 0, &db);
    return rc != 0 ? rc
                   : env_put_checked(txn, db, FORMAT_VERSION,
                                     bytes_of(value, sizeof value));
}

static int write_stamp(MDB_txn *txn, const struct env_options *opt)
{
    MDB_dbi db = 0;
    int rc = env_db(txn, FORMAT_DB, MDB_CREATE, &db);
    rc = rc != 0 ? rc
                 : env_put_checked(txn, db, FORMAT_KIND, bytes_str(opt->kind));
    return rc != 0 ? rc : env_put_version(txn, opt->version);
}

/* Whether anything at all is in the environment. */
static int is_empty(MDB_txn *txn, bool *out)
{
    MDB_dbi main_db = 0;
    MDB_stat stat = {0};
    int rc = mdb_dbi_open(txn, NULL, 0, &main_db);
    rc = rc != 0 ? rc : mdb_stat(txn, main_db, &stat);
    *out = stat.ms_entries == 0;
    return env_error(rc);
}

/* Compares the stamp; *found is the version in the file, 0 when it is new. */
static int read_stamp(MDB_txn *txn, const struct env_options *opt,
                      uint32_t *found, char *error)
{
    MDB_dbi db = 0;
    bool empty = false;
    struct bytes kind = {0};
    struct bytes version = {0};
    int rc = is_empty(txn, &empty);
    if (rc == 0 && empty) {
        *found = 0;
        return 0;
    }
    rc = rc != 0 ? rc : env_db(txn, FORMAT_DB, 0, &db);
    rc = rc != 0 ? rc : env_get_checked(txn, db, FORMAT_KIND, &kind);
    rc = rc != 0 ? rc : env_get_checked(txn, db, FORMAT_VERSION, &version);
    if (rc == ERR_NOTFOUND || (rc == 0 && version.len != 4)) {
        rc = ERR_CORRUPT;
    }
    if (rc != 0) {
        env_explain(error, opt, rc, "read the format stamp");
        return rc;
    }
    if (!bytes_equal_str(kind, opt->kind)) {
        (void)snprintf(error, ERROR_SIZE,
                       "%.120s holds '%.*s' data instead of '%.16s' data; "
                       "check the configured path",
                       opt->path, (int)(kind.len < 16 ? kind.len : 16),
                       (const char *)kind.p, opt->kind);
        return ERR_INVALID;
    }
    struct reader r = reader_of(version);
    *found = reader_u32(&r);
    if (*found < opt->version_min) {
        (void)snprintf(error, ERROR_SIZE,
                       "%.60s was written by an older version (format %u, "
                       "supported: %u to %u); run avocetd --rejoin to move it "
                       "aside and copy the other nodes' data, or start that "
                       "version again",
                       opt->path, *found, opt->version_min, opt->version);
        return ERR_VERSION;
    }
    uint32_t newest = env_options_newest(opt);
    if (*found > newest) {
        (void)snprintf(error, ERROR_SIZE,
                       "%.120s was written by a newer version (format %u, "
                       "supported: up to %u); install that version or newer",
                       opt->path, *found, newest);
        return ERR_VERSION;
    }
    return 0;
}

/* From here on the format is ours: an older program must not take it back. */
static int check_stamp(struct env *e, const struct env_options *opt,
                       char *error)
{
    MDB_txn *txn = NULL;
    uint32_t found = 0;
    int rc = env_begin(e, 0, &txn);
    if (rc != 0) {
        env_explain(error, opt, rc, "begin a transaction");
        return rc;
    }
    rc = read_stamp(txn, opt, &found, error);
    bool stays = found >= opt->version || (found != 0 && opt->stamp_stays);
    e->version_max = env_options_newest(opt);
    e->stamp = stays ? found : opt->version;
    if (rc != 0 || stays) {
        mdb_txn_abort(txn);
        return rc;
    }
    rc = write_stamp(txn, opt);
    if (rc == 0) {
        rc = env_commit(txn);
    } else {
        mdb_txn_abort(txn);
    }
    if (rc != 0) {
        env_explain(error, opt, rc, "write the format stamp");
    }
    return rc;
}

static int open_steps(struct env *e, const struct env_options *opt, char *error)
{
    int rc = dir_create(opt->path);
    if (rc != 0) {
        env_explain(error, opt, rc, "create the directory");
        return rc;
    }
    rc = dir_lock(opt->path, &e->lock_fd);
    if (rc != 0) {
        env_explain(error, opt, rc, "lock the directory");
        return rc;
    }
    (void)unlinkat(e->lock_fd, ENV_COPY_FILE, 0);
    avoid_copy_on_write(e);
    rc = allocate_lock_file(e->lock_fd);
    if (rc != 0) {
        env_explain(error, opt, rc, "allocate the lock file");
        return rc;
    }
    rc = open_mdb(e, opt);
    if (rc == ENOMEM) {
        (void)snprintf(error, ERROR_SIZE,
                       "%.100s: cannot map %zu MiB: out of address space; "
                       "lower storage_map_size, or raise the limit on virtual "
                       "memory (ulimit -v, LimitAS)",
                       opt->path, env_fit_map(opt->map_bytes) >> 20);
        return ERR_IO;
    }
    rc = rc != 0 ? env_error(rc) : fill_short_file(e->mdb);
    rc = rc != 0 ? rc : sync_entries(opt);
    struct stat st = {0};
    rc = rc != 0 || stat(e->file, &st) == 0 ? rc : dir_error(errno);
    if (rc != 0) {
        env_explain(error, opt, rc, "open the data file");
        return rc;
    }
    e->inode = st.st_ino;
    return check_stamp(e, opt, error);
}

int env_open(struct env **out, const struct env_options *opt, char *error)
{
    assert(opt->path != NULL && opt->path[0] != '\0');
    assert(opt->kind != NULL && opt->version > 0 && opt->map_bytes > 0);
    struct env *e = mem_zalloc(1, sizeof *e);
    e->lock_fd = -1;
    e->path = mem_strdup(opt->path);
    e->file = mem_printf("%s/" ENV_DATA_FILE, opt->path);
    e->version = opt->version;
    error[0] = '\0';
    int rc = open_steps(e, opt, error);
    if (rc != 0) {
        env_close(e);
        e = NULL;
    }
    *out = e;
    return rc;
}

void env_close(struct env *e)
{
    if (e == NULL) {
        return;
    }
    if (e->mdb != NULL) {
        mdb_env_close(e->mdb);
    }
    if (e->lock_fd >= 0) {
        (void)close(e->lock_fd); /* nothing was written to it */
    }
    mem_free(e->path);
    mem_free(e->file);
    mem_free(e);
}

const char *env_path(const struct env *e)
{
    return e->path;
}

bool env_is_deleted(const struct env *e)
{
    /* Reading the file's times would make Linux update them at each write. */
    struct statx st;
    return statx(AT_FDCWD, e->file, 0, STATX_INO, &st) == 0
               ? st.stx_ino != e->inode
               : errno == ENOENT;
}

uint32_t env_version(const struct env *e)
{
    return e->version;
}

uint32_t env_version_max(const struct env *e)
{
    return e->version_max;
}

uint32_t env_stamp(const struct env *e)
{
    return e->stamp;
}

uint64_t env_used_bytes(const struct env *e)
{
    MDB_envinfo info = {0};
    MDB_stat stat = {0};
    int rc = mdb_env_info(e->mdb, &info);
    rc = rc != 0 ? rc : mdb_env_stat(e->mdb, &stat);
    assert(rc == 0); /* fails for NULL arguments only */
    return ((uint64_t)info.me_last_pgno + 1) * stat.ms_psize;
}

void env_trim(struct env *e)
{
    int fd = -1;
    int rc = mdb_env_get_fd(e->mdb, &fd);
    assert(rc == 0); /* fails for NULL arguments only */
    (void)!ftruncate(fd, (off_t)env_used_bytes(e));
    e->ahead = 0;
}

void env_write_ahead(struct env *e)
{
    static const uint8_t zeros[64u << 10];
    uint64_t at = env_used_bytes(e);
    if (at + AHEAD_LEAST <= e->ahead) {
        return;
    }
    at = at > e->ahead ? at : e->ahead;
    e->ahead = at + AHEAD_BYTES;
    int fd = -1;
    int rc = mdb_env_get_fd(e->mdb, &fd);
    assert(rc == 0); /* fails for NULL arguments only */
    /* A full disk is for the commit to find out. */
    while (at < e->ahead && pwrite(fd, zeros, sizeof zeros, (off_t)at) > 0) {
        at += sizeof zeros;
    }
}
