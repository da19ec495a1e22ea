#include "plugins/kit/template.h"

#include "base/mem.h"
#include "base/percent.h"

#include <assert.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- checks */
int template_check(const char *text, const char *letters, const char *what,
                   char *error, size_t error_size)
{
    for (const char *c = strchr(text, '%'); c != NULL; c = strchr(c + 2, '%')) {
        if (c[1] == '\0' || (c[1] != '%' && strchr(letters, c[1]) == NULL)) {
            (void)snprintf(
                error, error_size,
                "%s: unknown placeholder \"%%%.1s\"; use %% followed by "
                "one of the letters %s, or %%%% for a percent sign",
                what, c + 1, letters);
            return -1;
        }
    }
    return 0;
}

int template_check_url(const char *url, const char *what, char *error,
                       size_t error_size)
{
    const char *host = strncmp(url, "http://", 7) == 0    ? url + 7
                       : strncmp(url, "https://", 8) == 0 ? url + 8
                                                          : NULL;
    size_t size = host != NULL ? strcspn(host, "/?#") : 0;
    if (size == 0 || memchr(host, '%', size) != NULL ||
        strpbrk(url, " \t\r\n") != NULL) {
        (void)snprintf(
            error, error_size,
            "%s must start with http://HOST or https://HOST, and cannot "
            "contain spaces or a placeholder in the host",
            what);
        return -1;
    }
    return 0;
}

/* ---- encodings */
static bool add_url(struct buf *out, struct bytes v, enum template_form form)
{
    /* Servers and libraries take such levels out of a path. */
    if (form == TEMPLATE_URL &&
        (bytes_equal_str(v, ".") || bytes_equal_str(v, ".."))) {
        return false;
    }
    percent_encode(out, v, PERCENT_KEEP_UNRESERVED);
    return true;
}

static bool add_json(struct buf *out, struct bytes v)
{
    json_t *string = json_stringn(v.len > 0 ? (const char *)v.p : "", v.len);
    char *quoted = string != NULL ? json_dumps(string, JSON_ENCODE_ANY) : NULL;
    json_decref(string);
    if (quoted == NULL) {
        return false; /* no UTF-8 */
    }
    size_t size = strlen(quoted);
    assert(size >= 2);
    buf_add(out, quoted + 1, size - 2);
    explicit_bzero(quoted, size); /* it may be a password */
    free(quoted);
    return true;
}

static bool add_value(struct buf *out, struct bytes v, enum template_form form)
{
    switch (form) {
    case TEMPLATE_URL:
    case TEMPLATE_FORM:
        return add_url(out, v, form);
    case TEMPLATE_JSON:
        return add_json(out, v);
    case TEMPLATE_HEADER:
        percent_encode(out, v, PERCENT_KEEP_HEADER);
        return true;
    case TEMPLATE_PLAIN:
        buf_add(out, v.p, v.len);
        return true;
    }
    return false;
}

/* ---- filling */
static const struct template_value *
value_of(char letter, const struct template_value *values, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (values[i].letter == letter) {
            return &values[i];
        }
    }
    return NULL;
}

bool template_fill(struct buf *out, const char *text, enum template_form form,
                   const struct template_value *values, size_t count)
{
    while (*text != '\0') {
        size_t plain = strcspn(text, "%");
        buf_add(out, text, plain);
        text += plain;
        if (*text == '\0') {
            return true;
        }
        const struct template_value *v = value_of(text[1], values, count);
        if (text[1] == '%') {
            buf_add_u8(out, '%');
        } else if (v == NULL || !add_value(out, v->value, form)) {
            return false;
        }
        text += 2;
    }
    return true;
}
