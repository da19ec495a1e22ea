#include "plugins/sinks/common/payload.h"

#include "base/utf8.h"
#include "plugins/sinks/common/decimals.h"
#include "plugins/sinks/common/number.h"
#include "plugins/sinks/common/quote.h"
#include "plugins/sinks/common/result.h"

#include <assert.h>

#define INDEX_DIGITS_MAX 9u

/* ---- parsing */

static int check_limits(struct bytes text, char *error)
{
    size_t depth = 0;
    size_t values = 0;
    if (text.len > SINK_PAYLOAD_BYTES_MAX) {
        return sink_error(error,
                          "the payload is too large to parse as JSON: it has "
                          "%zu bytes, and the limit is %u",
                          text.len, SINK_PAYLOAD_BYTES_MAX);
    }
    for (size_t at = 0; at < text.len;) {
        uint8_t c = text.p[at];
        bool opens = c == '[' || c == '{';
        at = c == '"' ? decimals_skip_string(text, at) : at + 1;
        depth -= depth > 0 && (c == ']' || c == '}') ? 1 : 0;
        if (opens && ++depth > SINK_PAYLOAD_DEPTH_MAX) {
            return sink_error(error,
                              "the payload is too deep to parse as JSON: the "
                              "limit is %u levels",
                              SINK_PAYLOAD_DEPTH_MAX);
        }
        if ((opens || c == ',') && ++values > SINK_PAYLOAD_VALUES_MAX) {
            return sink_error(error,
                              "the payload is too large to parse as JSON: the "
                              "limit is %u values",
                              SINK_PAYLOAD_VALUES_MAX);
        }
    }
    return 0;
}

/* Keeps the length, and with it the position of an error. */
static void add_zero(struct buf *out, struct bytes number, const void *ctx)
{
    buf_add_u8(out, '0');
    memset(buf_reserve(out, number.len), ' ', number.len - 1);
    out->len += number.len - 1;
}

static void locate_error(struct bytes text, json_error_t *failure)
{
    struct buf copy = {0};
    decimals_rewrite(&copy, text, add_zero, NULL);
    json_decref(json_loadb((const char *)copy.data, copy.len,
                           JSON_DECODE_ANY | JSON_ALLOW_NUL, failure));
    buf_close(&copy);
}

/* Firmware in C often publishes its string with the terminator, and Windows
 * programs start theirs with a byte order mark. */
static struct bytes without_framing(struct bytes text)
{
    text = utf8_without_bom(text);
    while (text.len > 0 && text.p[text.len - 1] == '\0') {
        text.len--;
    }
    return text;
}

enum sink_payload_status sink_payload_parse(struct sink_payload *out,
                                            struct bytes text, char *error)
{
    text = without_framing(text);
    *out = (struct sink_payload){.text = text};
    if (check_limits(text, error) != 0) {
        return SINK_PAYLOAD_OVER_LIMIT;
    }
    /* Jansson overlooks a NUL byte that follows a keyword. */
    const uint8_t *nul = text.len > 0 ? memchr(text.p, 0, text.len) : NULL;
    json_error_t failure = {0};
    if (nul != NULL) {
        failure.position = (int)(nul - text.p) + 1;
    } else {
        out->root = decimals_load_offsets(text);
        if (out->root != NULL) {
            return SINK_PAYLOAD_PARSED;
        }
        locate_error(text, &failure);
    }
    (void)sink_error(error, "the payload is not valid JSON (near byte %d)",
                     failure.position);
    return SINK_PAYLOAD_NOT_JSON;
}

void sink_payload_close(struct sink_payload *payload)
{
    json_decref(payload->root);
    *payload = (struct sink_payload){0};
}

/* ---- paths */

struct step {
    struct bytes name;
    bool names_member, names_element;
    size_t index; /* if it names an element */
};

static bool parse_index(struct bytes digits, size_t *index)
{
    *index = 0;
    for (size_t i = 0; i < digits.len; i++) {
        if (digits.p[i] < '0' || digits.p[i] > '9' || i == INDEX_DIGITS_MAX) {
            return false;
        }
        *index = *index * 10 + (size_t)(digits.p[i] - '0');
    }
    return digits.len > 0;
}

static bool skip(struct reader *path, const char *prefix)
{
    size_t size = strlen(prefix);
    if (reader_left(path) < size || memcmp(path->p, prefix, size) != 0) {
        return false;
    }
    path->p += size;
    return true;
}

/* Reads up to a control character or one of `stops`. */
static struct bytes read_name(struct reader *path, const char *stops)
{
    size_t size = 0;
    while (size < reader_left(path) && path->p[size] >= ' ' &&
           strchr(stops, path->p[size]) == NULL) {
        size++;
    }
    return reader_bytes(path, size);
}

static bool read_step(struct reader *path, struct step *step)
{
    *step = (struct step){.names_member = true};
    if (skip(path, ".")) {
        step->name = read_name(path, " .[]{\"");
        step->names_element = parse_index(step->name, &step->index);
        return step->name.len > 0;
    }
    if (skip(path, "[\"")) {
        step->name = read_name(path, "\"");
        return skip(path, "\"]");
    }
    *step = (struct step){.names_element = true};
    return skip(path, "[") && parse_index(read_name(path, "]"), &step->index) &&
           skip(path, "]");
}

bool sink_path_is_valid(struct bytes path)
{
    struct reader reader = reader_of(path);
    struct step step;
    while (reader_left(&reader) > 0) {
        if (!read_step(&reader, &step)) {
            return false;
        }
    }
    return true;
}

const json_t *sink_payload_find(const struct sink_payload *payload,
                                struct bytes path)
{
    const json_t *node = payload->root;
    struct reader reader = reader_of(path);
    while (node != NULL && reader_left(&reader) > 0) {
        struct step step;
        bool valid = read_step(&reader, &step);
        assert(valid);
        if (json_is_array(node) && step.names_element) {
            node = json_array_get(node, step.index);
        } else if (step.names_member) {
            node = json_object_getn(node, (const char *)step.name.p,
                                    step.name.len);
        } else {
            node = NULL;
        }
    }
    return node;
}

/* ---- writing */

struct bytes sink_payload_number(const struct sink_payload *payload,
                                 const json_t *node)
{
    size_t offset = (size_t)json_integer_value(node);
    assert(json_is_integer(node) && offset < payload->text.len);
    struct bytes rest =
        bytes_of(payload->text.p + offset, payload->text.len - offset);
    return bytes_of(rest.p, sink_number_length(rest));
}

static void write_object(struct buf *out, const struct sink_payload *payload,
                         const json_t *object)
{
    const char *separator = "";
    const char *name;
    json_t *member;
    buf_add_u8(out, '{');
    json_object_foreach((json_t *)object, name, member)
    {
        buf_add_str(out, separator);
        sink_json_quote(out, bytes_str(name));
        buf_add_u8(out, ':');
        sink_payload_write(out, payload, member);
        separator = ",";
    }
    buf_add_u8(out, '}');
}

void sink_payload_write(struct buf *out, const struct sink_payload *payload,
                        const json_t *node)
{
    if (json_is_object(node)) {
        write_object(out, payload, node);
    } else if (json_is_array(node)) {
        buf_add_u8(out, '[');
        for (size_t i = 0; i < json_array_size(node); i++) {
            buf_add_str(out, i > 0 ? "," : "");
            sink_payload_write(out, payload, json_array_get(node, i));
        }
        buf_add_u8(out, ']');
    } else if (json_is_string(node)) {
        sink_json_quote(
            out, bytes_of(json_string_value(node), json_string_length(node)));
    } else if (json_is_number(node)) {
        struct bytes number = sink_payload_number(payload, node);
        buf_add(out, number.p, number.len);
    } else {
        buf_add_str(out, json_is_null(node)   ? "null"
                         : json_is_true(node) ? "true"
                                              : "false");
    }
}
