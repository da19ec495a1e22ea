/* The OTLP destination: history records as OpenTelemetry spans, over HTTP. */
#include "plugins/sinks/http/client.h"
#include "plugins/sinks/otlp/span.h"

static void begin(struct buf *out, const json_t *settings)
{
    const char *name =
        json_string_value(json_object_get(settings, "service_name"));
    otlp_request_begin(out, name != NULL ? name : "avocet");
}

static int read_settings(struct http_settings *out, const json_t *settings,
                         char *error)
{
    static const struct http_encoding encoding = {
        .begin = begin,
        .write = otlp_span_write,
        .end = OTLP_REQUEST_END,
        .is_partial = otlp_response_has_rejections,
        .default_path = "/v1/traces",
        .gateway_errors_are_outages = true};
    const char *name = NULL;
    const struct sink_field own = {"service_name", .text = &name};
    return http_settings_read_encoded(out, settings, &encoding, &own, error);
}

static int validate(const json_t *settings, char *error)
{
    struct http_settings parsed;
    return read_settings(&parsed, settings, error);
}

static void *open_sink(const char *name, const json_t *settings, char *error)
{
    return http_client_open(settings, read_settings, error);
}

const struct sink_destination avocet_sink_destination = {
    .version = SINK_INTERFACE_VERSION,
    .type = "otlp",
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
