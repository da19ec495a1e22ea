/* The PostgreSQL destination: one statement for each message, pipelined in one
 * transaction. Values are always bound parameters. */
#include "base/mem.h"
#include "plugins/libpq/connection.h"
#include "plugins/sinks/common/chunks.h"
#include "plugins/sinks/common/result.h"
#include "plugins/sinks/common/template.h"
#include "plugins/sinks/postgresql/settings.h"

#define BYTEA_OID 17u
/* The server closes the connection if a protocol message reaches 1 GiB. */
#define PARAMETER_BYTES_MAX (512u << 20)

static const char create_table[] =
    "CREATE TABLE IF NOT EXISTS " POSTGRESQL_DEFAULT_TABLE
    " (id text PRIMARY KEY, topic text NOT NULL, payload bytea NOT NULL,"
    " qos smallint NOT NULL, retain boolean NOT NULL,"
    " published_at timestamptz NOT NULL, content_type text,"
    " user_properties jsonb NOT NULL)";

static const char *const table_parameters[] = {
    "${id}",     "${topic}",        "${payload}",      "${qos}",
    "${retain}", "${published_at}", "${content_type}", "${user_properties}"};

struct postgresql_sink {
    json_t *json;
    struct postgresql_settings settings;
    struct postgresql_connection connection;
    struct sink_chunks chunks;
    char *statement;
    const char *const *parameters; /* templates */
    int parameter_count;
    Oid types[SINK_ITEMS_MAX]; /* as the connected server has inferred them */
};

static int validate(const json_t *settings, char *error)
{
    struct postgresql_settings parsed;
    return postgresql_settings_read(&parsed, settings, error);
}

/* Did the content of a message cause this failure? In doubt it did not: a
 * backlog loses nothing, but the storage for dead letters is bounded. */
static bool is_caused_by_message(const struct postgresql_sink *sink,
                                 const PGresult *failure)
{
    bool names_constraint =
        postgresql_failure_field(failure, PG_DIAG_CONSTRAINT_NAME)[0] != '\0';
    if (postgresql_has_state(failure, "2200H")) { /* a sequence is exhausted */
        return false;
    }
    if (postgresql_has_state(failure, "23502")) { /* not_null_violation */
        /* Without a statement, the table has a column that nothing fills. */
        return sink->settings.statement != NULL;
    }
    if (postgresql_has_state(failure, "23514")) { /* check_violation */
        return names_constraint; /* otherwise a partition is missing */
    }
    if (postgresql_has_state(failure, "54000")) { /* program_limit_exceeded */
        /* A value is too large for an index. Other limits are the server's. */
        return names_constraint || strstr(postgresql_failure_field(
                                              failure, PG_DIAG_SOURCE_FUNCTION),
                                          "form_tuple") != NULL;
    }
    return postgresql_has_state(failure, "22") || /* data exception */
           postgresql_has_state(failure,
                                "23") || /* integrity constraint violation */
           postgresql_has_state(failure,
                                "44000") || /* with_check_option_violation */
           postgresql_has_state(failure,
                                "54001") || /* JSON is nested too deeply */
           postgresql_has_state(failure, "P0001"); /* RAISE EXCEPTION */
}

/* Runs one command in a transaction that ends with `end`. Its parameters are
 * all NULL. */
static int run_command(struct postgresql_sink *sink, const char *sql,
                       int parameter_count, const char *end, char *error)
{
    struct postgresql_connection *connection = &sink->connection;
    const char *const values[SINK_ITEMS_MAX] = {NULL};
    struct postgresql_reply reply;
    postgresql_begin(connection);
    postgresql_count(connection,
                     PQsendQueryParams(connection->pq, sql, parameter_count,
                                       NULL, values, NULL, NULL, 0));
    int status = postgresql_finish(connection, end, &reply, error);
    if (reply.failure != NULL) {
        status = postgresql_report_failure(reply.failure, error);
    }
    postgresql_reply_clear(&reply);
    return status;
}

/* Has the server check the statement and infer the types of its parameters.
 * Sets `lacks_default_table` if that is why it fails. */
static int describe_statement(struct postgresql_sink *sink,
                              bool *lacks_default_table, char *error)
{
    struct postgresql_connection *connection = &sink->connection;
    struct postgresql_reply reply;
    postgresql_begin(connection);
    postgresql_count(connection, PQsendPrepare(connection->pq, "",
                                               sink->statement, 0, NULL));
    postgresql_count(connection, PQsendDescribePrepared(connection->pq, ""));
    int status = postgresql_finish(connection, "ROLLBACK", &reply, error);
    if (reply.failure != NULL) {
        status = postgresql_report_failure(reply.failure, error);
        *lacks_default_table = postgresql_has_state(reply.failure, "42P01") &&
                               sink->settings.table == NULL &&
                               sink->settings.statement == NULL;
    } else if (status == 0 &&
               PQnparams(reply.description) != sink->parameter_count) {
        status = sink_error(
            error, "statement uses %d parameters, but parameters lists %d",
            PQnparams(reply.description), sink->parameter_count);
    }
    for (int i = 0; status == 0 && i < sink->parameter_count; i++) {
        sink->types[i] = PQparamtype(reply.description, i);
    }
    postgresql_reply_clear(&reply);
    return status;
}

static int connect_and_describe(struct postgresql_sink *sink, char *error)
{
    bool lacks_default_table = false;
    if (postgresql_connect(&sink->connection, error) != 0) {
        return -1;
    }
    if (describe_statement(sink, &lacks_default_table, error) == 0 ||
        (lacks_default_table &&
         run_command(sink, create_table, 0, "COMMIT", error) == 0 &&
         describe_statement(sink, &lacks_default_table, error) == 0)) {
        return 0;
    }
    postgresql_disconnect(&sink->connection);
    return -1;
}

/* Adds the message to the pipeline. Returns -1 with an error if it cannot be
 * expressed in the parameters' types. */
static int queue_message(struct postgresql_sink *sink,
                         const struct sink_message *message,
                         struct buf *scratch, char *error)
{
    size_t offsets[SINK_ITEMS_MAX];
    int lengths[SINK_ITEMS_MAX];
    int is_binary[SINK_ITEMS_MAX];
    const char *values[SINK_ITEMS_MAX];
    const int count = sink->parameter_count;
    buf_clear(scratch);
    for (int i = 0; i < count; i++) {
        offsets[i] = scratch->len;
        bool present = sink_template_expand(scratch, sink->parameters[i],
                                            message, SINK_ENCODE_NONE, NULL);
        if (scratch->len > PARAMETER_BYTES_MAX) {
            return sink_error(error, "the parameters exceed %u bytes",
                              PARAMETER_BYTES_MAX);
        }
        size_t size = scratch->len - offsets[i];
        buf_add_u8(scratch, 0);
        lengths[i] = present ? (int)size : -1;
        is_binary[i] = sink->types[i] == BYTEA_OID;
        /* libpq would cut a text at the NUL. */
        if (present && !is_binary[i] &&
            strlen((char *)scratch->data + offsets[i]) != size) {
            return sink_error(error,
                              "the value for $%d contains a NUL byte, which "
                              "only the type bytea can store",
                              i + 1);
        }
    }
    for (int i = 0; i < count; i++) {
        values[i] = lengths[i] < 0 ? NULL : (char *)scratch->data + offsets[i];
    }
    postgresql_count(&sink->connection,
                     PQsendQueryPrepared(sink->connection.pq, "", count, values,
                                         lengths, is_binary, 0));
    return 0;
}

static void queue_messages(struct postgresql_sink *sink,
                           const struct sink_chunk *chunk)
{
    char error[SINK_ERROR_SIZE];
    struct buf scratch = {0};
    for (size_t i = 0; i < chunk->count; i++) {
        size_t index = chunk->indexes[i];
        if (queue_message(sink, &chunk->batch->messages[index], &scratch,
                          error) != 0) {
            sink_result_reject(chunk->result, index, error);
        }
    }
    buf_close(&scratch);
}

static enum sink_chunk_status
write_chunk(void *instance, const struct sink_chunk *chunk, char *error)
{
    struct postgresql_sink *sink = instance;
    struct postgresql_connection *connection = &sink->connection;
    if (!postgresql_is_connected(connection) &&
        connect_and_describe(sink, error) != 0) {
        return SINK_CHUNK_FAILED;
    }
    /* The unnamed statement also works through a transaction pooler. */
    postgresql_begin(connection);
    postgresql_count(connection,
                     PQsendPrepare(connection->pq, "", sink->statement,
                                   sink->parameter_count, sink->types));
    size_t first_message = connection->queued;
    queue_messages(sink, chunk);

    struct postgresql_reply reply;
    if (postgresql_finish(connection, "COMMIT", &reply, error) != 0) {
        return connection->timed_out ? SINK_CHUNK_TIMED_OUT : SINK_CHUNK_FAILED;
    }
    enum sink_chunk_status status = SINK_CHUNK_WRITTEN;
    if (reply.failure == NULL) {
        for (size_t i = 0; i < chunk->count; i++) {
            enum sink_outcome *outcome =
                &chunk->result->outcomes[chunk->indexes[i]];
            *outcome = *outcome == SINK_RETRY ? SINK_DELIVERED : *outcome;
        }
    } else if (reply.failure_index >= first_message &&
               is_caused_by_message(sink, reply.failure)) {
        status = SINK_CHUNK_REFUSED;
    } else {
        /* The table may have changed, or the server may now be a standby. */
        status = SINK_CHUNK_FAILED;
        postgresql_disconnect(connection);
    }
    if (reply.failure != NULL) {
        (void)postgresql_report_failure(reply.failure, error);
    }
    postgresql_reply_clear(&reply);
    return status;
}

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

static int init_connection(struct postgresql_sink *sink, char *error)
{
    const struct postgresql_options options = {
        .conninfo = sink->settings.connection,
        .password = sink->settings.password,
        .interrupted = SINK_INTERRUPTED,
        .timeout_ms = sink->settings.timeout_ms};
    return postgresql_connection_init(&sink->connection, &options, error);
}

static void *open_sink(const char *name, const json_t *json, char *error)
{
    struct postgresql_sink *sink = mem_zalloc(1, sizeof *sink);
    struct postgresql_settings *settings = &sink->settings;
    sink->json = json_deep_copy(json);
    if (postgresql_settings_read(settings, sink->json, error) != 0 ||
        init_connection(sink, error) != 0) {
        json_decref(sink->json);
        mem_free(sink);
        return NULL;
    }
    if (settings->statement != NULL) {
        sink->statement = mem_strdup(settings->statement);
        sink->parameters = settings->parameters;
        sink->parameter_count = (int)settings->parameter_count;
    } else {
        sink->statement = insert_statement(settings->table != NULL
                                               ? settings->table
                                               : POSTGRESQL_DEFAULT_TABLE);
        sink->parameters = table_parameters;
        sink->parameter_count =
            sizeof table_parameters / sizeof table_parameters[0];
    }
    sink->chunks = (struct sink_chunks){.write = write_chunk,
                                        .context = sink,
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
    bool lacks_default_table = false;
    int status = postgresql_connect(&sink->connection, error);
    if (status == 0) {
        status = describe_statement(sink, &lacks_default_table, error);
    }
    if (lacks_default_table) {
        status = run_command(sink, create_table, 0, "ROLLBACK", error);
    } else if (status == 0 && sink->settings.statement == NULL) {
        /* EXPLAIN checks the privileges without inserting. It does not accept
         * every kind of statement that an operator may write. */
        char *explain = mem_printf("EXPLAIN %s", sink->statement);
        status = run_command(sink, explain, sink->parameter_count, "ROLLBACK",
                             error);
        mem_free(explain);
    }
    postgresql_disconnect(&sink->connection);
    return status;
}

static void interrupt(void *instance)
{
    struct postgresql_sink *sink = instance;
    postgresql_interrupt(&sink->connection);
}

static void close_sink(void *instance)
{
    struct postgresql_sink *sink = instance;
    postgresql_connection_close(&sink->connection);
    mem_free(sink->statement);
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
