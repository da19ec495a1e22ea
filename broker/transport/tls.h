/* TLS of a listener: settings, the OpenSSL context made from them, and the
 * stream over a socket. 1.2 and 1.3; no compression, no renegotiation; no
 * session resumption where a certificate or a pre-shared key identifies clients.
 * Owner: a context is immutable and reference counted (any thread); a stream is
 * its worker's. */
#ifndef BROKER_NET_TLS_H
#define BROKER_NET_TLS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum tls_identity {
    TLS_IDENTITY_NONE,
    TLS_IDENTITY_NAME,    /* common name, or the PSK identity */
    TLS_IDENTITY_SUBJECT, /* the whole subject, RFC 2253 */
};

/* One more certificate, chosen by the name that the client asks for (SNI). */
struct tls_name {
    char *name; /* "a.example", "*.example" */
    char *certfile, *keyfile;
};

/* A file of the configuration each; NULL: not given. Owned by the
 * configuration. */
struct tls_settings {
    bool enabled;
    bool left_over; /* from before a reload: its files need not be there */
    char *cafile, *capath;
    char *certfile, *keyfile;
    char *crlfile;
    char *dhparamfile;
    char *ciphers;        /* up to TLS 1.2 */
    char *ciphersuites;   /* TLS 1.3 (ciphers_tls1.3) */
    uint16_t version_min; /* 0x0303 or 0x0304; 0: 1.2 */
    bool require_certificate;
    bool ignore_certificate_dates;
    uint8_t identity; /* enum tls_identity */
    char *psk_hint;   /* not NULL: TLS-PSK */
    struct tls_name *names;
    size_t name_count;
};

/* The key of a PSK identity: its size in bytes, at most `size`, or 0 when there
 * is none. Any thread. */
struct tls_psk {
    size_t (*key)(void *ctx, unsigned listener, const char *hint,
                  const char *identity, uint8_t *key, size_t size);
    /* After a handshake with that key: a string by which a reload recognises
     * it, for mem_free(), or NULL. The function may be NULL. */
    char *(*login)(void *ctx, unsigned listener, const char *identity);
    /* A context that asks holds ctx: hold() when it is opened, release() when
     * its last user is gone, on any thread. NULL: ctx outlives all contexts. */
    void (*hold)(void *ctx);
    void (*release)(void *ctx);
    void *ctx;
};

struct tls_context;
struct ticket_keys;

struct tls_tickets {
    struct ticket_keys *keys; /* must outlive the context's handshakes */
    uint32_t lifetime_s;      /* 0: no tickets */
    unsigned position;        /* of the listener among those with TLS */
};

/* Reads the files. 0 or an ERR_* with a sentence in error (256 bytes). `psk` is
 * copied, may be NULL. */
int tls_context_open(struct tls_context **out,
                     const struct tls_settings *settings, unsigned listener,
                     const struct tls_psk *psk, char *error);
/* Call it before the context is shared. Its tickets are then valid in every
 * context with the same keys, position and cipher lists. Without this call,
 * they are valid in this context only. */
void tls_context_use_tickets(struct tls_context *c,
                             const struct tls_settings *settings,
                             const struct tls_tickets *tickets);
struct tls_context *tls_context_ref(struct tls_context *c); /* accepts NULL */
void tls_context_unref(struct tls_context *c);              /* accepts NULL */

#endif
