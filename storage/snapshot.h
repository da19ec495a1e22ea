/* A state environment as a byte stream, and back.
 *
 *   stream = header | rows (table, key, value) … | end with count and hash
 *
 * The hash covers everything before it; a receiver that has not seen it match
 * has nothing. It finds damage, not malice: who may send is the link's matter.
 * Owner: one thread per reader and per writer. */
#ifndef STORAGE_SNAPSHOT_H
#define STORAGE_SNAPSHOT_H

#include "storage/table.h"

/* ---- reading: on a view that the reader owns */
struct snapshot_reader;
/* ERR_NOTFOUND when the environment has no meta record. */
int snapshot_reader_open(struct snapshot_reader **out, struct tables *t);
void snapshot_reader_close(struct snapshot_reader *r);
struct bytes snapshot_reader_meta(struct snapshot_reader *r);
/* For tables_pinned_bytes(). */
uint64_t snapshot_reader_version(const struct snapshot_reader *r);
/* Appends the next at most `max` (> 0) bytes (rows are not split unless one row
 * is larger) to out. Returns 1 when there is more, 0 at the end, or an error,
 * which is final. */
int snapshot_reader_next(struct snapshot_reader *r, struct buf *out,
                         size_t max);

/* ---- writing: into a staging directory beside the state */
struct snapshot_writer;
/* Creates (and first empties) the staging environment at opt->path. A stream of
 * rows of a newer version than env_options_newest() is refused, and of one
 * older than opt->version_min. A newer stream raises the staging's format. */
int snapshot_writer_open(struct snapshot_writer **out,
                         const struct env_options *opt, char *error);
/* One that keeps nothing: it only tells whether the stream is whole. */
struct snapshot_writer *snapshot_checker_open(void);
/* Feeds bytes as they come. ERR_CORRUPT, ERR_VERSION (from another program),
 * ERR_NOSPACE or ERR_IO; an error is final. Writes about 1 MiB at a time. */
int snapshot_writer_feed(struct snapshot_writer *w, struct bytes chunk);
/* 0 when the end was seen and the hash matched: the staging environment is
 * durable, marked as complete, and closed. ERR_INCOMPLETE when the end is
 * missing, or the error of feed. */
int snapshot_writer_finish(struct snapshot_writer *w);
/* The stream's meta record, once its header was fed; else empty. */
struct bytes snapshot_writer_meta(const struct snapshot_writer *w);
/* Frees; removes an unfinished staging directory. */
void snapshot_writer_close(struct snapshot_writer *w);

/* Replaces directory `state` (which may be missing) by `staging`, in steps that
 * are each durable before the next:
 *
 *   state -> state.old,  staging -> state,  state.old removed
 *
 * The environments are closed; both names are on one file system. Returns 0,
 * ERR_INCOMPLETE when no writer finished `staging`, ERR_NOSPACE or ERR_IO;
 * after those two, and at every start before anything is opened,
 * snapshot_recover() goes on from whatever step was reached: it finishes a
 * swap that was begun, or drops a staging directory that was not used. One
 * whole state is there at all times. */
int snapshot_swap(const char *staging, const char *state);
int snapshot_recover(const char *staging, const char *state);

#endif
