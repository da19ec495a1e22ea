#include "base/tls/ca_store.h"

#include <openssl/x509.h>
#include <stdlib.h>
#include <unistd.h>

static const char *const bundles[] = {
    /* Debian, Ubuntu, Arch */
    "/etc/ssl/certs/ca-certificates.crt",
    /* RHEL, Fedora, Amazon Linux */
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/pki/tls/certs/ca-bundle.crt",
    /* SUSE */
    "/etc/ssl/ca-bundle.pem",
    /* others */
    "/etc/ssl/cert.pem",
};

void ca_store_locate(void)
{
    if (access(X509_get_default_cert_file(), R_OK) == 0) {
        return;
    }
    for (size_t i = 0; i < sizeof bundles / sizeof *bundles; i++) {
        if (access(bundles[i], R_OK) == 0) {
            (void)setenv("SSL_CERT_FILE", bundles[i], /* overwrite: */ 0);
            return;
        }
    }
}
