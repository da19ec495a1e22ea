#include "plugins/libpq/connection.h"

#include "base/clock.h"
#include "base/mem.h"
#include "plugins/libpq/conninfo.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

int postgresql_connection_init(struct postgresql_connection *connection,
                               const struct postgresql_options *options,
                               char *error)
{
    *connection = (struct postgresql_connection){
        .options = *options, .interrupt_fd = eventfd(0, EFD_CLOEXEC)};
    if (connection->interrupt_fd < 0) {
        return error_line(error, "cannot create an eventfd: %s",
                          strerror(errno));
    }
    return 0;
}

static void start_timer(struct postgresql_connection *connection,
                        unsigned timeout_ms)
{
    connection->timeout_ms = timeout_ms;
    connection->deadline_ms = clock_mono_ms() + timeout_ms;
    connection->timed_out = false;
}

static int wait_for_socket(struct postgresql_connection *connection,
                           short events, char *error)
{
    struct pollfd fds[] = {{.fd = connection->interrupt_fd, .events = POLLIN},
                           {.fd = PQsocket(connection->pq), .events = events}};
    int ready;
    do {
        uint64_t now_ms = clock_mono_ms();
        ready = now_ms < connection->deadline_ms
                    ? poll(fds, 2, (int)(connection->deadline_ms - now_ms))
                    : 0;
    } while (ready < 0 && errno == EINTR);
    if (ready < 0) {
        return error_line(error, "poll failed: %s", strerror(errno));
    }
    if (ready == 0) {
        connection->timed_out = true;
        return error_line(error, "PostgreSQL did not respond within %g s",
                          connection->timeout_ms / 1000.0);
    }
    return fds[0].revents != 0
               ? error_line(error, "%s", connection->options.interrupted)
               : 0;
}

static int report_libpq_error(const struct postgresql_connection *connection,
                              char *error)
{
    const char *text = PQerrorMessage(connection->pq);
    return error_line(error, "%s",
                      text[0] != '\0' ? text
                                      : "the connection to PostgreSQL failed");
}

/* Returns a copy of a comma-separated list that starts at item `first`. */
static char *rotate_list(const char *list, unsigned first)
{
    unsigned count = 1;
    for (const char *p = list; *p != '\0'; p++) {
        count += *p == ',';
    }
    const char *start = list;
    for (unsigned i = 0; i < first % count; i++) {
        start += strcspn(start, ",") + 1;
    }
    return start == list
               ? mem_strdup(list)
               : mem_printf("%s,%.*s", start, (int)(start - list - 1), list);
}

/* PQconnectPoll() has no time-out, so it never gets past a host that is silent.
 * The list of hosts is therefore rotated after each time-out. */
static PGconn *start_connecting(const struct postgresql_connection *connection)
{
    const struct postgresql_options *settings = &connection->options;
    /* Later entries override the connection string, unless they are NULL. */
    const char *const keywords[] = {"dbname",
                                    "host",
                                    "hostaddr",
                                    "port",
                                    "password",
                                    "client_encoding",
                                    "fallback_application_name",
                                    NULL};
    const char *values[] = {settings->conninfo, NULL,   NULL,     NULL,
                            settings->password, "UTF8", "avocet", NULL};
    char *lists[3] = {NULL};
    PQconninfoOption *options = PQconninfoParse(settings->conninfo, NULL);
    for (size_t i = 0; options != NULL && options[i].keyword != NULL; i++) {
        for (size_t k = 0; k < 3; k++) {
            if (options[i].val != NULL &&
                strcmp(options[i].keyword, keywords[k + 1]) == 0) {
                lists[k] = rotate_list(options[i].val, connection->first_host);
                values[k + 1] = lists[k];
            }
        }
    }
    PGconn *pq = PQconnectStartParams(keywords, values, 1);
    for (size_t k = 0; k < 3; k++) {
        mem_free(lists[k]);
    }
    PQconninfoFree(options);
    return pq;
}

/* libpq would print notices to standard error. */
static void ignore_notice(void *unused, const char *text)
{
}

static int complete_connecting(struct postgresql_connection *connection,
                               char *error)
{
    PGconn *pq = connection->pq;
    if (PQstatus(pq) == CONNECTION_BAD) {
        return report_libpq_error(connection, error);
    }
    (void)PQsetNoticeProcessor(pq, ignore_notice, NULL);
    PostgresPollingStatusType status = PGRES_POLLING_WRITING;
    while (status != PGRES_POLLING_OK && status != PGRES_POLLING_FAILED) {
        short events = status == PGRES_POLLING_READING ? POLLIN : POLLOUT;
        if (wait_for_socket(connection, events, error) != 0) {
            return -1;
        }
        status = PQconnectPoll(pq);
    }
    /* In blocking mode, a long pipeline can deadlock with the server. */
    if (status == PGRES_POLLING_FAILED || PQsetnonblocking(pq, 1) != 0 ||
        PQenterPipelineMode(pq) != 1) {
        return report_libpq_error(connection, error);
    }
    return 0;
}

int postgresql_connect(struct postgresql_connection *connection, char *error)
{
    postgresql_disconnect(connection);
    connection->pq = start_connecting(connection);
    start_timer(connection,
                postgresql_connect_timeout_ms(connection->options.conninfo,
                                              connection->options.timeout_ms));
    if (complete_connecting(connection, error) != 0) {
        connection->first_host += connection->timed_out;
        postgresql_disconnect(connection);
        return -1;
    }
    return 0;
}

bool postgresql_is_connected(struct postgresql_connection *connection)
{
    /* The first read may return the server's last message, and the second the
     * end of the stream. */
    for (int reads = 0; reads < 2; reads++) {
        if (connection->pq == NULL || PQconsumeInput(connection->pq) != 1) {
            return false;
        }
    }
    return true;
}

void postgresql_count(struct postgresql_connection *connection, int sent)
{
    connection->queued++;
    connection->send_failed |= sent != 1;
}

void postgresql_queue(struct postgresql_connection *connection, const char *sql)
{
    postgresql_count(connection, PQsendQueryParams(connection->pq, sql, 0, NULL,
                                                   NULL, NULL, NULL, 0));
}

static void start_pipeline(struct postgresql_connection *connection)
{
    connection->queued = 0;
    connection->send_failed = false;
    connection->rows_index = SIZE_MAX;
    start_timer(connection, connection->options.timeout_ms);
    connection->deadline_ms += connection->options.grace_ms;
}

void postgresql_begin(struct postgresql_connection *connection)
{
    /* A commit must be on disk before its messages are acknowledged. The
     * time-outs free the server's process and locks if this client gives up or
     * disappears; only lock_timeout applies during a commit. The settings are
     * local, so that a pooler can share sessions. */
    char sql[400];
    unsigned timeout_ms = connection->options.timeout_ms;
    (void)snprintf(
        sql, sizeof sql,
        "SELECT set_config('statement_timeout', '%u', true),"
        " set_config('lock_timeout', '%u', true),"
        " set_config('idle_in_transaction_session_timeout', '%u', true),"
        " CASE current_setting('synchronous_commit') WHEN 'off'"
        " THEN set_config('synchronous_commit', 'on', true) END",
        timeout_ms, timeout_ms, timeout_ms);
    assert(connection->pq != NULL);
    start_pipeline(connection);
    postgresql_queue(connection, "BEGIN");
    postgresql_queue(connection, sql);
}

void postgresql_want_rows(struct postgresql_connection *connection,
                          struct postgresql_row_limits limits)
{
    connection->rows_index = connection->queued;
    connection->row_limits = limits;
}

/* Appends a single-row result to the reply, and deducts it from the limits.
 * Returns false if libpq is out of memory. */
static bool collect_row(struct postgresql_reply *reply, const PGresult *row,
                        struct postgresql_row_limits *left)
{
    size_t bytes = 0;
    for (int column = 0; column < PQnfields(row); column++) {
        bytes += (size_t)PQgetlength(row, 0, column);
    }
    reply->truncated |= left->rows == 0 || bytes > left->bytes;
    if (reply->truncated) {
        return true;
    }
    left->rows--;
    left->bytes -= bytes;
    if (reply->rows == NULL) {
        reply->rows = PQcopyResult(row, PG_COPYRES_ATTRS);
    }
    int index = PQntuples(reply->rows);
    bool copied = reply->rows != NULL;
    for (int column = 0; copied && column < PQnfields(row); column++) {
        int size =
            PQgetisnull(row, 0, column) ? -1 : PQgetlength(row, 0, column);
        copied = PQsetvalue(reply->rows, index, column,
                            PQgetvalue(row, 0, column), size) != 0;
    }
    return copied;
}

/* Sends and receives until PQgetResult() would not block. */
static int wait_for_result(struct postgresql_connection *connection,
                           char *error)
{
    PGconn *pq = connection->pq;
    while (PQisBusy(pq)) {
        int unsent = PQflush(pq);
        if (unsent < 0) {
            return report_libpq_error(connection, error);
        }
        /* PQflush() may have read input. */
        if (!PQisBusy(pq)) {
            break;
        }
        if (wait_for_socket(connection, unsent ? POLLIN | POLLOUT : POLLIN,
                            error) != 0) {
            return -1;
        }
        if (PQconsumeInput(pq) != 1) {
            return report_libpq_error(connection, error);
        }
    }
    return PQstatus(pq) == CONNECTION_OK
               ? 0
               : report_libpq_error(connection, error);
}

/* Reads the results up to the synchronization point. NULL follows the result of
 * each command. After a failure, the remaining commands report "aborted". */
static int read_results(struct postgresql_connection *connection,
                        struct postgresql_reply *reply, char *error)
{
    if (connection->send_failed || PQpipelineSync(connection->pq) != 1) {
        return report_libpq_error(connection, error);
    }
    for (size_t index = 0; index <= connection->queued;) {
        if (wait_for_result(connection, error) != 0) {
            return -1;
        }
        PGresult *result = PQgetResult(connection->pq);
        ExecStatusType status = PQresultStatus(result);
        if (result == NULL) {
            /* libpq accepts this only before it parses the command's results.
             */
            if (++index == connection->rows_index && reply->failure == NULL &&
                PQsetSingleRowMode(connection->pq) != 1) {
                return report_libpq_error(connection, error);
            }
        } else if (status == PGRES_SINGLE_TUPLE) {
            /* Before 15.1, libpq may stay in this mode for later commands. */
            bool collected =
                index != connection->rows_index ||
                collect_row(reply, result, &connection->row_limits);
            PQclear(result);
            if (!collected) {
                return error_line(error, "libpq is out of memory");
            }
        } else if (status == PGRES_FATAL_ERROR && reply->failure == NULL) {
            reply->failure = result;
            reply->failure_index = index;
        } else if (PQnparams(result) > 0 && reply->description == NULL) {
            reply->description = result;
        } else {
            PQclear(result);
            if (status == PGRES_PIPELINE_SYNC) {
                return 0;
            }
            if (status != PGRES_COMMAND_OK && status != PGRES_TUPLES_OK &&
                status != PGRES_PIPELINE_ABORTED &&
                status != PGRES_FATAL_ERROR) {
                return error_line(error, "the statement returned %s",
                                  PQresStatus(status));
            }
        }
    }
    return report_libpq_error(connection, error);
}

void postgresql_reply_clear(struct postgresql_reply *reply)
{
    PQclear(reply->failure);
    PQclear(reply->description);
    PQclear(reply->rows);
    *reply = (struct postgresql_reply){0};
}

int postgresql_sync(struct postgresql_connection *connection,
                    struct postgresql_reply *reply, char *error)
{
    *reply = (struct postgresql_reply){0};
    if (read_results(connection, reply, error) != 0) {
        postgresql_reply_clear(reply);
        postgresql_disconnect(connection);
        return -1;
    }
    start_pipeline(connection);
    return 0;
}

int postgresql_finish(struct postgresql_connection *connection, const char *end,
                      struct postgresql_reply *reply, char *error)
{
    *reply = (struct postgresql_reply){0};
    postgresql_queue(connection, end);
    int status = read_results(connection, reply, error);
    if (status == 0 && PQtransactionStatus(connection->pq) != PQTRANS_IDLE) {
        /* The failure made the server skip `end`. */
        struct postgresql_reply rollback = {0};
        connection->queued = 0;
        connection->rows_index = SIZE_MAX;
        postgresql_queue(connection, "ROLLBACK");
        status = read_results(connection, &rollback, error);
        postgresql_reply_clear(&rollback);
    }
    if (status != 0) {
        postgresql_reply_clear(reply);
        postgresql_disconnect(connection);
    }
    return status;
}

const char *postgresql_failure_field(const PGresult *failure, int field)
{
    const char *text = PQresultErrorField(failure, field);
    return text != NULL ? text : "";
}

bool postgresql_has_state(const PGresult *failure, const char *prefix)
{
    return strncmp(postgresql_failure_field(failure, PG_DIAG_SQLSTATE), prefix,
                   strlen(prefix)) == 0;
}

int postgresql_report_failure(const PGresult *failure, char *error)
{
    const char *state = postgresql_failure_field(failure, PG_DIAG_SQLSTATE);
    if (state[0] == '\0') {
        return error_line(error, "libpq: %s", PQresultErrorMessage(failure));
    }
    return error_line(
        error, "%.280s (SQLSTATE %s)",
        postgresql_failure_field(failure, PG_DIAG_MESSAGE_PRIMARY), state);
}

void postgresql_interrupt(struct postgresql_connection *connection)
{
    (void)eventfd_write(connection->interrupt_fd, 1);
}

void postgresql_disconnect(struct postgresql_connection *connection)
{
    PQfinish(connection->pq);
    connection->pq = NULL;
}

void postgresql_connection_close(struct postgresql_connection *connection)
{
    postgresql_disconnect(connection);
    (void)close(connection->interrupt_fd);
}
