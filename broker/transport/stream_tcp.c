#include "broker/transport/stream.h"

#include <assert.h>
#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

static ssize_t outcome(ssize_t n)
{
    if (n >= 0) {
        return n;
    }
    return errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR
               ? STREAM_AGAIN
               : STREAM_FAILED;
}

static ssize_t tcp_read(struct stream *s, const struct iovec *iov, int n)
{
    return outcome(n == 1 ? recv(s->fd, iov->iov_base, iov->iov_len, 0)
                          : readv(s->fd, iov, n));
}

static ssize_t tcp_write(struct stream *s, const struct iovec *iov, int n)
{
    if (n == 1) {
        return outcome(send(s->fd, iov->iov_base, iov->iov_len, MSG_NOSIGNAL));
    }
    struct msghdr m = {.msg_iov = (struct iovec *)(uintptr_t)iov,
                       .msg_iovlen = (size_t)n};
    return outcome(sendmsg(s->fd, &m, MSG_NOSIGNAL));
}

static void tcp_finish(struct stream *s)
{
    (void)shutdown(s->fd, SHUT_WR); /* fails when the peer is gone: fine */
}

static void tcp_close(struct stream *s)
{
    (void)close(s->fd); /* nothing is left that could fail */
    s->fd = -1;
}

static const struct stream_ops tcp_ops = {.read = tcp_read,
                                          .write = tcp_write,
                                          .finish = tcp_finish,
                                          .close = tcp_close};

void stream_tcp_open(struct stream *s, int fd)
{
    assert(fd >= 0);
    *s = (struct stream){.ops = &tcp_ops, .fd = fd};
}
