/* Extracts an uploaded file from multipart/form-data (RFC 7578). Pure. */
#ifndef ADMIN_HTTP_CORE_MULTIPART_H
#define ADMIN_HTTP_CORE_MULTIPART_H

#include "base/bytes.h"

/* If `content_type` (may be NULL) is multipart/form-data, narrows *content to
 * the body of its only part; otherwise leaves it unchanged. Returns NULL, or a
 * message that says why the form is invalid. */
const char *multipart_unwrap(const char *content_type, struct bytes *content);

#endif
