/* What channel_context.c (certificates, who is who) and channel.c (the bytes)
 * share. */
#ifndef BROKER_TLS_CHANNEL_PRIVATE_H
#define BROKER_TLS_CHANNEL_PRIVATE_H

#include "base/tls/channel.h"

#include <openssl/ssl.h>
#include <stdatomic.h>

struct channel_context {
    _Atomic uint32_t refs;
    SSL_CTX *ssl;       /* for both directions */
    BIO_METHOD *output; /* appends to a struct buf, its data */
    uint64_t records_max;
};

/* The nodes that a certificate names: bit n for the URI "avocet:node:n" among
 * its alternative names. */
uint64_t channel_certificate_nodes(const X509 *cert);

#endif
