/* Percent-encoding (RFC 3986 §2.1). Pure. */
#ifndef BASE_PERCENT_H
#define BASE_PERCENT_H

#include "base/bytes.h"

/* The bytes that stay as they are. */
enum percent_keep {
    /* Letters, digits and "-._~": for a path segment, or a query or form value.
     */
    PERCENT_KEEP_UNRESERVED,
    /* Visible ASCII except '%': for the value of a header. */
    PERCENT_KEEP_HEADER,
    /* Visible ASCII except '#': for a path and query that are partly encoded.
     */
    PERCENT_KEEP_TARGET,
};

/* Appends `text` with every other byte as %XX, in upper case. */
void percent_encode(struct buf *out, struct bytes text, enum percent_keep keep);

#endif
