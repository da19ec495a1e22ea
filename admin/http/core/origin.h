/* Is it a page of this server that sent the browser here? Against pages that
 * make a browser ask with its user's password (CSRF), and against names of
 * strangers that lead to this address (DNS rebinding). Pure. */
#ifndef ADMIN_HTTP_ORIGIN_H
#define ADMIN_HTTP_ORIGIN_H

#include "admin/http/core/proxy.h"

#include <stdbool.h>

struct origin {
    const char *host;   /* header Host; NULL: none */
    const char *origin; /* header Origin; NULL: none, as other programs */
    bool loopback;      /* the request came to this machine's own address */
    const char *names;  /* admin_host: separated by blanks; NULL: none */
    const char *own;    /* this machine's name */
    const struct proxies *proxies;
};

enum origin_verdict { ORIGIN_OK, ORIGIN_UNKNOWN_HOST, ORIGIN_FOREIGN };
enum origin_verdict origin_check(const struct origin *o);

/* Is this Origin header, which may be NULL, listed in admin_public_url? */
bool origin_is_public(const struct proxies *proxies, const char *origin);

#endif
