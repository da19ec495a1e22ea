#include "plugins/sinks/common/template.h"

#include "plugins/kit/template.h"
#include "plugins/sinks/common/result.h"

#include <assert.h>

/* Returns false if the piece's placeholder is invalid. */
static bool read_piece(const char **text, struct sink_piece *piece)
{
    const char *start = strstr(*text, "${");
    if (start == NULL) {
        *piece = (struct sink_piece){.text = bytes_str(*text)};
        *text += piece->text.len;
        return true;
    }
    *piece =
        (struct sink_piece){.text = bytes_of(*text, (size_t)(start - *text))};
    const char *brace = strchr(start, '}');
    *text = start;
    if (brace == NULL ||
        !sink_placeholder_parse(
            &piece->placeholder,
            bytes_of(start + 2, (size_t)(brace - start - 2)))) {
        return false;
    }
    *text = brace + 1;
    piece->source = bytes_of(start, (size_t)(*text - start));
    return true;
}

int sink_template_check(const char *text, const char *field, char *error)
{
    struct sink_piece piece;
    for (const char *p = text; *p != '\0';) {
        if (!read_piece(&p, &piece)) {
            /* The text may be a secret, so the error gives only a position. */
            return sink_error(
                error,
                "%s has an invalid placeholder at byte %zu; use ${id}, "
                "${topic}, ${topic.1} to ${topic.%u}, ${payload}, "
                "${payload.FIELD}, ${clientid}, ${username}, ${qos}, "
                "${retain}, ${published_at}, ${published_ms}, "
                "${published_ns}, ${original_id}, "
                "${content_type}, ${user_properties} or ${property.NAME}",
                field, (size_t)(p - text) + 1, SINK_TOPIC_LEVEL_MAX);
        }
    }
    return 0;
}

bool sink_template_has_placeholder(const char *text)
{
    return strstr(text, "${") != NULL;
}

bool sink_template_next(const char **text, struct sink_piece *piece)
{
    bool valid = read_piece(text, piece);
    assert(valid);
    return piece->source.len > 0;
}

static bool encode(struct buf *out, struct bytes value,
                   enum sink_encoding encoding)
{
    const struct template_value only = {'v', value};
    switch (encoding) {
    case SINK_ENCODE_NONE:
        buf_add(out, value.p, value.len);
        return true;
    case SINK_ENCODE_URL:
        return value.len > 0 &&
               template_fill(out, "%v", TEMPLATE_URL, &only, 1);
    case SINK_ENCODE_HEADER:
        return template_fill(out, "%v", TEMPLATE_HEADER, &only, 1);
    case SINK_ENCODE_DOTS:
        for (size_t i = 0; i < value.len; i++) {
            buf_add_u8(out, value.p[i] == '/' ? '.' : value.p[i]);
        }
        return true;
    }
    return false;
}

bool sink_template_expand(struct buf *out, const char *text,
                          struct sink_values *values,
                          enum sink_encoding encoding, const char *fallback)
{
    struct sink_piece piece;
    while (sink_template_next(&text, &piece)) {
        buf_add(out, piece.text.p, piece.text.len);
        struct sink_value value = sink_values_get(values, &piece.placeholder);
        if ((value.type == SINK_VALUE_MISSING ||
             !encode(out, value.text, encoding)) &&
            (fallback == NULL || !encode(out, bytes_str(fallback), encoding))) {
            return false;
        }
    }
    buf_add(out, piece.text.p, piece.text.len);
    return true;
}
