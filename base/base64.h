/* Base64 with the standard alphabet (RFC 4648 §4), without white space. Data
 * and text must be shorter than 1 GiB. Pure. */
#ifndef BASE_BASE64_H
#define BASE_BASE64_H

#include "base/bytes.h"

#include <sys/types.h>

/* Appends `data` encoded. With `padded`, '=' fills the last group of four. */
void base64_encode(struct buf *out, struct bytes data, bool padded);

/* Appends what the padded `text` encodes, ignoring the unused bits of its last
 * digit. Returns false, and appends nothing, if it is not Base64. */
bool base64_decode(struct buf *out, struct bytes text);

/* Decodes `text` into out[0..capacity), and returns the size. Returns -1 if the
 * data does not fit, or `text` is not exactly what base64_encode() writes. */
ssize_t base64_decode_exact(uint8_t *out, size_t capacity, struct bytes text,
                            bool padded);

#endif
