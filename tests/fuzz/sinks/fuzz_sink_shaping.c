/* Conditions, bodies and JSON payloads of sinks. The input's first line is a
 * condition or a template, and the rest is a payload. */
#include "base/utf8.h"
#include "plugins/sinks/common/body.h"
#include "plugins/sinks/common/number.h"
#include "plugins/sinks/common/quote.h"
#include "plugins/sinks/common/where.h"

#include <assert.h>

/* NOLINTNEXTLINE(readability-identifier-naming): libFuzzer names it. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define ANY_JSON (JSON_DECODE_ANY | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL)

static json_t *load(struct bytes text, json_error_t *failure)
{
    return json_loadb(text.len > 0 ? (const char *)text.p : "", text.len,
                      ANY_JSON, failure);
}

/* Jansson alone reads the same value, unless a number is too large for it. */
static void check_payload(struct bytes text)
{
    char error[SINK_ERROR_SIZE];
    struct sink_payload payload;
    json_error_t failure;
    enum sink_payload_status status = sink_payload_parse(&payload, text, error);
    json_t *expected = load(payload.text, &failure);
    if (status == SINK_PAYLOAD_PARSED) {
        struct buf out = {0};
        sink_payload_write(&out, &payload, payload.root);
        json_t *found = load(buf_bytes(&out), NULL);
        assert(expected != NULL
                   ? json_equal(found, expected)
                   : json_error_code(&failure) == json_error_numeric_overflow);
        assert(memchr(out.data, '\n', out.len) == NULL);
        json_decref(found);
        buf_close(&out);
    } else if (status == SINK_PAYLOAD_NOT_JSON) {
        assert(expected == NULL ||
               memchr(payload.text.p, 0, payload.text.len) != NULL);
    }
    json_t *string = json_stringn((const char *)text.p, text.len);
    assert(utf8_well_formed(text) == (string != NULL));
    json_decref(string);
    json_decref(expected);
    sink_payload_close(&payload);
}

/* The exact order never contradicts that of the rounded numbers. */
static void check_numbers(struct bytes a, struct bytes b)
{
    if (!sink_number_read(a, &a) || !sink_number_read(b, &b)) {
        return;
    }
    int order = sink_number_compare(a, b);
    assert(sink_number_compare(b, a) == -order);
    json_t *x = load(a, NULL);
    json_t *y = load(b, NULL);
    if (x != NULL && y != NULL && !json_equal(x, y)) {
        assert(order == (json_real_value(x) < json_real_value(y) ? -1 : 1));
    }
    json_decref(x);
    json_decref(y);
}

static void check_where(json_t *condition, const struct sink_message *message)
{
    char error[SINK_ERROR_SIZE] = "";
    json_t *list = json_pack("[O]", condition);
    struct sink_where *where = sink_where_create(list, error);
    assert(where != NULL || strncmp(error, "where[0]", 8) == 0);
    if (where != NULL) {
        struct sink_values values = {.message = message};
        assert((sink_where_match(where, &values) == SINK_MATCH_UNKNOWN) ==
               values.failed);
        sink_values_close(&values);
    }
    sink_where_destroy(where);
    json_decref(list);
}

/* Appends the separators that are outside quotes and not escaped. */
static void add_skeleton(struct buf *out, struct bytes text,
                         enum sink_escaping escaping)
{
    bool influxdb = escaping == SINK_ESCAPE_INFLUXDB;
    bool csv =
        escaping == SINK_ESCAPE_CSV || escaping == SINK_ESCAPE_SPREADSHEET;
    const char *separators = influxdb ? ", \n" : csv ? ",\n" : "&=\n";
    bool quoted = false;
    bool in_value = false;
    unsigned spaces = 0;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.p[i];
        if (influxdb && c == '\\') {
            i++;
        } else if (c == '"') {
            quoted ^= influxdb ? in_value : csv;
        } else if (!quoted && c != 0 && strchr(separators, c) != NULL) {
            buf_add_u8(out, c);
            spaces = c == '\n' ? 0 : spaces + (c == ' ');
            in_value = false;
        } else if (!quoted && c == '=' && spaces > 0) {
            in_value = true;
        }
    }
}

/* The body has the same structure as with 1 for every placeholder. */
static void check_structure(const struct sink_body *body, struct bytes found)
{
    const char *text = json_string_value(body->template);
    struct buf plain = {0};
    struct buf skeletons[2] = {{0}};
    struct sink_piece piece;
    while (sink_template_next(&text, &piece)) {
        buf_add(&plain, piece.text.p, piece.text.len);
        buf_add_u8(&plain, '1');
    }
    buf_add(&plain, piece.text.p, piece.text.len);
    add_skeleton(&skeletons[0], buf_bytes(&plain), body->escaping);
    add_skeleton(&skeletons[1], found, body->escaping);
    assert(bytes_equal(buf_bytes(&skeletons[0]), buf_bytes(&skeletons[1])));
    buf_close(&skeletons[0]);
    buf_close(&skeletons[1]);
    buf_close(&plain);
}

static void check_output(const struct sink_body *body, struct bytes found)
{
    if (body->is_one_json_value) {
        json_error_t failure;
        json_t *value = load(found, &failure);
        assert(value != NULL ||
               json_error_code(&failure) == json_error_numeric_overflow ||
               json_error_code(&failure) == json_error_stack_overflow);
        assert(value == NULL || !json_is_object(body->template) ||
               json_object_size(value) == json_object_size(body->template));
        json_decref(value);
    } else if (body->escaping != SINK_ESCAPE_JSON &&
               body->escaping != SINK_ESCAPE_NONE) {
        check_structure(body, found);
    }
}

static void check_body(json_t *template, const char *escaping,
                       const struct sink_message *message)
{
    char error[SINK_ERROR_SIZE] = "";
    struct sink_body body = {.template = template, .escaping_name = escaping};
    struct sink_values values = {.message = message};
    struct buf out = {0};
    if (sink_body_check(&body, error) == 0 &&
        sink_body_write(&out, &body, &values, false, error) == 0) {
        check_output(&body, buf_bytes(&out));
    } else {
        assert(error[0] != '\0');
    }
    sink_values_close(&values);
    buf_close(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const escapings[] = {"json",        "influxdb", "csv",
                                            "spreadsheet", "url",      "none"};
    const uint8_t *newline = size > 0 ? memchr(data, '\n', size) : NULL;
    if (newline == NULL) {
        return 0;
    }
    struct bytes line = bytes_of(data, (size_t)(newline - data));
    const struct sink_message message = {
        .id = "1",
        .topic = bytes_str("a/2"),
        .payload = bytes_of(newline + 1, size - line.len - 1)};
    check_payload(message.payload);
    check_numbers(line, message.payload);
    json_t *text = json_stringn((const char *)line.p, line.len);
    json_t *object = json_loadb((const char *)line.p, line.len, 0, NULL);
    if (text != NULL) {
        check_where(text, &message);
        for (size_t i = 0; i < sizeof escapings / sizeof *escapings; i++) {
            check_body(text, escapings[i], &message);
        }
    }
    if (object != NULL) {
        check_body(object, NULL, &message);
    }
    json_decref(object);
    json_decref(text);
    return 0;
}
