#include "admin/http/core/json_text.h"

#include "base/bytes.h"
#include "plugins/sinks/common/decimals.h"

#include <event2/buffer.h>
#include <stdio.h>
#include <string.h>

/* An evbuffer is slow for single tokens. */
struct output {
    struct evbuffer *to;
    size_t len;
    char pending[2048];
};

static void flush(struct output *o)
{
    (void)evbuffer_add(o->to, o->pending, o->len);
    o->len = 0;
}

static void add_text(struct output *o, const void *text, size_t len)
{
    if (len <= sizeof o->pending - o->len) {
        memcpy(o->pending + o->len, text, len);
        o->len += len;
        return;
    }
    flush(o);
    (void)evbuffer_add(o->to, text, len);
}

static void add_char(struct output *o, char c)
{
    if (o->len == sizeof o->pending) {
        flush(o);
    }
    o->pending[o->len++] = c;
}

static void add_escape(struct output *o, uint8_t c)
{
    static const char letters[] = {['"'] = '"',  ['\\'] = '\\', ['\b'] = 'b',
                                   ['\f'] = 'f', ['\n'] = 'n',  ['\r'] = 'r',
                                   ['\t'] = 't'};
    char text[sizeof "\\u0000"];
    int len = letters[c] != '\0'
                  ? snprintf(text, sizeof text, "\\%c", letters[c])
                  : snprintf(text, sizeof text, "\\u%04X", c);
    add_text(o, text, (size_t)len);
}

static void add_string(struct output *o, const char *text, size_t len)
{
    size_t from = 0;
    add_char(o, '"');
    for (size_t i = 0; i < len; i++) {
        uint8_t c = (uint8_t)text[i];
        if (c < ' ' || c == '"' || c == '\\') {
            add_text(o, text + from, i - from);
            add_escape(o, c);
            from = i + 1;
        }
    }
    add_text(o, text + from, len - from);
    add_char(o, '"');
}

static void add_integer(struct output *o, json_int_t value)
{
    char text[sizeof "-9223372036854775808"];
    size_t start = sizeof text;
    uint64_t left = value < 0 ? -(uint64_t)value : (uint64_t)value;
    do {
        text[--start] = (char)('0' + left % 10);
        left /= 10;
    } while (left > 0);
    if (value < 0) {
        text[--start] = '-';
    }
    add_text(o, text + start, sizeof text - start);
}

static void add_real(struct output *o, double value)
{
    struct buf text = {0};
    decimals_write(&text, value);
    add_text(o, text.data, text.len);
    buf_close(&text);
}

static void add_value(struct output *o, const json_t *value);

static void add_array(struct output *o, const json_t *array)
{
    add_char(o, '[');
    for (size_t i = 0; i < json_array_size(array); i++) {
        if (i > 0) {
            add_char(o, ',');
        }
        add_value(o, json_array_get(array, i));
    }
    add_char(o, ']');
}

static void add_object(struct output *o, json_t *object)
{
    add_char(o, '{');
    for (void *it = json_object_iter(object); it != NULL;) {
        add_string(o, json_object_iter_key(it), json_object_iter_key_len(it));
        add_char(o, ':');
        add_value(o, json_object_iter_value(it));
        it = json_object_iter_next(object, it);
        if (it != NULL) {
            add_char(o, ',');
        }
    }
    add_char(o, '}');
}

/* Jansson's parser bounds the depth. */
static void add_value(struct output *o, const json_t *value)
{
    switch (value != NULL ? json_typeof(value) : JSON_NULL) {
    case JSON_OBJECT:
        add_object(o, (json_t *)value);
        break;
    case JSON_ARRAY:
        add_array(o, value);
        break;
    case JSON_STRING:
        add_string(o, json_string_value(value), json_string_length(value));
        break;
    case JSON_INTEGER:
        add_integer(o, json_integer_value(value));
        break;
    case JSON_REAL:
        add_real(o, json_real_value(value));
        break;
    case JSON_TRUE:
        add_text(o, "true", strlen("true"));
        break;
    case JSON_FALSE:
        add_text(o, "false", strlen("false"));
        break;
    case JSON_NULL:
        add_text(o, "null", strlen("null"));
        break;
    }
}

void json_text_add(struct evbuffer *out, const json_t *value)
{
    struct output o; /* an initialiser would clear `pending` */
    o.to = out;
    o.len = 0;
    add_value(&o, value);
    flush(&o);
}
