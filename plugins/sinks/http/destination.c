/* The HTTP destination. */
#include "plugins/sinks/http/client.h"

static int validate(const json_t *settings, char *error)
{
    struct http_settings parsed;
    return http_settings_read(&parsed, settings, error);
}

static void *open_sink(const char *name, const json_t *settings, char *error)
{
    return http_client_open(settings, http_settings_read, error);
}

const struct sink_destination avocet_sink_destination = {
    .version = SINK_INTERFACE_VERSION,
    .type = "http",
    .default_batch_size = 500,
    .address_fields = http_address_fields,
    .validate = validate,
    .redact = http_settings_redact,
    .open = open_sink,
    .deliver = http_client_deliver,
    .test = http_client_test,
    .interrupt = http_client_interrupt,
    .close = http_client_close,
    .pool = &http_client_pool,
};
