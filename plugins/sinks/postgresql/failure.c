#include "plugins/sinks/postgresql/failure.h"

#include "plugins/libpq/connection.h"

static bool has_any_state(const PGresult *failure, const char *const *prefixes)
{
    while (*prefixes != NULL && !postgresql_has_state(failure, *prefixes)) {
        prefixes++;
    }
    return *prefixes != NULL;
}

static bool comes_from(const PGresult *failure, const char *function)
{
    return strstr(postgresql_failure_field(failure, PG_DIAG_SOURCE_FUNCTION),
                  function) != NULL;
}

static bool is_outage(const PGresult *failure, bool has_statement)
{
    static const char *const states[] = {"08",    /* connection exception */
                                         "2200H", /* a sequence is exhausted */
                                         "25",  /* such as a read-only server */
                                         "53",  /* insufficient resources */
                                         "57P", /* shutdown */
                                         "58",  /* system error */
                                         NULL};
    if (postgresql_has_state(failure, "23502")) { /* not_null_violation */
        /* Without a statement, the table has a column that nothing fills. */
        return !has_statement;
    }
    if (postgresql_has_state(failure, "42501")) { /* insufficient_privilege */
        /* Row-level security has the same code, and depends on the message. */
        return comes_from(failure, "aclcheck");
    }
    return has_any_state(failure, states) ||
           postgresql_failure_field(failure, PG_DIAG_SQLSTATE)[0] == '\0';
}

static bool is_invalid(const PGresult *failure)
{
    static const char *const states[] = {
        "22",    /* data exception */
        "23",    /* integrity constraint violation */
        "44000", /* with_check_option_violation */
        "54001", /* JSON is nested too deeply */
        "P0001", /* RAISE EXCEPTION */
        NULL};
    bool names_constraint =
        postgresql_failure_field(failure, PG_DIAG_CONSTRAINT_NAME)[0] != '\0';
    if (postgresql_has_state(failure, "23514")) { /* check_violation */
        return names_constraint; /* otherwise a partition is missing */
    }
    if (postgresql_has_state(failure, "54000")) { /* program_limit_exceeded */
        /* A value is too large for an index. Other limits are the server's. */
        return names_constraint || comes_from(failure, "form_tuple");
    }
    return has_any_state(failure, states);
}

enum sink_outcome postgresql_failure_outcome(const PGresult *failure,
                                             bool has_statement)
{
    if (is_outage(failure, has_statement)) {
        return SINK_RETRY;
    }
    return is_invalid(failure) ? SINK_REJECTED : SINK_FAILED;
}
