/* Reads a whole file of bounded size. These calls block. Owner: any thread. */
#ifndef BASE_IO_FILE_H
#define BASE_IO_FILE_H

#include "base/bytes.h"

/* Appends the rest of the input to `out`. Returns 0 or an errno value, which is
 * EFBIG if there are more than `max_bytes`. After an error, `out` may hold a
 * part. A buffer with room for `max_bytes + 1` is never moved, so a caller can
 * wipe the only copy of a secret. */
int file_read_fd(struct buf *out, int fd, size_t max_bytes);

/* The same for the file at `path`. */
int file_read(struct buf *out, const char *path, size_t max_bytes);

#endif
