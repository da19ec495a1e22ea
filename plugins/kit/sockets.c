#include "plugins/kit/sockets.h"

#include "base/mem.h"

#include <curl/curl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <sys/socket.h>
#include <unistd.h>

static int on_socket(void *ctx, curl_socket_t fd, curlsocktype purpose)
{
    struct sockets *s = ctx;
    s->fds = mem_grow(s->fds, &s->capacity, s->count + 1, sizeof *s->fds);
    s->fds[s->count++] = fd;
    return CURL_SOCKOPT_OK;
}

/* Another thread may reuse the descriptor as soon as it is closed. */
static int on_close(void *ctx, curl_socket_t fd)
{
    struct sockets *s = ctx;
    for (size_t i = 0; i < s->count; i++) {
        if (s->fds[i] == fd) {
            s->fds[i] = s->fds[--s->count];
            break;
        }
    }
    return close(fd);
}

void sockets_watch(struct sockets *s, void *curl)
{
    curl_easy_setopt(curl, CURLOPT_SOCKOPTFUNCTION, on_socket);
    curl_easy_setopt(curl, CURLOPT_SOCKOPTDATA, s);
    curl_easy_setopt(curl, CURLOPT_CLOSESOCKETFUNCTION, on_close);
    curl_easy_setopt(curl, CURLOPT_CLOSESOCKETDATA, s);
}

static bool has_local_port(int fd, long port)
{
    union {
        struct sockaddr any;
        struct sockaddr_in ipv4;
        struct sockaddr_in6 ipv6;
    } address = {.ipv6 = {0}};
    socklen_t size = sizeof address;
    return getsockname(fd, &address.any, &size) == 0 &&
           port == ntohs(address.any.sa_family == AF_INET6
                             ? address.ipv6.sin6_port
                             : address.ipv4.sin_port);
}

static bool is_silent(int fd, unsigned duration_ms)
{
    struct tcp_info info = {0};
    socklen_t size = sizeof info;
    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0 ||
           info.tcpi_last_data_recv >= duration_ms;
}

void sockets_drop_silent(const struct sockets *s, void *curl,
                         unsigned timeout_ms)
{
    /* CURLINFO_ACTIVESOCKET is not set while a connection has streams. */
    long port = 0;
    (void)curl_easy_getinfo(curl, CURLINFO_LOCAL_PORT, &port);
    for (size_t i = 0; port > 0 && i < s->count; i++) {
        int fd = s->fds[i];
        if (has_local_port(fd, port) && is_silent(fd, timeout_ms / 2)) {
            (void)shutdown(fd, SHUT_RDWR);
        }
    }
}

void sockets_close(struct sockets *s)
{
    mem_free(s->fds);
    *s = (struct sockets){0};
}
