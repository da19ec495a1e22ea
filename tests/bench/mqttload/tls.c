#include "tests/bench/mqttload/tls.h"

#include "tests/bench/mqttload/options.h"

#include <unistd.h>

#ifndef NO_TLS
static SSL_SESSION *session;

/* In TLS 1.3 the ticket follows the handshake, so this waits for CONNACK. */
static void fetch_session(SSL_CTX *ctx)
{
    static const char packet[] = "\x10\x0c\0\4MQTT\4\2\0\0\0\0";
    const broker *b = &cf.any.b[0];
    int fd = socket(b->sa.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || connect(fd, (const struct sockaddr *)&b->sa, b->len) != 0) {
        die("--resume: cannot connect to %s", b->name);
    }
    SSL *ssl = SSL_new(ctx);
    char connack[4];
    if (ssl == NULL || SSL_set_fd(ssl, fd) != 1 ||
        (cf.sni != NULL && SSL_set_tlsext_host_name(ssl, cf.sni) != 1) ||
        SSL_connect(ssl) != 1 ||
        SSL_write(ssl, packet, sizeof packet - 1) <= 0 ||
        SSL_read(ssl, connack, sizeof connack) <= 0) {
        die("--resume: no CONNACK over TLS from %s", b->name);
    }
    if (!SSL_SESSION_is_resumable(SSL_get_session(ssl))) {
        die("--resume: %s issued no session ticket", b->name);
    }
    session = SSL_SESSION_dup(SSL_get_session(ssl));
    SSL_free(ssl);
    (void)close(fd);
}

void tls_setup(SSL_CTX *ctx)
{
    if (cf.group != NULL && SSL_CTX_set1_groups_list(ctx, cf.group) != 1) {
        die("--group: OpenSSL does not know %s", cf.group);
    }
    if (cf.tls12 && SSL_CTX_set_max_proto_version(ctx, TLS1_2_VERSION) != 1) {
        die("--tls12: OpenSSL does not support TLS 1.2");
    }
    if (cf.resume) {
        fetch_session(ctx);
    }
}

SSL *tls_create(SSL_CTX *ctx)
{
    SSL *ssl = SSL_new(ctx);
    if (ssl == NULL) {
        die("cannot create a TLS connection");
    }
    if (session != NULL) {
        /* A copy, because a connection changes its session. */
        SSL_SESSION *copy = SSL_SESSION_dup(session);
        if (copy == NULL || SSL_set_session(ssl, copy) != 1) {
            die("cannot copy the TLS session");
        }
        SSL_SESSION_free(copy);
    }
    return ssl;
}
#endif
