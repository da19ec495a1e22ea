/* A server of TLS over socket pairs, its context changed as a test likes. */
#ifndef TESTS_NET_TLS_SERVER_H
#define TESTS_NET_TLS_SERVER_H

#include "tests/broker/transport/tls_client.h"

static struct tls_context *context;

static inline void begin(void)
{
    tls_setup();
    setup();
}

static inline void end(void)
{
    teardown();
    tls_context_unref(context);
    tls_teardown();
}

static inline void serve(const struct tls_settings *s)
{
    tls_context_unref(context);
    context = tls_open(s);
}

/* A connection that waits for the handshake. */
static inline int dial(void)
{
    struct stream s;
    int fd = open_pair(&s);
    stream_tls_open(&s, context);
    open_stream(&s, false);
    return fd;
}

static inline struct tls_client client(int version, const char *certificate)
{
    struct tls_client c = tls_client_of(dial(), version);
    if (certificate != NULL) {
        tls_client_certificate(c.ctx, certificate);
    }
    return c;
}

#endif
