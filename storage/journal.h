/* A small preallocated file in front of the log's LMDB environment. An append
 * costs one write and one sync, where an LMDB commit rewrites several pages and
 * syncs twice. The log moves the entries into LMDB in bulk, and then restarts
 * the journal with a higher generation number (journal_set.h).
 *
 * Format: sectors of 512 bytes. Each has 500 bytes of data, its generation
 * (u64), and a CRC-32C of both and of its position. An append is one frame that
 * starts at a 4 KiB boundary: its length (u32), the first index (u64), and per
 * entry the term (u64), the type (u8) and the payload (u32 length, bytes).
 *
 * A disk writes a sector whole or not at all. So a frame with a sector of an
 * older generation was cut off by a crash and never acknowledged, and a wrong
 * checksum is damage, even in the last frame. Only the last frame can be cut
 * off, because each is synced before the next is written. If a later frame
 * exists, the disk has lost an acknowledged write, which is damage too. The
 * loss of the last frame cannot be told from a crash.
 *
 * Owner: the log's thread, except for journal_scan() and journal_verify(). */
#ifndef STORAGE_JOURNAL_H
#define STORAGE_JOURNAL_H

#include "storage/log.h"

#define JOURNAL_FILE  "journal"
#define JOURNAL_BYTES (2u << 20)
/* The largest frame in log format 2, and in format 3. */
#define JOURNAL_SMALL_FRAME (64u << 10)
#define JOURNAL_FRAME_MAX   (512u << 10)

struct journal;

struct journal_file {
    const char *directory, *name;
    size_t frame_max; /* one of those; reader and writer must agree on it */
};

/* Replaces the file with an empty one, durably if `sync`. The journal accepts
 * appends after journal_restart(). ERR_NOSPACE, ERR_IO. */
int journal_create(struct journal **out, const struct journal_file *file,
                   bool sync);
/* Loads the entries of `generation`, which start at `first_index`, and makes
 * them durable. The journal accepts appends after journal_restart().
 * ERR_CORRUPT, also if the file is missing or has a later generation;
 * ERR_DENIED, ERR_READONLY, ERR_IO. */
int journal_open(struct journal **out, const struct journal_file *file,
                 uint64_t generation, uint64_t first_index, bool sync);
bool journal_exists(const struct journal_file *file);
/* The generation of the first sector; 0 if it is unused or unreadable. */
uint64_t journal_generation(const struct journal_file *file);
/* The journal's part of entry_log_salvage(); its entries start at s->next. */
int journal_salvage(const struct journal_file *file, uint64_t generation,
                    struct log_salvage *s);
/* NULL is allowed. */
void journal_close(struct journal *j);

/* Drops all entries. `generation` is higher than any in the file. */
void journal_restart(struct journal *j, uint64_t generation, size_t frame_max);
/* Refuses appends until journal_restart(). */
void journal_seal(struct journal *j);
bool journal_sealed(const struct journal *j);
/* What the frame of these records takes in the file. */
size_t journal_frame_bytes(const struct entry_record *records, size_t n);
/* Makes `n` > 0 consecutive records durable, which follow those it holds.
 * ERR_FULL: they do not fit, or a payload could be mistaken for a later frame.
 * After ERR_NOSPACE or ERR_IO they may or may not be on disk, and the journal
 * is sealed. */
int journal_append(struct journal *j, const struct entry_record *records,
                   size_t n);
/* The entries, valid until the next restart. */
const struct entry_record *journal_records(const struct journal *j, size_t *n);
/* As entry_log_scan(), from one thread at a time. Advances *from. */
int journal_scan(struct journal *j, uint64_t *from, uint64_t to,
                 int (*fn)(void *ctx, const struct entry_record *rec),
                 void *ctx);

/* Checks the next piece of the frames in the file, from `offset` on, and sets
 * *bytes to its size: 0 at their end. Returns 0 or ERR_CORRUPT. */
int journal_verify(const struct journal *j, size_t offset, uint64_t *bytes);
/* Writes all frames again from memory. ERR_NOSPACE, ERR_IO. */
int journal_rewrite(struct journal *j);

#endif
