#include "base/net/cidr.h"

#include <arpa/inet.h>
#include <assert.h>

#define IPV6_BITS 128u
#define IPV4_BITS 32u

bool cidr_parse_address(struct cidr *out, struct bytes text)
{
    char terminated[INET6_ADDRSTRLEN];
    if (text.len == 0 || text.len >= sizeof terminated ||
        memchr(text.p, '\0', text.len) != NULL) {
        return false;
    }
    memcpy(terminated, text.p, text.len);
    terminated[text.len] = '\0';
    *out = (struct cidr){.address = {[10] = 0xFF, [11] = 0xFF},
                         .prefix_bits = IPV6_BITS};
    out->ipv4 = inet_pton(AF_INET, terminated, out->address + 12) == 1;
    return out->ipv4 || inet_pton(AF_INET6, terminated, out->address) == 1;
}

bool cidr_parse_network(struct cidr *out, struct bytes text)
{
    const uint8_t *slash = text.len == 0 ? NULL : memchr(text.p, '/', text.len);
    if (slash == NULL) {
        return false;
    }
    size_t at = (size_t)(slash - text.p);
    size_t digits = text.len - at - 1;
    if (digits == 0 || digits > 3 ||
        !cidr_parse_address(out, bytes_of(text.p, at))) {
        return false;
    }
    unsigned bits = 0;
    for (size_t i = 1; i <= digits; i++) {
        if (slash[i] < '0' || slash[i] > '9') {
            return false;
        }
        bits = bits * 10 + (unsigned)(slash[i] - '0');
    }
    bits += out->ipv4 ? IPV6_BITS - IPV4_BITS : 0;
    out->prefix_bits = (uint8_t)bits;
    return bits <= IPV6_BITS;
}

bool cidr_parse(struct cidr *out, struct bytes text)
{
    return cidr_parse_address(out, text) || cidr_parse_network(out, text);
}

bool cidr_contains(const struct cidr *network, const struct cidr *host)
{
    assert(network->prefix_bits <= IPV6_BITS);
    unsigned whole = network->prefix_bits / 8U;
    unsigned rest = network->prefix_bits % 8U;
    if (memcmp(network->address, host->address, whole) != 0) {
        return false;
    }
    return rest == 0 ||
           (network->address[whole] ^ host->address[whole]) >> (8 - rest) == 0;
}
