/* Checks the OCSP response that a TLS server staples to its certificate
 * (RFC 6066 §8), for bridge_require_ocsp. Owner: the connection's thread. */
#ifndef BROKER_BRIDGE_OCSP_H
#define BROKER_BRIDGE_OCSP_H

#include <openssl/types.h>

/* Call it after a handshake that requested the status. Returns NULL if a
 * current response from the certificate's CA says "good", else the reason. */
const char *ocsp_check(SSL *ssl);

#endif
