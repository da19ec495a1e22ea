/* API keys from the file that admin_api_key_file names, in the format of EMQX's
 * bootstrap file: one KEY:SECRET or KEY:SECRET:ROLE per line. Blank lines and
 * lines that start with '#' are skipped.
 *
 * These keys belong to the node and are not replicated, so removing a line and
 * reloading revokes the key. Owner: any thread. */
#ifndef ADMIN_HTTP_AUTH_KEY_FILE_H
#define ADMIN_HTTP_AUTH_KEY_FILE_H

#include "base/bytes.h"

#include <jansson.h>

#define KEY_FILE_BYTES_MAX  (1u << 20)
#define KEY_FILE_ERROR_SIZE 256u

/* Both return an object that maps each name to a key record (see keys.c), or
 * NULL with a message in `error` that contains no secret. */
json_t *key_file_parse(struct bytes content, char error[KEY_FILE_ERROR_SIZE]);
/* `path` may be NULL, which gives an empty object. */
json_t *key_file_load(const char *path, char error[KEY_FILE_ERROR_SIZE]);

#endif
