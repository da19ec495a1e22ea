/* What a server's answer means, in EMQX's form. Pure.
 *
 *   200, JSON    {"result": "allow" | "deny" | "ignore"}; beside it
 *                "is_superuser" (true, false, 1, 0) and "expire_at" (UNIX
 *                seconds)
 *   200 without a body, 204      allow
 *   4xx, except 407, 408, 429    deny
 *   anything else                an error: the server is unavailable */
#ifndef PLUGINS_HTTP_VERDICT_H
#define PLUGINS_HTTP_VERDICT_H

#include "plugins/kit/web.h"

struct verdict {
    int answer; /* AVOCET_ALLOW, DENY, IGNORE, ERROR */
    bool superuser;
    bool unknown_body;  /* see verdict_of_status() */
    bool provisional;   /* see cache_put_permission() */
    bool revoked;       /* provisional, and it has replaced a permission */
    bool ends_subscription; /* provisional, but see cache_put_permission() */
    uint16_t status;    /* of a denial by the status alone; else 0 */
    uint64_t expire_at; /* UNIX time in s; 0: never */
    const char *why;    /* of an error, a sentence; else NULL */
};

struct verdict verdict_of(const struct web_reply *reply);
/* A 2xx status allows, unless the body is a refusal in a common form, such as
 * `deny` or {"ok": false}. A body in no known form sets `unknown_body`. Other
 * statuses are as above. */
struct verdict verdict_of_status(const struct web_reply *reply);

#endif
