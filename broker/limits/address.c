#include "broker/limits/address.h"

#include "base/hash.h"

#include <arpa/inet.h>
#include <netinet/in.h>

uint64_t address_key(const char *address, enum address_part part)
{
    struct in_addr v4;
    struct in6_addr v6;
    uint64_t key = 0;
    if (inet_pton(AF_INET, address, &v4) == 1) {
        key = hash_bytes(&v4, sizeof v4);
    } else if (inet_pton(AF_INET6, address, &v6) == 1) {
        key = hash_bytes(&v6, (size_t)part);
    } else {
        return 0;
    }
    return key != 0 ? key : 1;
}
