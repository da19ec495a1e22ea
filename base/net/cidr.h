/* IP addresses and networks in CIDR notation. IPv4 is represented as
 * IPv4-mapped IPv6, so both spellings of an address compare equal. Pure. */
#ifndef BASE_NET_CIDR_H
#define BASE_NET_CIDR_H

#include "base/bytes.h"

struct cidr {
    uint8_t address[16];
    uint8_t prefix_bits; /* 0 to 128, of the IPv6 form */
    bool ipv4;           /* written in dotted-decimal form */
};

/* Parses "192.0.2.7" or "2001:db8::7" as a network of one address. */
bool cidr_parse_address(struct cidr *out, struct bytes text);
/* Parses "192.0.2.0/24" or "2001:db8::/32"; host bits may be set. */
bool cidr_parse_network(struct cidr *out, struct bytes text);
/* Parses either form. */
bool cidr_parse(struct cidr *out, struct bytes text);

bool cidr_contains(const struct cidr *network, const struct cidr *host);

#endif
