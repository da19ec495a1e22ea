/* Connections that are turned away before their CONNECT: counted each, and told
 * to the log at most once a second and kind, with how many more there were.
 * Owner: the worker. */
#ifndef BROKER_NET_REFUSAL_H
#define BROKER_NET_REFUSAL_H

#include <stdint.h>

enum refusal {
    REFUSAL_NODE,     /* limits.connections_max */
    REFUSAL_LISTENER, /* connections_max of the listener */
    REFUSAL_ADDRESS,  /* limits.address_connections_max */
    REFUSAL_BANNED,
    REFUSAL_BEGINNERS, /* limits.unauthenticated_max, or their memory */
    REFUSAL_PROXY,
    REFUSAL_TLS,
    REFUSAL_WEBSOCKET,
    REFUSAL_TIMEOUT,  /* limits.connect_timeout_ms */
    REFUSAL_MISMATCH, /* another protocol than MQTT; for refusal_log() only */
    REFUSAL_KINDS
};

struct refusals {
    struct {
        uint64_t quiet_until_ms;
        uint32_t hidden; /* since the last line */
    } kinds[REFUSAL_KINDS];
};

/* `listener`, `address` may be NULL: not known. `why` is a few words; what a
 * peer sent may be in it. */
void refusal_note(struct refusals *r, enum refusal kind, uint64_t now_ms,
                  const char *listener, const char *address, const char *why);
/* The same for a refusal that is counted elsewhere. */
void refusal_log(struct refusals *r, enum refusal kind, uint64_t now_ms,
                 const char *listener, const char *address, const char *why);

#endif
