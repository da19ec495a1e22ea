/* Base64 (RFC 4648 §4), strict: one text for one value. Pure. */
#ifndef PLUGINS_PASSWD_B64_H
#define PLUGINS_PASSWD_B64_H

#include "base/bytes.h"

#include <sys/types.h>

/* `padded`: with '=' at the end, so that it is a multiple of four. */
void b64_encode(struct buf *out, struct bytes data, bool padded);

/* Decodes the whole text into out[0..cap). The size, or -1 when it is not
 * Base64 of this form, or too large. */
ssize_t b64_decode(uint8_t *out, size_t cap, struct bytes text, bool padded);

#endif
