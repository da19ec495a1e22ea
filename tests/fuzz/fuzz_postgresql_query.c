/* Queries of the PostgreSQL plugin: the input is the query. Each placeholder of
 * an accepted query has become a parameter with the right value, and a query
 * without placeholders is unchanged. */
#include "base/mem.h"
#include "plugins/kit/error_line.h"
#include "plugins/postgresql/query.h"

#include <assert.h>
#include <stdio.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size); /* NOLINT */

static void check_parameters(const struct query *query)
{
    const struct bytes values[QUERY_VALUE_COUNT] = {
        bytes_str("user"), bytes_str("client"), bytes_str("address"),
        bytes_str("name")};
    const char *parameters[QUERY_PARAMETERS_MAX];
    struct buf encoded = {0};
    assert(query->parameter_count <= QUERY_PARAMETERS_MAX);
    assert(query_encode(query, values, &encoded));
    query_bind(query, buf_bytes(&encoded), parameters);
    const char *rest = query->sql;
    for (unsigned i = 0; i < query->parameter_count; i++) {
        char reference[16];
        (void)snprintf(reference, sizeof reference, " $%u ", i + 1);
        rest = strstr(rest, reference);
        assert(rest != NULL);
        assert(bytes_equal_str(values[query->parameters[i]], parameters[i]));
    }
    buf_close(&encoded);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char error[ERROR_LINE_SIZE] = "";
    char *text = mem_strndup((const char *)data, size);
    struct query query;
    if (query_parse(&query, text, error) == 0) {
        assert((query.parameter_count == 0) == (strcmp(query.sql, text) == 0));
        check_parameters(&query);
        if (query.parameter_count > 0) {
            /* The first parameter stands outside of all quotes and comments. */
            struct query again;
            assert(query_parse(&again, query.sql, error) != 0);
            assert(strstr(error, "numbered parameters") != NULL);
        }
        query_close(&query);
    } else {
        assert(error[0] != '\0' && query.sql == NULL);
    }
    mem_free(text);
    return 0;
}
