#include "base/io/file.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <sys/mman.h>
#include <unistd.h>

static int input_of(const char *text, bool is_pipe)
{
    size_t len = strlen(text);
    int fds[2] = {-1, -1};
    if (is_pipe) {
        cr_assert_eq(pipe(fds), 0);
        cr_assert_eq(write(fds[1], text, len), (ssize_t)len);
        (void)close(fds[1]);
    } else {
        fds[0] = memfd_create("input", 0);
        cr_assert_eq(pwrite(fds[0], text, len, 0), (ssize_t)len);
    }
    return fds[0];
}

Test(file, the_limit_is_inclusive_and_a_reserved_buffer_stays)
{
    for (int is_pipe = 0; is_pipe < 2; is_pipe++) {
        uint8_t room[6];
        struct buf out = {.data = room, .cap = sizeof room};
        cr_assert_eq(file_read_fd(&out, input_of("12345", is_pipe), 5), 0);
        cr_assert(bytes_equal_str(buf_bytes(&out), "12345"));
        out.len = 0;
        cr_assert_eq(file_read_fd(&out, input_of("123456", is_pipe), 5), EFBIG);
        cr_assert_eq(out.data, room);
    }
}

Test(file, errors_are_errno_values)
{
    struct buf out = {0};
    cr_assert_eq(file_read(&out, "", 10), ENOENT);
    cr_assert_eq(file_read(&out, "/", 10), EISDIR);
    cr_assert_eq(file_read(&out, "/dev/zero", 200000), EFBIG);
    buf_close(&out);
}
