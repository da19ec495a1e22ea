#include "broker/mesh/wire.h"

#include <criterion/criterion.h>
#include <sys/socket.h>
#include <unistd.h>

enum { UNWRITTEN = 256 * 1024, READ = 16 * 1024, TOTAL = 8 << 20 };

static void ignore(evutil_socket_t fd, short what, void *arg)
{
}

/* On a saturated link, the sender refills the buffer before it is empty. */
Test(mesh_wire, a_buffer_that_never_drains_stays_small)
{
    int fds[2];
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    int size = 2 * READ;
    cr_assert_eq(setsockopt(fds[0], SOL_SOCKET, SO_SNDBUF, &size, sizeof size),
                 0);
    struct event_base *base = event_base_new();
    struct mesh_wire wire;
    mesh_wire_init(&wire);
    mesh_wire_open(&wire, base, &(struct channel){.fd = fds[0]},
                   &(struct mesh_wire_events){ignore, ignore, NULL});
    uint32_t written = 0;
    size_t received = 0;
    while (received < TOTAL) {
        for (; mesh_wire_unwritten(&wire) < UNWRITTEN; written++) {
            buf_add_u8(&wire.out, (uint8_t)(written % 251));
        }
        cr_assert_eq(mesh_wire_write(&wire), 0);
        cr_assert_leq(wire.out.len, (size_t)3 * UNWRITTEN);
        uint8_t in[READ];
        ssize_t len = read(fds[1], in, sizeof in);
        cr_assert_gt(len, 0);
        cr_assert_eq(in[0], received % 251);
        received += (size_t)len;
    }
    mesh_wire_close(&wire);
    event_base_free(base);
    close(fds[1]);
}
