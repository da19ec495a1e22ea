/* The schemas of api.json say what handlers receive after validation. Code
 * generators need to know what clients may send. Pure. */
#ifndef ADMIN_HTTP_ASSETS_PUBLIC_SCHEMAS_H
#define ADMIN_HTTP_ASSETS_PUBLIC_SCHEMAS_H

#include <jansson.h>

/* Rewrites the object "schemas" of api.json in place. */
void public_schemas_rewrite(json_t *schemas);

#endif
