#include "broker/bridge/ocsp.h"

#include <openssl/ocsp.h>
#include <openssl/ssl.h>

#define CLOCK_SKEW_S 300

static const char *check_status(OCSP_BASICRESP *response, X509 *certificate,
                                X509 *issuer)
{
    const EVP_MD *digests[] = {EVP_sha1(), EVP_sha256()};
    ASN1_GENERALIZEDTIME *from = NULL;
    ASN1_GENERALIZEDTIME *until = NULL;
    int status = V_OCSP_CERTSTATUS_UNKNOWN;
    int found = 0;
    for (size_t i = 0; found != 1 && i < 2; i++) {
        OCSP_CERTID *id = OCSP_cert_to_id(digests[i], certificate, issuer);
        found = id == NULL ? 0
                           : OCSP_resp_find_status(response, id, &status, NULL,
                                                   NULL, &from, &until);
        OCSP_CERTID_free(id);
    }
    if (found != 1 || status == V_OCSP_CERTSTATUS_UNKNOWN) {
        return "the OCSP response does not cover the server's certificate";
    }
    if (status != V_OCSP_CERTSTATUS_GOOD) {
        return "the server's certificate is revoked";
    }
    return OCSP_check_validity(from, until, CLOCK_SKEW_S, -1) == 1
               ? NULL
               : "the OCSP response has expired";
}

const char *ocsp_check(SSL *ssl)
{
    const unsigned char *der = NULL;
    long size = SSL_get_tlsext_status_ocsp_resp(ssl, &der);
    STACK_OF(X509) *chain = SSL_get0_verified_chain(ssl);
    if (der == NULL || size <= 0 || sk_X509_num(chain) < 2) {
        return "the server sent no OCSP response, which bridge_require_ocsp "
               "requires";
    }
    OCSP_RESPONSE *outer = d2i_OCSP_RESPONSE(NULL, &der, size);
    OCSP_BASICRESP *response =
        outer != NULL &&
                OCSP_response_status(outer) == OCSP_RESPONSE_STATUS_SUCCESSFUL
            ? OCSP_response_get1_basic(outer)
            : NULL;
    X509_STORE *store = SSL_CTX_get_cert_store(SSL_get_SSL_CTX(ssl));
    const char *problem =
        response != NULL && OCSP_basic_verify(response, chain, store, 0) == 1
            ? check_status(response, sk_X509_value(chain, 0),
                           sk_X509_value(chain, 1))
            : "the OCSP response is invalid or not signed by the CA";
    OCSP_BASICRESP_free(response);
    OCSP_RESPONSE_free(outer);
    return problem;
}
