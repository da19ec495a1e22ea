/* Reads the JSON of a token, and finds claims in it. Pure. */
#ifndef PLUGINS_JWT_CLAIMS_H
#define PLUGINS_JWT_CLAIMS_H

#include "base/bytes.h"

#include <jansson.h>

/* Returns a new object or array, or NULL if the text is invalid. A number that
 * Jansson cannot hold, such as 18446744073709551615, becomes a string of the
 * same characters. */
json_t *claims_parse(struct bytes text);

/* Returns the claim with this name, or else the nested claim with this path of
 * names joined by dots, or else NULL. The names may contain dots themselves. */
const json_t *claims_find(const json_t *claims, struct bytes name);

/* Appends the text of a string, number or boolean; nothing for other types and
 * NULL. */
void claims_add_text(struct buf *out, const json_t *value);

/* Compares a string, number or boolean with `text`. A number or boolean equals
 * its JSON text: 42, 1.5 or true. Other types and NULL equal nothing. */
bool claims_equal(const json_t *value, struct bytes text);

/* `required` lists OAuth scopes, separated by spaces. Returns the first that is
 * in neither of the claims "scope" and "scp", or an empty string. Such a claim
 * is a list in the same form (RFC 8693 §4.2), or an array of scopes. */
struct bytes claims_missing_scope(const json_t *claims, const char *required);

/* Reads a NumericDate (RFC 7519 §2): seconds since 1970, with an optional
 * fraction. A string that contains such a number is accepted too. */
bool claims_read_time(const json_t *value, double *out_s);

#endif
