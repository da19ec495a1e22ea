#include "plugins/postgresql/backend.h"

#include "base/sched/background.h"
#include "base/thread.h"

#include <assert.h>

static int run_query(struct backend *backend)
{
    struct postgresql_connection *connection = &backend->connection;
    const char *parameters[QUERY_PARAMETERS_MAX];
    query_bind(backend->query, buf_bytes(&backend->values), parameters);
    /* The unnamed statement also works through a transaction pooler. */
    postgresql_begin(connection);
    postgresql_want_rows(connection, backend->limits);
    postgresql_count(connection,
                     PQsendQueryParams(connection->pq, backend->query->sql,
                                       (int)backend->query->parameter_count,
                                       NULL, parameters, NULL, NULL, 0));
    return postgresql_finish(connection, "COMMIT", &backend->reply,
                             backend->error);
}

static void handle_task(void *context, struct inbox_item *item)
{
    struct backend *backend = context;
    if (item->type == BACKEND_EXIT) {
        backend->exiting = true;
        return;
    }
    int status = item->type == BACKEND_CONNECT
                     ? postgresql_connect(&backend->connection, backend->error)
                     : run_query(backend);
    backend->lost = status != 0;
    inbox_post(backend->replies, item);
}

static void run_thread(void *argument)
{
    struct backend *backend = argument;
    /* So that it does not preempt a worker. It mostly waits, and needs no
     * pauses between its tasks. */
    struct background background;
    background_init(&background);
    while (!backend->exiting) {
        (void)inbox_wait(backend->tasks, -1);
    }
    background_close(&background);
}

int backend_start(struct backend *backend,
                  const struct postgresql_options *options,
                  struct inbox *replies, char *error)
{
    *backend = (struct backend){.replies = replies, .exit.type = BACKEND_EXIT};
    if (postgresql_connection_init(&backend->connection, options, error) != 0) {
        return -1;
    }
    backend->tasks = inbox_create(NULL, handle_task, backend);
    backend->thread = thread_start("postgresql", run_thread, backend);
    return 0;
}

void backend_run(struct backend *backend, enum backend_task task)
{
    assert(task != BACKEND_EXIT);
    backend->item.type = (int)task;
    inbox_post(backend->tasks, &backend->item);
}

void backend_stop(struct backend *backend)
{
    postgresql_interrupt(&backend->connection);
    inbox_post(backend->tasks, &backend->exit);
    thread_join(backend->thread);
    inbox_destroy(backend->tasks);
    postgresql_reply_clear(&backend->reply);
    postgresql_connection_close(&backend->connection);
    buf_close(&backend->values);
}
