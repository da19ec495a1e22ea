/* Peers' addresses as keys of tables. Pure. */
#ifndef BROKER_BASE_ADDRESS_H
#define BROKER_BASE_ADDRESS_H

#include <stdint.h>

/* How many bytes of an IPv6 address count. */
enum address_part {
    ADDRESS_NETWORK = 8, /* what lies behind is the peer's choice */
    ADDRESS_WHOLE = 16,
};

/* Of `address` (text, without port); 0: it is no internet address. By
 * hash_bytes(), so that nobody chooses what collides. */
uint64_t address_key(const char *address, enum address_part part);

#endif
