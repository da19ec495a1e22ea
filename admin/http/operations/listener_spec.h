/* A listener as the API is told of it: in a request, and in the record that is
 * kept. Pure. */
#ifndef ADMIN_HTTP_LISTENER_SPEC_H
#define ADMIN_HTTP_LISTENER_SPEC_H

#include "broker/config/config.h"

#include <jansson.h>
#include <netinet/in.h>

struct listener_spec {
    char name[32];                  /* "tcp:guests" */
    char address[INET6_ADDRSTRLEN]; /* "": any */
    uint16_t port;
    uint8_t protocol; /* enum listener_protocol */
    unsigned like;    /* the one of the file whose settings it has */
    uint32_t connections_max;
};

/* NULL, or what is wrong with it. */
const char *listener_spec_take(struct listener_spec *out,
                               const struct config *file, const json_t *body);

#endif
