/* What is done to a node's data directory while the node does not run: for a
 * disk that cannot be trusted, a majority that is lost, a backup.
 *
 * All return 0 or an error with a sentence in `error` (256 bytes): ERR_BUSY
 * when the node runs. Each may be interrupted at any moment and done again. */
#ifndef CLUSTER_OFFLINE_OFFLINE_H
#define CLUSTER_OFFLINE_OFFLINE_H

#include "base/bytes.h"
#include "cluster/log/fault.h"

struct tables;

struct offline_options {
    const char *data_dir;
    uint64_t id;         /* of this node */
    const char *name;    /* of the cluster; NULL: a node without one */
    const char *address; /* of its cluster listener, for the others; or NULL */
    size_t map_bytes;    /* per LMDB environment */
    uint32_t state_format; /* of the state environment */
    uint32_t state_format_max; /* newer ones up to this are accepted too */
    /* offline_restore() calls it, unless it is NULL, with the state that it is
     * about to install. It may change rows. An error cancels the restore. */
    int (*review)(void *ctx, struct tables *state);
    void *review_ctx;
    /* offline_recover() appends this command to the log, unless it is empty.
     * It is applied only from feature level 4 on. */
    struct bytes first_command;
};

/* Empties the node. When it starts it is a member without a past: it founds no
 * cluster, and does not vote before the leader has sent it everything. Its data
 * moves to OFFLINE_ONLY_COPY in the data directory, or to a numbered directory
 * within that. *kept is that path, for mem_free(); NULL if there was no data. */
int offline_forget(const struct offline_options *opt, char **kept, char *error);

/* Makes the node the only member of a cluster, which begins with everything in
 * its state and log, and which the other members of the old one cannot join
 * with their old data. What they had and this node did not is lost. ERR_DENIED
 * while one of them answers. */
struct offline_report {
    uint64_t index;  /* last one of the log that was kept */
    uint64_t others; /* the members that were left out, bit per id */
};
int offline_recover(const struct offline_options *opt,
                    struct offline_report *report, char *error);

/* Where the data that offline_recover() would keep ends. Of two nodes, the one
 * with the higher term has the more complete log, and at equal terms the one
 * with the higher index. Changes no data. ERR_NOTFOUND: there is none. */
struct offline_log_end {
    uint64_t term, index;
};
int offline_inspect(const struct offline_options *opt,
                    struct offline_log_end *out, char *error);

/* Shrinks the log and the state to the size of their data. */
struct compact_report;
int offline_compact(const struct offline_options *opt,
                    struct compact_report *report, char *error);

/* Reads a snapshot stream into an empty data directory, and makes the node the
 * only member of a new cluster with that state. `next` appends bytes and
 * returns 1 for more, 0 at the end, or an error. */
int offline_restore(const struct offline_options *opt,
                    int (*next)(void *ctx, struct buf *out), void *ctx,
                    char *error);

#endif
