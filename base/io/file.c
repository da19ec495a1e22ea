#include "base/io/file.h"

#include "base/saturating.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#define READ_BYTES 65536U

int file_read_fd(struct buf *out, int fd, size_t max_bytes)
{
    assert(max_bytes < SIZE_MAX);
    size_t left = max_bytes + 1;
    struct stat status;
    if (fstat(fd, &status) == 0 && S_ISREG(status.st_mode)) {
        if ((size_t)status.st_size > max_bytes) {
            return EFBIG;
        }
        (void)buf_reserve(out,
                          min_u64((size_t)status.st_size + READ_BYTES, left));
    }
    while (left > 0) {
        size_t size = min_u64(left, READ_BYTES);
        ssize_t n = read(fd, buf_reserve(out, size), size);
        if (n > 0) {
            out->len += (size_t)n;
            left -= (size_t)n;
        } else if (n == 0 || errno != EINTR) {
            return n == 0 ? 0 : errno;
        }
    }
    return EFBIG;
}

int file_read(struct buf *out, const char *path, size_t max_bytes)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
    if (fd < 0) {
        return errno;
    }
    int error = file_read_fd(out, fd, max_bytes);
    (void)close(fd); /* it was only read */
    return error;
}
