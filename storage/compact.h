/* Returns the free pages of an environment to the file system.
 * Owner: a process in which the environment is not open. */
#ifndef STORAGE_COMPACT_H
#define STORAGE_COMPACT_H

#include "storage/env.h"

/* File sizes in bytes. */
struct compact_report {
    uint64_t before, after;
};

/* Writes a copy without free pages, which needs as much free disk space as the
 * data takes, and replaces the data file with it atomically. Adds the sizes to
 * *out. Errors are those of env_open(); they leave the data as it was. */
int storage_compact(const struct env_options *opt, struct compact_report *out,
                    char *error);

#endif
