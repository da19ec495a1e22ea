/* The PostgreSQL destination. */
#include "base/mem.h"
#include "plugins/sinks/postgresql/session.h"
#include "plugins/sinks/postgresql/transaction.h"

struct postgresql_sink {
    json_t *json;
    struct postgresql_settings settings;
    struct postgresql_session session;
    struct sink_chunks chunks;
};

static int validate(const json_t *settings, char *error)
{
    struct postgresql_settings parsed;
    return postgresql_settings_read(&parsed, settings, error);
}

static void *open_sink(const char *name, const json_t *json, char *error)
{
    struct postgresql_sink *sink = mem_zalloc(1, sizeof *sink);
    struct postgresql_settings *settings = &sink->settings;
    sink->json = json_deep_copy(json);
    if (postgresql_settings_read(settings, sink->json, error) != 0 ||
        postgresql_session_init(&sink->session, settings, error) != 0) {
        json_decref(sink->json);
        mem_free(sink);
        return NULL;
    }
    sink->chunks = (struct sink_chunks){.write = postgresql_write_chunk,
                                        .context = &sink->session,
                                        .timeout_ms = settings->timeout_ms,
                                        .limit = SINK_BATCH_MAX};
    return sink;
}

static void deliver(void *instance, const struct sink_batch *batch,
                    struct sink_result *result)
{
    struct postgresql_sink *sink = instance;
    sink_chunks_deliver(&sink->chunks, batch, result);
}

static int test(void *instance, char *error)
{
    struct postgresql_sink *sink = instance;
    return postgresql_session_test(&sink->session, error);
}

static void interrupt(void *instance)
{
    struct postgresql_sink *sink = instance;
    postgresql_interrupt(&sink->session.connection);
}

static void close_sink(void *instance)
{
    struct postgresql_sink *sink = instance;
    postgresql_session_close(&sink->session);
    json_decref(sink->json);
    mem_free(sink);
}

static const char *const address_fields[] = {"connection", NULL};

const struct sink_destination avocet_sink_destination = {
    .version = SINK_INTERFACE_VERSION,
    .type = "postgresql",
    .default_batch_size = 500,
    .address_fields = address_fields,
    .validate = validate,
    .redact = postgresql_settings_redact,
    .open = open_sink,
    .deliver = deliver,
    .test = test,
    .interrupt = interrupt,
    .close = close_sink,
};
