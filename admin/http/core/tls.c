/* HTTPS: the interface's certificate, and connections that use it. */
#include "admin/http/core/tls.h"

#include "admin/http/core/connections.h"
#include "admin/http/core/context.h"
#include "base/error.h"
#include "base/log.h"
#include "base/tls/certificate.h"

#include <event2/bufferevent_ssl.h>
#include <openssl/err.h>

int http_tls_open(struct ssl_ctx_st **out, const char *certfile,
                  const char *keyfile, char *error)
{
    struct certificate_file cert = {"admin_certfile", certfile};
    struct certificate_file key = {"admin_keyfile", keyfile};
    *out = NULL;
    if (certfile == NULL) {
        return 0;
    }
    SSL_CTX *ctx = SSL_CTX_new(TLS_server_method());
    if (ctx == NULL ||
        SSL_CTX_set_min_proto_version(ctx, TLS1_2_VERSION) != 1) {
        fatal("admin", "cannot create a TLS context");
    }
    (void)SSL_CTX_set_options(ctx, SSL_OP_NO_RENEGOTIATION |
                                       SSL_OP_NO_COMPRESSION |
                                       SSL_OP_IGNORE_UNEXPECTED_EOF);
    (void)SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS);
    int rc = certificate_load(ctx, &cert, &key, error);
    ERR_clear_error();
    if (rc != 0) {
        SSL_CTX_free(ctx);
        return rc;
    }
    *out = ctx;
    return 0;
}

void http_tls_close(struct ssl_ctx_st *tls)
{
    SSL_CTX_free(tls);
}

static struct bufferevent *open_stream(struct event_base *base,
                                       struct ssl_ctx_st *tls)
{
    if (tls == NULL) {
        return bufferevent_socket_new(base, -1, BEV_OPT_CLOSE_ON_FREE);
    }
    /* connections_add() runs the handshake before the stream is used. */
    SSL *ssl = SSL_new(tls);
    return ssl == NULL ? NULL
                       : bufferevent_openssl_socket_new(base, -1, ssl,
                                                        BUFFEREVENT_SSL_OPEN,
                                                        BEV_OPT_CLOSE_ON_FREE);
}

/* evhttp gives the socket, and takes the bufferevent. Left to itself, evhttp
 * closes a descriptor before its events are deleted: another thread may have it
 * by then. */
struct bufferevent *http_connection(struct event_base *base, void *arg)
{
    const struct http *h = arg;
    struct bufferevent *b = open_stream(base, h->tls);
    if (b == NULL) {
        fatal("admin", "cannot allocate an HTTP connection");
    }
    connections_add(h->connections, b);
    return b;
}
