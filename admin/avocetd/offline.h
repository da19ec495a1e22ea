/* What avocetd does to its data directory instead of serving: --rejoin,
 * --recover, --restore, --compact, --salvage. */
#ifndef ADMIN_DAEMON_OFFLINE_H
#define ADMIN_DAEMON_OFFLINE_H

#include <stdbool.h>
#include <stdint.h>

struct config;

enum offline_task {
    OFFLINE_NONE,
    OFFLINE_REJOIN,  /* forget the node's data: the others have it */
    OFFLINE_RECOVER, /* go on alone: the majority is lost */
    OFFLINE_RESTORE, /* begin a new cluster with a backup */
    OFFLINE_COMPACT, /* return free pages to the file system */
    OFFLINE_SALVAGE, /* copy what is intact to another directory */
    OFFLINE_IDENTIFY, /* describe the data */
    OFFLINE_DESCRIBE, /* describe the configuration */
    OFFLINE_PREPARE_EMPTY,  /* see cluster/offline/replace.h */
    OFFLINE_PREPARE_CANCEL,
};

struct offline_order {
    enum offline_task task;
    const char *file; /* the backup ("-": standard input), or the directory */
    bool inspect;     /* OFFLINE_RECOVER only shows the end of the log */
    bool paused;      /* OFFLINE_RESTORE pauses sinks and bridges */
    bool frozen;      /* a restored or salvaged cluster starts frozen */
    struct skips *skips; /* for OFFLINE_SALVAGE */
    bool prepare;     /* OFFLINE_RESTORE writes beside the present data */
    uint32_t origin;  /* for OFFLINE_PREPARE_EMPTY */
    bool yes;         /* do not ask */
};

/* Parses the value of --prepare, which may be NULL. */
bool daemon_parse_prepare(struct offline_order *order, const char *value);
/* Completes a committed 'avocetctl cluster restore' or 'cluster rejoin'. False
 * after an error message. */
bool daemon_complete_replacement(const struct config *cfg);

/* Does it and says so; returns the process's exit status. */
int daemon_offline(const struct config *cfg, const struct offline_order *order);

#endif
