/* One file of the archive: a format number, a CRC-32C and the contents. These
 * calls block. Any thread. */
#ifndef ADMIN_HTTP_ARCHIVE_FILE_H
#define ADMIN_HTTP_ARCHIVE_FILE_H

#include "base/bytes.h"

#define ARCHIVE_FILE_HEADER 8U /* bytes */

/* Replaces the file, so that a crash leaves the old or the new one. Returns 0
 * or an errno value, which is EFBIG if it would exceed `max_bytes`. */
int archive_file_write(const char *path, struct bytes contents,
                       size_t max_bytes);
/* Fills the empty buffer `out`, which the caller closes in any case. Returns 0
 * or an errno value, which is EBADMSG for damage or an unknown format. */
int archive_file_read(const char *path, size_t max_bytes, struct buf *out);

#endif
