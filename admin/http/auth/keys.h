/* API keys. Owner: the admin thread. */
#ifndef ADMIN_HTTP_AUTH_KEYS_H
#define ADMIN_HTTP_AUTH_KEYS_H

#include "admin/http/core/context.h"

/* A new key record that never expires. The caller frees it. */
json_t *key_create(struct bytes secret, enum role role);

/* A borrowed record from admin_api_key_file, or NULL. */
json_t *key_from_file(const struct http *h, struct bytes name);

/* Is it the secret of an API key that is in force? */
bool key_fits(const json_t *key, struct bytes secret);

#endif
