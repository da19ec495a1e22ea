/* API keys. Owner: the admin thread. */
#ifndef ADMIN_HTTP_AUTH_KEYS_H
#define ADMIN_HTTP_AUTH_KEYS_H

#include "admin/http/core/context.h"

/* Is it the secret of an API key that is in force? */
bool key_fits(const json_t *key, struct bytes secret);

#endif
