/* Certificates, keys and authorities: from PEM files into OpenSSL's contexts,
 * with sentences that name the option and the file. Any thread.
 *
 * `option` is the option's name, e.g. "cluster_certfile". All return 0 or an
 * ERR_* with a sentence in error (CERTIFICATE_ERROR_SIZE bytes). */
#ifndef BROKER_TLS_CERTIFICATE_H
#define BROKER_TLS_CERTIFICATE_H

#include <openssl/ssl.h>

#define CERTIFICATE_ERROR_SIZE 256

struct certificate_file {
    const char *option;
    const char *path;
};

/* A certificate, with those between it and the root behind it, and its key. */
int certificate_load(SSL_CTX *ctx, const struct certificate_file *cert,
                     const struct certificate_file *key, char *error);
/* Those who sign the peers' certificates. */
int certificate_trust(SSL_CTX *ctx, const struct certificate_file *authorities,
                      char *error);

/* For what else is read from files: is it readable at all; what OpenSSL has
 * against it. */
int certificate_readable(const struct certificate_file *file, char *error);
int certificate_failed(const struct certificate_file *file, char *error);

#endif
