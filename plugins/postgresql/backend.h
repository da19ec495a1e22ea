/* One connection of the pool, with the thread that blocks on it.
 *
 * The backend itself is the message between two threads. It belongs to the
 * dispatcher, except from backend_run() until it arrives in `replies`. */
#ifndef PLUGINS_POSTGRESQL_BACKEND_H
#define PLUGINS_POSTGRESQL_BACKEND_H

#include "base/inbox.h"
#include "plugins/libpq/connection.h"
#include "plugins/postgresql/query.h"

/* The values of inbox_item.type. */
enum backend_task { BACKEND_CONNECT, BACKEND_QUERY, BACKEND_EXIT };

struct backend {
    struct inbox_item item;
    struct postgresql_connection connection;

    /* The input of BACKEND_QUERY. The values are a copy, because the request
     * may time out while its query runs. */
    const struct query *query;
    struct buf values;
    struct postgresql_row_limits limits;

    /* The output. The dispatcher clears the reply. */
    bool lost; /* the connection is closed, and `error` says why */
    struct postgresql_reply reply;
    char error[ERROR_LINE_SIZE];

    /* Private. */
    struct inbox *tasks, *replies;
    struct inbox_item exit;
    struct thread *thread;
    bool exiting;
};

/* Returns 0, or -1 with an error of ERROR_LINE_SIZE bytes. */
int backend_start(struct backend *backend,
                  const struct postgresql_options *options,
                  struct inbox *replies, char *error);

/* `task` is BACKEND_CONNECT or BACKEND_QUERY. */
void backend_run(struct backend *backend, enum backend_task task);

/* Interrupts the task, joins the thread and frees everything. The backend may
 * still be in `replies`, whose owner must ignore it. */
void backend_stop(struct backend *backend);

#endif
