/* Helpers shared by the query and body validators. Pure. */
#ifndef ADMIN_HTTP_VALIDATE_VALIDATE_COMMON_H
#define ADMIN_HTTP_VALIDATE_VALIDATE_COMMON_H

#include "admin/http/validate/validate.h"

/* Sets out->error and returns false. */
bool validate_fail(struct validation *out, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));

/* Adds a name to out->ignored, if it is new and there is space. */
void validate_ignore(struct validation *out, struct bytes name);

/* True if `name` differs from `declared` only in letter case, '_' and '-', and
 * by at most one edit (two in long names). */
bool name_is_misspelling(struct bytes name, struct bytes declared);

/* True if the names are equal apart from their style, a leading is, x or mqtt,
 * and a trailing unit: delaySeconds and x-delay are variants of delay_s. */
bool name_is_variant(struct bytes name, struct bytes other);

/* What to send instead of the undeclared `name`, if it asks for something that
 * the request would not do; else NULL. `schema` may be NULL. */
const char *name_advice(const json_t *spec, const json_t *schema,
                        const struct validation *v, struct bytes name);

/* Is `name` a query parameter of the operation? */
bool operation_has_parameter(const json_t *spec, const json_t *operation,
                             struct bytes name);

/* Follows "$ref". */
const json_t *schema_resolve(const json_t *spec, const json_t *schema);

/* The schema of "Name", "[Name]" or "page Name"; NULL if there is none. */
const json_t *schema_named(const json_t *spec, struct bytes type);

/* True if the schema's "type" is or includes `type`. */
bool schema_allows(const json_t *schema, const char *type);

/* The member of the schema's "enum" that `text` spells, in any letter case;
 * NULL if there is none. */
json_t *schema_enum_find(const json_t *schema, struct bytes text);

/* True if `value` is within the schema's "minimum" and "maximum". */
bool schema_in_range(const json_t *schema, json_int_t value);

/* Appends what the schema accepts, such as "an integer from 1 to 10". */
void schema_describe(struct buf *out, const json_t *schema);

/* Parses true, false, 1 or 0, in any letter case. */
bool parse_boolean(struct bytes text, bool *out);

/* Parses a decimal integer with an optional minus sign. */
bool parse_integer(struct bytes text, json_int_t *out);

#endif
