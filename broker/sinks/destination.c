#include "broker/sinks/destination.h"

#include "base/log.h"

#include <dlfcn.h>
#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <unistd.h>

#define TYPE_MAX 32u

enum { CLOSED, OPEN, INTERRUPTING };

/* ---- loading */

static bool find_file(const char *type, char *path, size_t size)
{
    char program[PATH_MAX];
    size_t letters = strspn(type, "abcdefghijklmnopqrstuvwxyz");
    ssize_t len = readlink("/proc/self/exe", program, sizeof program - 1);
    if (len <= 0 || letters > TYPE_MAX || type[letters] != '\0') {
        return false;
    }
    program[len] = '\0';
    *strrchr(program, '/') = '\0';
    (void)snprintf(path, size, "%s/../lib/avocet/sink_%s.so", program, type);
    return access(path, F_OK) == 0;
}

static const char *install_hint(const char *type)
{
    if (strcmp(type, "postgresql") == 0) {
        return "; install the package libpq5 on every node";
    }
    return strcmp(type, "kafka") == 0
               ? "; install the package librdkafka1 on every node"
               : "";
}

const struct sink_destination *sink_destination_load(const char *type,
                                                     char *error)
{
    char path[PATH_MAX + 2 * TYPE_MAX];
    if (!find_file(type, path, sizeof path)) {
        (void)snprintf(error, SINK_ERROR_SIZE,
                       "type \"%.32s\" is unknown or not installed; use http, "
                       "postgresql, kafka or otlp",
                       LOG_TEXT(type, strlen(type)));
        return NULL;
    }
    void *library = dlopen(path, RTLD_NOW | RTLD_LOCAL | RTLD_NODELETE);
    if (library == NULL) {
        (void)snprintf(error, SINK_ERROR_SIZE, "cannot load type %s: %.200s%s",
                       type, dlerror(), install_hint(type));
        return NULL;
    }
    const struct sink_destination *d = dlsym(library, SINK_DESTINATION_SYMBOL);
    (void)dlclose(library); /* RTLD_NODELETE keeps it */
    if (d == NULL || d->version != SINK_INTERFACE_VERSION) {
        (void)snprintf(error, SINK_ERROR_SIZE,
                       "sink_%s.so belongs to another version of Avocet; "
                       "restart the node after an upgrade",
                       type);
        return NULL;
    }
    return d;
}

/* ---- instances */

/* Holds the state INTERRUPTING, so that the instance is not closed meanwhile.
 */
static void interrupt_if_open(struct sink_connection *c)
{
    int expected = OPEN;
    if (atomic_compare_exchange_strong(&c->state, &expected, INTERRUPTING)) {
        c->destination->interrupt(c->instance);
        atomic_store(&c->state, OPEN);
    }
}

int sink_connection_open(struct sink_connection *c,
                         const struct sink_destination *destination,
                         const char *name, const json_t *settings, char *error)
{
    c->destination = destination;
    c->instance = destination->open(name, settings, error);
    if (c->instance == NULL) {
        return -1;
    }
    atomic_store(&c->state, OPEN);
    if (atomic_load(&c->interrupted)) {
        interrupt_if_open(c);
    }
    return 0;
}

void sink_connection_wake(struct sink_connection *c)
{
    int expected = OPEN;
    if (atomic_compare_exchange_strong(&c->state, &expected, INTERRUPTING)) {
        if (c->destination->pool != NULL) {
            c->destination->pool->wake(c->instance);
        }
        atomic_store(&c->state, OPEN);
    }
}

void sink_connection_interrupt(struct sink_connection *c)
{
    if (!atomic_exchange(&c->interrupted, true)) {
        interrupt_if_open(c);
    }
}

void sink_connection_close(struct sink_connection *c)
{
    if (c->instance == NULL) {
        return;
    }
    int expected = OPEN;
    while (!atomic_compare_exchange_strong(&c->state, &expected, CLOSED)) {
        expected = OPEN;
        (void)sched_yield(); /* interrupt() does not block */
    }
    c->destination->close(c->instance);
    c->instance = NULL;
}
