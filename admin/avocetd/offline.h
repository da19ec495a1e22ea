/* What avocetd does to its data directory instead of serving: --rejoin,
 * --recover, --restore, --compact, --salvage. */
#ifndef ADMIN_DAEMON_OFFLINE_H
#define ADMIN_DAEMON_OFFLINE_H

#include <stdbool.h>

struct config;

enum offline_task {
    OFFLINE_NONE,
    OFFLINE_REJOIN,  /* forget the node's data: the others have it */
    OFFLINE_RECOVER, /* go on alone: the majority is lost */
    OFFLINE_RESTORE, /* begin a new cluster with a backup */
    OFFLINE_COMPACT, /* return free pages to the file system */
    OFFLINE_SALVAGE, /* copy what is intact to another directory */
    OFFLINE_IDENTIFY, /* describe the data */
};

struct offline_order {
    enum offline_task task;
    const char *file; /* the backup ("-": standard input), or the directory */
    bool inspect;     /* OFFLINE_RECOVER only shows the end of the log */
    bool paused;      /* OFFLINE_RESTORE pauses sinks and bridges */
    bool frozen;      /* a restored or salvaged cluster starts frozen */
    struct skips *skips; /* for OFFLINE_SALVAGE */
    bool yes;         /* do not ask */
};

/* Does it and says so; returns the process's exit status. */
int daemon_offline(const struct config *cfg, const struct offline_order *order);

#endif
