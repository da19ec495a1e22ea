/* The header of the PROXY protocol, by which a load balancer says whose
 * connection it is: version 1 (text) and 2 (binary). Pure.
 * Limits: PROXY_HEADER_MAX bytes. */
#ifndef BROKER_NET_PROXY_H
#define BROKER_NET_PROXY_H

#include "base/bytes.h"

#include <sys/types.h>

#define PROXY_V1_MAX     107u /* CR LF included */
#define PROXY_V2_MIN     16u
#define PROXY_HEADER_MAX (PROXY_V2_MIN + 4096u)
#define PROXY_TEXT_SIZE  64u

struct proxy_header {
    bool local; /* the proxy's own connection: nothing is said of a client */
    char address[PROXY_TEXT_SIZE]; /* empty: not told, "unix"; IPv4 mapped into
                                      IPv6 is shown as IPv4 */
    uint16_t port;
    bool tls;          /* the client came to the proxy by TLS */
    bool verified;     /* and showed a certificate that the proxy found good */
    struct bytes name; /* its common name, a view into the input; p NULL: not
                          told */
};

/* Size of the header, 0: incomplete, or an ERR_*: it is none of this version.
 */
ssize_t proxy_parse(struct proxy_header *out, unsigned version,
                    const uint8_t *p, size_t len);

/* How many bytes of an incomplete header are sure to be its own. For version 1,
 * the end of which is not announced: 0 when that is not known. */
size_t proxy_missing(unsigned version, const uint8_t *p, size_t len);

#endif
