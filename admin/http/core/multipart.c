#include "admin/http/core/multipart.h"

#include <stdio.h>
#include <strings.h>

#define BOUNDARY_MAX 70u /* RFC 2046, section 5.1.1 */

/* Moves *text past the first `needle`, and sets *before to what preceded it. */
static bool split(struct bytes *text, const char *needle, struct bytes *before)
{
    size_t len = strlen(needle);
    const uint8_t *at =
        text->len < len ? NULL : memmem(text->p, text->len, needle, len);
    if (at == NULL) {
        return false;
    }
    *before = bytes_of(text->p, (size_t)(at - text->p));
    *text = bytes_of(at + len, text->len - before->len - len);
    return true;
}

const char *multipart_unwrap(const char *content_type, struct bytes *content)
{
    static const char form[] = "multipart/form-data";
    if (content_type == NULL ||
        strncasecmp(content_type, form, sizeof form - 1) != 0) {
        return NULL;
    }
    const char *boundary = strcasestr(content_type, "boundary=");
    if (boundary == NULL) {
        return "the Content-Type header has no multipart boundary";
    }
    boundary += strlen("boundary=");
    bool quoted = *boundary == '"';
    boundary += quoted;
    size_t len = strcspn(boundary, quoted ? "\"" : "; \t");
    if (len == 0 || len > BOUNDARY_MAX) {
        return "the multipart boundary must be 1 to 70 characters long";
    }
    char delimiter[sizeof "\r\n--" + BOUNDARY_MAX];
    (void)snprintf(delimiter, sizeof delimiter, "\r\n--%.*s", (int)len,
                   boundary);
    struct bytes rest = *content;
    struct bytes skipped;
    struct bytes part;
    if (!split(&rest, delimiter + 2, &skipped) ||
        !split(&rest, "\r\n\r\n", &skipped) ||
        !split(&rest, delimiter, &part)) {
        return "the multipart body is incomplete";
    }
    if (rest.len < 2 || memcmp(rest.p, "--", 2) != 0) {
        return "the form has several parts; upload one file, and pass options "
               "in the query string";
    }
    *content = part;
    return NULL;
}
