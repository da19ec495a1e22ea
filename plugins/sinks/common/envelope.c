#include "plugins/sinks/common/envelope.h"

#include "base/base64.h"
#include "base/clock.h"
#include "base/utf8.h"
#include "plugins/sinks/common/quote.h"

#include <assert.h>

static void add_base64(struct buf *out, struct bytes data)
{
    buf_add_u8(out, '"');
    base64_encode(out, data, true);
    buf_add_u8(out, '"');
}

/* `prefix` is the JSON text before the value. */
static void add_text(struct buf *out, const char *prefix, struct bytes text)
{
    buf_add_str(out, prefix);
    sink_json_quote(out, text);
}

void sink_envelope_write(struct buf *out, const struct sink_message *message,
                         const char *original_id)
{
    char time[32];
    assert(message->qos <= 2);
    add_text(out, "{\"id\":", bytes_str(message->id));
    if (strcmp(original_id, message->id) != 0) {
        add_text(out, ",\"original_id\":", bytes_str(original_id));
    }
    add_text(out, ",\"topic\":", message->topic);
    if (utf8_well_formed(message->payload)) {
        add_text(out, ",\"payload_encoding\":\"plain\",\"payload\":",
                 message->payload);
    } else {
        buf_add_str(out, ",\"payload_encoding\":\"base64\",\"payload\":");
        add_base64(out, message->payload);
    }
    buf_add_str(out, ",\"qos\":");
    buf_add_u8(out, (uint8_t)('0' + message->qos));
    buf_add_str(out,
                message->retain ? ",\"retain\":true" : ",\"retain\":false");
    add_text(out, ",\"published_at\":",
             bytes_str(clock_rfc3339(message->published_ms, time)));
    if (message->content_type.len > 0) {
        add_text(out, ",\"content_type\":", message->content_type);
    }
    if (message->response_topic.len > 0) {
        add_text(out, ",\"response_topic\":", message->response_topic);
    }
    if (message->correlation_data.len > 0) {
        buf_add_str(out, ",\"correlation_data\":");
        add_base64(out, message->correlation_data);
    }
    if (message->user_property_count > 0) {
        buf_add_str(out, ",\"user_properties\":");
        sink_envelope_write_properties(out, message);
    }
    buf_add_u8(out, '}');
}

void sink_envelope_write_properties(struct buf *out,
                                    const struct sink_message *message)
{
    buf_add_u8(out, '[');
    for (size_t i = 0; i < message->user_property_count; i++) {
        const struct sink_property *property = &message->user_properties[i];
        add_text(out, i > 0 ? ",{\"name\":" : "{\"name\":", property->name);
        add_text(out, ",\"value\":", property->value);
        buf_add_u8(out, '}');
    }
    buf_add_u8(out, ']');
}
