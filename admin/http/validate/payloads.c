#include "admin/http/validate/payloads.h"

#include "base/mem.h"
#include "plugins/sinks/common/decimals.h"
#include "plugins/sinks/common/number.h"

#include <assert.h>
#include <stdlib.h>

json_t *payload_serialize(const json_t *value)
{
    const size_t flags = JSON_COMPACT | JSON_ENCODE_ANY;
    char *text = json_dumps(value, flags | JSON_REAL_PRECISION(15));
    json_t *again = json_loads(text, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    if (!json_equal(value, again)) {
        mem_free(text);
        text = json_dumps(value, flags);
    }
    json_t *string = json_string(text);
    json_decref(again);
    mem_free(text);
    return string;
}

/* A number that survives a double keeps the spelling of payload_serialize(), so
 * that a repeated request stays identical to the stored one. */
static void restore_number(struct buf *out, struct bytes offset,
                           const void *ctx)
{
    const struct bytes *source = ctx;
    size_t at = strtoul((const char *)offset.p, NULL, 10);
    assert(at < source->len);
    struct bytes number = bytes_of(source->p + at, source->len - at);
    number.len = sink_number_length(number);
    json_t *value =
        json_loadb((const char *)number.p, number.len, JSON_DECODE_ANY, NULL);
    json_t *text = payload_serialize(value);
    struct bytes usual = bytes_str(json_string_value(text));
    number = sink_number_compare(usual, number) == 0 ? usual : number;
    buf_add(out, number.p, number.len);
    json_decref(text);
    json_decref(value);
}

static void replace_payload(json_t *message, const json_t *offsets,
                            struct bytes source, json_t *rounded_by_exact)
{
    struct buf text = {0};
    char *outline = json_dumps(offsets, JSON_COMPACT | JSON_ENCODE_ANY);
    decimals_rewrite(&text, bytes_str(outline), restore_number, &source);
    json_t *exact = json_stringn((const char *)text.data, text.len);
    json_t *rounded = payload_serialize(json_object_get(message, "payload"));
    if (!json_equal(exact, rounded)) {
        json_object_set(rounded_by_exact, json_string_value(exact), rounded);
    }
    json_object_set_new(message, "payload", exact);
    json_decref(rounded);
    mem_free(outline);
    buf_close(&text);
}

static json_t *message_at(json_t *body, size_t index)
{
    return json_is_array(body) ? json_array_get(body, index) : body;
}

json_t *payloads_keep_decimals(json_t *body, struct bytes source)
{
    if (!decimals_occur_in(body)) {
        return NULL;
    }
    json_t *offsets = decimals_load_offsets(source);
    json_t *rounded_by_exact = json_object();
    size_t count = json_is_array(body) ? json_array_size(body) : 1;
    for (size_t i = 0; offsets != NULL && i < count; i++) {
        json_t *message = message_at(body, i);
        if (decimals_occur_in(json_object_get(message, "payload"))) {
            replace_payload(message,
                            json_object_get(message_at(offsets, i), "payload"),
                            source, rounded_by_exact);
        }
    }
    json_decref(offsets);
    return rounded_by_exact;
}
