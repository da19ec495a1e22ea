/* Chooses the form of CONNECT. Some brokers refuse a will under $SYS or
 * Mosquitto's bridge flag, often just by closing the connection. But so does a
 * load balancer without a backend. So a plainer form is kept only if the better
 * ones still fail after it has been accepted, and only for that connection.
 *
 * Pure. Zero-initialized is valid. */
#ifndef BROKER_BRIDGE_FALLBACK_H
#define BROKER_BRIDGE_FALLBACK_H

#include <stdbool.h>
#include <stdint.h>

enum connect_form {
    CONNECT_BRIDGE,  /* with the flag, so own messages do not come back */
    CONNECT_NO_WILL, /* the same, and the broker does not get the state */
    CONNECT_CLIENT,  /* as any client */
};

struct fallback {
    enum connect_form form;   /* of the next attempt */
    enum connect_form proven; /* the better forms are known to fail */
    bool is_doubtful;         /* a refusal did not name its cause */
    bool is_verifying;
    unsigned failures; /* of `form`, while verifying */
};

/* CONNECT was refused with this reason code, or with 0 by closing the
 * connection. Returns true if the next attempt should follow at once. */
bool fallback_on_refused(struct fallback *f, uint8_t reason);
/* Returns false if the caller should disconnect, and try again at once. */
bool fallback_on_accepted(struct fallback *f);
/* The next attempt uses the best form. */
void fallback_restart(struct fallback *f);

#endif
