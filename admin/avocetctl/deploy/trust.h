/* Asks the other nodes, with a TLS handshake on their cluster port, how far a
 * rotation of the CA has come. A handshake always verifies the other node. */
#ifndef ADMIN_AVOCETCTL_DEPLOY_TRUST_H
#define ADMIN_AVOCETCTL_DEPLOY_TRUST_H

#include "admin/avocetctl/deploy/bundle.h"

/* Could a node that has the bundle's certificate, and trusts only `authorities`
 * (PEM), connect to the other `hosts`? Prints the missing step for each host
 * where it could not, and then returns FAILED. A host that is down or has an
 * expired certificate is no obstacle, because it is cut off anyway and can take
 * its steps later; `warn` prints a warning for it, if the bundle lists it.
 * Waits for up to 5 s before it reports a missing step. */
int trust_check_peers(const struct bundle *bundle, const struct hosts *hosts,
                      const char *authorities, bool warn);

/* The host names and IP addresses in a certificate (PEM), as an array. */
json_t *trust_certificate_names(const char *certificate);

#endif
