#include "admin/http/core/node_certificate.h"

#include "admin/http/core/tls.h"
#include "base/log.h"
#include "base/tls/certificate.h"

static bool is_named(const X509 *certificate, const X509_NAME *name)
{
    return X509_NAME_cmp(X509_get_issuer_name(certificate), name) == 0 ||
           X509_NAME_cmp(X509_get_subject_name(certificate), name) == 0;
}

/* Has the client named a CA of this context's certificate chain? */
static bool is_wanted(const SSL *ssl, SSL_CTX *ctx)
{
    const STACK_OF(X509_NAME) *names = SSL_get0_peer_CA_list(ssl);
    STACK_OF(X509) *chain = NULL;
    (void)SSL_CTX_get0_chain_certs(ctx, &chain);
    bool wanted = false;
    for (int i = 0; !wanted && i < sk_X509_NAME_num(names); i++) {
        const X509_NAME *name = sk_X509_NAME_value(names, i);
        wanted = is_named(SSL_CTX_get0_certificate(ctx), name);
        for (int k = 0; !wanted && k < sk_X509_num(chain); k++) {
            wanted = is_named(sk_X509_value(chain, k), name);
        }
    }
    return wanted;
}

/* Runs on a handshake thread, and only reads both contexts. */
static int choose(SSL *ssl, void *arg)
{
    SSL_CTX *node = arg;
    if (!is_wanted(ssl, node) || is_wanted(ssl, SSL_get_SSL_CTX(ssl))) {
        return 1;
    }
    STACK_OF(X509) *chain = NULL;
    (void)SSL_CTX_get0_chain_certs(node, &chain);
    SSL_certs_clear(ssl);
    return SSL_use_cert_and_key(ssl, SSL_CTX_get0_certificate(node),
                                SSL_CTX_get0_privatekey(node), chain, 1);
}

static void release(void *api, void *node, CRYPTO_EX_DATA *data, int slot,
                    long unused_number, void *unused_pointer)
{
    SSL_CTX_free(node);
}

void node_certificate_offer(struct ssl_ctx_st *api, const char *certfile,
                            const char *keyfile)
{
    static int slot = -1;
    char ignored[CERTIFICATE_ERROR_SIZE];
    SSL_CTX *node = NULL;
    if (api == NULL || certfile == NULL ||
        http_tls_open(&node, certfile, keyfile, ignored) != 0) {
        return;
    }
    if (slot < 0) {
        slot = SSL_CTX_get_ex_new_index(0, NULL, NULL, NULL, release);
    }
    if (slot < 0 || SSL_CTX_set_ex_data(api, slot, node) != 1) {
        fatal("admin", "cannot create a TLS context");
    }
    SSL_CTX_set_cert_cb(api, choose, node);
}
