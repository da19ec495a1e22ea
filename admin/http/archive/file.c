#include "admin/http/archive/file.h"

#include "base/hash.h"
#include "base/io/file.h"
#include "base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#define FORMAT 0x41564d31U /* "AVM1" */

static int write_all(int fd, struct bytes data)
{
    for (size_t done = 0; done < data.len;) {
        ssize_t n = write(fd, data.p + done, data.len - done);
        if (n < 0) {
            return errno;
        }
        done += (size_t)n;
    }
    return 0;
}

static int write_new(const char *path, struct bytes contents)
{
    int fd =
        open(path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0) {
        return errno;
    }
    struct buf header = {0};
    buf_add_u32(&header, FORMAT);
    buf_add_u32(&header, hash_crc32c(0, contents.p, contents.len));
    int error = write_all(fd, buf_bytes(&header));
    error = error != 0 ? error : write_all(fd, contents);
    if (error == 0 && fsync(fd) != 0) {
        error = errno;
    }
    (void)close(fd); /* fsync() has reported any error */
    buf_close(&header);
    return error;
}

int archive_file_write(const char *path, struct bytes contents,
                       size_t max_bytes)
{
    if (ARCHIVE_FILE_HEADER + contents.len > max_bytes) {
        return EFBIG;
    }
    char *temporary = mem_printf("%s.new", path);
    int error = write_new(temporary, contents);
    if (error == 0 && rename(temporary, path) != 0) {
        error = errno;
    }
    if (error != 0) {
        (void)unlink(temporary);
    }
    mem_free(temporary);
    return error;
}

int archive_file_read(const char *path, size_t max_bytes, struct buf *out)
{
    int error = file_read(out, path, max_bytes);
    if (error != 0) {
        return error;
    }
    struct reader in = reader_of(buf_bytes(out));
    uint32_t format = reader_u32(&in);
    uint32_t crc = reader_u32(&in);
    if (in.failed || format != FORMAT ||
        crc != hash_crc32c(0, in.p, reader_left(&in))) {
        return EBADMSG;
    }
    buf_consume(out, ARCHIVE_FILE_HEADER);
    return 0;
}
