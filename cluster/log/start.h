/* What the log on disk holds, read at start. */
#ifndef CLUSTER_LOG_START_H
#define CLUSTER_LOG_START_H

#include "cluster/core/core.h"
#include "storage/log.h"

/* Format of the log environment. */
#define LOG_VERSION 1u

struct log_start {
    uint64_t term, voted_for;
    uint64_t incarnation;
    uint32_t origin, replaces;   /* see log_start_recovered(); 0: never was */
    uint64_t restored_index;     /* see log_start_restored(); 0: never was */
    struct core_record *records; /* payloads are copies */
    size_t n, cap;
};

/* A meta record of the log: u64 node id, u64 hash of the cluster name or 0. */
#define LOG_IDENTITY "identity"

/* No node has opened it yet. Asked before log_start_read(), which is one. */
bool log_start_blank(struct entry_log *log);

/* Entries loaded from before the checkpoint, in bytes. A leader may have kept
 * gigabytes more for other members; those go with the next checkpoint. */
#define LOG_START_TRAIL_BYTES (16u << 20)

/* Reads into *out (to be closed also on error) all but the entries long before
 * the index `checkpoint`, which may be 0. The log remembers
 * the node and cluster that it belongs to: ERR_INVALID for another one's. A
 * name_hash of 0 (a cluster of one) fits all; such a node may join a name.
 * ERR_CORRUPT, ERR_IO; a sentence in error (256 bytes). */
int log_start_read(struct log_start *out, struct entry_log *log, uint64_t id,
                   uint64_t name_hash, uint64_t checkpoint, char *error);
void log_start_close(struct log_start *s);

/* With this batch the log remembers that the node made a cluster of its own,
 * `origin`, out of another one. `value` is to live until the commit. */
void log_start_recovered(struct entry_log_batch *b, struct buf *value,
                         uint32_t origin, uint32_t replaces);
/* The same for a node whose log begins with a backup, at `index`. */
void log_start_restored(struct entry_log_batch *b, struct buf *value,
                        uint64_t index);

#endif
