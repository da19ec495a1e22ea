/* The name in a TLS peer's certificate. Owner: the test's thread. */
#ifndef TESTS_SUPPORT_PEER_NAME_H
#define TESTS_SUPPORT_PEER_NAME_H

#include <assert.h>
#include <openssl/ssl.h>
#include <stdio.h>

/* The certificate must have a common name. */
static inline void peer_common_name(const SSL *ssl, char *name, size_t size)
{
    const X509_NAME *subject =
        X509_get_subject_name(SSL_get0_peer_certificate(ssl));
    int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    assert(at >= 0);
    const ASN1_STRING *text =
        X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at));
    (void)snprintf(name, size, "%.*s", ASN1_STRING_length(text),
                   (const char *)ASN1_STRING_get0_data(text));
}

#endif
