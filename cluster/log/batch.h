/* Several of the core's writes as one transaction of the log. Pure.
 *
 * A transaction has a fixed order of steps (storage/log.h); a write that
 * cannot be expressed behind those already in is refused: commit first. */
#ifndef CLUSTER_LOG_BATCH_H
#define CLUSTER_LOG_BATCH_H

#include "cluster/common/io.h"
#include "storage/log.h"

/* Zero-initialised is empty and valid. */
struct log_batch {
    struct entry_log_batch commit; /* what to pass to entry_log_commit() */
    struct entry_record *records;
    size_t cap;
    size_t bytes; /* of the payloads */
    bool used;    /* something was added */
};

/* Payloads beyond this are left for the next transaction. */
#define LOG_BATCH_BYTES_MAX   (16u << 20)
#define LOG_BATCH_RECORDS_MAX 65536u

/* Adds a write; payloads are borrowed until log_batch_clear(). False: not
 * added, commit and clear first (never on an empty batch). */
bool log_batch_add(struct log_batch *b, const struct core_write *w);
void log_batch_clear(struct log_batch *b);
void log_batch_close(struct log_batch *b);

#endif
