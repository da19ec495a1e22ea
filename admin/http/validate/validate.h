/* Checks the query and the body of a request against the API description
 * (admin/api-docs/api.json), before any handler sees them.
 *
 * Values are normalized to their declared types ("1" to 1, "False" to false),
 * and optional fields that are null are removed. An undeclared name is refused
 * if ignoring it could change the meaning of the request: it looks like a
 * filter, a condition, an encoding or a misspelling. Other undeclared names are
 * ignored and reported. Handlers check required fields and business rules.
 *
 * Extensions of the description:
 *   top level  "unsupported"    like "x-unsupported", for every change
 *              "unsupported_timing"  likewise, but not with a $delayed topic
 *   operation  "strict"         every undeclared parameter is refused
 *              "file"           the body is a file that the handler parses
 *              "any_query"      the query is not checked
 *   parameter  "x-presentation" not a filter, so other routes may ignore it
 *              "x-alias-of"     handlers see it under this other name
 *   object     "x-strict"       undeclared fields, except comments, are refused
 *              "x-credential"   so are those that may ask for a restriction
 *              "x-opaque"       its own parser checks the fields
 *              "x-aliases"      {alias: declared name}
 *              "x-unsupported"  {names without a unit, separated by spaces:
 *                               what to do instead}; covers their variants
 *              "x-unsupported-timing"  likewise, but not with a $delayed topic;
 *                               it marks a message that can be scheduled
 *              "x-misplaced"    {exact name: the field that must contain it}
 *   property   "x-not-null"     null is an error, because the default is unsafe
 *              "x-numeric"      a boolean that may also be the number 0 or 1
 *              "x-serialize"    any JSON value is converted to its text
 *              "x-timing"       declared only if a timing field schedules the
 *                               message; otherwise it is removed
 *              "x-time"         "point", "bound" (or 0), "deadline" (or
 *                               infinity); a body gets the time in RFC 3339
 *
 * Pure. Recursion is bounded by the depth of the description. */
#ifndef ADMIN_HTTP_VALIDATE_VALIDATE_H
#define ADMIN_HTTP_VALIDATE_VALIDATE_H

#include "admin/json/text.h"

#include <jansson.h>

#define VALIDATE_ERROR_SIZE   512u
#define VALIDATE_IGNORED_SIZE 256u

/* Set now_ms and read_only, and zero the rest before the first call. */
struct validation {
    uint64_t now_ms; /* UNIX time that relative times refer to */
    bool read_only;  /* the request changes nothing */
    /* Private: what schedules the current message. */
    enum timing { TIMING_NONE, TIMING_FIELDS, TIMING_TOPIC } timing;
    char error[VALIDATE_ERROR_SIZE];     /* why the request is refused */
    char ignored[VALIDATE_IGNORED_SIZE]; /* the first ignored names, escaped */
    size_t skipped_lines;                /* of a file, above its header row */
};

/* `spec` is the whole description and `operation` one of its operations.
 * Both return false, with out->error set, if the request must be refused.
 * Normalized query values may point into `spec`. */
bool validate_query(const json_t *spec, const json_t *operation,
                    struct query *query, struct validation *out);

/* Modifies `body` in place. `body` may be NULL. */
bool validate_body(const json_t *spec, const json_t *operation, json_t *body,
                   struct validation *out);

#endif
