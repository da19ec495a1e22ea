/* Reads what a stopped node last knew: its checkpoint, log and members.
 * Private to cluster/offline. */
#ifndef CLUSTER_OFFLINE_FOUND_H
#define CLUSTER_OFFLINE_FOUND_H

#include "cluster/core/entry.h"
#include "cluster/offline/places.h"

struct found {
    struct position at; /* index 0: there is no checkpoint */
    struct buf meta;    /* that `at` points into */
    struct log_start log;
};

/* One that was just made stays blank: so the node sees that its log is gone. */
static inline int find_log(const struct offline_options *opt,
                           struct entry_log *log, uint64_t name_hash,
                           struct found *f, char *error)
{
    return log_start_blank(log) ? 0
                                : log_start_read(&f->log, log, opt->id,
                                                 name_hash, f->at.index, error);
}

static inline int find_state(const struct offline_options *opt,
                             const struct places *p, uint32_t oldest,
                             struct found *f, char *error)
{
    struct tables *state = NULL;
    int rc = snapshot_recover(p->staging, p->state);
    if (rc != 0) {
        return broken(error, p->state, rc);
    }
    rc = open_state(opt, p->state, oldest, &state, error);
    if (rc != 0) {
        return rc;
    }
    rc = tables_meta(state, &f->meta);
    tables_close(state);
    if (rc == 0) {
        struct reader r = reader_of(buf_bytes(&f->meta));
        struct bytes position = reader_blob(&r);
        rc = position.len == 0 ? 0 : position_decode(position, &f->at);
    }
    return rc == 0 || rc == ERR_NOTFOUND ? 0 : broken(error, p->state, rc);
}

/* The log may end before the checkpoint, and then says nothing. */
static inline bool log_counts(const struct found *f)
{
    if (f->log.n == 0) {
        return false;
    }
    uint64_t first = f->log.records[0].index;
    uint64_t last = f->log.records[f->log.n - 1].index;
    return f->at.index < first ||
           (f->at.index <= last &&
            f->log.records[f->at.index - first].term == f->at.term);
}

/* The members as the node knows them last. */
static inline int last_members(const struct found *f, bool log,
                               struct consensus_config *out)
{
    struct bytes config = f->at.config;
    for (size_t i = 0; log && i < f->log.n; i++) {
        if (f->log.records[i].type == CONSENSUS_CHANGE) {
            config = f->log.records[i].payload;
        }
    }
    return consensus_config_decode(config, out);
}

#endif
