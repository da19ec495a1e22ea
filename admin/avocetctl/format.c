#include "admin/avocetctl/format.h"

#include "admin/json/reply.h"
#include "base/base64.h"
#include "base/text.h"
#include "base/units.h"
#include "base/utf8.h"

#include <sys/param.h>

#define LENGTH(array) (sizeof(array) / sizeof *(array))

/* ---- text */

void format_escaped(struct buf *out, struct bytes text)
{
    size_t from = 0;
    for (size_t at = 0; at < text.len; at++) {
        uint8_t c = text.p[at];
        if (c == '\n' || c == '\r' || c == '\t') {
            text_escape(out, bytes_of(text.p + from, at - from));
            buf_add_str(out, c == '\n' ? "\\n" : c == '\r' ? "\\r" : "\\t");
            from = at + 1;
        }
    }
    if (from < text.len) {
        text_escape(out, bytes_of(text.p + from, text.len - from));
    }
}

static bool is_text(struct bytes data)
{
    for (size_t at = 0; at < data.len;) {
        uint8_t c = data.p[at];
        size_t len = utf8_character(data.p + at, data.len - at);
        if (len == 0 || (c < 0x20 && c != '\n' && c != '\r' && c != '\t')) {
            return false;
        }
        at += len;
    }
    return true;
}

/* `whole_len` is that of the payload if this is only its beginning, else 0. */
static void format_payload(struct buf *out, struct bytes base64,
                           size_t whole_len)
{
    struct buf payload = {0};
    if (!base64_decode(&payload, base64)) {
        format_escaped(out, base64);
    } else if (payload.len == 0) {
        buf_add_str(out, "(empty)");
    } else if (is_text(buf_bytes(&payload))) {
        format_escaped(out, buf_bytes(&payload));
    } else {
        char size[UNITS_TEXT_SIZE];
        buf_printf(out, "(binary, %s, Base64) ",
                   units_format_size(MAX(payload.len, whole_len), size));
        format_escaped(out, base64);
    }
    buf_close(&payload);
}

void format_preview(struct buf *out, const json_t *message)
{
    json_int_t size =
        json_integer_value(json_object_get(message, "payload_size"));
    if (json_is_string(json_object_get(message, "payload_preview"))) {
        format_payload(out, json_get_bytes(message, "payload_preview"),
                       (size_t)size);
    } else {
        buf_add_u8(out, '-');
    }
}

/* ---- fields */

enum unit { PLAIN, BYTES, MILLISECONDS, SECONDS, TIME, PAYLOAD };

static bool ends_with(const char *name, const char *suffix)
{
    size_t len = strlen(name);
    size_t tail = strlen(suffix);
    return len >= tail && strcmp(name + len - tail, suffix) == 0;
}

static enum unit unit_of(const char *name)
{
    static const struct {
        const char *name;
        enum unit unit;
    } fields[] = {
        {"memory_used", BYTES},
        {"memory_total", BYTES},
        {"recv_oct", BYTES},
        {"payload_size", BYTES},
        {"disk_available", BYTES},
        {"disk_budget", BYTES},
        {"send_oct", BYTES},
        {"uptime", MILLISECONDS},
        {"timespan", MILLISECONDS},
        {"keepalive", SECONDS},
        {"expiry_interval", SECONDS},
        {"oldest_age", SECONDS},
        {"age", SECONDS},
        {"delayed_interval", SECONDS},
        {"delayed_remaining", SECONDS},
        {"delayed_every", SECONDS},
        {"delayed_until", TIME},
        {"until", TIME},
        {"at", TIME},
        {"payload", PAYLOAD},
    };
    for (size_t i = 0; i < LENGTH(fields); i++) {
        if (strcmp(name, fields[i].name) == 0) {
            return fields[i].unit;
        }
    }
    if (strchr(name, '.') != NULL) { /* a metric; most count events */
        return ends_with(name, ".bytes") || strncmp(name, "bytes.", 6) == 0
                   ? BYTES
                   : PLAIN;
    }
    if (ends_with(name, "bytes")) {
        return BYTES;
    }
    return ends_with(name, "_at")   ? TIME
           : ends_with(name, "_s")  ? SECONDS
           : ends_with(name, "_ms") ? MILLISECONDS
                                    : PLAIN;
}

static void format_integer(struct buf *out, enum unit unit, json_int_t value)
{
    char text[UNITS_TEXT_SIZE];
    uint64_t n = (uint64_t)value;
    switch (value < 0 ? PLAIN : unit) {
    case BYTES:
        buf_add_str(out, units_format_size(n, text));
        return;
    case MILLISECONDS:
        buf_add_str(out, units_format_duration(n, text));
        return;
    case SECONDS:
        if (n >= UINT32_MAX) { /* MQTT's "does not expire" */
            buf_add_str(out, "never");
        } else {
            buf_add_str(out, units_format_duration(n * 1000, text));
        }
        return;
    case TIME:
        buf_add_str(out, units_format_time(n, text));
        return;
    case PLAIN:
    case PAYLOAD:
        buf_printf(out, "%" JSON_INTEGER_FORMAT, value);
        return;
    }
}

static void format_string(struct buf *out, enum unit unit, struct bytes text)
{
    char error[UNITS_ERROR_SIZE];
    uint64_t unix_ms = 0;
    if (unit == PAYLOAD) {
        format_payload(out, text, 0);
    } else if (text.len == 0) {
        buf_add_u8(out, '-');
    } else if (unit == TIME &&
               units_parse_time(text, 0, &unix_ms, error) == 0) {
        format_integer(out, TIME, (json_int_t)unix_ms);
    } else {
        format_escaped(out, text);
    }
}

/* Recursion is bounded by Jansson's limit on nesting. */
static void format_members(struct buf *out, const json_t *object)
{
    const char *separator = "";
    const char *key;
    json_t *member;
    json_object_foreach((json_t *)(uintptr_t)object, key, member)
    {
        buf_add_str(out, separator);
        format_escaped(out, bytes_str(key));
        buf_add_u8(out, '=');
        format_field(out, key, member);
        separator = ", ";
    }
}

/* What the API's "infinity" means in this field; NULL if it is plain text. */
static const char *infinity_of(const char *name)
{
    if (strcmp(name, "deactivate_at") == 0) {
        return "-";
    }
    if (strcmp(name, "max_connections") == 0 || ends_with(name, "_max")) {
        return "unlimited";
    }
    return unit_of(name) == TIME ? "never" : NULL;
}

void format_field(struct buf *out, const char *name, const json_t *value)
{
    const char *text = json_string_value(value);
    if (text != NULL && strcmp(text, "infinity") == 0 &&
        infinity_of(name) != NULL) {
        buf_add_str(out, infinity_of(name));
    } else if (text != NULL) {
        format_string(out, unit_of(name),
                      bytes_of(text, json_string_length(value)));
    } else if (json_is_integer(value)) {
        format_integer(out, unit_of(name), json_integer_value(value));
    } else if (json_is_real(value)) {
        buf_printf(out, "%.2f", json_real_value(value));
    } else if (json_is_boolean(value)) {
        buf_add_str(out, json_is_true(value) ? "yes" : "no");
    } else if (json_object_size(value) > 0) {
        format_members(out, value);
    } else if (json_array_size(value) > 0) {
        for (size_t i = 0; i < json_array_size(value); i++) {
            buf_add_str(out, i > 0 ? ", " : "");
            format_field(out, name, json_array_get(value, i));
        }
    } else {
        buf_add_u8(out, '-');
    }
}

bool format_shows_field(const char *name)
{
    return strcmp(name, "payload_encoding") != 0;
}
