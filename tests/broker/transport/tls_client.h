/* Clients of TLS at the other end of a socket pair: the connection takes its
 * turns in between. */
#ifndef TESTS_NET_TLS_CLIENT_H
#define TESTS_NET_TLS_CLIENT_H

#include "tests/broker/net/connection_fixture.h"
#include "tests/broker/transport/tls_fixture.h"

struct tls_client {
    int fd;
    SSL_CTX *ctx;
    SSL *ssl;
};

/* Trusts the authority; takes the socket. To be adjusted before it begins. */
static inline struct tls_client tls_client_of(int fd, int version)
{
    struct tls_client c = {.fd = fd, .ctx = SSL_CTX_new(TLS_client_method())};
    SSL_CTX_set_options(c.ctx, SSL_OP_IGNORE_UNEXPECTED_EOF);
    SSL_CTX_set_mode(c.ctx, SSL_MODE_ENABLE_PARTIAL_WRITE |
                                SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_load_verify_file(c.ctx, tls_files.ca);
    SSL_CTX_set_verify(c.ctx, SSL_VERIFY_PEER, NULL);
    if (version != 0) {
        SSL_CTX_set_min_proto_version(c.ctx, version);
        SSL_CTX_set_max_proto_version(c.ctx, version);
    }
    return c;
}

static inline void tls_client_begin(struct tls_client *c)
{
    if (c->ssl == NULL) {
        c->ssl = SSL_new(c->ctx);
        SSL_set_fd(c->ssl, c->fd);
    }
}

/* The handshake, with turns in between. */
static inline bool tls_client_connect(struct tls_client *c)
{
    tls_client_begin(c);
    for (int i = 0; i < 1000; i++) {
        ERR_clear_error();
        int rc = SSL_connect(c->ssl);
        int cause = SSL_get_error(c->ssl, rc);
        turn();
        if (rc == 1) {
            turn();
            return true;
        }
        if (cause != SSL_ERROR_WANT_READ && cause != SSL_ERROR_WANT_WRITE) {
            return false;
        }
    }
    return false;
}

static inline void tls_client_close(struct tls_client *c)
{
    SSL_free(c->ssl);
    SSL_CTX_free(c->ctx);
    close(c->fd);
}

/* Sends all, and receives `want` bytes into `got`; false: it ended. */
static inline bool tls_client_talk(struct tls_client *c, struct bytes out,
                                   struct buf *got, size_t want)
{
    size_t sent = 0;
    for (int i = 0; i < 100000 && (sent < out.len || got->len < want); i++) {
        size_t n = 0;
        ERR_clear_error();
        if (sent < out.len &&
            SSL_write_ex(c->ssl, out.p + sent, out.len - sent, &n) == 1) {
            sent += n;
        }
        turn();
        uint8_t *to = buf_reserve(got, 20000);
        ERR_clear_error();
        int rc = SSL_read_ex(c->ssl, to, 20000, &n);
        if (rc == 1) {
            got->len += n;
        } else if (SSL_get_error(c->ssl, rc) != SSL_ERROR_WANT_READ) {
            return false;
        }
    }
    return sent == out.len && got->len >= want;
}

/* One packet to and fro. */
static inline bool tls_client_echo(struct tls_client *c, size_t size)
{
    struct buf packet = {0};
    struct buf got = {0};
    add_packet(&packet, 'E', size);
    bool ok = tls_client_talk(c, buf_bytes(&packet), &got, size) &&
              bytes_equal(buf_bytes(&got), bytes_of(packet.data + 5, size));
    buf_close(&packet);
    buf_close(&got);
    return ok;
}

/* What the server says at last: its alert, or SSL_R_* of what went wrong. */
static inline int tls_client_reason(struct tls_client *c)
{
    char byte = 0;
    for (int i = 0; i < 10; i++) {
        turn();
        unsigned long e = ERR_peek_error();
        if (e != 0) {
            return ERR_GET_REASON(e);
        }
        int rc = SSL_read(c->ssl, &byte, 1);
        if (rc <= 0 && SSL_get_error(c->ssl, rc) == SSL_ERROR_ZERO_RETURN) {
            return 0;
        }
    }
    return -1;
}

#endif
