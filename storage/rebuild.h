/* Copies the rows of a log or a state whose pages are damaged into a new
 * environment, which LMDB can read. For salvage; the original is not changed.
 *
 * Every row has a checksum that also covers its table. So a row can be found
 * in a page without a header, and below a branch page that is lost. */
#ifndef STORAGE_REBUILD_H
#define STORAGE_REBUILD_H

#include "storage/table.h"

struct rebuild_report {
    bool rebuilt;
    uint64_t rows;               /* copied rows of tables, or log entries */
    uint64_t missing[TABLE_MAX]; /* by table; a log's entries are table 0 */
};

/* Does nothing if the pages in the directory `from` are sound, and also if it
 * is in use or has no LMDB file, which env_open() explains. Rows in sound pages
 * are copied even if their checksum is wrong. ERR_CORRUPT: it is unknown what
 * is missing. Other errors are those of writing `to`, which must not exist. */
int storage_rebuild(const char *from, const struct env_options *to,
                    struct rebuild_report *report);

#endif
