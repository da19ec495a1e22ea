#include "broker/transport/tls_private.h"

#include "base/mem.h"
#include "broker/transport/identity.h"

#include <openssl/x509.h>
#include <stdio.h>

static bool refuse(struct stream_peer *peer, const char *why)
{
    (void)snprintf(peer->why, sizeof peer->why, "%s", why);
    return false;
}

static bool take(struct stream_peer *peer, struct bytes name)
{
    if (!identity_usable(name)) {
        return refuse(peer, "the client identity is not a valid user name");
    }
    mem_free(peer->username);
    peer->username = mem_strndup((const char *)name.p, name.len);
    return true;
}

/* The only common name: of several, others may look at another one. */
static bool take_common_name(struct stream_peer *peer, const X509_NAME *subject)
{
    int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    if (at < 0 ||
        X509_NAME_get_index_by_NID(subject, NID_commonName, at) >= 0) {
        return refuse(
            peer, "the client certificate must have exactly one common name");
    }
    const X509_NAME_ENTRY *entry = X509_NAME_get_entry(subject, at);
    unsigned char *text = NULL;
    int len = ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(entry));
    if (len < 0) {
        return refuse(peer,
                      "cannot read the common name of the client certificate");
    }
    bool taken = take(peer, bytes_of(text, (size_t)len));
    OPENSSL_free(text);
    return taken;
}

static bool take_subject(struct stream_peer *peer, const X509_NAME *subject)
{
    BIO *bio = BIO_new(BIO_s_mem());
    char *text = NULL;
    bool taken = false;
    if (bio != NULL &&
        X509_NAME_print_ex(bio, subject, 0, XN_FLAG_RFC2253) >= 0) {
        long len = BIO_get_mem_data(bio, &text);
        taken = take(peer, bytes_of(text, len > 0 ? (size_t)len : 0));
    } else {
        (void)refuse(peer, "cannot read the subject of the client certificate");
    }
    BIO_free(bio);
    return taken;
}

static bool take_certificate(const struct tls_context *c, SSL *ssl,
                             struct stream_peer *peer)
{
    const X509 *certificate = SSL_get0_peer_certificate(ssl);
    if (certificate == NULL || SSL_get_verify_result(ssl) != X509_V_OK) {
        return refuse(peer, "no client certificate to take the user name from");
    }
    const X509_NAME *subject = X509_get_subject_name(certificate);
    return c->identity == TLS_IDENTITY_SUBJECT
               ? take_subject(peer, subject)
               : take_common_name(peer, subject);
}

/* The identity of the key that the handshake was done with; NULL: it was done
 * with a certificate. Those of 1.3 are with the session that the key became;
 * resumption, the other kind of session, is off where there are keys. */
static bool key_identity(SSL *ssl, struct bytes *out)
{
    void *text = NULL;
    size_t len = 0;
    if (SSL_version(ssl) < TLS1_3_VERSION) {
        const char *identity = SSL_get_psk_identity(ssl);
        *out = bytes_str(identity);
        return identity != NULL;
    }
    SSL_SESSION *session = SSL_get0_session(ssl);
    if (session == NULL || !SSL_session_reused(ssl) ||
        SSL_SESSION_get0_ticket_appdata(session, &text, &len) != 1) {
        return false;
    }
    *out = bytes_of(text, len);
    return true;
}

/* A certificate without a usable common name is not an error here. */
static void note_certificate_name(SSL *ssl, struct stream_peer *peer)
{
    const X509 *certificate = SSL_get0_peer_certificate(ssl);
    struct stream_peer named = {0};
    if (certificate != NULL && SSL_get_verify_result(ssl) == X509_V_OK &&
        take_common_name(&named, X509_get_subject_name(certificate))) {
        mem_free(peer->certificate_name);
        peer->certificate_name = named.username;
    }
}

bool tls_peer_identify(const struct tls_context *c, SSL *ssl,
                       struct stream_peer *peer)
{
    struct bytes identity = {0};
    note_certificate_name(ssl, peer);
    bool used_key = c->hint != NULL && key_identity(ssl, &identity);
    if (used_key && c->psk.login != NULL) {
        char *text = mem_strndup((const char *)identity.p, identity.len);
        mem_free(peer->psk_login);
        peer->psk_login = c->psk.login(c->psk.ctx, c->listener, text);
        mem_free(text);
    }
    if (c->identity == TLS_IDENTITY_NONE) {
        return true;
    }
    if (used_key) {
        return take(peer, identity);
    }
    return take_certificate(c, ssl, peer);
}
