/* Splits "HOST:PORT" and "[IPV6]:PORT". No function resolves the host, and only
 * address_classify() checks its characters. Pure. */
#ifndef BASE_ADDRESS_H
#define BASE_ADDRESS_H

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

enum address_class {
    ADDRESS_MALFORMED, /* no host, no port, or a character that no host has */
    ADDRESS_WILDCARD,  /* 0.0.0.0 or ::, which each host takes for itself */
    ADDRESS_SPECIFIC,
};

/* Classifies HOST:PORT as a destination. */
enum address_class address_classify(struct bytes text);

/* Compares two HOST:PORT texts, ignoring brackets, the case of names and the
 * notation of IPv6. Text that does not parse equals only itself. */
bool address_equal(const char *a, const char *b);

#endif
