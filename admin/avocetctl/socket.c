#include "admin/avocetctl/socket.h"

#include "base/mem.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#define READ_SIZE 65536

struct node_socket {
    int fd;
    SSL_CTX *ctx; /* NULL: no TLS */
    SSL *ssl;
};

/* ---- TCP */

static int connect_one(const struct addrinfo *a)
{
    struct timeval limit = {.tv_sec = SOCKET_TIMEOUT_S};
    int fd = socket(a->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -1;
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
    if (connect(fd, a->ai_addr, a->ai_addrlen) == 0) {
        return fd;
    }
    int error = errno;
    (void)close(fd); /* it was never used */
    errno = error;
    return -1;
}

static int connect_any(const struct node_address *to, char *error)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                             .ai_flags = AI_NUMERICSERV};
    struct addrinfo *found = NULL;
    int rc = getaddrinfo(to->host, to->port, &hints, &found);
    if (rc != 0) {
        (void)snprintf(error, SOCKET_ERROR_SIZE, "%s: %s", to->host,
                       gai_strerror(rc));
        return -1;
    }
    int fd = -1;
    for (const struct addrinfo *a = found; a != NULL && fd < 0;
         a = a->ai_next) {
        fd = connect_one(a);
    }
    if (fd < 0) {
        (void)snprintf(error, SOCKET_ERROR_SIZE,
                       "%s port %s cannot be reached: %s", to->host, to->port,
                       strerror(errno));
    }
    freeaddrinfo(found);
    return fd;
}

/* ---- TLS */

static bool expect_host(SSL *ssl, const char *host)
{
    unsigned char address[sizeof(struct in6_addr)];
    if (inet_pton(AF_INET, host, address) == 1 ||
        inet_pton(AF_INET6, host, address) == 1) {
        return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host) == 1;
    }
    return X509_VERIFY_PARAM_set1_host(SSL_get0_param(ssl), host, 0) == 1 &&
           SSL_set_tlsext_host_name(ssl, host) == 1;
}

static void explain(const SSL *ssl, const struct node_address *to, char *error)
{
    unsigned long e = ERR_peek_error();
    long checked = SSL_get_verify_result(ssl);
    const char *why = checked != X509_V_OK
                          ? X509_verify_cert_error_string(checked)
                          : ERR_reason_error_string(e);
    (void)snprintf(error, SOCKET_ERROR_SIZE, "%s port %s: %s%s", to->host,
                   to->port, why != NULL ? why : "TLS handshake failed",
                   checked != X509_V_OK ? " (see --cafile)" : "");
}

static bool secure(struct node_socket *s, const struct node_address *to,
                   const char *cafile, char *error)
{
    s->ctx = SSL_CTX_new(TLS_client_method());
    bool trusts =
        s->ctx != NULL &&
        SSL_CTX_set_min_proto_version(s->ctx, TLS1_2_VERSION) == 1 &&
        (cafile != NULL ? SSL_CTX_load_verify_file(s->ctx, cafile)
                        : SSL_CTX_set_default_verify_paths(s->ctx)) == 1;
    if (!trusts) {
        (void)snprintf(error, SOCKET_ERROR_SIZE,
                       "cannot load CA certificates from %s",
                       cafile != NULL ? cafile : "the system trust store");
        return false;
    }
    SSL_CTX_set_verify(s->ctx, SSL_VERIFY_PEER, NULL);
    s->ssl = SSL_new(s->ctx);
    if (s->ssl == NULL || !expect_host(s->ssl, to->host) ||
        SSL_set_fd(s->ssl, s->fd) != 1 || SSL_connect(s->ssl) != 1) {
        explain(s->ssl, to, error);
        return false;
    }
    return true;
}

/* ---- both */

struct node_socket *node_socket_open(const struct node_address *to,
                                     const char *cafile, char *error)
{
    int fd = connect_any(to, error);
    if (fd < 0) {
        return NULL;
    }
    struct node_socket *s = mem_zalloc(1, sizeof *s);
    s->fd = fd;
    if (to->tls && !secure(s, to, cafile, error)) {
        node_socket_close(s);
        return NULL;
    }
    return s;
}

bool node_socket_send(struct node_socket *s, struct bytes b)
{
    size_t written = 0;
    if (s->ssl != NULL) { /* blocks until all is written */
        return SSL_write_ex(s->ssl, b.p, b.len, &written) == 1;
    }
    while (written < b.len) {
        ssize_t n = send(s->fd, b.p + written, b.len - written, MSG_NOSIGNAL);
        if (n < 0 && errno != EINTR) {
            return false;
        }
        written += n > 0 ? (size_t)n : 0;
    }
    return true;
}

/* As recv(2). */
static ssize_t receive(struct node_socket *s, uint8_t *to)
{
    size_t n = 0;
    if (s->ssl == NULL) {
        return recv(s->fd, to, READ_SIZE, 0);
    }
    int rc = SSL_read_ex(s->ssl, to, READ_SIZE, &n);
    if (rc == 1) {
        return (ssize_t)n;
    }
    errno = EIO;
    return SSL_get_error(s->ssl, rc) == SSL_ERROR_ZERO_RETURN ? 0 : -1;
}

int node_socket_read(struct node_socket *s, struct buf *in)
{
    ssize_t n = 0;
    do {
        n = receive(s, buf_reserve(in, READ_SIZE));
    } while (n < 0 && errno == EINTR);
    in->len += n > 0 ? (size_t)n : 0;
    return n > 0 ? 1 : (int)n;
}

void node_socket_close(struct node_socket *s)
{
    SSL_free(s->ssl);
    SSL_CTX_free(s->ctx);
    (void)close(s->fd); /* all was read */
    mem_free(s);
}
