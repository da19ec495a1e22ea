#include "storage/rebuild.h"

#include "base/mem.h"
#include "storage/dir.h"
#include "storage/log_format.h"
#include "storage/pages.h"
#include "storage/table_format.h"

#include <assert.h>
#include <fcntl.h>
#include <unistd.h>

#define BATCH_BYTES         (32u << 20)
#define FREE_LIST_DEPTH_MAX 3u
#define FOUND               1

/* The databases with integer keys come first, then those of named values. */
enum { DB_FORMAT = TABLE_MAX, DB_META, DB_RAFT, DATABASES };

struct database {
    char name[TABLE_NAME_SIZE]; /* "": not in this kind of environment */
    bool listed;                /* the main database has its `tree` */
    struct page_tree tree;
    uint64_t copied;
    MDB_dbi target; /* 0: not open yet */
};

struct rebuild {
    bool is_log;
    struct page_file file;
    struct page_roots roots;
    struct database databases[DATABASES];
    unsigned current;
    bool main_lost;
    uint64_t *damaged; /* pages */
    size_t damaged_count, damaged_cap;
    size_t tree_damage;  /* pages of any kind in the current tree */
    uint8_t *free_pages; /* a bit for each page */
    struct env *to;
    MDB_txn *txn;
    size_t batch_bytes;
};

/* ---- which database a row belongs to */

static unsigned database_of_name(struct bytes name)
{
    if (bytes_equal_str(name, FORMAT_KIND) ||
        bytes_equal_str(name, FORMAT_VERSION) ||
        bytes_equal_str(name, META_COPY)) {
        return DB_FORMAT;
    }
    bool raft = bytes_equal_str(name, RAFT_VOTE) ||
                bytes_equal_str(name, RAFT_NEXT) ||
                bytes_equal_str(name, RAFT_JOURNAL);
    return raft ? DB_RAFT : DB_META;
}

static bool belongs(const struct rebuild *r, unsigned db, struct bytes key,
                    struct bytes value)
{
    if (r->databases[db].name[0] == '\0') {
        return false;
    }
    if (db >= TABLE_MAX) {
        return db == database_of_name(key) && env_is_checked(key, value);
    }
    uint64_t number = 0;
    MDB_val val = env_val(value.p, value.len);
    if (key_decode(env_val(key.p, key.len), &number) != 0) {
        return false;
    }
    return r->is_log ? entry_decode(number, val, &(struct entry_record){0}) == 0
                     : row_decode((uint8_t)db, number, val, &value) == 0;
}

static bool lacks_rows(const struct rebuild *r, unsigned db)
{
    return r->main_lost || r->databases[db].copied < r->databases[db].tree.rows;
}

/* ---- visitors */

static int note_damage(void *ctx, uint64_t page, bool is_leaf)
{
    struct rebuild *r = ctx;
    r->damaged = mem_grow(r->damaged, &r->damaged_cap, r->damaged_count + 1,
                          sizeof *r->damaged);
    r->damaged[r->damaged_count++] = page;
    return 0;
}

/* The unused space of any other page may hold outdated rows with valid
 * checksums, because LMDB reuses its page buffers. */
static int note_damaged_leaf(void *ctx, uint64_t page, bool is_leaf)
{
    struct rebuild *r = ctx;
    r->tree_damage++;
    return is_leaf ? note_damage(ctx, page, true) : 0;
}

static int skip_row(void *ctx, struct bytes key, struct bytes value)
{
    return 0;
}

static int check_named(void *ctx, struct bytes name, struct bytes value)
{
    return env_is_checked(name, value) ? 0 : note_damage(ctx, 0, false);
}

static int note_database(void *ctx, struct bytes name, struct bytes value)
{
    struct rebuild *r = ctx;
    assert(r != NULL);
    for (struct database *d = r->databases; d < r->databases + DATABASES; d++) {
        if (bytes_equal_str(name, d->name) && value.len == sizeof d->tree &&
            !d->listed) {
            memcpy(&d->tree, value.p, sizeof d->tree);
            d->listed = true;
            /* Pages 0 and 1 are the meta pages. */
            return d->tree.root > 1 ? 0 : note_damage(r, 0, false);
        }
    }
    return note_damage(r, 0, false);
}

/* The value is a count, and then so many page numbers. */
static int note_free_pages(void *ctx, struct bytes key, struct bytes value)
{
    struct rebuild *r = ctx;
    uint64_t count = 0;
    for (uint64_t i = 0; i <= count; i++) {
        uint64_t number = 0;
        if (i >= value.len / sizeof number) {
            return ERR_CORRUPT;
        }
        memcpy(&number, value.p + i * sizeof number, sizeof number);
        if (i == 0) {
            count = number;
        } else if (number < 2) {
            return ERR_CORRUPT;
        } else if (number <
                   r->file.page_count) { /* else it was never written */
            r->free_pages[number / 8] |= (uint8_t)(1u << number % 8);
        }
    }
    return 0;
}

static int commit(struct rebuild *r)
{
    int rc = r->txn != NULL ? env_commit(r->txn) : 0;
    r->txn = NULL;
    r->batch_bytes = 0;
    return rc;
}

static int open_target(struct rebuild *r, unsigned db)
{
    struct database *d = &r->databases[db];
    unsigned flags = MDB_CREATE | (db < TABLE_MAX ? MDB_INTEGERKEY : 0);
    int rc = r->txn != NULL ? 0 : env_begin(r->to, 0, &r->txn);
    return rc != 0 || d->target != 0
               ? rc
               : env_db(r->txn, d->name, flags, &d->target);
}

/* The first row with a key wins, but the stamp of the copy gives way. */
static int copy_row(void *ctx, struct bytes key, struct bytes value)
{
    struct rebuild *r = ctx;
    struct database *d = &r->databases[r->current];
    int rc = open_target(r, r->current);
    if (rc != 0) {
        return rc;
    }
    MDB_val k = env_val(key.p, key.len);
    MDB_val v = env_val(value.p, value.len);
    rc = mdb_put(r->txn, d->target, &k, &v,
                 r->current == DB_FORMAT ? 0 : MDB_NOOVERWRITE);
    if (rc != 0) {
        return rc == MDB_KEYEXIST ? 0 : env_error(rc);
    }
    d->copied++;
    r->batch_bytes += value.len + NODE_OVERHEAD;
    return r->batch_bytes >= BATCH_BYTES ? commit(r) : 0;
}

/* The count of rows keeps out deleted ones, which may linger in a page. */
static int copy_if_missing(void *ctx, struct bytes key, struct bytes value)
{
    struct rebuild *r = ctx;
    return lacks_rows(r, r->current) && belongs(r, r->current, key, value)
               ? copy_row(r, key, value)
               : ERR_NOTFOUND;
}

static int copy_orphan(void *ctx, struct bytes key, struct bytes value)
{
    struct rebuild *r = ctx;
    for (unsigned tried = 0; tried < DATABASES; tried++) {
        if (lacks_rows(r, r->current) && belongs(r, r->current, key, value)) {
            return copy_row(r, key, value);
        }
        r->current = (r->current + 1) % DATABASES;
    }
    return 0;
}

/* ---- steps */

static int walk(struct rebuild *r, const struct page_tree *tree,
                int (*row)(void *, struct bytes, struct bytes))
{
    return pages_walk(&r->file, tree, 0,
                      &(struct page_visitor){row, note_damage, r});
}

static void name_databases(struct rebuild *r)
{
    struct database *d = r->databases;
    for (uint8_t table = 0; !r->is_log && table < TABLE_MAX; table++) {
        table_name(table, d[table].name);
    }
    d[DB_FORMAT] = (struct database){.name = FORMAT_DB};
    d[DB_META] = (struct database){.name = "meta"};
    if (r->is_log) {
        d[0] = (struct database){.name = "entries"};
        d[DB_RAFT] = (struct database){.name = "raft"};
    }
}

static bool read_free_pages(struct rebuild *r, const struct page_tree *tree)
{
    r->damaged_count = 0;
    mem_free(r->free_pages);
    r->free_pages = mem_zalloc(r->file.page_count / 8 + 1, 1);
    return walk(r, tree, note_free_pages) == 0 && r->damaged_count == 0;
}

static int stop_walk(void *ctx, uint64_t page, bool is_leaf)
{
    return ERR_CORRUPT;
}

/* The keys of the free list are the commits. Each one frees the main page. */
static int find_next_commit(void *ctx, struct bytes key, struct bytes value)
{
    const struct page_roots *roots = ctx;
    uint64_t next = roots->commit + 1;
    bool found = memcmp(key.p, &next, sizeof next) == 0 &&
                 memmem(value.p, value.len, &roots->main.root,
                        sizeof roots->main.root) != NULL;
    return found ? FOUND : ERR_NOTFOUND;
}

static int find_format(void *ctx, struct bytes key, struct bytes value)
{
    return bytes_equal_str(key, FORMAT_DB) ? FOUND : 0;
}

/* Sets tree->root to the first page in use below which `row` finds its row. */
static bool find_root(struct rebuild *r, struct page_tree *tree, uint64_t key,
                      int (*row)(void *, struct bytes, struct bytes))
{
    const struct page_visitor visitor = {row, stop_walk, &r->roots};
    for (uint64_t page = 2; page < r->file.page_count; page++) {
        tree->root = page;
        if ((r->free_pages == NULL ||
             (r->free_pages[page / 8] >> page % 8 & 1) == 0) &&
            pages_walk(&r->file, tree, key, &visitor) == FOUND) {
            return true;
        }
    }
    return false;
}

/* If the lost meta page was the newer one, finds the roots that it had. */
static void replace_meta(struct rebuild *r)
{
    struct page_tree free_list = {.flags = MDB_INTEGERKEY,
                                  .depth = FREE_LIST_DEPTH_MAX};
    struct page_tree main_db = {.depth = 1};
    off_t size = lseek(r->file.fd, 0, SEEK_END);
    r->file.page_count = size > 0 ? (uint64_t)size / r->file.page_size : 0;
    while (free_list.depth > 0 &&
           !find_root(r, &free_list, r->roots.commit + 1, find_next_commit)) {
        free_list.depth--;
    }
    if (free_list.depth > 0 && read_free_pages(r, &free_list) &&
        find_root(r, &main_db, 0, find_format)) {
        r->roots.free = free_list;
        r->roots.main = main_db;
    }
    r->damaged_count = 0;
}

static bool is_damaged(struct rebuild *r)
{
    if (r->roots.meta_lost) {
        replace_meta(r);
    }
    name_databases(r);
    (void)walk(r, &r->roots.main, note_database);
    r->main_lost = r->damaged_count > 0;
    for (unsigned db = 0; db < DATABASES && r->damaged_count == 0; db++) {
        if (r->databases[db].listed) {
            (void)walk(r, &r->databases[db].tree,
                       db == DB_META && !r->is_log ? check_named : skip_row);
        }
    }
    return r->damaged_count > 0 || r->roots.meta_lost;
}

static int copy_tree(struct rebuild *r, unsigned db)
{
    const struct page_visitor copier = {copy_row, note_damaged_leaf, r};
    const struct page_visitor carver = {.row = copy_if_missing, .ctx = r};
    r->current = db;
    r->tree_damage = 0;
    r->damaged_count = 0;
    int rc = open_target(r, db);
    rc =
        rc != 0 ? rc : pages_walk(&r->file, &r->databases[db].tree, 0, &copier);
    for (size_t i = 0; rc == 0 && i < r->damaged_count; i++) {
        rc = pages_carve(&r->file, r->damaged[i], r->tree_damage == 1, &carver);
    }
    return rc;
}

/* Free pages hold outdated rows, so this needs their complete list. Without the
 * main database no count shows what is missing, so no other page may be lost.
 */
static int copy_orphans(struct rebuild *r)
{
    if (!read_free_pages(r, &r->roots.free)) {
        return r->main_lost ? ERR_CORRUPT : 0;
    }
    int rc = pages_scan(&r->file, r->free_pages,
                        &(struct page_visitor){copy_orphan, note_damage, r});
    return rc == 0 && r->main_lost && r->damaged_count > 1 ? ERR_CORRUPT : rc;
}

/* Replaces a lost meta record of a state with its copy, if there is one. */
static int restore_meta(struct rebuild *r)
{
    int rc = open_target(r, DB_META);
    rc = rc != 0 ? rc : open_target(r, DB_FORMAT);
    MDB_dbi meta = r->databases[DB_META].target;
    MDB_dbi format = r->databases[DB_FORMAT].target;
    struct bytes value;
    if (rc != 0 || env_get_checked(r->txn, meta, META_STATE, &value) == 0 ||
        env_get_checked(r->txn, format, META_COPY, &value) != 0) {
        return rc;
    }
    return env_put_checked(r->txn, meta, META_STATE, value);
}

static int copy_all(struct rebuild *r, const struct env_options *to,
                    struct rebuild_report *report)
{
    char ignored[256];
    struct env_options newest = *to;
    newest.version = env_options_newest(to);
    int rc = env_open(&r->to, &newest, ignored);
    bool incomplete = false;
    for (unsigned db = 0; rc == 0 && db < DATABASES; db++) {
        rc = r->databases[db].listed && !r->main_lost ? copy_tree(r, db) : 0;
        incomplete = incomplete || lacks_rows(r, db);
    }
    rc = rc == 0 && incomplete ? copy_orphans(r) : rc;
    rc = rc == 0 && !r->is_log ? restore_meta(r) : rc;
    rc = rc != 0 ? rc : commit(r);
    for (unsigned table = 0; table < TABLE_MAX; table++) {
        const struct database *d = &r->databases[table];
        report->rows += d->copied;
        if (!r->main_lost && lacks_rows(r, table)) {
            report->missing[table] = d->tree.rows - d->copied;
        }
    }
    report->rebuilt = rc == 0;
    mdb_txn_abort(r->txn);
    env_close(r->to);
    return rc;
}

int storage_rebuild(const char *from, const struct env_options *to,
                    struct rebuild_report *report)
{
    *report = (struct rebuild_report){0};
    int directory = -1;
    if (dir_lock(from, &directory) != 0) {
        return 0;
    }
    struct rebuild r = {.is_log = strcmp(to->kind, "log") == 0};
    int fd = openat(directory, ENV_DATA_FILE, O_RDONLY | O_CLOEXEC);
    int rc = 0;
    if (fd >= 0) {
        bool needed = pages_open(fd, &r.file, &r.roots) && is_damaged(&r);
        rc = needed ? copy_all(&r, to, report) : 0;
        (void)close(fd); /* read only */
    }
    (void)close(directory);
    mem_free(r.damaged);
    mem_free(r.free_pages);
    return rc;
}
