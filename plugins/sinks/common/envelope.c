#include "plugins/sinks/common/envelope.h"

#include "base/clock.h"
#include "base/mem.h"

#include <assert.h>
#include <limits.h>
#include <openssl/evp.h>

/* Returns NULL if the text is not UTF-8. */
static json_t *text_of(struct bytes text)
{
    return json_stringn(text.len > 0 ? (const char *)text.p : "", text.len);
}

static json_t *base64_of(struct bytes data)
{
    assert(data.len <= INT_MAX / 2);
    char *encoded = mem_alloc(data.len / 3 * 4 + 5);
    int size = EVP_EncodeBlock((unsigned char *)encoded, data.p, (int)data.len);
    json_t *text = json_stringn_nocheck(encoded, (size_t)size);
    mem_free(encoded);
    return text;
}

static void set(json_t *object, const char *name, json_t *value)
{
    (void)json_object_set_new_nocheck(object, name, value);
}

static json_t *properties_of(const struct sink_message *message)
{
    json_t *array = json_array();
    for (size_t i = 0; i < message->user_property_count; i++) {
        json_t *pair = json_object();
        set(pair, "name", text_of(message->user_properties[i].name));
        set(pair, "value", text_of(message->user_properties[i].value));
        (void)json_array_append_new(array, pair);
    }
    return array;
}

static int append(const char *text, size_t size, void *out)
{
    buf_add(out, text, size);
    return 0;
}

static void write_and_release(struct buf *out, json_t *value)
{
    int status = json_dump_callback(value, append, out, JSON_COMPACT);
    assert(status == 0);
    json_decref(value);
}

void sink_envelope_write(struct buf *out, const struct sink_message *message)
{
    char time[32];
    json_t *object = json_object();
    json_t *plain = text_of(message->payload);
    set(object, "id", json_string(message->id));
    set(object, "topic", text_of(message->topic));
    set(object, "payload_encoding",
        json_string(plain != NULL ? "plain" : "base64"));
    set(object, "payload", plain != NULL ? plain : base64_of(message->payload));
    set(object, "qos", json_integer(message->qos));
    set(object, "retain", json_boolean(message->retain));
    set(object, "published_at",
        json_string(clock_rfc3339(message->published_ms, time)));
    if (message->content_type.len > 0) {
        set(object, "content_type", text_of(message->content_type));
    }
    if (message->response_topic.len > 0) {
        set(object, "response_topic", text_of(message->response_topic));
    }
    if (message->correlation_data.len > 0) {
        set(object, "correlation_data", base64_of(message->correlation_data));
    }
    if (message->user_property_count > 0) {
        set(object, "user_properties", properties_of(message));
    }
    write_and_release(out, object);
}

void sink_envelope_write_properties(struct buf *out,
                                    const struct sink_message *message)
{
    write_and_release(out, properties_of(message));
}
