/* Keys and certificates for TLS, made on the spot: files in a directory of the
 * test's own. */
#ifndef TESTS_NET_TLS_FIXTURE_H
#define TESTS_NET_TLS_FIXTURE_H

#include "broker/transport/tls.h"

#include <criterion/criterion.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TLS_PATH_SIZE 64

struct authority {
    EVP_PKEY *key;
    X509 *certificate;
};

/* What certify() makes; zero is the usual. */
struct subject {
    const char *name; /* common name; NULL: none */
    int name_len;     /* 0: strlen(name) */
    int name_type;    /* of ASN.1; 0: UTF8String */
    const char *second_name;
    const char *organization;
    bool authority, expired;
};

static char tls_directory[32];
static long tls_serials;

static inline void tls_path(char *out, const char *name)
{
    (void)snprintf(out, TLS_PATH_SIZE, "%s/%s", tls_directory, name);
}

static inline FILE *tls_file(const char *name)
{
    char path[TLS_PATH_SIZE];
    tls_path(path, name);
    FILE *f = fopen(path, "w");
    cr_assert_not_null(f);
    return f;
}

static inline void tls_write_text(const char *name, const char *text)
{
    FILE *f = tls_file(name);
    fputs(text, f);
    fclose(f);
}

static inline void tls_write_certificate(const char *name, X509 *certificate)
{
    FILE *f = tls_file(name);
    PEM_write_X509(f, certificate);
    fclose(f);
}

static inline void tls_write_key(const char *name, EVP_PKEY *key)
{
    FILE *f = tls_file(name);
    PEM_write_PrivateKey(f, key, NULL, NULL, 0, NULL, NULL);
    fclose(f);
}

static inline void add_name(X509_NAME *to, const char *name, int len, int type)
{
    cr_assert_eq(X509_NAME_add_entry_by_NID(
                     to, NID_commonName, type == 0 ? V_ASN1_UTF8STRING : type,
                     (const unsigned char *)name, len, -1, 0),
                 1);
}

static inline X509 *certify(const struct subject *s, EVP_PKEY *key,
                            const struct authority *by)
{
    X509 *x = X509_new();
    X509_set_version(x, 2);
    ASN1_INTEGER_set(X509_get_serialNumber(x), ++tls_serials);
    X509_gmtime_adj(X509_getm_notBefore(x), -7200);
    X509_gmtime_adj(X509_getm_notAfter(x), s->expired ? -3600 : 36000);
    X509_NAME *n = X509_NAME_new();
    if (s->organization != NULL) {
        X509_NAME_add_entry_by_txt(n, "O", MBSTRING_UTF8,
                                   (const unsigned char *)s->organization, -1,
                                   -1, 0);
    }
    if (s->name != NULL) {
        int len = s->name_len > 0 ? s->name_len : (int)strlen(s->name);
        add_name(n, s->name, len, s->name_type);
    }
    if (s->second_name != NULL) {
        add_name(n, s->second_name, (int)strlen(s->second_name), 0);
    }
    X509_set_subject_name(x, n);
    X509_set_pubkey(x, key);
    if (s->authority) {
        X509_EXTENSION *e = X509V3_EXT_conf_nid(
            NULL, NULL, NID_basic_constraints, "critical,CA:TRUE");
        X509_add_ext(x, e, -1);
        X509_EXTENSION_free(e);
    }
    X509_set_issuer_name(
        x, by == NULL ? n : X509_get_subject_name(by->certificate));
    X509_NAME_free(n);
    cr_assert_gt(X509_sign(x, by == NULL ? key : by->key, EVP_sha256()), 0);
    return x;
}

static inline struct authority new_authority(const char *name)
{
    struct authority a = {.key = EVP_EC_gen("P-256")};
    struct subject s = {.name = name, .authority = true};
    a.certificate = certify(&s, a.key, NULL);
    return a;
}

static inline void free_authority(struct authority *a)
{
    EVP_PKEY_free(a->key);
    X509_free(a->certificate);
}

/* A certificate and its key, in files NAME.crt and NAME.key. */
static inline void issue(const char *name, const struct subject *s,
                         const struct authority *by)
{
    char file[32];
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *x = certify(s, key, by);
    (void)snprintf(file, sizeof file, "%s.crt", name);
    tls_write_certificate(file, x);
    (void)snprintf(file, sizeof file, "%s.key", name);
    tls_write_key(file, key);
    X509_free(x);
    EVP_PKEY_free(key);
}

/* The list of an authority with the certificate of a file in it. */
static inline void revoke_one(const char *list, const char *certificate,
                              const struct authority *by)
{
    char path[TLS_PATH_SIZE];
    tls_path(path, certificate);
    FILE *f = fopen(path, "r");
    X509 *x = PEM_read_X509(f, NULL, NULL, NULL);
    fclose(f);
    ASN1_TIME *now = X509_gmtime_adj(NULL, -60);
    ASN1_TIME *later = X509_gmtime_adj(NULL, 3600);
    X509_CRL *crl = X509_CRL_new();
    X509_CRL_set_version(crl, 1);
    X509_CRL_set_issuer_name(crl, X509_get_subject_name(by->certificate));
    X509_CRL_set1_lastUpdate(crl, now);
    X509_CRL_set1_nextUpdate(crl, later);
    X509_REVOKED *r = X509_REVOKED_new();
    X509_REVOKED_set_serialNumber(r, X509_get_serialNumber(x));
    X509_REVOKED_set_revocationDate(r, now);
    X509_CRL_add0_revoked(crl, r);
    X509_CRL_sort(crl);
    cr_assert_gt(X509_CRL_sign(crl, by->key, EVP_sha256()), 0);
    f = tls_file(list);
    PEM_write_X509_CRL(f, crl);
    fclose(f);
    X509_CRL_free(crl);
    ASN1_TIME_free(now);
    ASN1_TIME_free(later);
    X509_free(x);
}

/* ---- a listener's settings */

struct tls_files {
    char ca[TLS_PATH_SIZE], certificate[TLS_PATH_SIZE], key[TLS_PATH_SIZE];
    char crl[TLS_PATH_SIZE];
};
static struct tls_files tls_files;
static struct authority authority;

/* A directory with "server" and an authority "ca.crt". */
static inline void tls_setup(void)
{
    (void)snprintf(tls_directory, sizeof tls_directory, "/tmp/tls-XXXXXX");
    cr_assert_not_null(mkdtemp(tls_directory));
    authority = new_authority("Test CA");
    tls_write_certificate("ca.crt", authority.certificate);
    issue("server", &(struct subject){.name = "server"}, &authority);
    tls_path(tls_files.ca, "ca.crt");
    tls_path(tls_files.certificate, "server.crt");
    tls_path(tls_files.key, "server.key");
    tls_path(tls_files.crl, "list.crl");
}

static inline void tls_teardown(void)
{
    free_authority(&authority);
    char command[64];
    (void)snprintf(command, sizeof command, "rm -r %s", tls_directory);
    cr_assert_eq(system(command), 0);
}

static inline struct tls_settings tls_server(void)
{
    return (struct tls_settings){.enabled = true,
                                 .certfile = tls_files.certificate,
                                 .keyfile = tls_files.key};
}

/* The same, and clients have to show certificates for their names. */
static inline struct tls_settings tls_named(void)
{
    struct tls_settings s = tls_server();
    s.cafile = tls_files.ca;
    s.require_certificate = true;
    s.identity = TLS_IDENTITY_NAME;
    return s;
}

static inline struct tls_context *tls_open(const struct tls_settings *s)
{
    struct tls_context *c = NULL;
    char error[256] = "";
    int rc = tls_context_open(&c, s, 4, NULL, error);
    cr_assert_eq(rc, 0, "%s", error);
    return c;
}

/* For a client: its certificate and key. */
static inline void tls_client_certificate(SSL_CTX *ctx, const char *name)
{
    char file[32];
    char path[TLS_PATH_SIZE];
    (void)snprintf(file, sizeof file, "%s.crt", name);
    tls_path(path, file);
    cr_assert_eq(SSL_CTX_use_certificate_chain_file(ctx, path), 1);
    (void)snprintf(file, sizeof file, "%s.key", name);
    tls_path(path, file);
    cr_assert_eq(SSL_CTX_use_PrivateKey_file(ctx, path, SSL_FILETYPE_PEM), 1);
}

#endif
