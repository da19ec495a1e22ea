#include "plugins/sinks/postgresql/session.h"

#include "base/mem.h"
#include "plugins/sinks/common/result.h"

#include <stdlib.h>

#define GRACE_MS 500U

static const char create_table[] =
    "CREATE TABLE IF NOT EXISTS " POSTGRESQL_DEFAULT_TABLE
    " (id text PRIMARY KEY, topic text NOT NULL, payload bytea NOT NULL,"
    " qos smallint NOT NULL, retain boolean NOT NULL,"
    " published_at timestamptz NOT NULL, content_type text,"
    " user_properties jsonb NOT NULL)";

static const char *const table_parameters[] = {
    "${original_id}",  "${topic}",          "${payload}",
    "${qos}",          "${retain}",         "${published_at}",
    "${content_type}", "${user_properties}"};

/* No time-out of the server ends a commit that waits for a synchronous standby
 * or for the disk, and its process outlives the connection. Each further commit
 * would leave another one. Ending that process would be unsafe: the retry would
 * find its rows, write nothing, and be confirmed without the standby. */
static const char server_state[] =
    "SELECT current_setting('transaction_read_only'),"
    " (SELECT min(wait_event) FROM pg_catalog.pg_stat_activity"
    " WHERE usename = session_user AND state = 'active' AND query = 'COMMIT'"
    " AND application_name = current_setting('application_name')"
    " AND query_start < now() - interval '1 second'"
    " AND wait_event_type IN ('IPC', 'IO', 'LWLock')"
    " AND (wait_event <> 'SyncRep'"
    " OR current_setting('synchronous_commit') <> 'local')),"
    " pg_backend_pid()";

/* By whether it rolls back. Each is also the name of its prepared statement. */
static const char *const savepoint_commands[] = {"SAVEPOINT avocet",
                                                 "ROLLBACK TO avocet"};

static char *insert_statement(const char *table)
{
    /* The name contains only letters, digits, '_' and at most one '.'. */
    int schema = (int)strcspn(table, ".");
    char *quoted = table[schema] == '.' ? mem_printf("\"%.*s\".\"%s\"", schema,
                                                     table, table + schema + 1)
                                        : mem_printf("\"%s\"", table);
    char *statement = mem_printf(
        "INSERT INTO %s (id, topic, payload, qos, retain, published_at,"
        " content_type, user_properties)"
        " VALUES ($1, $2, $3, $4, $5, $6, $7, $8) ON CONFLICT DO NOTHING",
        quoted);
    mem_free(quoted);
    return statement;
}

int postgresql_session_init(struct postgresql_session *session,
                            const struct postgresql_settings *settings,
                            char *error)
{
    const struct postgresql_options options = {.conninfo = settings->connection,
                                               .password = settings->password,
                                               .interrupted = SINK_INTERRUPTED,
                                               .timeout_ms =
                                                   settings->timeout_ms,
                                               .grace_ms = GRACE_MS};
    *session = (struct postgresql_session){.settings = settings};
    if (postgresql_connection_init(&session->connection, &options, error) !=
        0) {
        return -1;
    }
    if (settings->statement != NULL) {
        session->statement = mem_strdup(settings->statement);
        session->parameters = settings->parameters;
        session->parameter_count = (int)settings->parameter_count;
    } else {
        session->statement = insert_statement(settings->table != NULL
                                                  ? settings->table
                                                  : POSTGRESQL_DEFAULT_TABLE);
        session->parameters = table_parameters;
        session->parameter_count =
            sizeof table_parameters / sizeof table_parameters[0];
    }
    return 0;
}

/* A server that lacks pg_stat_activity passes. */
static int check_server(struct postgresql_session *session, bool is_test,
                        char *error)
{
    struct postgresql_connection *connection = &session->connection;
    struct postgresql_reply reply;
    postgresql_begin(connection);
    postgresql_want_rows(connection, (struct postgresql_row_limits){1, 256});
    postgresql_queue(connection, server_state);
    int status = postgresql_finish(connection, "ROLLBACK", &reply, error);
    if (reply.rows == NULL || PQnfields(reply.rows) != 3) {
        postgresql_reply_clear(&reply);
        return status;
    }
    /* A pooler announces a process id of its own. */
    session->is_pooled = strtol(PQgetvalue(reply.rows, 0, 2), NULL, 10) !=
                         PQbackendPID(connection->pq);
    const char *event = PQgetvalue(reply.rows, 0, 1);
    if (strcmp(event, "SyncRep") == 0) {
        status = sink_error(error, "an earlier commit still waits for a "
                                   "synchronous standby; check the standby");
    } else if (event[0] != '\0') {
        status = sink_error(error,
                            "an earlier commit still waits in the "
                            "server (wait event %s)",
                            event);
    } else if (is_test && strcmp(PQgetvalue(reply.rows, 0, 0), "on") == 0) {
        status = sink_error(error, "the server is read-only; connect to the "
                                   "primary, or check "
                                   "default_transaction_read_only");
    }
    postgresql_reply_clear(&reply);
    return status;
}

static int prepare_savepoints(struct postgresql_session *session, char *error)
{
    struct postgresql_connection *connection = &session->connection;
    struct postgresql_reply reply;
    postgresql_begin(connection);
    for (size_t i = 0; i < 2; i++) {
        const char *sql = savepoint_commands[i];
        postgresql_count(connection,
                         PQsendPrepare(connection->pq, sql, sql, 0, NULL));
    }
    int status = postgresql_finish(connection, "ROLLBACK", &reply, error);
    session->is_pooled = reply.failure != NULL;
    postgresql_reply_clear(&reply);
    return status;
}

static int connect_to_server(struct postgresql_session *session, bool is_test,
                             char *error)
{
    session->is_pooled = true;
    if (postgresql_connect(&session->connection, error) != 0 ||
        check_server(session, is_test, error) != 0) {
        return -1;
    }
    return session->is_pooled ? 0 : prepare_savepoints(session, error);
}

void postgresql_session_savepoint(struct postgresql_session *session,
                                  bool rolls_back)
{
    struct postgresql_connection *connection = &session->connection;
    const char *sql = savepoint_commands[rolls_back];
    if (!session->is_pooled) {
        postgresql_count(connection, PQsendQueryPrepared(connection->pq, sql, 0,
                                                         NULL, NULL, NULL, 0));
        return;
    }
    postgresql_queue(connection, sql);
    /* That command has replaced the unnamed statement. */
    postgresql_count(connection,
                     PQsendPrepare(connection->pq, "", session->statement,
                                   session->parameter_count, session->types));
}

/* Runs one command in a transaction that ends with `end`. Its parameters are
 * all NULL. Only a failure whose SQLSTATE starts with `counts` is an error. */
static int run_command(struct postgresql_connection *connection,
                       const char *sql, int parameter_count, const char *end,
                       const char *counts, char *error)
{
    const char *const values[SINK_ITEMS_MAX] = {NULL};
    struct postgresql_reply reply;
    postgresql_begin(connection);
    postgresql_count(connection,
                     PQsendQueryParams(connection->pq, sql, parameter_count,
                                       NULL, values, NULL, NULL, 0));
    int status = postgresql_finish(connection, end, &reply, error);
    if (reply.failure != NULL && postgresql_has_state(reply.failure, counts)) {
        status = postgresql_report_failure(reply.failure, error);
    }
    postgresql_reply_clear(&reply);
    return status;
}

static int roll_back(struct postgresql_connection *connection, char *error)
{
    struct postgresql_reply reply;
    int status = postgresql_finish(connection, "ROLLBACK", &reply, error);
    postgresql_reply_clear(&reply);
    return status;
}

/* Begins a transaction, in which the server checks the statement and infers the
 * types of its parameters. If the default table is missing, it sets
 * `lacks_default_table`, and ends the transaction. */
static int prepare(struct postgresql_session *session,
                   bool *lacks_default_table, char *error)
{
    struct postgresql_connection *connection = &session->connection;
    struct postgresql_reply reply;
    postgresql_begin(connection);
    /* The unnamed statement also works through a transaction pooler. */
    postgresql_count(connection, PQsendPrepare(connection->pq, "",
                                               session->statement, 0, NULL));
    postgresql_count(connection, PQsendDescribePrepared(connection->pq, ""));
    int status = postgresql_sync(connection, &reply, error);
    if (reply.failure != NULL) {
        status = postgresql_report_failure(reply.failure, error);
        *lacks_default_table = postgresql_has_state(reply.failure, "42P01") &&
                               session->settings->table == NULL &&
                               session->settings->statement == NULL &&
                               roll_back(connection, error) == 0;
    } else if (status == 0 &&
               PQnparams(reply.description) != session->parameter_count) {
        status = sink_error(
            error, "statement uses %d parameters, but parameters lists %d",
            PQnparams(reply.description), session->parameter_count);
    }
    for (int i = 0; status == 0 && i < session->parameter_count; i++) {
        session->types[i] = PQparamtype(reply.description, i);
    }
    postgresql_reply_clear(&reply);
    return status;
}

int postgresql_session_begin(struct postgresql_session *session, char *error)
{
    struct postgresql_connection *connection = &session->connection;
    bool lacks_default_table = false;
    if ((postgresql_is_connected(connection) ||
         connect_to_server(session, false, error) == 0) &&
        (prepare(session, &lacks_default_table, error) == 0 ||
         (lacks_default_table &&
          run_command(connection, create_table, 0, "COMMIT", "", error) == 0 &&
          prepare(session, &lacks_default_table, error) == 0))) {
        return 0;
    }
    postgresql_disconnect(connection);
    return -1;
}

/* EXPLAIN checks the privileges without inserting. It does not accept every
 * statement that an operator may write, nor NULL for every parameter. */
static int check_privileges(struct postgresql_session *session, char *error)
{
    char *explain = mem_printf("EXPLAIN %s", session->statement);
    const char *counts = session->settings->statement != NULL ? "42501" : "";
    int status =
        run_command(&session->connection, explain, session->parameter_count,
                    "ROLLBACK", counts, error);
    mem_free(explain);
    return status;
}

int postgresql_session_test(struct postgresql_session *session, char *error)
{
    struct postgresql_connection *connection = &session->connection;
    bool lacks_default_table = false;
    int status = connect_to_server(session, true, error);
    if (status == 0) {
        status = prepare(session, &lacks_default_table, error);
    }
    if (lacks_default_table) {
        status =
            run_command(connection, create_table, 0, "ROLLBACK", "", error);
    } else if (status == 0) {
        status = roll_back(connection, error) == 0
                     ? check_privileges(session, error)
                     : -1;
    }
    postgresql_disconnect(connection);
    return status;
}

void postgresql_session_close(struct postgresql_session *session)
{
    postgresql_connection_close(&session->connection);
    mem_free(session->statement);
}
