#include "base/net/endpoint.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define LISTEN_BACKLOG 128

bool endpoint_is_loopback(const struct endpoint *e)
{
    if (e->addr.ss_family == AF_INET) {
        struct sockaddr_in in;
        memcpy(&in, &e->addr, sizeof in);
        return ntohl(in.sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
    }
    if (e->addr.ss_family == AF_INET6) {
        struct sockaddr_in6 in6;
        memcpy(&in6, &e->addr, sizeof in6);
        const struct in6_addr *a = &in6.sin6_addr;
        /* Who listens on [::] is reached by IPv4 too. */
        return IN6_IS_ADDR_LOOPBACK(a) ||
               (IN6_IS_ADDR_V4MAPPED(a) && a->s6_addr[12] == IN_LOOPBACKNET);
    }
    return false;
}

bool endpoint_peer_host(int fd, char *host)
{
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } peer = {.v6 = {0}};
    if (getpeername(fd, &peer.any, &(socklen_t){sizeof peer}) != 0) {
        return false;
    }
    int family = peer.any.sa_family;
    const void *address = &peer.v4.sin_addr;
    if (family == AF_INET6) {
        bool mapped = IN6_IS_ADDR_V4MAPPED(&peer.v6.sin6_addr);
        address = &peer.v6.sin6_addr.s6_addr[mapped ? 12 : 0];
        family = mapped ? AF_INET : AF_INET6;
    }
    return inet_ntop(family, address, host, ENDPOINT_HOST_SIZE) != NULL;
}

static int open_socket(const struct endpoint *e)
{
    return socket(e->addr.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC,
                  0);
}

static int close_failed(int fd)
{
    int why = errno;
    (void)close(fd); /* never used */
    errno = why;
    return -1;
}

/* Other failures, such as a port in use, are no reason to listen elsewhere. */
static bool is_local(const struct endpoint *e)
{
    int fd = open_socket(e);
    if (fd < 0) {
        return errno != EAFNOSUPPORT;
    }
    bool local = bind(fd, (const struct sockaddr *)&e->addr, e->len) == 0 ||
                 errno != EADDRNOTAVAIL;
    (void)close(fd); /* never used */
    return local;
}

const struct endpoint *endpoint_first_local(const struct endpoints *all,
                                            char *tried)
{
    tried[0] = '\0';
    for (size_t i = 0; i < all->count; i++) {
        const struct endpoint *e = &all->v[i];
        if (is_local(e)) {
            return e;
        }
        char host[ENDPOINT_HOST_SIZE] = "?";
        (void)getnameinfo((const struct sockaddr *)&e->addr, e->len, host,
                          sizeof host, NULL, 0, NI_NUMERICHOST);
        size_t len = strlen(tried);
        (void)snprintf(tried + len, ENDPOINT_LIST_SIZE - len, "%s%s",
                       i > 0 ? ", " : "", host);
    }
    return NULL;
}

int endpoint_listen(const struct endpoint *e)
{
    int fd = open_socket(e);
    if (fd < 0) {
        return -1;
    }
    int one = 1;
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one) != 0 ||
        bind(fd, (const struct sockaddr *)&e->addr, e->len) != 0 ||
        listen(fd, LISTEN_BACKLOG) != 0) {
        return close_failed(fd);
    }
    return fd;
}

int endpoint_dial(const struct endpoint *e)
{
    int fd = open_socket(e);
    if (fd < 0) {
        return -1;
    }
    if (connect(fd, (const struct sockaddr *)&e->addr, e->len) != 0 &&
        errno != EINPROGRESS) {
        return close_failed(fd);
    }
    return fd;
}

int endpoint_dial_error(int fd)
{
    int cause = 0;
    socklen_t len = sizeof cause;
    int rc = getsockopt(fd, SOL_SOCKET, SO_ERROR, &cause, &len);
    return rc == 0 ? cause : errno;
}

void endpoint_tune(int fd, unsigned dead_ms)
{
    int one = 1;
    int idle_s = dead_ms < 2000 ? 1 : (int)(dead_ms / 2000);
    int probes = 3;
    /* None of these can fail on a TCP socket; without them the connection
     * still works. */
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &one, sizeof one);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof idle_s);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &idle_s, sizeof idle_s);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &dead_ms,
                     sizeof dead_ms);
}

void endpoint_limit_unsent(int fd, unsigned bytes)
{
    /* Without it the connection still works. */
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof bytes);
}
