/* Rows: the unit in which state reaches the disk. Every stored object embeds a
 * `struct row`. State is changed in memory; a checkpoint at log index A writes
 * exactly the rows as they were after A, while apply goes on.
 *
 * rows_touch() puts a row on the current generation's list. rows_freeze() ends
 * the generation in O(1). Frozen rows are encoded in slices
 * (rows_encode_slice), or, if touched or removed first, right before that. A
 * row that is created and dies within one generation never reaches the disk.
 * Owner: the thread that owns the machine. */
#ifndef BROKER_STATE_GROUND_STORE_ROWS_H
#define BROKER_STATE_GROUND_STORE_ROWS_H

#include "base/bytes.h"
#include "base/list.h"
#include "storage/table.h"

#include <stdbool.h>
#include <stdint.h>

/* Table numbers of the state environment. */
enum row_table {
    ROW_MACHINE = 0,  /* key 1: machine-wide values */
    ROW_SESSION,      /* session head */
    ROW_SUBSCRIPTION, /* one per (session, filter) */
    ROW_BODY,         /* message bodies */
    ROW_ENTRY,        /* queue entries of sessions */
    ROW_RETAINED,
    ROW_DELAYED,
    ROW_GROUP, /* group head */
    ROW_GROUP_MEMBER,
    ROW_GROUP_ENTRY,
    ROW_INTEREST, /* (node, filter) */
    ROW_SETTING,
    ROW_LANE, /* these four from machine level 2 on: see lanes.h */
    ROW_RECORD,
    ROW_SHELF,
    ROW_SHELF_REFS,
    ROW_FANOUT, /* this and further tables need machine level 3 */
    ROW_DEDUP,
    ROW_DELAYED_GONE,  /* needs machine level 4 */
    ROW_ENDED,         /* needs machine level 4 */
    ROW_JOB_STUB,      /* needs machine level 4 */
    ROW_RETAINED_GONE, /* needs machine level 4 */
    ROW_JOB_SET,       /* needs machine level 10 */
    ROW_LATEST,        /* needs machine level 10 */
    ROW_TABLES
};
#define ROW_LANE_TABLES_END (ROW_SHELF_REFS + 1)
_Static_assert(ROW_LANE_TABLES_END == TABLE_BASE, "the tables of level 2");
_Static_assert(ROW_TABLES <= TABLE_MAX, "the store has no further table");

#define ROWS_PAGE_BYTES 4096u

/* 32 bytes. Set up by rows_add*() and rows_adopt(), which need no
 * initialisation; read-only for others. */
struct row {
    struct list link;
    uint64_t key;
    uint32_t size; /* estimate of what it takes on the disk */
    uint8_t table;
    bool stored : 1;       /* a checkpoint (finished or running) has it */
    bool listed : 1;       /* on the current list, or the frozen one and not
                              encoded yet */
    bool odd : 1;          /* parity of the generation that lists it */
    bool volatile_row : 1; /* never stored (cluster of one, transient
                              clients) */
    uint16_t page; /* if stored: the same for rows that likely share a page */
};

struct rows;

/* Encodes the value of a row of this table, as it is now; `ctx` is the table's.
 */
typedef void rows_encode_fn(void *ctx, const struct row *row, struct buf *out);
/* For walks over all rows of a module. */
typedef void rows_visit_fn(void *ctx, const struct row *row);

struct rows *rows_create(void);
/* The objects are their modules'; none may be touched or removed after. */
void rows_destroy(struct rows *rs);
void rows_set_encoder(struct rows *rs, enum row_table table, rows_encode_fn *fn,
                      void *ctx);

/* A new object: sets the row up and touches it. */
void rows_add(struct rows *rs, struct row *r, enum row_table table,
              uint64_t key);
/* As rows_add, for an object that is never stored: touch and remove then do
 * nothing, until rows_persist(). */
void rows_add_volatile(struct rows *rs, struct row *r, enum row_table table,
                       uint64_t key);
/* A volatile object is to be stored from now on; nothing for another. */
void rows_persist(struct rows *rs, struct row *r);
/* As rows_add, for an object that was loaded from the disk (clean). */
void rows_adopt(struct rows *rs, struct row *r, enum row_table table,
                uint64_t key);
/* Announces each row of a load, in order of key, before it may be adopted. */
void rows_note_loaded(struct rows *rs, enum row_table table, uint64_t key,
                      size_t bytes);
/* Before every change of a mutable object. */
void rows_touch(struct rows *rs, struct row *r);
/* Before the object is freed. */
void rows_remove(struct rows *rs, struct row *r);
/* Makes the rows_remove() that follows leave the row on the disk. False, and no
 * effect, unless the row is stored and unchanged. */
bool rows_abandon(struct row *r);
/* Deletes a stored row that has no object in memory. */
void rows_delete(struct rows *rs, enum row_table table, uint64_t key);
/* The same for an abandoned row whose `page` is known. */
void rows_delete_on(struct rows *rs, enum row_table table, uint64_t key,
                    uint16_t page);
/* The same for a row on a page that this generation has already changed. */
void rows_delete_adjacent(struct rows *rs, enum row_table table, uint64_t key);
/* A better estimate of the value's size than the table's usual one; encoding
 * corrects it anyway. */
void rows_resize(struct rows *rs, struct row *r, size_t bytes);
/* Adds to rows_dirty_bytes() until the generation ends: what a write costs
 * beyond its row, such as a page that it has to itself. */
void rows_charge(struct rows *rs, size_t bytes);

/* Appends the row's value as it is now; changes nothing. */
void rows_encode(const struct rows *rs, const struct row *r, struct buf *out);
/* A hash of its table, key and value that is equal on all nodes. */
uint64_t rows_hash(const struct rows *rs, const struct row *r,
                   struct buf *scratch);

/* Grows whenever a row is added, touched or removed. Differs between nodes. */
uint64_t rows_changes(const struct rows *rs);
/* Estimated bytes of the rows on the current list and of its tombstones. */
uint64_t rows_dirty_bytes(const struct rows *rs);
uint64_t rows_dirty_count(const struct rows *rs);
/* Estimated bytes of the stored pages in which this generation changes or
 * removes a row. The checkpoint holds a copy of each in memory. The estimate
 * differs between nodes. Lanes charge the pages of their records themselves. */
uint64_t rows_dirty_page_bytes(const struct rows *rs);
/* The free space that this generation and the frozen one need, at worst. */
uint64_t rows_growth_bytes(const struct rows *rs);

/* Generations are numbered from 1. A row that was touched last in generation n
 * is on the disk as it is in memory once that many are written. */
uint64_t rows_generation(const struct rows *rs);
uint64_t rows_written(const struct rows *rs);

/* Ends the generation; false when a frozen one is still being written. */
bool rows_freeze(struct rows *rs);
/* Encodes frozen rows, about `budget` bytes; true when more are left. */
bool rows_encode_slice(struct rows *rs, size_t budget);
/* When nothing is left: the writes of the frozen generation, in order of
 * (table, key), borrowed until rows_frozen_done(). May be called on another
 * thread, to which the frozen generation was handed over: the owner's calls
 * (but rows_freeze, rows_encode_slice, rows_frozen_done) do not touch it.
 * Only tombstones of ROW_RECORD cover further keys. */
const struct table_write *rows_frozen_writes(struct rows *rs, size_t *n);
void rows_frozen_done(struct rows *rs);

/* These two need an earlier rows_frozen_writes(), whose writes no other thread
 * uses any more. */

/* Whether the current generation deletes more than twice as many bytes of the
 * frozen rows as it writes itself. */
bool rows_refreeze_shrinks(const struct rows *rs);
/* Ends the generation, and merges it into the frozen one.
 * Frozen rows that it deletes or rewrites are dropped; their values
 * stay in memory until rows_frozen_done(). */
void rows_refreeze(struct rows *rs);

#endif
