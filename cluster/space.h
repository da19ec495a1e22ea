/* Disk space of one node: how much is left, and what to do about it.
 *
 * LMDB files never shrink, but they reuse their free pages. So a store's room
 * is its own free pages plus what the file system has left, within
 * storage_map_size. The last part of that room is a reserve: new messages are
 * refused there, so that acknowledgements and deletions can still be written.
 * Headroom and a ballast file (storage/ballast.h) defend it against others.
 * Pure, except for space_measure_*(). All sizes are in bytes. */
#ifndef CLUSTER_SPACE_H
#define CLUSTER_SPACE_H

#include <stdbool.h>
#include <stdint.h>

/* The reserve is a quarter of the capacity, up to this. */
#define SPACE_RESERVE_MAX ((uint64_t)256 << 20)

struct space_store {
    uint64_t disk_size, disk_free; /* of the file system that holds it */
    uint64_t file;                 /* size of its data file */
    uint64_t used;                 /* pages of the file that hold data */
    uint64_t allocated;            /* its blocks, also those beyond its end */
};

struct space_usage {
    uint64_t map_size; /* storage_map_size: the limit of each file */
    struct space_store state, log;
    uint64_t ballast;  /* size of that file; it counts as free space */
    bool contested;    /* another program would take what the ballast frees */
    uint64_t pending;  /* applied log entries that no checkpoint covers yet */
    uint64_t growth;   /* what their rows may add to the state, at worst */
    uint64_t promised; /* what accepted work may still add by itself */
    uint64_t pinned; /* free pages that a backup or snapshot keeps from reuse */
    uint64_t own;    /* what this node's files take on the state's disk */
    bool receiving;  /* a snapshot is being staged beside the state */
    bool state_full; /* the checkpoint has failed for lack of space */
    bool log_full;   /* so has a write of the log */
};

struct space_verdict {
    uint64_t capacity;   /* the smaller of disk size and map size */
    uint64_t reserve;    /* part of the capacity */
    uint64_t room;       /* what the state can still take, reserve included */
    uint64_t budget;     /* see cluster/disk_budget.h */
    uint64_t log_budget; /* old log entries that may be kept for other nodes */
    uint64_t ballast;    /* the size that the ballast file should have */
    uint64_t usable;     /* own files and free space, less the reserve; >= 1 */
    bool log_crowded;    /* those entries take the space that consumers need */
    bool unpin;          /* cancel the backup or snapshot that pins pages */
    bool low;            /* the rest is reserved: refuse new messages */
    bool checkpoint;     /* cut a checkpoint now, to free or to measure space */
    bool wait;           /* publishers wait for that checkpoint */
    bool hold; /* so does the log, or it would take the space for it */
    uint64_t log_headroom, state_headroom; /* see struct ballast_plan */
    bool stuck;             /* a checkpoint has failed, and may still not fit */
    uint64_t snapshot_room; /* if so, the largest snapshot that fits; or 0 */
};

/* Sets disk_size and disk_free for the file system of `path`. Leaves them
 * unchanged on an error. */
void space_measure_disk(struct space_store *s, const char *path);
/* The blocks of the files of "state" or "log"; 0 on an error. */
uint64_t space_measure_file(const char *data_dir, const char *store);
/* The data files of the state, the log and a staged snapshot, as far as they
 * are on the file system of `data_dir`. */
uint64_t space_measure_own(const char *data_dir);
/* The reserve of a node with this capacity. */
uint64_t space_reserve(uint64_t capacity);
/* `was_low` is the previous verdict's `low`, for hysteresis. */
struct space_verdict space_assess(const struct space_usage *u, bool was_low);

/* The default bound of all backlogs: 40 % of what the state can use, so that a
 * snapshot fits beside it. `capacity` is the smallest voter's, and `usable`
 * what a majority has (0: unknown). At least 1 MiB.
 * broker/replica/bound_rules.h decides when the bound follows this value. */
uint64_t space_backlog_bound(uint64_t capacity, uint64_t usable);

/* A measurement without its noise. Initially zero. */
struct space_gauge {
    uint64_t bytes;
    uint64_t falls_ms; /* when a lower value takes effect; 0: there is none */
};
/* Ignores changes of up to 3 %. A higher value takes effect at once, and a
 * lower one when it has lasted for SPACE_SETTLE_MS. */
#define SPACE_SETTLE_MS 1000u
void space_settle(struct space_gauge *g, uint64_t bytes, uint64_t now_ms);

#endif
