#include "broker/sinks/probe.h"

#include "base/mem.h"
#include "base/thread.h"
#include "broker/sinks/definition.h"
#include "broker/sinks/destination.h"
#include "broker/sinks/secrets.h"

#include <stdio.h>

struct sink_probe {
    char *name;
    struct buf options;
    struct thread *thread;
    struct sink_connection connection;
    struct sink_secrets secrets;
    atomic_bool finished; /* publishes the two fields below */
    bool passed;
    char error[SINK_ERROR_SIZE];
};

static void run(void *arg)
{
    struct sink_probe *p = arg;
    struct sink_definition d;
    p->passed =
        sink_definition_load(&d, buf_bytes(&p->options), p->error) == 0 &&
        sink_secrets_load(&p->secrets, &d, &p->connection.interrupted,
                          p->error) == 0 &&
        sink_connection_open(&p->connection, d.destination, p->name, d.settings,
                             p->error) == 0 &&
        d.destination->test(p->connection.instance, p->error) == 0;
    sink_connection_close(&p->connection);
    sink_secrets_close(&p->secrets);
    sink_definition_close(&d);
    atomic_store(&p->finished, true);
}

struct sink_probe *sink_probe_start(struct bytes name, struct bytes options)
{
    struct sink_probe *p = mem_zalloc(1, sizeof *p);
    p->name = mem_strndup((const char *)name.p, name.len);
    buf_add(&p->options, options.p, options.len);
    p->thread = thread_try_start("sink-test", run, p);
    if (p->thread == NULL) {
        (void)snprintf(p->error, sizeof p->error, THREAD_START_ERROR);
        atomic_store(&p->finished, true);
    }
    return p;
}

bool sink_probe_finished(const struct sink_probe *p, const char **error)
{
    if (!atomic_load(&p->finished)) {
        return false;
    }
    *error = p->passed ? NULL : p->error;
    return true;
}

void sink_probe_stop(struct sink_probe *p)
{
    sink_connection_interrupt(&p->connection);
    if (p->thread != NULL) {
        thread_join(p->thread);
    }
    buf_close(&p->options);
    mem_free(p->name);
    mem_free(p);
}
