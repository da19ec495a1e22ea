/* The state environment: rows keyed by (table, 64-bit number), and one meta
 * record that is written in the same transaction: "these rows are the state
 * after applying index A".
 * Owner: the checkpoint thread for writes; readers open snapshots. */
#ifndef STORAGE_TABLE_H
#define STORAGE_TABLE_H

#include "storage/env.h"

/* Table numbers are below TABLE_BASE, or below TABLE_MAX from format
 * TABLE_FORMAT_WIDE on. A table that the format lacks reads as empty and must
 * not be written. */
#define TABLE_BASE        16u
#define TABLE_MAX         32u
#define TABLE_FORMAT_WIDE 4u
/* Bytes of a value or of the meta record. */
#define TABLE_VALUE_MAX (512u << 20)

static inline unsigned table_count(uint32_t format)
{
    return format >= TABLE_FORMAT_WIDE ? TABLE_MAX : TABLE_BASE;
}

struct tables;

int tables_open(struct tables **out, const struct env_options *opt,
                char *error);
void tables_close(struct tables *t);
struct env *tables_env(struct tables *t);
/* What the rows take in the file, about: it has free pages too. Any thread. */
uint64_t tables_bytes(struct tables *t);
/* Bytes of the pages that commits have freed since a view of this version was
 * opened. They cannot be reused while that view is open. Any thread. */
uint64_t tables_pinned_bytes(struct tables *t, uint64_t version);

/* Stamps a newer format and creates its tables, in one durable transaction.
 * Programs that do not know the format refuse the environment from then on.
 * Does nothing if the stamp is at least `format`. Returns as tables_commit().
 * Call it on the writing thread; views may be open on others. */
int tables_upgrade(struct tables *t, uint32_t format);

struct table_write {
    uint8_t table;
    uint64_t key;
    bool remove;        /* tombstone; a missing key is no error */
    uint32_t further;   /* a tombstone also removes so many following keys,
                           before the writes to those keys take effect */
    struct bytes value; /* borrowed for the call */
};

/* One durable transaction: all writes in order, then `meta` (opaque to this
 * room; replaces). Writes may come in any key order: they are sorted, so that
 * each page is visited once, and new highest keys use the fast append path.
 * Every row ends in a CRC-32C that each read verifies (ERR_CORRUPT).
 * Returns 0, ERR_NOSPACE, ERR_IO or ERR_CORRUPT (the file is damaged); on an
 * error no row and no meta record was changed. If space is short, it can use
 * the pages that the previous commit has freed, at the cost of a second
 * attempt. */
int tables_commit(struct tables *t, const struct table_write *writes, size_t n,
                  struct bytes meta);

/* The same, but the meta record stays as it is: loads rows that are no state
 * before all of them are there. */
int tables_commit_rows(struct tables *t, const struct table_write *writes,
                       size_t n);

/* Like tables_commit_rows(), but the rows are only on their way to the disk.
 * The next of the commits above makes them durable, and a power cut before that
 * can damage the whole environment. Use it only for an environment that no
 * other thread uses, and that is discarded after an error or a crash. */
int tables_stage_rows(struct tables *t, const struct table_write *writes,
                      size_t n);

/* ERR_NOTFOUND in a fresh environment. Appends to `out`. */
int tables_meta(struct tables *t, struct buf *out);

/* A read transaction: the last committed state, unmoved by later commits
 * (which then cannot reuse pages: keep it short or bounded). Any thread; used
 * by one thread at a time. */
struct tables_view;
int tables_view_open(struct tables *t, struct tables_view **out);
void tables_view_close(struct tables_view *v);
/* Borrowed until the view closes; p is NULL in a fresh environment. */
struct bytes tables_view_meta(struct tables_view *v);
/* A format that covers every row of the view. */
uint32_t tables_view_format(const struct tables_view *v);
/* Bytes of the pages of one table. */
uint64_t tables_view_bytes(const struct tables_view *v, uint8_t table);
/* The number of the last commit that the view sees; never 0. */
uint64_t tables_view_version(const struct tables_view *v);
/* Value borrowed until the view closes; ERR_NOTFOUND. */
int tables_view_get(struct tables_view *v, uint8_t table, uint64_t key,
                    struct bytes *out);
/* Rows of one table in key order; fn borrows the value for the call and returns
 * 0 to go on, else its result is returned. */
int tables_view_foreach(struct tables_view *v, uint8_t table,
                        int (*fn)(void *ctx, uint64_t key, struct bytes value),
                        void *ctx);

/* Like tables_view_foreach(), but starts at the first key >= from_key. Like all
 * cursors it reads ahead while the pages it visits are adjacent in the file. It
 * cannot detect rows that damage has hidden: the caller checks the keys. */
int tables_view_scan(struct tables_view *v, uint8_t table, uint64_t from_key,
                     int (*fn)(void *ctx, uint64_t key, struct bytes value),
                     void *ctx);

/* The rows of all tables, in order of table and key, one at a time. */
struct tables_cursor;
struct table_row {
    uint8_t table;
    uint64_t key;
    struct bytes value; /* borrowed until the view closes */
};
struct tables_cursor *tables_cursor_open(struct tables_view *v);
void tables_cursor_close(struct tables_cursor *c); /* before its view */
/* 1 and a row, 0 at the end, or an error. */
int tables_cursor_next(struct tables_cursor *c, struct table_row *out);
/* The same, but a row with a wrong checksum is returned too, with a value that
 * is valid until the next call. Errors mean damage to the file's structure. */
enum row_health {
    ROW_INTACT,
    ROW_REPAIRED, /* one flipped bit was corrected; see repair.h */
    ROW_DAMAGED,  /* the value is as stored, and the key may be wrong */
};
int tables_cursor_salvage(struct tables_cursor *c, struct table_row *out,
                          enum row_health *health);

#endif
