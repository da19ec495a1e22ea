#include "broker/transport/tls_private.h"

#include "base/error.h"
#include "base/tls/certificate.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <string.h>

/* Forward secret and authenticated; for TLS 1.2. */
#define CIPHERS                                                                \
    "ECDHE+AESGCM:ECDHE+CHACHA20:DHE+AESGCM:DHE+CHACHA20:ECDHE+AES:"           \
    "!aNULL:!eNULL:!PSK:!SRP"
/* The same, then with pre-shared keys, those with forward secrecy first. */
#define CIPHERS_PSK                                                            \
    "ECDHE+AESGCM:ECDHE+CHACHA20:DHE+AESGCM:DHE+CHACHA20:kECDHEPSK:kDHEPSK:"   \
    "kPSK:ECDHE+AES:!aNULL:!eNULL:!3DES:!RC4:!SRP"

/* Of TLS 1.3, the default with pre-shared keys: those go with SHA-256 only. */
#define SUITES_PSK                                                             \
    "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256:"                     \
    "TLS_AES_256_GCM_SHA384"

static int failed(char *error, const char *option, const char *path)
{
    struct certificate_file file = {option, path};
    return certificate_failed(&file, error);
}

static int load_crlfile(SSL_CTX *ctx, const char *path, char *error)
{
    struct certificate_file file = {"crlfile", path};
    int rc = certificate_readable(&file, error);
    if (rc != 0) {
        return rc;
    }
    X509_STORE *store = SSL_CTX_get_cert_store(ctx);
    X509_LOOKUP *lookup = X509_STORE_add_lookup(store, X509_LOOKUP_file());
    if (lookup == NULL ||
        X509_load_crl_file(lookup, path, X509_FILETYPE_PEM) < 1 ||
        X509_STORE_set_flags(store, X509_V_FLAG_CRL_CHECK) != 1) {
        return certificate_failed(&file, error);
    }
    return 0;
}

static int load_trust(SSL_CTX *ctx, const struct tls_settings *s, char *error)
{
    int rc = 0;
    if (s->cafile != NULL) {
        struct certificate_file file = {"cafile", s->cafile};
        rc = certificate_trust(ctx, &file, error);
    }
    if (rc == 0 && s->capath != NULL &&
        SSL_CTX_load_verify_dir(ctx, s->capath) != 1) {
        rc = failed(error, "capath", s->capath);
    }
    if (rc == 0 && s->crlfile != NULL) {
        rc = load_crlfile(ctx, s->crlfile, error);
    }
    if (rc == 0 && s->ignore_certificate_dates) {
        (void)X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(ctx),
                                          X509_V_FLAG_NO_CHECK_TIME);
    }
    return rc;
}

static int load_dhparam(SSL_CTX *ctx, const char *path, char *error)
{
    if (path == NULL) {
        (void)SSL_CTX_set_dh_auto(ctx, 1); /* of the certificate's strength */
        return 0;
    }
    struct certificate_file file = {"dhparamfile", path};
    int rc = certificate_readable(&file, error);
    if (rc != 0) {
        return rc;
    }
    BIO *bio = BIO_new_file(path, "r");
    EVP_PKEY *dh = bio == NULL ? NULL : PEM_read_bio_Parameters(bio, NULL);
    BIO_free(bio);
    if (dh == NULL || SSL_CTX_set0_tmp_dh_pkey(ctx, dh) != 1) {
        EVP_PKEY_free(dh);
        return certificate_failed(&file, error);
    }
    return 0;
}

static int set_ciphers(SSL_CTX *ctx, const struct tls_settings *s, char *error)
{
    const char *defaults = s->psk_hint != NULL ? CIPHERS_PSK : CIPHERS;
    const char *list = s->ciphers != NULL ? s->ciphers : defaults;
    if (SSL_CTX_set_cipher_list(ctx, list) != 1) {
        return failed(error, "ciphers", list);
    }
    const char *suites = s->psk_hint != NULL ? SUITES_PSK : NULL;
    suites = s->ciphersuites != NULL ? s->ciphersuites : suites;
    if (suites != NULL && SSL_CTX_set_ciphersuites(ctx, suites) != 1) {
        return failed(error, "ciphers_tls1.3", suites);
    }
    return 0;
}

int tls_files_load(SSL_CTX *ctx, const struct tls_settings *s,
                   const char *certfile, const char *keyfile, char *error)
{
    int rc = set_ciphers(ctx, s, error);
    if (rc == 0 && certfile != NULL) {
        struct certificate_file cert = {"certfile", certfile};
        struct certificate_file key = {"keyfile", keyfile};
        rc = certificate_load(ctx, &cert, &key, error);
    }
    if (rc == 0) {
        rc = load_trust(ctx, s, error);
    }
    if (rc == 0) {
        rc = load_dhparam(ctx, s->dhparamfile, error);
    }
    ERR_clear_error();
    return rc;
}
