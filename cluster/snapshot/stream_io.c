#include "cluster/snapshot/stream_io.h"

#include "base/error.h"
#include "base/log.h"
#include "base/os/descriptors.h"

#include <errno.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

void stream_io_init(struct stream_io *io, struct channel *channel,
                    unsigned timeout_ms)
{
    *io = (struct stream_io){.channel = *channel, .timeout_ms = timeout_ms};
    *channel = (struct channel){.fd = -1};
    io->wake_fd = descriptors_eventfd();
    if (io->wake_fd < 0) {
        fatal("cluster", "eventfd: %s", strerror(errno));
    }
}

void stream_io_close(struct stream_io *io)
{
    channel_close(&io->channel);
    (void)close(io->wake_fd);
    buf_close(&io->in);
}

void stream_io_end(struct stream_io *io)
{
    if (io->channel.fd >= 0) {
        (void)shutdown(io->channel.fd,
                       SHUT_WR); /* fails when the peer is gone */
    }
}

void stream_io_interrupt(struct stream_io *io)
{
    uint64_t one = 1;
    /* Fails only when the eventfd is readable already. */
    (void)!write(io->wake_fd, &one, sizeof one);
}

/* Waits for `events` on the socket. The wake-up is never read: it stays. */
static int wait_for(const struct stream_io *io, short events)
{
    struct pollfd p[2] = {{.fd = io->channel.fd, .events = events},
                          {.fd = io->wake_fd, .events = POLLIN}};
    int n = 0;
    do {
        n = poll(p, 2, (int)io->timeout_ms);
    } while (n < 0 && errno == EINTR);
    if (n < 0) {
        return ERR_IO;
    }
    if (n == 0) {
        return ERR_TIMEOUT;
    }
    return p[1].revents != 0 ? ERR_CLOSED : 0;
}

bool stream_io_interrupted(const struct stream_io *io)
{
    struct pollfd p = {.fd = io->wake_fd, .events = POLLIN};
    return poll(&p, 1, 0) == 1;
}

int stream_io_send(struct stream_io *io, struct bytes b)
{
    while (b.len > 0) {
        int rc = wait_for(io, POLLOUT);
        if (rc != 0) {
            return rc;
        }
        ssize_t n = channel_send(&io->channel, b.p, b.len);
        if (n < 0 && errno != EAGAIN && errno != EINTR) {
            return ERR_IO;
        }
        if (n > 0) {
            b = bytes_of(b.p + n, b.len - (size_t)n);
        }
    }
    return 0;
}

/* Until there is input, which the socket need not tell of. */
static int wait_input(const struct stream_io *io)
{
    if (channel_more(&io->channel)) {
        return stream_io_interrupted(io) ? ERR_CLOSED : 0;
    }
    return wait_for(io, POLLIN);
}

int stream_io_receive(struct stream_io *io, size_t max)
{
    for (;;) {
        int rc = wait_input(io);
        if (rc != 0) {
            return rc;
        }
        ssize_t n = channel_recv(&io->channel, buf_reserve(&io->in, max), max);
        if (n > 0) {
            io->in.len += (size_t)n;
            return 0;
        }
        if (n == 0) {
            return ERR_CLOSED;
        }
        if (errno != EAGAIN && errno != EINTR) {
            return ERR_IO;
        }
    }
}

int stream_io_frame(struct stream_io *io, size_t max, struct wire_frame *out,
                    size_t *used)
{
    for (;;) {
        long n = wire_decode(out, buf_bytes(&io->in), max);
        if (n < 0) {
            return (int)n;
        }
        if (n > 0) {
            *used = (size_t)n;
            return 0;
        }
        size_t missing = wire_missing(buf_bytes(&io->in));
        int rc = stream_io_receive(io, missing < 65536 ? 65536 : missing);
        if (rc != 0) {
            return rc;
        }
    }
}
