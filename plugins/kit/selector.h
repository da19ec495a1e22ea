/* A selector restricts an authorization rule to certain clients. It is a list
 * of conditions, each encoded as a type byte and a blob. All conditions must
 * hold, except that SELECTOR_NETWORK conditions are alternatives to each other.
 * An empty selector selects every client. Owner: any thread. */
#ifndef PLUGINS_KIT_SELECTOR_H
#define PLUGINS_KIT_SELECTOR_H

#include "base/bytes.h"

/* Stored in the cluster's state: never renumber. */
enum selector_type {
    SELECTOR_USERNAME = 1, /* equal to the value; empty: anonymous clients */
    SELECTOR_CLIENT_ID = 2,
    SELECTOR_USERNAME_PATTERN = 3, /* never matches an anonymous client */
    SELECTOR_CLIENT_ID_PATTERN = 4,
    SELECTOR_NETWORK = 5, /* an address or a CIDR network, as text */
};

struct selector_condition {
    uint8_t type; /* enum selector_type */
    struct bytes value;
};

struct selector_client {
    struct bytes client_id, username;
    struct bytes address; /* without port; empty for a Unix socket */
    /* The message was authorized when it arrived, and its publisher's address
     * is no longer known. Network conditions then do not revoke it. */
    bool address_expired;
};

void selector_add(struct buf *out, enum selector_type type, struct bytes value);
/* Returns false at the end, and if the data is damaged (in->failed). */
bool selector_next(struct reader *in, struct selector_condition *out);

/* Does a rule with this selector apply to the client? Fails closed: a condition
 * that cannot be evaluated holds for a rule that denies, and does not hold for
 * a rule that `allows`. */
bool selector_applies(struct bytes selector,
                      const struct selector_client *client, bool allows);

#endif
