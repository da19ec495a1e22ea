/* A PostgreSQL sink's connection and statement. Owner: the sink's thread.
 *
 * Functions that return int give 0, or -1 with an error of SINK_ERROR_SIZE
 * bytes. The connection is closed after -1. */
#ifndef PLUGINS_SINKS_POSTGRESQL_SESSION_H
#define PLUGINS_SINKS_POSTGRESQL_SESSION_H

#include "plugins/libpq/connection.h"
#include "plugins/sinks/postgresql/settings.h"

struct postgresql_session {
    const struct postgresql_settings *settings;
    struct postgresql_connection connection;
    char *statement;
    const char *const *parameters; /* templates */
    int parameter_count;
    Oid types[SINK_ITEMS_MAX]; /* of the parameters, in this transaction */
    bool uses_savepoints; /* a message of the last transaction has failed */
    bool is_pooled; /* a named statement might not outlive its transaction */
};

/* Does not connect. The settings must outlive the session. */
int postgresql_session_init(struct postgresql_session *session,
                            const struct postgresql_settings *settings,
                            char *error);

/* Connects if needed, creates a missing default table, begins a transaction and
 * prepares the unnamed statement. That locks its tables, so the types cannot
 * change until the transaction ends. */
int postgresql_session_begin(struct postgresql_session *session, char *error);

/* Checks that the sink could write, and stores nothing. Closes the connection.
 */
int postgresql_session_test(struct postgresql_session *session, char *error);

/* Adds a savepoint to the pipeline, or a rollback to the last one. The
 * statement stays prepared. */
void postgresql_session_savepoint(struct postgresql_session *session,
                                  bool rolls_back);
void postgresql_session_close(struct postgresql_session *session);

#endif
