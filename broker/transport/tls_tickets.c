/* Encrypts session tickets with the node's keys (base/tls/ticket_keys.h). */
#include "broker/transport/tls_private.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/rand.h"
#include "base/tls/ticket_keys.h"

#include <openssl/core_names.h>
#include <openssl/hmac.h>

#define CIPHER_KEY_SIZE 32U /* AES-256 */
#define MAC_KEY_SIZE    32U /* HMAC-SHA-256 */
#define IV_SIZE         16U

/* Results of OpenSSL's ticket key callback. */
enum { KEY_FAILED = -1, KEY_UNKNOWN, KEY_SET, KEY_SET_AND_RENEW };

/* Derives the listener's own keys, so that others cannot read its tickets. */
static bool set_keys(const struct tls_context *c, const struct ticket_key *key,
                     const uint8_t *iv, EVP_CIPHER_CTX *cipher,
                     EVP_MAC_CTX *mac, int encrypt)
{
    uint8_t derived[CIPHER_KEY_SIZE + MAC_KEY_SIZE];
    char digest[] = "SHA256";
    OSSL_PARAM params[] = {
        OSSL_PARAM_construct_octet_string(
            OSSL_MAC_PARAM_KEY, derived + CIPHER_KEY_SIZE, MAC_KEY_SIZE),
        OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, digest, 0),
        OSSL_PARAM_construct_end()};
    bool ok =
        HMAC(EVP_sha512(), key->secret, sizeof key->secret, c->ticket_scope,
             sizeof c->ticket_scope, derived, NULL) != NULL &&
        EVP_CipherInit_ex(cipher, EVP_aes_256_cbc(), NULL, derived, iv,
                          encrypt) == 1 &&
        EVP_MAC_CTX_set_params(mac, params) == 1;
    OPENSSL_cleanse(derived, sizeof derived);
    return ok;
}

static int on_ticket(SSL *ssl, unsigned char *name, unsigned char *iv,
                     EVP_CIPHER_CTX *cipher, EVP_MAC_CTX *mac, int encrypt)
{
    const struct tls_context *c = SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl));
    uint64_t now_s = clock_wall_ms() / 1000;
    struct ticket_key key;
    if (encrypt) {
        ticket_keys_current(c->ticket_keys, now_s, &key);
        memcpy(name, key.name, sizeof key.name);
        rand_secret(iv, IV_SIZE);
    } else if (!ticket_keys_find(c->ticket_keys, name, now_s, &key)) {
        return KEY_UNKNOWN;
    }
    bool ok = set_keys(c, &key, iv, cipher, mac, encrypt);
    OPENSSL_cleanse(&key, sizeof key);
    if (!ok) {
        return KEY_FAILED;
    }
    /* TLS 1.3 clients use a ticket once. A renewed TLS 1.2 ticket would put the
     * same master secret under a key that lives longer. */
    return !encrypt && SSL_version(ssl) >= TLS1_3_VERSION ? KEY_SET_AND_RENEW
                                                          : KEY_SET;
}

/* A resumed handshake shows no server certificate, and in TLS 1.2 it does not
 * consult the server's cipher list. So a ticket is bound to its listener and to
 * that list. Ports and certificates may differ between nodes. */
static void set_scope(struct tls_context *c, const struct tls_settings *s,
                      unsigned position)
{
    struct buf scope = {0};
    buf_add_u32(&scope, position);
    buf_add_blob(&scope, bytes_str(s->ciphers));
    buf_add_blob(&scope, bytes_str(s->ciphersuites));
    if (SHA256(scope.data, scope.len, c->ticket_scope) == NULL) {
        fatal("tls", "cannot compute SHA-256");
    }
    buf_close(&scope);
}

void tls_context_use_tickets(struct tls_context *c,
                             const struct tls_settings *settings,
                             const struct tls_tickets *tickets)
{
    if (!tls_context_resumes(c)) {
        return;
    }
    /* OpenSSL takes all of this from the context that a connection starts with,
     * whichever one SNI selects. */
    if (tickets->lifetime_s == 0) {
        (void)SSL_CTX_set_options(c->plain, SSL_OP_NO_TICKET);
        (void)SSL_CTX_set_num_tickets(c->plain, 0);
        return;
    }
    c->ticket_keys = tickets->keys;
    set_scope(c, settings, tickets->position);
    (void)SSL_CTX_set_timeout(c->plain, tickets->lifetime_s);
    (void)SSL_CTX_set_tlsext_ticket_key_evp_cb(c->plain, on_ticket);
}
