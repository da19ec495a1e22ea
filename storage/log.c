#include "storage/log.h"

#include "base/error.h"
#include "base/mem.h"
#include "storage/env_lmdb.h"
#include "storage/journal_set.h"
#include "storage/log_format.h"
#include "storage/log_verify.h"
#include "storage/read_ahead.h"

#include <assert.h>
#include <endian.h>
#include <stdatomic.h>
#include <string.h>

/* One LMDB transaction. The log takes its bounds after the commit. */
struct change {
    MDB_txn *txn;
    uint64_t first;
    uint64_t next;       /* in LMDB */
    uint64_t generation; /* of the journal afterwards; 0: it stays */
    struct journal_span moved[JOURNAL_SET_MAX];
    uint32_t version; /* the new format; 0: it stays */
    uint64_t used;    /* bytes of entries afterwards */
};

struct move {
    bool running;
    bool failed; /* the last one, and no commit has succeeded since */
    struct change change;
    uint64_t trim_to;
    int rc;
};

struct entry_log {
    struct env *env;
    MDB_dbi entries;
    MDB_dbi raft;
    MDB_dbi meta;
    uint64_t first; /* == next when empty */
    uint64_t next;
    uint64_t journal_first; /* the entries before it are in LMDB */
    struct journal_set journals;
    struct move move;
    bool sync;
    _Atomic uint64_t file_bytes, used_bytes;
    /* Growing moves the map, which a scan reads: the later one gives way. */
    _Atomic bool map_in_use;
    _Atomic bool verifying; /* likewise, but a scan does not wait for it */
};

static uint64_t entries_bytes(const struct entry_log *l, MDB_txn *txn)
{
    MDB_stat s = {0};
    (void)mdb_stat(txn, l->entries, &s);
    return (s.ms_branch_pages + s.ms_leaf_pages + s.ms_overflow_pages) *
           s.ms_psize;
}

static void set_usage(struct entry_log *l, uint64_t used)
{
    uint64_t journal = (uint64_t)l->journals.count * JOURNAL_BYTES;
    atomic_store(&l->file_bytes, env_used_bytes(l->env) + journal);
    atomic_store(&l->used_bytes, used + journal);
}

void entry_log_usage(const struct entry_log *l, uint64_t *file, uint64_t *used)
{
    *file = atomic_load(&l->file_bytes);
    *used = atomic_load(&l->used_bytes);
}

/* ---- opening */

/* First and last index of a log that is not empty, checked to have no hole. */
static int read_ends(struct entry_log *l, MDB_txn *txn, size_t count)
{
    MDB_cursor *cursor = NULL;
    uint64_t last = 0;
    int rc = env_error(mdb_cursor_open(txn, l->entries, &cursor));
    if (rc != 0) {
        return rc;
    }
    rc = cursor_index(cursor, MDB_FIRST, &l->first);
    rc = rc != 0 ? rc : cursor_index(cursor, MDB_LAST, &last);
    mdb_cursor_close(cursor);
    if (rc != 0) {
        return rc == ERR_NOTFOUND ? ERR_CORRUPT : rc;
    }
    l->next = last + 1;
    return l->first == 0 || l->next - l->first != count ? ERR_CORRUPT : 0;
}

static int read_bounds(struct entry_log *l, MDB_txn *txn)
{
    MDB_stat stat;
    int rc = env_error(mdb_stat(txn, l->entries, &stat));
    if (rc != 0) {
        return rc;
    }
    if (stat.ms_entries > 0) {
        return read_ends(l, txn, stat.ms_entries);
    }
    rc = read_number(txn, l->raft, RAFT_NEXT, &l->next);
    if (rc == ERR_NOTFOUND) {
        l->next = 1;
        rc = 0;
    }
    l->first = l->next;
    return rc != 0 ? rc : l->next == 0 ? ERR_CORRUPT : 0;
}

/* LMDB takes a missing or empty file for a new one. A new log has no journal,
 * because it gets one only after its first writes. */
static int check_without_journal(const struct entry_log *l, MDB_txn *txn)
{
    MDB_stat raft = {0};
    int rc = env_error(mdb_stat(txn, l->raft, &raft));
    bool blank = raft.ms_entries == 0 && l->next == 1;
    bool lost = blank && journal_set_exists(env_path(l->env));
    return rc == 0 && lost ? ERR_CORRUPT : rc;
}

/* Only reads it, so that a node starts on a full disk. */
static int open_journal(struct entry_log *l, MDB_txn *txn)
{
    uint64_t generation = 0;
    l->journal_first = l->next;
    int rc = read_number(txn, l->raft, RAFT_JOURNAL, &generation);
    if (rc != 0) {
        return rc == ERR_NOTFOUND ? check_without_journal(l, txn) : rc;
    }
    rc = journal_set_open(&l->journals, env_path(l->env), journal_count(l->env),
                          generation, l->next, l->sync);
    l->next += journal_set_length(&l->journals);
    return rc;
}

static int open_dbs(struct entry_log *l)
{
    MDB_txn *txn = NULL;
    int rc = env_begin(l->env, 0, &txn);
    if (rc != 0) {
        return rc;
    }
    rc = env_db(txn, "entries", MDB_CREATE | MDB_INTEGERKEY, &l->entries);
    rc = rc != 0 ? rc : env_db(txn, "raft", MDB_CREATE, &l->raft);
    rc = rc != 0 ? rc : env_db(txn, "meta", MDB_CREATE, &l->meta);
    rc = rc != 0 ? rc : env_check_databases(txn, 3);
    rc = rc != 0 ? rc : read_bounds(l, txn);
    rc = rc != 0 ? rc : open_journal(l, txn);
    if (rc != 0) {
        mdb_txn_abort(txn);
        return rc;
    }
    set_usage(l, entries_bytes(l, txn));
    return env_commit(txn);
}

struct env_options entry_log_env_options(const struct env_options *opt)
{
    struct env_options out = *opt;
    out.version_max = ENTRY_LOG_PAIR_VERSION;
    return out;
}

int entry_log_open(struct entry_log **out, const struct env_options *opt,
                   char *error)
{
    struct entry_log *l = mem_zalloc(1, sizeof *l);
    const struct env_options either = entry_log_env_options(opt);
    l->sync = opt->sync;
    *out = NULL;
    int rc = env_open(&l->env, &either, error);
    if (rc == 0) {
        rc = open_dbs(l);
        if (rc != 0) {
            env_explain(error, opt, rc, "read the log");
        }
    }
    if (rc != 0) {
        entry_log_close(l);
        return rc;
    }
    *out = l;
    return 0;
}

void entry_log_close(struct entry_log *l)
{
    if (l == NULL) {
        return;
    }
    journal_set_close(&l->journals);
    env_close(l->env);
    mem_free(l);
}

struct env *entry_log_env(struct entry_log *l)
{
    return l->env;
}

/* ---- reading */

void entry_log_bounds(const struct entry_log *l, uint64_t *first,
                      uint64_t *last)
{
    *first = l->first;
    *last = l->next - 1;
}

/* Advances *from; ERR_NOTFOUND: LMDB does not have that entry. */
static int read_range(MDB_cursor *cursor, uint64_t *from, uint64_t to,
                      int (*fn)(void *ctx, const struct entry_record *rec),
                      void *ctx)
{
    MDB_val key = env_val(from, sizeof *from);
    MDB_val val;
    struct read_ahead ahead = {0};
    int rc = mdb_cursor_get(cursor, &key, &val, MDB_SET_KEY);
    for (;; ++*from) {
        uint64_t index = *from;
        if (rc != 0) {
            return env_error(rc);
        }
        if (key.mv_size != sizeof index ||
            memcmp(key.mv_data, &index, sizeof index) != 0) {
            return ERR_CORRUPT;
        }
        read_ahead(&ahead, val.mv_data, val.mv_size);
        struct entry_record rec;
        int stop = entry_decode(index, val, &rec);
        stop = stop != 0 ? stop : fn(ctx, &rec);
        if (stop != 0 || index == to) {
            return stop;
        }
        rc = mdb_cursor_get(cursor, &key, &val, MDB_NEXT);
    }
}

int entry_log_read(struct entry_log *l, uint64_t from, uint64_t to,
                   int (*fn)(void *ctx, const struct entry_record *rec),
                   void *ctx)
{
    if (from > to) {
        return 0;
    }
    if (from < l->first || to >= l->next) {
        return ERR_NOTFOUND;
    }
    int rc = entry_log_scan(l, from, to, fn, ctx);
    return rc == ERR_NOTFOUND ? ERR_CORRUPT : rc;
}

/* A cursor in a read transaction of its own; reading_end() ends both. */
static int reading_begin(struct entry_log *l, MDB_cursor **cursor)
{
    MDB_txn *txn = NULL;
    int rc = env_begin(l->env, MDB_RDONLY, &txn);
    if (rc != 0) {
        return rc;
    }
    rc = env_error(mdb_cursor_open(txn, l->entries, cursor));
    if (rc != 0) {
        mdb_txn_abort(txn);
    }
    return rc;
}

static void reading_end(MDB_cursor *cursor)
{
    MDB_txn *txn = mdb_cursor_txn(cursor);
    mdb_cursor_close(cursor);
    mdb_txn_abort(txn);
}

int entry_log_scan(struct entry_log *l, uint64_t from, uint64_t to,
                   int (*fn)(void *ctx, const struct entry_record *rec),
                   void *ctx)
{
    assert(from <= to);
    MDB_cursor *cursor = NULL;
    if (atomic_exchange(&l->map_in_use, true)) {
        return ERR_BUSY;
    }
    int rc = reading_begin(l, &cursor);
    if (rc == 0) {
        rc = read_range(cursor, &from, to, fn, ctx);
        reading_end(cursor);
    }
    if (rc == ERR_NOTFOUND) {
        rc = journal_set_scan(&l->journals, from, to, fn, ctx);
    }
    atomic_store(&l->map_in_use, false);
    return rc;
}

int entry_log_rewind(struct entry_log *l, uint64_t last, uint64_t bytes,
                     uint64_t *first)
{
    assert(last >= l->first && last < l->next);
    const struct journal_span older = journal_set_span(&l->journals, 0);
    const struct journal_span newer = journal_set_span(&l->journals, 1);
    for (*first = last; *first > l->journal_first; --*first) {
        size_t i = *first - 1 - l->journal_first;
        const struct entry_record *rec =
            i < older.n ? &older.records[i] : &newer.records[i - older.n];
        size_t size = ENTRY_HEADER + rec->payload.len;
        if (size > bytes) {
            return 0;
        }
        bytes -= size;
    }
    MDB_cursor *cursor = NULL;
    int rc = reading_begin(l, &cursor);
    if (rc != 0) {
        return rc;
    }
    uint64_t before = *first - 1;
    MDB_val key = env_val(&before, sizeof before);
    MDB_val val;
    for (MDB_cursor_op op = MDB_SET; *first > l->first;
         --*first, op = MDB_PREV) {
        rc = mdb_cursor_get(cursor, &key, &val, op);
        if (rc != 0 || val.mv_size > bytes) {
            break;
        }
        bytes -= val.mv_size;
    }
    reading_end(cursor);
    return rc == MDB_NOTFOUND ? ERR_CORRUPT : env_error(rc);
}

int entry_log_vote(struct entry_log *l, uint64_t *term, uint64_t *voted_for)
{
    MDB_txn *txn = NULL;
    *term = 0;
    *voted_for = 0;
    int rc = env_begin(l->env, MDB_RDONLY, &txn);
    if (rc != 0) {
        return rc;
    }
    struct bytes v = {0};
    rc = env_get_checked(txn, l->raft, RAFT_VOTE, &v);
    if (rc == 0) {
        struct reader r = reader_of(v);
        *term = reader_u64(&r);
        *voted_for = reader_u64(&r);
        rc = reader_done(&r) ? 0 : ERR_CORRUPT;
    }
    mdb_txn_abort(txn);
    return rc == ERR_NOTFOUND ? 0 : rc;
}

/* ---- writing */

static int put_vote(const struct entry_log *l, MDB_txn *txn, uint64_t term,
                    uint64_t voted_for)
{
    struct buf b = {0};
    buf_add_u64(&b, term);
    buf_add_u64(&b, voted_for);
    int rc = env_put_checked(txn, l->raft, RAFT_VOTE, buf_bytes(&b));
    buf_close(&b);
    return rc;
}

static int put_number(const struct entry_log *l, MDB_txn *txn, const char *name,
                      uint64_t value)
{
    struct buf b = {0};
    buf_add_u64(&b, value);
    int rc = env_put_checked(txn, l->raft, name, buf_bytes(&b));
    buf_close(&b);
    return rc;
}

/* Deletes [from, to). */
static int delete_range(const struct entry_log *l, MDB_txn *txn, uint64_t from,
                        uint64_t to)
{
    for (uint64_t index = from; index < to; index++) {
        MDB_val key = env_val(&index, sizeof index);
        int rc = mdb_del(txn, l->entries, &key, NULL);
        if (rc != 0) {
            return rc == MDB_NOTFOUND ? ERR_CORRUPT : env_error(rc);
        }
    }
    return 0;
}

static int wipe(const struct entry_log *l, struct change *c, uint64_t next)
{
    c->first = next;
    c->next = next;
    return env_error(mdb_drop(c->txn, l->entries, 0));
}

static int cut_tail(const struct entry_log *l, struct change *c, uint64_t from)
{
    if (from >= c->next) {
        return 0;
    }
    if (from <= c->first) {
        return wipe(l, c, from);
    }
    int rc = delete_range(l, c->txn, from, c->next);
    c->next = from;
    return rc;
}

static int append(const struct entry_log *l, MDB_txn *txn,
                  const struct entry_record *rec)
{
    MDB_val key = env_val(&rec->index, sizeof rec->index);
    MDB_val val = {.mv_size = ENTRY_HEADER + rec->payload.len};
    int rc = mdb_put(txn, l->entries, &key, &val, MDB_APPEND | MDB_RESERVE);
    if (rc != 0) {
        /* Not above the last key: the file is not what its bounds said. */
        return rc == MDB_KEYEXIST ? ERR_CORRUPT : env_error(rc);
    }
    uint8_t *out = val.mv_data;
    uint64_t term = htobe64(rec->term);
    uint32_t crc = htobe32(entry_crc(rec));
    memcpy(out, &term, 8);
    memcpy(out + 8, &crc, 4);
    out[12] = rec->type;
    if (rec->payload.len > 0) {
        memcpy(out + ENTRY_HEADER, rec->payload.p, rec->payload.len);
    }
    return 0;
}

static int append_all(const struct entry_log *l, struct change *c,
                      const struct entry_record *records, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        assert(records[i].index == c->next);
        int rc = append(l, c->txn, &records[i]);
        if (rc != 0) {
            return rc;
        }
        c->next++;
    }
    return 0;
}

static int trim(const struct entry_log *l, struct change *c, uint64_t to)
{
    uint64_t first = to >= c->next ? c->next : to + 1;
    if (first <= c->first) {
        return 0;
    }
    int rc = delete_range(l, c->txn, c->first, first);
    c->first = first;
    return rc;
}

/* Copies entries of the journal, except those that `b` deletes anyway. */
static int copy_span(const struct entry_log *l, struct change *c,
                     const struct entry_log_batch *b, struct journal_span span)
{
    if (span.n == 0 || b->wipe) {
        return 0;
    }
    int rc = 0;
    if (b->trim_to >= c->next && b->truncate_from == 0) {
        uint64_t last = b->trim_to - c->next;
        size_t trimmed = last < span.n ? last + 1 : span.n;
        rc = wipe(l, c, c->next + trimmed);
        span.records += trimmed;
        span.n -= trimmed;
    }
    return rc != 0 ? rc : append_all(l, c, span.records, span.n);
}

static int flush_journal(const struct entry_log *l, struct change *c,
                         const struct entry_log_batch *b)
{
    int rc = put_number(l, c->txn, RAFT_JOURNAL, c->generation);
    if (rc == 0 && c->version != 0) {
        rc = env_put_version(c->txn, c->version);
    }
    for (unsigned age = 0; rc == 0 && age < JOURNAL_SET_MAX; age++) {
        rc = copy_span(l, c, b, c->moved[age]);
    }
    return rc;
}

static int apply(const struct entry_log *l, struct change *c,
                 const struct entry_log_batch *b)
{
    int rc = c->generation != 0 ? flush_journal(l, c, b) : 0;
    if (rc == 0 && b->vote_set) {
        rc = put_vote(l, c->txn, b->term, b->voted_for);
    }
    if (rc == 0 && b->wipe) {
        rc = wipe(l, c, b->wipe_next);
    }
    if (rc == 0 && b->truncate_from != 0) {
        rc = cut_tail(l, c, b->truncate_from);
    }
    rc = rc != 0 ? rc : append_all(l, c, b->records, b->n);
    rc = rc != 0 ? rc : trim(l, c, b->trim_to);
    if (rc == 0 && b->meta != NULL) {
        rc = env_put_checked(c->txn, l->meta, b->meta, b->meta_value);
    }
    if (rc == 0 && c->first == c->next) {
        rc = put_number(l, c->txn, RAFT_NEXT, c->next);
    }
    return rc;
}

static bool cuts(const struct entry_log *l, const struct entry_log_batch *b)
{
    return b->wipe || (b->truncate_from != 0 && b->truncate_from < l->next);
}

static bool only_appends(const struct entry_log *l,
                         const struct entry_log_batch *b)
{
    bool trims = b->trim_to >= l->first && (l->first < l->next || b->n > 0);
    return !b->vote_set && !cuts(l, b) && !trims && b->meta == NULL;
}

static bool trims_journal(const struct entry_log *l,
                          const struct entry_log_batch *b)
{
    return b->trim_to >= l->journal_first && l->journal_first < l->next;
}

/* Uses nothing of `l` that an append changes. */
static int transact(const struct entry_log *l, struct change *c,
                    const struct entry_log_batch *b)
{
    int rc = env_begin(l->env, 0, &c->txn);
    if (rc != 0) {
        return rc;
    }
    rc = apply(l, c, b);
    if (rc != 0) {
        mdb_txn_abort(c->txn);
        return rc;
    }
    c->used = entries_bytes(l, c->txn);
    return env_commit(c->txn);
}

static void take_bounds(struct entry_log *l, const struct change *c)
{
    set_usage(l, c->used);
    l->first = c->first;
    l->journal_first = c->next;
    l->next = c->next + journal_set_length(&l->journals);
    l->move.failed = false;
}

/* `files` is the number of journal files afterwards. */
static int commit(struct entry_log *l, const struct entry_log_batch *b,
                  unsigned files)
{
    assert(!l->move.running);
    struct change c = {.first = l->first, .next = l->journal_first};
    if (files > l->journals.count) {
        c.version =
            files == 2 ? ENTRY_LOG_PAIR_VERSION : ENTRY_LOG_JOURNAL_VERSION;
    }
    bool flushes = files > 0 && (c.version != 0 || b->n > 0 || cuts(l, b) ||
                                 trims_journal(l, b));
    if (flushes) {
        /* A commit that reports an error may still have reached the disk. */
        journal_set_seal(&l->journals);
        c.generation = journal_set_next_generation(&l->journals, files);
        c.moved[0] = journal_set_span(&l->journals, 0);
        c.moved[1] = journal_set_span(&l->journals, 1);
    }
    env_write_ahead(l->env);
    int rc = transact(l, &c, b);
    if (rc != 0) {
        return rc;
    }
    if (flushes) {
        journal_set_restart(&l->journals, files);
    }
    take_bounds(l, &c);
    return 0;
}

/* Deleting takes room as well, since LMDB writes pages anew. */
static int commit_to_lmdb(struct entry_log *l, const struct entry_log_batch *b)
{
    int rc = commit(l, b, l->journals.count);
    while (rc == ERR_FULL && b->n == 0) {
        if (atomic_exchange(&l->map_in_use, true)) {
            break;
        }
        rc = l->verifying ? ERR_NOSPACE : env_grow(l->env);
        atomic_store(&l->map_in_use, false);
        rc = rc != 0 ? rc : commit(l, b, l->journals.count);
    }
    return rc == ERR_FULL ? ERR_NOSPACE : rc;
}

int entry_log_append(struct entry_log *l, const struct entry_log_batch *b)
{
    if (!only_appends(l, b)) {
        return ERR_FULL;
    }
    if (b->n == 0) {
        return 0;
    }
    /* Writing a large append twice costs more than an LMDB commit, but less
     * than waiting for a move, or for LMDB's second sync on a slow disk. */
    bool large = journal_frame_bytes(b->records, b->n) > JOURNAL_SMALL_FRAME;
    if (l->journals.count == 0 ||
        (large && !l->move.running && !b->slow_syncs)) {
        return ERR_FULL;
    }
    assert(b->records[0].index == l->next);
    int rc = journal_set_append(&l->journals, b->records, b->n);
    l->next += rc == 0 ? b->n : 0;
    return rc == ERR_NOSPACE ? ERR_FULL : rc;
}

int entry_log_commit(struct entry_log *l, const struct entry_log_batch *b)
{
    assert(!b->wipe || b->wipe_next > 0);
    int rc = entry_log_append(l, b);
    if (rc != ERR_FULL) {
        return rc;
    }
    rc = commit_to_lmdb(l, b);
    if (rc == ERR_NOSPACE && b->n == 0 && trims_journal(l, b) &&
        l->first < l->journal_first) {
        /* Frees the pages that the next attempt needs for the journal. */
        const struct entry_log_batch part = {.trim_to = l->journal_first - 1};
        int freed = commit_to_lmdb(l, &part);
        rc = freed != 0 ? freed : rc;
    }
    return rc;
}

int entry_log_upgrade(struct entry_log *l, uint32_t version)
{
    assert(version == ENTRY_LOG_JOURNAL_VERSION ||
           version == ENTRY_LOG_PAIR_VERSION);
    unsigned files = version == ENTRY_LOG_PAIR_VERSION ? 2 : 1;
    if (l->journals.count >= files) {
        return 0;
    }
    const struct entry_log_batch nothing = {0};
    int rc = journal_set_create(&l->journals, env_path(l->env), files, l->sync);
    rc = rc != 0 ? rc : commit(l, &nothing, files);
    return rc == ERR_FULL ? ERR_NOSPACE : rc;
}

/* ---- moves */

bool entry_log_can_move(const struct entry_log *l)
{
    return l->journals.count == 2 && !journal_set_sealed(&l->journals) &&
           !l->move.failed;
}

bool entry_log_move_begin(struct entry_log *l, uint64_t trim_to)
{
    assert(!l->move.running);
    if (!entry_log_can_move(l)) {
        return false;
    }
    if (trim_to >= l->journal_first) {
        journal_set_rotate(&l->journals);
    }
    struct change c = {.first = l->first, .next = l->journal_first};
    if (l->journals.rotated) {
        c.generation = l->journals.generation + 1;
        c.moved[0] = journal_set_span(&l->journals, 0);
    } else if (trim_to < c.first || c.first == c.next) {
        return false;
    }
    l->move = (struct move){.running = true, .change = c, .trim_to = trim_to};
    return true;
}

/* No append waits for it, so env_write_ahead() would only add to the writes. */
void entry_log_move_run(struct entry_log *l)
{
    const struct entry_log_batch b = {.trim_to = l->move.trim_to};
    l->move.rc = transact(l, &l->move.change, &b);
}

/* A failed move may have reached the disk. The newer file follows LMDB in
 * either case, so it need not be sealed. */
int entry_log_move_end(struct entry_log *l)
{
    struct move *m = &l->move;
    assert(m->running);
    m->running = false;
    if (m->rc != 0) {
        m->failed = true;
        return m->rc == ERR_FULL ? ERR_NOSPACE : m->rc;
    }
    if (m->change.generation != 0) {
        journal_set_release(&l->journals);
    }
    take_bounds(l, &m->change);
    return 0;
}

/* ---- latent damage */

bool entry_log_verify(struct entry_log *l, struct log_pass *pass,
                      uint64_t *bytes)
{
    if (pass->journal < JOURNAL_SET_MAX) {
        const struct journal *j = l->journals.files[pass->journal];
        *bytes = 0;
        if (j != NULL && journal_verify(j, pass->offset, bytes) != 0) {
            pass->damage |= LOG_DAMAGE_JOURNAL;
        }
        pass->offset = *bytes == 0 ? 0 : pass->offset + *bytes;
        pass->journal += *bytes == 0;
        return true;
    }
    l->verifying = true;
    bool more = l->map_in_use || log_verify_entries(l->env, pass, bytes);
    l->verifying = false;
    return more;
}

int entry_log_rewrite_journals(struct entry_log *l)
{
    int rc = 0;
    for (unsigned slot = 0; rc == 0 && slot < l->journals.count; slot++) {
        rc = journal_rewrite(l->journals.files[slot]);
    }
    return rc;
}

/* ---- small named values */

int entry_log_meta_get(struct entry_log *l, const char *name, struct buf *out)
{
    MDB_txn *txn = NULL;
    int rc = env_begin(l->env, MDB_RDONLY, &txn);
    if (rc != 0) {
        return rc;
    }
    struct bytes v = {0};
    rc = env_get_checked(txn, l->meta, name, &v);
    if (rc == 0) {
        buf_add(out, v.p, v.len);
    }
    mdb_txn_abort(txn);
    return rc;
}

static int put_meta(struct entry_log *l, const char *name, struct bytes v)
{
    assert(!l->move.running);
    MDB_txn *txn = NULL;
    int rc = env_begin(l->env, 0, &txn);
    if (rc != 0) {
        return rc;
    }
    rc = env_put_checked(txn, l->meta, name, v);
    if (rc != 0) {
        mdb_txn_abort(txn);
        return rc;
    }
    return env_commit(txn);
}

int entry_log_meta_put(struct entry_log *l, const char *name, struct bytes v)
{
    int rc = put_meta(l, name, v);
    return rc == ERR_FULL ? ERR_NOSPACE : rc;
}
