/* A libpq connection in pipeline mode, with a time-out and a way to interrupt
 * it. Owner: one thread at a time.
 *
 * Nothing outlives a transaction on the server, so the connection also works
 * through a pooler in transaction mode. A command that times out is ended by
 * the server's statement_timeout, because PQcancel() blocks on a silent server.
 * libpq resolves host names synchronously; neither the time-out nor the
 * interrupt ends that wait. */
#ifndef PLUGINS_LIBPQ_CONNECTION_H
#define PLUGINS_LIBPQ_CONNECTION_H

#include "plugins/kit/error_line.h"

#include <libpq-fe.h>
#include <stdbool.h>
#include <stdint.h>

/* The strings must outlive the connection. */
struct postgresql_options {
    const char *conninfo;
    const char *password;    /* may be NULL */
    const char *interrupted; /* the error after postgresql_interrupt() */
    unsigned timeout_ms;     /* for connecting, and for each pipeline */
    /* A pipeline waits so much longer, to receive the server's own time-out,
     * which names the command. */
    unsigned grace_ms;
};

struct postgresql_row_limits {
    unsigned rows;
    size_t bytes; /* of all values together */
};

struct postgresql_connection {
    struct postgresql_options options;
    PGconn *pq; /* NULL: not connected */
    int interrupt_fd;
    unsigned first_host; /* index into the list of hosts, modulo its length */
    unsigned timeout_ms; /* of the current operation */
    uint64_t deadline_ms;
    bool timed_out; /* the last failure was a time-out */
    /* The pipeline that is being sent. */
    size_t queued; /* commands */
    bool send_failed;
    size_t rows_index; /* the command whose rows are wanted, or SIZE_MAX */
    struct postgresql_row_limits row_limits;
};

/* The results of a pipeline. The caller clears each with PQclear(). */
struct postgresql_reply {
    PGresult *failure;     /* of the command that failed, or NULL */
    size_t failure_index;  /* that command's position in the pipeline */
    PGresult *description; /* of a statement with parameters, or NULL */
    PGresult *rows; /* see postgresql_want_rows(); NULL if there are none */
    bool truncated; /* further rows exceeded a limit and were discarded */
};

/* Functions that return int give 0, or -1 with an error of ERROR_LINE_SIZE
 * bytes. */

/* Does not connect. */
int postgresql_connection_init(struct postgresql_connection *connection,
                               const struct postgresql_options *options,
                               char *error);

/* Also notices that the server has closed an idle connection. */
bool postgresql_is_connected(struct postgresql_connection *connection);
int postgresql_connect(struct postgresql_connection *connection, char *error);

/* Starts a pipeline with a transaction. */
void postgresql_begin(struct postgresql_connection *connection);
/* Adds a command without parameters to the pipeline. */
void postgresql_queue(struct postgresql_connection *connection,
                      const char *sql);
/* Counts a command that the caller has added; `sent` is what libpq returned. */
void postgresql_count(struct postgresql_connection *connection, int sent);
/* The reply will hold the rows of the next command, up to these limits. They
 * are received one at a time, so a huge result does not fill the memory. If the
 * reply has a failure, its rows may be incomplete. */
void postgresql_want_rows(struct postgresql_connection *connection,
                          struct postgresql_row_limits limits);
/* Waits for the results so far, and starts the transaction's next pipeline.
 * After a failure, that must roll back to a savepoint, or end with ROLLBACK.
 * Returns as postgresql_finish(). */
int postgresql_sync(struct postgresql_connection *connection,
                    struct postgresql_reply *reply, char *error);
/* Ends the transaction with `end`, which is COMMIT or ROLLBACK, and waits for
 * all results. If a command fails, the transaction is rolled back, and the
 * function still returns 0. After -1 the connection is closed, the reply is
 * empty, and the transaction may or may not have been committed. */
int postgresql_finish(struct postgresql_connection *connection, const char *end,
                      struct postgresql_reply *reply, char *error);

/* Frees the results, and leaves the reply empty. */
void postgresql_reply_clear(struct postgresql_reply *reply);
/* Does the failure's SQLSTATE start with `prefix`? */
bool postgresql_has_state(const PGresult *failure, const char *prefix);
/* Writes the failure's message and SQLSTATE to `error`. Returns -1. */
int postgresql_report_failure(const PGresult *failure, char *error);
/* A PG_DIAG_* field of the failure, or "". */
const char *postgresql_failure_field(const PGresult *failure, int field);

/* Any thread. The current wait and all later ones fail. */
void postgresql_interrupt(struct postgresql_connection *connection);

void postgresql_disconnect(struct postgresql_connection *connection);
void postgresql_connection_close(struct postgresql_connection *connection);

#endif
