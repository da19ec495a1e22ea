/* A TLS context's insides: shared by tls.c (life, callbacks), tls_files.c
 * (settings into OpenSSL's terms), tls_peer.c (who came) and stream_tls.c. */
#ifndef BROKER_NET_TLS_PRIVATE_H
#define BROKER_NET_TLS_PRIVATE_H

#include "broker/transport/stream.h"
#include "broker/transport/tls.h"

#include <openssl/sha.h>
#include <openssl/ssl.h>
#include <stdatomic.h>

#define TLS_ERROR_SIZE 256

struct tls_context {
    _Atomic uint32_t refs;
    SSL_CTX *plain; /* for who asks for no name, or for one we do not have */
    struct tls_named {
        char *name;
        SSL_CTX *ctx;
    } * names;
    size_t name_count;
    uint8_t identity; /* enum tls_identity */
    bool certificate; /* a client has to have one, unless it has a key */
    unsigned listener;
    char *hint;         /* not NULL: pre-shared keys */
    struct tls_psk psk; /* then: where they are */
    struct ticket_keys *ticket_keys; /* see tls_context_use_tickets() */
    uint8_t ticket_scope[SHA256_DIGEST_LENGTH];
};

/* A resumed session would skip the check of the client's certificate or key. */
static inline bool tls_context_resumes(const struct tls_context *c)
{
    return !c->certificate && c->hint == NULL;
}

/* Puts settings, with this certificate, into `ctx`. 0 or an ERR_* with a
 * sentence. */
int tls_files_load(SSL_CTX *ctx, const struct tls_settings *s,
                   const char *certfile, const char *keyfile, char *error);

/* The handshake is done: puts the proved user name into `peer`, if the context
 * wants one; false, with why, if there is none that may be. */
bool tls_peer_identify(const struct tls_context *c, SSL *ssl,
                       struct stream_peer *peer);

/* Frees the key exchange and the client's certificates. Call it once the client
 * is identified; they must not be read afterwards. */
void tls_trim(SSL *ssl);

#endif
