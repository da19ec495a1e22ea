/* Texts with placeholders: a percent sign and a letter, "%%" for the sign
 * itself. What is put in comes from clients, and is encoded so that it can
 * never be anything but a value where it stands. Pure. */
#ifndef PLUGINS_KIT_TEMPLATE_H
#define PLUGINS_KIT_TEMPLATE_H

#include "base/bytes.h"

enum template_form {
    TEMPLATE_URL,    /* percent-encoded, "/" too; never "." or ".." */
    TEMPLATE_FORM,   /* the same for a form's body, where dots mean nothing */
    TEMPLATE_JSON,   /* as within the quotes of a string; only UTF-8 */
    TEMPLATE_PLAIN,  /* as it is */
    TEMPLATE_HEADER, /* visible ASCII as it is, the rest percent-encoded */
};

struct template_value {
    char letter;
    struct bytes value;
};

/* Has the text no other placeholders than these letters? 0, or -1 with a
 * sentence in error; `what` names the text. */
int template_check(const char *text, const char *letters, const char *what,
                   char *error, size_t error_size);
/* Does the URL begin with http:// or https:// and a host, without placeholders
 * there? Same convention. */
int template_check_url(const char *url, const char *what, char *error,
                       size_t error_size);

/* Appends the text with the values in place. False when a value cannot stand
 * there: what was appended is of no use then. */
bool template_fill(struct buf *out, const char *text, enum template_form form,
                   const struct template_value *values, size_t count);

#endif
