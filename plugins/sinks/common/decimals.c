#include "plugins/sinks/common/decimals.h"

#include "base/mem.h"
#include "plugins/sinks/common/number.h"

#include <float.h>
#include <stdio.h>
#include <stdlib.h>

size_t decimals_skip_string(struct bytes text, size_t at)
{
    for (at++; at < text.len && text.p[at] != '"'; at++) {
        at += text.p[at] == '\\' ? 1 : 0;
    }
    return at < text.len ? at + 1 : text.len;
}

void decimals_rewrite(struct buf *out, struct bytes text,
                      decimals_replace_fn *replace, const void *ctx)
{
    size_t copied = 0;
    (void)buf_reserve(out, text.len);
    for (size_t at = 0; at < text.len;) {
        size_t length =
            sink_number_length(bytes_of(text.p + at, text.len - at));
        if (length > 0) {
            buf_add(out, text.p + copied, at - copied);
            replace(out, bytes_of(text.p + at, length), ctx);
            at += length;
            copied = at;
        } else {
            at = text.p[at] == '"' ? decimals_skip_string(text, at) : at + 1;
        }
    }
    if (copied < text.len) {
        buf_add(out, text.p + copied, text.len - copied);
    }
}

/* The spaces keep it apart from a malformed neighbour, as in "01" or "1.". */
static void add_offset(struct buf *out, struct bytes number, const void *begin)
{
    size_t offset = (size_t)(number.p - (const uint8_t *)begin);
    char text[24];
    char *start = text + sizeof text;
    *--start = ' ';
    do {
        *--start = (char)('0' + offset % 10);
        offset /= 10;
    } while (offset > 0);
    *--start = ' ';
    buf_add(out, start, (size_t)(text + sizeof text - start));
}

json_t *decimals_load_offsets(struct bytes text)
{
    struct buf copy = {0};
    decimals_rewrite(&copy, text, add_offset, text.p);
    json_t *root = json_loadb((const char *)copy.data, copy.len,
                              JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    buf_close(&copy);
    return root;
}

/* Jansson's parser bounds the depth. */
bool decimals_occur_in(const json_t *value)
{
    json_t *object = (json_t *)value;
    bool found = json_is_real(value);
    for (size_t i = 0; !found && i < json_array_size(value); i++) {
        found = decimals_occur_in(json_array_get(value, i));
    }
    for (void *it = json_object_iter(object); !found && it != NULL;
         it = json_object_iter_next(object, it)) {
        found = decimals_occur_in(json_object_iter_value(it));
    }
    return found;
}

void decimals_write(struct buf *out, double value)
{
    char text[32];
    int digits = DBL_DIG;
    do {
        (void)snprintf(text, sizeof text, "%.*g", digits++, value);
    } while (digits <= DBL_DECIMAL_DIG && strtod(text, NULL) != value);
    buf_add_str(out, text);
    buf_add_str(out, strpbrk(text, ".e") == NULL ? ".0" : "");
}

/* The text has a terminator. */
static void shorten(struct buf *out, struct bytes number, const void *ctx)
{
    if (sink_number_is_integer(number)) {
        buf_add(out, number.p, number.len);
    } else {
        decimals_write(out, strtod((const char *)number.p, NULL));
    }
}

char *decimals_dump(const json_t *value, size_t flags)
{
    char *text = json_dumps(value, flags);
    if (text == NULL || !decimals_occur_in(value)) {
        return text;
    }
    struct buf out = {0};
    decimals_rewrite(&out, bytes_str(text), shorten, NULL);
    buf_add_u8(&out, 0);
    mem_free(text);
    return (char *)out.data;
}
