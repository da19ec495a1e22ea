/* Splits "HOST:PORT" and "[IPV6]:PORT". Neither function resolves the host or
 * checks its characters. Pure. */
#ifndef BASE_NET_ADDRESS_H
#define BASE_NET_ADDRESS_H

#include "base/bytes.h"

#define ADDRESS_HOST_SIZE 256U /* with the terminator */

/* Views of the text, without brackets and separator. */
struct address_parts {
    struct bytes host;
    struct bytes port; /* any text; may be empty */
    bool has_port;     /* a colon follows the host */
};

/* For text whose port is optional. An IPv6 address without brackets is a host
 * without a port, and so is text with misplaced brackets. */
struct address_parts address_split(struct bytes text);

struct host_port {
    char host[ADDRESS_HOST_SIZE]; /* empty in ":PORT" */
    uint16_t port;
};

/* For text that must end in a port from 0 to 65535. An IPv6 address before it
 * needs no brackets. Returns false for any other text, and if the host is too
 * long. */
bool address_parse(struct bytes text, struct host_port *out);

#endif
