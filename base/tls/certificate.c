#include "base/tls/certificate.h"

#include "base/error.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/x509.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

int certificate_failed(const struct certificate_file *file, char *error)
{
    /* The first says what is wrong, the last who noticed. */
    const char *reason = ERR_reason_error_string(ERR_peek_error());
    (void)snprintf(error, CERTIFICATE_ERROR_SIZE, "%s %s: %s", file->option,
                   file->path, reason == NULL ? "cannot be used" : reason);
    ERR_clear_error();
    return ERR_INVALID;
}

/* OpenSSL's own words for a file that cannot be read do not help. */
int certificate_readable(const struct certificate_file *file, char *error)
{
    FILE *f = fopen(file->path, "re");
    if (f == NULL) {
        (void)snprintf(error, CERTIFICATE_ERROR_SIZE,
                       "%s %s cannot be read: %s", file->option, file->path,
                       strerror(errno));
        return ERR_IO;
    }
    (void)fclose(f); /* was only read */
    return 0;
}

/* Nobody is there to be asked for a passphrase. */
static int no_passphrase(char *out, int size, int writing, void *asked)
{
    *(bool *)asked = true;
    return -1;
}

static int load_key(SSL_CTX *ctx, const struct certificate_file *cert,
                    const struct certificate_file *key, char *error)
{
    bool asked = false;
    SSL_CTX_set_default_passwd_cb(ctx, no_passphrase);
    SSL_CTX_set_default_passwd_cb_userdata(ctx, &asked);
    bool loaded =
        SSL_CTX_use_PrivateKey_file(ctx, key->path, SSL_FILETYPE_PEM) == 1;
    unsigned long cause = ERR_peek_last_error();
    SSL_CTX_set_default_passwd_cb_userdata(ctx, NULL);
    SSL_CTX_set_default_passwd_cb(ctx, NULL);
    if (asked) {
        (void)snprintf(error, CERTIFICATE_ERROR_SIZE,
                       "%s %s is encrypted; use a key without a passphrase",
                       key->option, key->path);
        return ERR_INVALID;
    }
    if (loaded && SSL_CTX_check_private_key(ctx) == 1) {
        return 0;
    }
    if (loaded || (ERR_GET_LIB(cause) == ERR_LIB_X509 &&
                   ERR_GET_REASON(cause) == X509_R_KEY_VALUES_MISMATCH)) {
        (void)snprintf(error, CERTIFICATE_ERROR_SIZE,
                       "%s %s does not belong to the certificate in %s %s",
                       key->option, key->path, cert->option, cert->path);
        return ERR_INVALID;
    }
    return certificate_failed(key, error);
}

int certificate_load(SSL_CTX *ctx, const struct certificate_file *cert,
                     const struct certificate_file *key, char *error)
{
    int rc = certificate_readable(cert, error);
    if (rc == 0) {
        rc = certificate_readable(key, error);
    }
    if (rc != 0) {
        return rc;
    }
    if (SSL_CTX_use_certificate_chain_file(ctx, cert->path) != 1) {
        return certificate_failed(cert, error);
    }
    return load_key(ctx, cert, key, error);
}

int certificate_trust(SSL_CTX *ctx, const struct certificate_file *authorities,
                      char *error)
{
    int rc = certificate_readable(authorities, error);
    if (rc != 0) {
        return rc;
    }
    if (SSL_CTX_load_verify_file(ctx, authorities->path) != 1) {
        return certificate_failed(authorities, error);
    }
    STACK_OF(X509_NAME) *names = SSL_load_client_CA_file(authorities->path);
    if (names == NULL) {
        return certificate_failed(authorities, error);
    }
    SSL_CTX_set_client_CA_list(ctx, names); /* takes them */
    return 0;
}
