#include "admin/avocetctl/deploy/trust.h"

#include "admin/avocetctl/call.h"
#include "admin/avocetctl/deploy/survey.h"
#include "base/clock.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <signal.h>
#include <unistd.h>

#define RELOAD_WAIT_MS 5000U

enum verdict { ACCEPTS, REJECTS, UNTRUSTED, EXPIRED, SILENT };

static X509 *read_certificate(const char *pem)
{
    BIO *in = BIO_new_mem_buf(pem, -1);
    X509 *certificate = PEM_read_bio_X509(in, NULL, NULL, NULL);
    BIO_free(in);
    return certificate;
}

static bool load(SSL_CTX *ctx, const struct bundle *bundle,
                 const char *authorities)
{
    BIO *roots = BIO_new_mem_buf(authorities, -1);
    X509 *next = NULL;
    while ((next = PEM_read_bio_X509(roots, NULL, NULL, NULL)) != NULL) {
        (void)X509_STORE_add_cert(SSL_CTX_get_cert_store(ctx), next);
        X509_free(next);
    }
    BIO *chain = BIO_new_mem_buf(bundle->certificate, -1);
    BIO *secret = BIO_new_mem_buf(bundle->key, -1);
    X509 *own = PEM_read_bio_X509(chain, NULL, NULL, NULL);
    EVP_PKEY *key = PEM_read_bio_PrivateKey(secret, NULL, NULL, NULL);
    bool loaded = SSL_CTX_use_certificate(ctx, own) == 1 &&
                  SSL_CTX_use_PrivateKey(ctx, key) == 1;
    while ((next = PEM_read_bio_X509(chain, NULL, NULL, NULL)) != NULL) {
        (void)SSL_CTX_add1_chain_cert(ctx, next);
        X509_free(next);
    }
    EVP_PKEY_free(key);
    X509_free(own);
    BIO_free(secret);
    BIO_free(chain);
    BIO_free(roots);
    return loaded;
}

static enum verdict shake_hands(SSL *ssl)
{
    if (SSL_connect(ssl) != 1) {
        long result = SSL_get_verify_result(ssl);
        if (result == X509_V_OK) {
            return SILENT;
        }
        return result == X509_V_ERR_CERT_HAS_EXPIRED ? EXPIRED : UNTRUSTED;
    }
    /* In TLS 1.3, a server rejects the client's certificate with an alert after
     * the handshake. Otherwise it closes the connection when this side does. */
    char byte = 0;
    (void)shutdown(SSL_get_fd(ssl), SHUT_WR);
    ERR_clear_error();
    if (SSL_get_error(ssl, SSL_read(ssl, &byte, 1)) == SSL_ERROR_WANT_READ) {
        return SILENT;
    }
    return ERR_GET_REASON(ERR_peek_error()) >= SSL_AD_REASON_OFFSET ? REJECTS
                                                                    : ACCEPTS;
}

static enum verdict ask(SSL_CTX *ctx, const char *host)
{
    int fd = survey_connect(host, BUNDLE_PEER_PORT);
    if (fd < 0) {
        return SILENT;
    }
    SSL *ssl = SSL_new(ctx);
    enum verdict verdict =
        ssl != NULL && SSL_set_fd(ssl, fd) == 1 ? shake_hands(ssl) : SILENT;
    SSL_free(ssl);
    (void)close(fd);
    return verdict;
}

/* 'systemctl reload' can return before the node has read its files, so a host
 * that has just taken its step may still use the previous ones. */
static enum verdict ask_until(SSL_CTX *ctx, const char *host,
                              uint64_t deadline_ms)
{
    enum verdict verdict = ask(ctx, host);
    while ((verdict == REJECTS || verdict == UNTRUSTED) &&
           clock_mono_ms() < deadline_ms) {
        (void)sleep(1);
        verdict = ask(ctx, host);
    }
    return verdict;
}

static int report(const char *host, enum verdict verdict, bool warn)
{
    if (verdict == REJECTS) {
        return control_error("%s rejects this bundle's certificate; run 'sudo "
                             "avocetctl cluster trust %s.bundle' there",
                             host, host);
    }
    if (verdict == UNTRUSTED) {
        return control_error("%s has a certificate of another CA; run 'sudo "
                             "avocetctl cluster install %s.bundle' there",
                             host, host);
    }
    if (verdict != ACCEPTS && warn) {
        (void)control_error(
            "warning: %s %s, so it was not checked. It needs 'cluster trust' "
            "and 'cluster install' with its new bundle to connect again",
            host,
            verdict == EXPIRED ? "has an expired certificate"
                               : "does not answer");
    }
    return DONE;
}

int trust_check_peers(const struct bundle *bundle, const struct hosts *hosts,
                      const char *authorities, bool warn)
{
    SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
    if (ctx == NULL || !load(ctx, bundle, authorities)) {
        SSL_CTX_free(ctx);
        return control_error("the bundle's certificate or key is invalid");
    }
    SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER, NULL);
    (void)SSL_CTX_set_options(ctx, SSL_OP_IGNORE_UNEXPECTED_EOF);
    (void)signal(SIGPIPE, SIG_IGN);
    uint64_t deadline_ms = clock_mono_ms() + RELOAD_WAIT_MS;
    int rc = DONE;
    for (unsigned id = 1; id <= CERTS_NODES_MAX; id++) {
        const char *host = hosts->by_id[id];
        if (host == NULL || id == bundle->id) {
            continue;
        }
        /* A replaced or removed host has no new bundle, and must stay off. */
        const char *listed = bundle->hosts.by_id[id];
        bool stays = listed != NULL && strcmp(listed, host) == 0;
        enum verdict verdict = ask_until(ctx, host, deadline_ms);
        if (report(host, verdict, warn && stays) != DONE) {
            rc = FAILED;
        }
    }
    SSL_CTX_free(ctx);
    return rc;
}

/* NULL for other kinds of name. */
static json_t *name_json(const GENERAL_NAME *name)
{
    if (name->type == GEN_DNS) {
        return json_stringn(
            (const char *)ASN1_STRING_get0_data(name->d.dNSName),
            (size_t)ASN1_STRING_length(name->d.dNSName));
    }
    int size = name->type == GEN_IPADD ? ASN1_STRING_length(name->d.ip) : 0;
    if (size != sizeof(struct in_addr) && size != sizeof(struct in6_addr)) {
        return NULL;
    }
    char text[INET6_ADDRSTRLEN];
    return json_string(
        inet_ntop(size == sizeof(struct in_addr) ? AF_INET : AF_INET6,
                  ASN1_STRING_get0_data(name->d.ip), text, sizeof text));
}

json_t *trust_certificate_names(const char *certificate)
{
    X509 *parsed = read_certificate(certificate);
    GENERAL_NAMES *names =
        parsed != NULL
            ? X509_get_ext_d2i(parsed, NID_subject_alt_name, NULL, NULL)
            : NULL;
    json_t *list = json_array();
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        (void)json_array_append_new(list,
                                    name_json(sk_GENERAL_NAME_value(names, i)));
    }
    GENERAL_NAMES_free(names);
    X509_free(parsed);
    return list;
}
