/* The text of a payload that a request gives as a JSON value. Pure. */
#ifndef ADMIN_HTTP_VALIDATE_PAYLOADS_H
#define ADMIN_HTTP_VALIDATE_PAYLOADS_H

#include "base/bytes.h"

#include <jansson.h>

/* A new string with the value's compact text, whose numbers may be rounded.
 * Stored payments are recognized by this text, so it must never change. */
json_t *payload_serialize(const json_t *value);

/* `body` was parsed from `source`, and is a message or an array of them.
 * Replaces each payload that has decimals by its text, with their exact values.
 * Returns a new object, or NULL, that maps such a text to that of
 * payload_serialize() wherever the two differ. */
json_t *payloads_keep_decimals(json_t *body, struct bytes source);

#endif
