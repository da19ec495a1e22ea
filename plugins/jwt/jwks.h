/* Verifies tokens with the keys of an identity provider's JWKS URL.
 *
 * The set is fetched at the start, every `refresh_s`, and when a token names an
 * unknown key, but then at most every JWKS_FETCH_INTERVAL_MS. Such a token
 * waits for the fetch. A failed fetch leaves the last good set in use. That set
 * also survives a configuration reload, but not a restart.
 *
 * Owner: any thread may call these functions. Keys are used and replaced only
 * on the HTTP client's thread, so they need no lock. */
#ifndef PLUGINS_JWT_JWKS_H
#define PLUGINS_JWT_JWKS_H

#include "plugins/jwt/token.h"
#include "plugins/kit/web.h"

#define JWKS_FETCH_INTERVAL_MS 3000u
#define JWKS_WAITING_MAX       1024u /* tokens */

struct jwks;

struct jwks_options {
    const char *url; /* must outlive the object */
    unsigned refresh_s;
    struct endpoint_options endpoint;
};

enum jwks_result {
    JWKS_VALID,
    JWKS_BAD_SIGNATURE,
    JWKS_UNKNOWN_KEY, /* the provider's current set does not have the key */
    JWKS_UNAVAILABLE, /* the key is unknown, and the set cannot be fetched */
    JWKS_BUSY,
};

/* Embedded by the caller, which sets `token` and `done`. */
struct jwks_request {
    const struct token *token;
    /* Called exactly once, on any thread; may free the request. */
    void (*done)(struct jwks_request *r, enum jwks_result result);

    /* private */
    struct jwks *jwks;
    struct web_request web;
    struct list link;
};

/* Waits up to two seconds for the first set. An unreachable provider is only
 * logged. Returns NULL with a message if the provider publishes keys of which
 * none is usable. */
struct jwks *jwks_open(const struct avocet_host *host,
                       const struct jwks_options *options, char *error,
                       size_t error_size);
void jwks_verify(struct jwks *j, struct jwks_request *r);
/* Call once a second. */
void jwks_tick(struct jwks *j);
/* Completes every request. No other call may run meanwhile. Idempotent. */
void jwks_stop(struct jwks *j);
void jwks_close(struct jwks *j); /* accepts NULL */

#endif
