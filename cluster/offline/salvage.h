/* Salvage of a stopped node whose data is damaged. The conventions are those of
 * offline.h. */
#ifndef CLUSTER_OFFLINE_SALVAGE_H
#define CLUSTER_OFFLINE_SALVAGE_H

#include "cluster/common/types.h"
#include "cluster/offline/offline.h"

struct tables;

/* The state machine's part, in the order of the calls. */
struct offline_salvager {
    /* So many rows of this table were in damaged pages. */
    void (*missing)(void *ctx, uint8_t table, uint64_t rows);
    /* Copies what is usable in the checkpoint to an empty environment. */
    int (*load)(void *ctx, struct tables *from, struct tables *to, char *error);
    /* The rest of the log: apply, node_up, node_down and level. */
    const struct cluster_events *events;
    /* Entries are missing before the next event. */
    void (*gap)(void *ctx);
    /* Writes a checkpoint at `position`, which is that of the entry `last`. */
    int (*finish)(void *ctx, const struct cluster_entry *last,
                  struct bytes position, char *error);
    /* After `load`, with the entry of the checkpoint. */
    void (*resume)(void *ctx, const struct cluster_entry *checkpoint);
    void *ctx;
    uint32_t level_max; /* the highest feature level that it supports */
};

struct offline_salvage_report {
    uint64_t index;            /* of the last entry that was kept */
    uint64_t repaired_entries; /* each had one flipped bit */
    uint64_t lost_entries;     /* before `index` */
    uint64_t first_lost;       /* the lowest index of those */
    bool end_lost;             /* there may have been entries after `index` */
};

/* Writes the node's data to the empty `directory`, as that of the only member
 * of a new cluster. The original stays as it is. ERR_EXISTS if `directory`
 * holds data, ERR_DENIED while another member answers, ERR_CORRUPT if the
 * damage is too heavy. */
int offline_salvage(const struct offline_options *opt, const char *directory,
                    const struct offline_salvager *user,
                    struct offline_salvage_report *report, char *error);

#endif
