/* A libpq connection in pipeline mode, with a time-out and a way to interrupt
 * it. Owner: the sink's thread. */
#ifndef PLUGINS_SINKS_POSTGRESQL_CONNECTION_H
#define PLUGINS_SINKS_POSTGRESQL_CONNECTION_H

#include "plugins/sinks/postgresql/settings.h"

#include <libpq-fe.h>

struct postgresql_connection {
    const struct postgresql_settings *settings;
    PGconn *pq; /* NULL: not connected */
    int interrupt_fd;
    unsigned first_host; /* index into the list of hosts, modulo its length */
    uint64_t deadline_ms;
    bool timed_out; /* the last failure was a time-out */
    /* The pipeline that is being sent. */
    size_t queued; /* commands */
    bool send_failed;
};

/* The results of a pipeline. The caller clears both with PQclear(). */
struct postgresql_reply {
    PGresult *failure;     /* of the command that failed, or NULL */
    size_t failure_index;  /* that command's position in the pipeline */
    PGresult *description; /* of a statement with parameters, or NULL */
};

/* Functions that return int give 0, or -1 with an error. */

/* Does not connect. `settings` must outlive the connection. */
int postgresql_connection_init(struct postgresql_connection *connection,
                               const struct postgresql_settings *settings,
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
/* Ends the transaction with `end`, which is COMMIT or ROLLBACK, and waits for
 * all results. If a command fails, the transaction is rolled back, and the
 * function still returns 0. After -1 the connection is closed, the reply is
 * empty, and the transaction may or may not have been committed. */
int postgresql_finish(struct postgresql_connection *connection, const char *end,
                      struct postgresql_reply *reply, char *error);

/* Any thread. The current wait and all later ones fail. */
void postgresql_interrupt(struct postgresql_connection *connection);

void postgresql_disconnect(struct postgresql_connection *connection);
void postgresql_connection_close(struct postgresql_connection *connection);

#endif
