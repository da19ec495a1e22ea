/* The log thread: makes the core's writes durable. What arrives while one
 * transaction is synced becomes the next (group commit); completions are
 * posted in order. In log format 3, appends do not wait for trims or for the
 * move of the journal into LMDB (mover.h).
 *
 * A full disk is waited out: nothing is reported until it is durable.
 * Any other failure of a commit stops the process, for what the disk holds is
 * then unknown.
 *
 * Owner: the functions below are the cluster thread's; the log is the log
 * thread's from start to stop. */
#ifndef CLUSTER_LOG_WRITER_H
#define CLUSTER_LOG_WRITER_H

#include "base/inbox.h"
#include "cluster/common/io.h"
#include "storage/log.h"

/* Name of the incarnation among the log's small values: u64. */
#define LOG_INCARNATION "incarnation"

/* Posted as CLUSTER_LOG_DONE (message.h); freed by the receiver. */
struct log_done {
    struct inbox_item item;
    uint64_t op;          /* all writes up to this one are durable; 0: none */
    uint64_t incarnation; /* stored; 0: none */
    bool deleted;         /* the log is gone, so neither is durable */
};

struct log_writer;

/* `done` gets the completions and outlives the writer. */
struct log_writer *log_writer_start(struct entry_log *log, struct inbox *done);
/* Copies the struct, borrows records and payloads until it is reported. The
 * write starts with log_writer_flush(), or with any of the requests below. */
void log_writer_write(struct log_writer *w, const struct core_write *write);
void log_writer_flush(struct log_writer *w);
/* A commit waits for space. Any thread. */
bool log_writer_full(const struct log_writer *w);
/* While `yields`, such a commit is not retried, so that it leaves new space to
 * a snapshot. Any thread. */
void log_writer_yield(struct log_writer *w, bool yields);
void log_writer_incarnation(struct log_writer *w, uint64_t incarnation);
/* Raises the log's format to the newest that the cluster's feature level
 * allows; cheap if the level is not new. On a full disk the log keeps its
 * format until the next start. */
void log_writer_level(struct log_writer *w, unsigned level);
/* Repairs the journal files from memory. */
void log_writer_rewrite_journals(struct log_writer *w);
/* Everything given is durable (unless the disk is full) when it returns. */
void log_writer_stop(struct log_writer *w);

#endif
