#include "plugins/postgresql/instance.h"

#include "base/clock.h"

#include <assert.h>
#include <stdatomic.h>

#define LOG_INTERVAL_MS 1000u

void sql_count(const struct sql_instance *instance, enum sql_metric metric)
{
    instance->host->count(instance->host, instance->metrics[metric], 1);
}

void sql_report(struct sql_instance *instance, enum sql_metric metric,
                const char *format, ...)
{
    _Atomic uint64_t *logged_ms = &instance->logged_ms[metric];
    uint64_t last_ms = atomic_load(logged_ms);
    uint64_t now_ms = clock_mono_ms();
    sql_count(instance, metric);
    if ((last_ms != 0 && now_ms - last_ms < LOG_INTERVAL_MS) ||
        !atomic_compare_exchange_strong(logged_ms, &last_ms, now_ms)) {
        return;
    }
    char line[ERROR_LINE_SIZE];
    va_list arguments;
    va_start(arguments, format);
    (void)error_line_va(line, format, arguments);
    va_end(arguments);
    instance->host->log(instance->host, AVOCET_LOG_WARNING, line);
}

bool sql_encode_client(const struct query *query,
                       const struct avocet_client *client, struct buf *out)
{
    const struct bytes values[QUERY_VALUE_COUNT] = {
        [QUERY_USERNAME] = sql_bytes(client->username),
        [QUERY_CLIENTID] = sql_bytes(client->client_id),
        [QUERY_PEERHOST] = sql_bytes(client->address),
        [QUERY_CERT_COMMON_NAME] = sql_bytes(client->certificate_name),
    };
    return query_encode(query, values, out);
}

int sql_submit(const struct sql_instance *instance,
               struct query_request *request)
{
    enum query_status status = query_pool_submit(instance->pool, request);
    if (status == QUERY_OK) {
        return AVOCET_LATER;
    }
    sql_count(instance,
              status == QUERY_BUSY ? SQL_METRIC_BUSY : SQL_METRIC_ERRORS);
    return status == QUERY_BUSY ? AVOCET_BUSY : AVOCET_ERROR;
}

int sql_report_failure(struct sql_instance *instance, const char *option,
                       const struct query_result *result)
{
    if (result->status == QUERY_BUSY) {
        sql_count(instance, SQL_METRIC_BUSY);
        return AVOCET_BUSY;
    }
    assert(result->status == QUERY_FAILED);
    sql_report(instance, SQL_METRIC_ERRORS, "%s failed: %s", option,
               result->error);
    return AVOCET_ERROR;
}
