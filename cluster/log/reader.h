/* The log reader thread: reads old entries for peers that lag, so that a cold
 * disk never delays the cluster thread or a commit.
 * Owner: the cluster thread. The log outlives the reader. */
#ifndef CLUSTER_LOG_READER_H
#define CLUSTER_LOG_READER_H

#include "base/inbox.h"
#include "cluster/common/io.h"
#include "storage/log.h"

/* Posted as CLUSTER_LOG_READ; the receiver calls log_read_free(). */
struct log_read {
    struct inbox_item item;
    uint64_t node, from, to;
    size_t bytes_max;
    struct core_record *records; /* n is 0 if they cannot be read now */
    size_t n, cap;
    struct buf payloads;
    bool damaged; /* the entry after these records is */
};

struct log_reader;

/* `done` gets the results and outlives the reader. An I/O error stops the
 * process. */
struct log_reader *log_reader_start(struct entry_log *log, struct inbox *done);
/* As core_world.read_log. */
void log_reader_read(struct log_reader *r, uint64_t node, uint64_t from,
                     uint64_t to, size_t bytes_max);
/* Finishes the pending reads. NULL is allowed. */
void log_reader_stop(struct log_reader *r);
void log_read_free(struct log_read *read);

#endif
