/* Keeps this node's charts, alarm history, audit log and latest logouts across
 * restarts, in seven files in DATA_DIR/monitoring that have at most 21 MiB
 * together.
 *
 * Every minute, and at a stop, the files that have changed are replaced. A new
 * alarm, audit entry or gap is saved within 5 s. A thread of its own writes, so
 * a slow disk does not delay the API. A file that cannot be read or written
 * only causes a warning. Owner: the admin thread. */
#ifndef ADMIN_HTTP_ARCHIVE_ARCHIVE_H
#define ADMIN_HTTP_ARCHIVE_ARCHIVE_H

#include "admin/http/core/context.h"

/* Loads the files into `h`. Call it before the admin thread starts. */
struct archive *archive_open(struct http *h);
/* Once a second. */
void archive_tick(struct archive *a);
/* Begins to save everything, and does not use `h` afterwards. Call it after the
 * admin thread ends. */
void archive_stop(struct archive *a);
/* After archive_stop(): waits for the disk, and frees. */
void archive_close(struct archive *a);

#endif
