#include "storage/snapshot.h"

#include "base/error.h"
#include "base/hash.h"
#include "base/mem.h"
#include "storage/dir.h"
#include "storage/env_lmdb.h"

#include <assert.h>
#include <string.h>

/* The stream:
 *
 *   header: 8 bytes magic, uvarint stream version, uvarint state version,
 *           blob meta
 *   row:    u8 1, u8 table, uvarint key, blob value; (table, key) ascending
 *   end:    u8 2, uvarint number of rows, u64 hash, u64 second hash
 *
 * The hashes are chained over the records, so they do not depend on how the
 * stream was cut for the way. */
#define MAGIC          "AVSNAP\r\n"
#define STREAM_VERSION 1u
#define RECORD_ROW     1u
#define RECORD_END     2u

/* Two hashes that start apart and take each record at different seeds; all of
 * the end record but the hashes themselves is included. */
struct stream_hash {
    uint64_t a;
    uint64_t b;
};

static void hash_add(struct stream_hash *h, struct bytes rec)
{
    h->a = hash_stable(h->a, rec.p, rec.len);
    h->b = hash_stable(h->b ^ 0x6a09e667f3bcc908u, rec.p, rec.len);
}

/* ---- reading */

struct snapshot_reader {
    struct tables_view *view;
    struct tables_cursor *cursor;
    struct buf record; /* the one under way */
    size_t sent;       /* of it */
    struct stream_hash hash;
    uint64_t rows;
    bool ended; /* the record is the last one */
    int failed;
};

static void encode_header(struct snapshot_reader *r, uint32_t version)
{
    buf_add_str(&r->record, MAGIC);
    buf_add_uvarint(&r->record, STREAM_VERSION);
    buf_add_uvarint(&r->record, version);
    buf_add_blob(&r->record, tables_view_meta(r->view));
    hash_add(&r->hash, buf_bytes(&r->record));
}

static void encode_row(struct snapshot_reader *r, const struct table_row *row)
{
    buf_add_u8(&r->record, RECORD_ROW);
    buf_add_u8(&r->record, row->table);
    buf_add_uvarint(&r->record, row->key);
    buf_add_blob(&r->record, row->value);
    hash_add(&r->hash, buf_bytes(&r->record));
    r->rows++;
}

static void encode_end(struct snapshot_reader *r)
{
    buf_add_u8(&r->record, RECORD_END);
    buf_add_uvarint(&r->record, r->rows);
    hash_add(&r->hash, buf_bytes(&r->record));
    buf_add_u64(&r->record, r->hash.a);
    buf_add_u64(&r->record, r->hash.b);
    r->ended = true;
}

int snapshot_reader_open(struct snapshot_reader **out, struct tables *t)
{
    struct snapshot_reader *r = mem_zalloc(1, sizeof *r);
    *out = NULL;
    int rc = tables_view_open(t, &r->view);
    if (rc == 0 && tables_view_meta(r->view).p == NULL) {
        rc = ERR_NOTFOUND;
    }
    if (rc != 0) {
        snapshot_reader_close(r);
        return rc;
    }
    r->cursor = tables_cursor_open(r->view);
    encode_header(r, tables_view_format(r->view));
    *out = r;
    return 0;
}

void snapshot_reader_close(struct snapshot_reader *r)
{
    if (r == NULL) {
        return;
    }
    tables_cursor_close(r->cursor);
    tables_view_close(r->view);
    buf_close(&r->record);
    mem_free(r);
}

struct bytes snapshot_reader_meta(struct snapshot_reader *r)
{
    return tables_view_meta(r->view);
}

uint64_t snapshot_reader_version(const struct snapshot_reader *r)
{
    return tables_view_version(r->view);
}

/* Makes the next record: 1, 0 after the last, or an error. */
static int next_record(struct snapshot_reader *r)
{
    if (r->ended) {
        return 0;
    }
    buf_clear(&r->record);
    r->sent = 0;
    struct table_row row;
    int rc = tables_cursor_next(r->cursor, &row);
    if (rc < 0) {
        return rc;
    }
    if (rc == 0) {
        encode_end(r);
    } else {
        encode_row(r, &row);
    }
    return 1;
}

int snapshot_reader_next(struct snapshot_reader *r, struct buf *out, size_t max)
{
    assert(max > 0);
    size_t room = max;
    while (r->failed == 0) {
        if (r->sent == r->record.len) {
            int rc = next_record(r);
            if (rc <= 0) {
                r->failed = rc;
                return rc;
            }
        }
        size_t left = r->record.len - r->sent;
        if (left > room && room < max) {
            return 1; /* whole, with the next call */
        }
        size_t n = left < room ? left : room;
        buf_add(out, r->record.data + r->sent, n);
        r->sent += n;
        room -= n;
        if (left > n) {
            return 1;
        }
    }
    return r->failed;
}

/* ---- writing */

/* A sync of the log waits behind whatever the disk is writing, so each
 * transaction is small. An occasional sync bounds what the disk's own cache
 * holds. */
#define BATCH_BYTES (1u << 20) /* per transaction, about */
#define SYNC_BYTES  (8u << 20)
#define PIECE_BYTES (1u << 20) /* of a chunk, between two looks */
#define UVARINT_MAX 10u

/* A row in `in`, checked but not written yet. */
struct staged_row {
    uint8_t table;
    uint64_t key;
    size_t at; /* of the value, in `in` */
    size_t len;
};

enum stage {
    STAGE_HEADER,
    STAGE_ROWS,
    STAGE_ENDED,
};

struct snapshot_writer {
    struct tables *tables;
    char *path;
    uint32_t version, version_min;
    unsigned table_count; /* of the stream's format */
    enum stage stage;
    struct buf in;
    size_t parsed;   /* of `in` */
    size_t unsynced; /* bytes of the stream since the last sync */
    struct staged_row *rows;
    size_t n;
    size_t cap;
    struct table_row last; /* of all so far; value unused */
    uint64_t count;
    struct buf meta;
    struct stream_hash hash;
    int failed;
    bool finished;
};

int snapshot_writer_open(struct snapshot_writer **out,
                         const struct env_options *opt, char *error)
{
    struct snapshot_writer *w = mem_zalloc(1, sizeof *w);
    *out = NULL;
    w->path = mem_strdup(opt->path);
    w->version = env_options_newest(opt);
    w->version_min = opt->version_min;
    int rc = dir_remove(opt->path);
    if (rc != 0) {
        env_explain(error, opt, rc, "empty the directory");
    } else {
        rc = tables_open(&w->tables, opt, error);
    }
    if (rc != 0) {
        snapshot_writer_close(w);
        return rc;
    }
    *out = w;
    return 0;
}

struct snapshot_writer *snapshot_checker_open(void)
{
    struct snapshot_writer *w = mem_zalloc(1, sizeof *w);
    w->version = UINT32_MAX;
    return w;
}

struct bytes snapshot_writer_meta(const struct snapshot_writer *w)
{
    return buf_bytes(&w->meta);
}

void snapshot_writer_close(struct snapshot_writer *w)
{
    if (w == NULL) {
        return;
    }
    tables_close(w->tables);
    if (!w->finished && w->path != NULL) {
        /* If it fails, the next writer or snapshot_recover() does it. */
        (void)dir_remove(w->path);
    }
    mem_free(w->path);
    mem_free(w->rows);
    buf_close(&w->in);
    buf_close(&w->meta);
    mem_free(w);
}

static int commit_batch(struct snapshot_writer *w,
                        const struct table_write *writes)
{
    w->unsynced += w->parsed;
    if (w->unsynced < SYNC_BYTES) {
        return tables_stage_rows(w->tables, writes, w->n);
    }
    w->unsynced = 0;
    return tables_commit_rows(w->tables, writes, w->n);
}

/* Writes the checked rows; with the meta record if it is the last time. */
static int flush(struct snapshot_writer *w, bool last)
{
    struct table_write *writes = mem_zalloc(w->n, sizeof *writes);
    for (size_t i = 0; i < w->n; i++) {
        const struct staged_row *row = &w->rows[i];
        writes[i].table = row->table;
        writes[i].key = row->key;
        writes[i].value = bytes_of(w->in.data + row->at, row->len);
    }
    int rc = 0;
    if (w->tables != NULL) {
        rc = last ? tables_commit(w->tables, writes, w->n, buf_bytes(&w->meta))
                  : commit_batch(w, writes);
    }
    mem_free(writes);
    buf_consume(&w->in, w->parsed);
    w->parsed = 0;
    w->n = 0;
    return rc;
}

/* A record each: 0, ERR_INCOMPLETE when the rest has yet to come, or an error
 */

static int take_uvarint(struct reader *r, uint64_t *out)
{
    bool all_there = reader_left(r) >= UVARINT_MAX;
    *out = reader_uvarint(r);
    if (!r->failed) {
        return 0;
    }
    return all_there ? ERR_CORRUPT : ERR_INCOMPLETE;
}

static int take_blob(struct reader *r, struct bytes *out)
{
    uint64_t len = 0;
    int rc = take_uvarint(r, &len);
    if (rc != 0) {
        return rc;
    }
    if (len > TABLE_VALUE_MAX) {
        return ERR_CORRUPT;
    }
    *out = reader_bytes(r, (size_t)len);
    return r->failed ? ERR_INCOMPLETE : 0;
}

static int take_header(struct snapshot_writer *w, struct reader *r)
{
    size_t magic_len = strlen(MAGIC);
    size_t here = reader_left(r) < magic_len ? reader_left(r) : magic_len;
    if (here > 0 && memcmp(r->p, MAGIC, here) != 0) {
        return ERR_CORRUPT;
    }
    (void)reader_bytes(r, magic_len); /* what is missing shows in the next */
    uint64_t stream_version = 0;
    uint64_t state_version = 0;
    struct bytes meta = {0};
    int rc = r->failed ? ERR_INCOMPLETE : take_uvarint(r, &stream_version);
    if (rc == 0 && stream_version != STREAM_VERSION) {
        return ERR_VERSION;
    }
    rc = rc != 0 ? rc : take_uvarint(r, &state_version);
    if (rc == 0 &&
        (state_version > w->version || state_version < w->version_min)) {
        return ERR_VERSION;
    }
    rc = rc != 0 ? rc : take_blob(r, &meta);
    if (rc == 0 && w->tables != NULL) {
        rc = tables_upgrade(w->tables, (uint32_t)state_version);
    }
    if (rc == 0) {
        w->table_count = table_count((uint32_t)state_version);
        buf_add(&w->meta, meta.p, meta.len);
        w->stage = STAGE_ROWS;
    }
    return rc;
}

static bool in_order(const struct snapshot_writer *w, uint8_t table,
                     uint64_t key)
{
    return w->count == 0 || table > w->last.table ||
           (table == w->last.table && key > w->last.key);
}

static int take_row(struct snapshot_writer *w, struct reader *r)
{
    struct bytes value = {0};
    uint64_t key = 0;
    uint8_t table = reader_u8(r);
    int rc = r->failed ? ERR_INCOMPLETE : take_uvarint(r, &key);
    rc = rc != 0 ? rc : take_blob(r, &value);
    if (rc != 0) {
        return rc;
    }
    if (table >= w->table_count || !in_order(w, table, key)) {
        return ERR_CORRUPT;
    }
    if (w->n == w->cap) {
        w->rows = mem_grow(w->rows, &w->cap, w->n + 1, sizeof *w->rows);
    }
    w->rows[w->n++] = (struct staged_row){
        .table = table,
        .key = key,
        .at = (size_t)(value.p - w->in.data),
        .len = value.len,
    };
    w->last.table = table;
    w->last.key = key;
    w->count++;
    return 0;
}

/* `start` is where the record began. */
static int take_end(struct snapshot_writer *w, struct reader *r,
                    const uint8_t *start)
{
    uint64_t count = 0;
    int rc = take_uvarint(r, &count);
    if (rc != 0) {
        return rc;
    }
    struct stream_hash want = w->hash;
    hash_add(&want, bytes_of(start, (size_t)(r->p - start)));
    uint64_t a = reader_u64(r);
    uint64_t b = reader_u64(r);
    if (r->failed) {
        return ERR_INCOMPLETE;
    }
    if (count != w->count || a != want.a || b != want.b) {
        return ERR_CORRUPT;
    }
    w->stage = STAGE_ENDED;
    return 0;
}

static int take_record(struct snapshot_writer *w, struct reader *r)
{
    const uint8_t *start = r->p;
    switch (w->stage) {
    case STAGE_HEADER:
        return take_header(w, r);
    case STAGE_ROWS:
        switch (reader_u8(r)) {
        case RECORD_ROW:
            return take_row(w, r);
        case RECORD_END:
            return take_end(w, r, start);
        default:
            return ERR_CORRUPT;
        }
    case STAGE_ENDED:
        break;
    }
    return ERR_CORRUPT; /* nothing follows the end */
}

/* Takes all whole records that are there. */
static int parse(struct snapshot_writer *w)
{
    while (w->parsed < w->in.len) {
        const uint8_t *start = w->in.data + w->parsed;
        struct reader r = reader_of(bytes_of(start, w->in.len - w->parsed));
        int rc = take_record(w, &r);
        if (rc != 0) {
            return rc == ERR_INCOMPLETE ? 0 : rc;
        }
        size_t len = (size_t)(r.p - start);
        hash_add(&w->hash, bytes_of(start, len));
        w->parsed += len;
    }
    return 0;
}

int snapshot_writer_feed(struct snapshot_writer *w, struct bytes chunk)
{
    assert(!w->finished);
    size_t at = 0;
    while (w->failed == 0 && at < chunk.len) {
        size_t left = chunk.len - at;
        size_t n = left < PIECE_BYTES ? left : PIECE_BYTES;
        buf_add(&w->in, chunk.p + at, n);
        at += n;
        w->failed = parse(w);
        if (w->failed == 0 && w->parsed >= BATCH_BYTES) {
            w->failed = flush(w, false);
        }
    }
    return w->failed;
}

int snapshot_writer_finish(struct snapshot_writer *w)
{
    assert(!w->finished);
    if (w->failed == 0 && w->stage != STAGE_ENDED) {
        w->failed = ERR_INCOMPLETE;
    }
    if (w->failed == 0) {
        w->failed = flush(w, true);
    }
    if (w->failed != 0 || w->tables == NULL) {
        return w->failed;
    }
    tables_close(w->tables);
    w->tables = NULL;
    w->failed = dir_mark(w->path);
    w->finished = w->failed == 0;
    return w->failed;
}

/* ---- the swap */

static char *old_name(const char *state)
{
    return mem_printf("%s.old", state);
}

static int rename_durably(const char *from, const char *to)
{
    int rc = dir_rename(from, to);
    rc = rc != 0 ? rc : dir_sync_parent(to);
    return rc != 0 ? rc : dir_sync_parent(from);
}

/* The last step: what is no longer needed goes. */
static int clean(const char *old, const char *state)
{
    int rc = dir_remove(old);
    return rc != 0 ? rc : dir_unmark(state);
}

static int swap(const char *staging, const char *state, const char *old)
{
    int rc = dir_remove(old);
    if (rc == 0 && dir_exists(state)) {
        rc = rename_durably(state, old);
    }
    rc = rc != 0 ? rc : rename_durably(staging, state);
    return rc != 0 ? rc : clean(old, state);
}

int snapshot_swap(const char *staging, const char *state)
{
    if (!dir_marked(staging)) {
        return ERR_INCOMPLETE;
    }
    char *old = old_name(state);
    int rc = swap(staging, state, old);
    mem_free(old);
    return rc;
}

static int recover(const char *staging, const char *state, const char *old)
{
    int rc = 0;
    /* Without an old one no swap was begun: the first rename makes it. */
    if (!dir_exists(state) && dir_exists(old)) {
        rc = rename_durably(dir_marked(staging) ? staging : old, state);
    }
    rc = rc != 0 ? rc : dir_remove(staging);
    return rc != 0 ? rc : clean(old, state);
}

int snapshot_recover(const char *staging, const char *state)
{
    char *old = old_name(state);
    int rc = recover(staging, state, old);
    mem_free(old);
    return rc;
}
