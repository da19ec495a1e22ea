/* Frees what OpenSSL retains from a handshake until the connection ends. With
 * renegotiation and post-handshake authentication off, nothing reads it again;
 * a TLS 1.3 key update uses only the traffic secrets. */
#include "broker/transport/tls_private.h"

#include <openssl/err.h>
#include <openssl/x509.h>

/* The key's owner cannot be made to release it, but a change of type frees the
 * key material. If that fails, only the saving is lost. */
static void empty_key(EVP_PKEY *key)
{
    if (key != NULL) {
        (void)EVP_PKEY_set_type(key, EVP_PKEY_EC);
    }
}

static void empty_chain(STACK_OF(X509) * chain)
{
    while (sk_X509_num(chain) > 0) {
        X509_free(sk_X509_pop(chain));
    }
}

void tls_trim(SSL *ssl)
{
    EVP_PKEY *own = NULL;
    EVP_PKEY *peer = NULL;
    (void)SSL_get_tmp_key(ssl, &own);
    (void)SSL_get_peer_tmp_key(ssl, &peer);
    empty_key(own);
    empty_key(peer);
    EVP_PKEY_free(own);
    EVP_PKEY_free(peer);

    /* These belong to this connection alone: sessions are not cached, and the
     * client's certificate was parsed from its handshake. */
    empty_chain(SSL_get0_verified_chain(ssl));
    empty_chain(SSL_get_peer_cert_chain(ssl));
    const X509 *certificate = SSL_get0_peer_certificate(ssl);
    if (certificate != NULL) {
        empty_key(X509_get0_pubkey(certificate));
    }
    ERR_clear_error();
}
