/* SQL queries with EMQX's placeholders, such as ${username}. Each placeholder
 * becomes a parameter, so a client's text never becomes part of the SQL. Pure.
 */
#ifndef PLUGINS_POSTGRESQL_QUERY_H
#define PLUGINS_POSTGRESQL_QUERY_H

#include "base/bytes.h"

#define QUERY_PARAMETERS_MAX 32u

enum query_value {
    QUERY_USERNAME,
    QUERY_CLIENTID,
    QUERY_PEERHOST,
    QUERY_CERT_COMMON_NAME,
    QUERY_VALUE_COUNT,
};

/* Every occurrence of a placeholder is a parameter of its own, so that the
 * server can infer a different type for each. */
struct query {
    char *sql; /* with $1, $2, ... */
    enum query_value parameters[QUERY_PARAMETERS_MAX];
    unsigned parameter_count;
};

/* Follows PostgreSQL's rules for strings, identifiers and comments, with
 * standard_conforming_strings on. Quotes around a single placeholder are
 * removed. Returns 0, or -1 with an error of ERROR_LINE_SIZE bytes; `out` is
 * then empty. */
int query_parse(struct query *out, const char *text, char *error);

/* Appends the values that the query uses, in a form that is equal for two
 * clients only if their parameters are equal. `values` is indexed by enum
 * query_value. Returns false if a value contains a NUL byte, at which libpq
 * would cut it. */
bool query_encode(const struct query *query, const struct bytes *values,
                  struct buf *out);
/* Points `parameters` into the result of query_encode(). A missing address or
 * certificate name is NULL. A missing user name is "", as in EMQX. */
void query_bind(const struct query *query, struct bytes encoded,
                const char **parameters);

void query_close(struct query *query);

#endif
