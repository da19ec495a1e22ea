#include "plugins/sinks/common/escaping.h"

#include "base/utf8.h"
#include "plugins/kit/template.h"
#include "plugins/sinks/common/number.h"
#include "plugins/sinks/common/quote.h"
#include "plugins/sinks/common/result.h"

/* ---- the place in a template */

/* The parts of a line in InfluxDB's line protocol. */
enum section { MEASUREMENT, TAGS, FIELD_KEY, FIELD_VALUE, TIMESTAMP };

struct place {
    enum sink_escaping escaping;
    bool quoted;
    bool escaped; /* directly after a backslash */
    enum section section;
};

static bool is_csv(const struct place *place)
{
    return place->escaping == SINK_ESCAPE_CSV ||
           place->escaping == SINK_ESCAPE_SPREADSHEET;
}

static enum section next_section(enum section section, uint8_t c)
{
    if (c == '\n') {
        return MEASUREMENT;
    }
    if (section <= TAGS) {
        return c == ' ' ? FIELD_KEY : c == ',' ? TAGS : section;
    }
    if (section == FIELD_KEY) {
        return c == '=' ? FIELD_VALUE : section;
    }
    if (section == FIELD_VALUE) {
        return c == ' ' ? TIMESTAMP : c == ',' ? FIELD_KEY : section;
    }
    return section;
}

/* Moves past one byte of the template's own text. */
static void advance(struct place *place, uint8_t c)
{
    bool influxdb = place->escaping == SINK_ESCAPE_INFLUXDB;
    bool json = place->escaping == SINK_ESCAPE_JSON;
    if (place->escaped) {
        place->escaped = false;
    } else if (c == '\\') {
        place->escaped = influxdb || json;
    } else if (c == '"') {
        place->quoted ^= json || is_csv(place) ||
                         (influxdb && place->section == FIELD_VALUE);
    } else if (influxdb && !place->quoted) {
        place->section = next_section(place->section, c);
    }
}

/* ---- checking. It works on a copy in which MARK replaces each byte of a
 * placeholder, so positions are those of the template. */

#define MARK 0x7Fu

static int refuse(char *error, size_t at, const char *cause)
{
    return sink_error(error, "body is invalid at byte %zu: %s", at + 1, cause);
}

static void mark_placeholders(struct buf *out, const char *text)
{
    struct sink_piece piece;
    bool more;
    do {
        more = sink_template_next(&text, &piece);
        buf_add(out, piece.text.p, piece.text.len);
        memset(buf_reserve(out, piece.source.len), MARK, piece.source.len);
        out->len += piece.source.len;
        if (more) {
            out->data[out->len - 1] = '$'; /* tells neighbours apart */
        }
    } while (more);
    buf_add_u8(out, '\0');
}

static size_t marked_length(const char *placeholder)
{
    return strcspn(placeholder, "$") + 1;
}

static const char *check_influxdb(const struct place *place, const char *text,
                                  size_t at)
{
    bool starts_line = at == 0 || text[at - 1] == '\n';
    bool ends_line = text[at] == '\n' || text[at] == '\0';
    if (ends_line && (place->quoted || place->escaped)) {
        return "a line ends inside quotes or after a backslash";
    }
    if (ends_line && !starts_line && place->section < FIELD_VALUE) {
        return "a line needs a field: MEASUREMENT,TAG=VALUE FIELD=VALUE";
    }
    if (starts_line && !ends_line && strchr(" \t#,", text[at]) != NULL) {
        return "a line must start with a measurement";
    }
    if (text[at] == '"' && place->section == FIELD_VALUE && !place->quoted &&
        text[at - 1] != '=') {
        return "a quote must start a field's value";
    }
    /* InfluxDB's versions disagree on what follows two of them. */
    if (text[at] == '\\' && place->escaped && !place->quoted) {
        return "two backslashes are allowed only inside quotes";
    }
    return NULL;
}

static const char *check_csv(const struct place *place, const char *text,
                             size_t at)
{
    bool starts_field = at == 0 || strchr(",\n", text[at - 1]) != NULL;
    if (place->quoted) {
        return text[at] == '\0' ? "a quote is not closed" : NULL;
    }
    if (text[at] == '"' && !starts_field && text[at - 1] != '"') {
        return "a quote must start a field";
    }
    if (text[at] == MARK &&
        (!starts_field ||
         strchr(",\r\n", text[at + marked_length(text + at)]) == NULL)) {
        return "a placeholder must be a whole field, or inside double quotes";
    }
    return NULL;
}

/* `at` is a placeholder inside a string. */
static bool is_in_member_name(const char *text, size_t at)
{
    while (text[at] != '\0' && text[at] != '"') {
        at += text[at] == '\\' && text[at + 1] != '\0' ? 2 : 1;
    }
    return text[at] == '"' &&
           text[at + 1 + strspn(text + at + 1, " \t\r\n")] == ':';
}

static const char *check_byte(const struct place *place, const char *text,
                              size_t at)
{
    if (text[at] == MARK && place->escaped) {
        return "a placeholder cannot follow a backslash";
    }
    if (place->escaping == SINK_ESCAPE_INFLUXDB) {
        return check_influxdb(place, text, at);
    }
    if (is_csv(place)) {
        return check_csv(place, text, at);
    }
    return text[at] == MARK && place->quoted && is_in_member_name(text, at)
               ? "the name of a member cannot have a placeholder"
               : NULL;
}

/* Also replaces each placeholder outside JSON's quotes by null. */
static int check_places(enum sink_escaping escaping, char *text, char *error)
{
    struct place place = {.escaping = escaping};
    for (size_t at = 0;; at++) {
        const char *cause = check_byte(&place, text, at);
        if (cause != NULL) {
            return refuse(error, at, cause);
        }
        if (text[at] == '\0') {
            return 0;
        }
        if (text[at] != MARK) {
            advance(&place, (uint8_t)text[at]);
            continue;
        }
        size_t length = marked_length(text + at);
        if (escaping == SINK_ESCAPE_JSON && !place.quoted) {
            memset(text + at, ' ', length);
            (void)bytes_put((uint8_t *)text + at, bytes_str("null"));
        }
        at += length - 1;
    }
}

/* Several values need a line each, as in NDJSON. */
static int count_json_values(const char *text, char *error)
{
    int count = 0;
    size_t at = 0;
    do {
        json_error_t end;
        json_t *value = json_loads(text + at,
                                   JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK |
                                       JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL,
                                   &end);
        at += (size_t)end.position;
        if (value == NULL) {
            return refuse(error, at > 0 ? at - 1 : 0, "it is not valid JSON");
        }
        json_decref(value);
        count++;
        at += strspn(text + at, " \t\r");
        if (text[at] != '\0' && text[at] != '\n') {
            return refuse(error, at, "a second JSON value needs a new line");
        }
        at += strspn(text + at, " \t\r\n");
    } while (text[at] != '\0');
    return count;
}

int sink_escaping_check(enum sink_escaping escaping, const char *text,
                        char *error)
{
    const char *mark = strchr(text, MARK);
    if (mark != NULL) {
        return refuse(error, (size_t)(mark - text),
                      "it contains the control character DEL");
    }
    if (sink_template_check(text, "body", error) != 0) {
        return -1;
    }
    struct buf copy = {0};
    mark_placeholders(&copy, text);
    int count = check_places(escaping, (char *)copy.data, error) == 0 ? 1 : -1;
    if (count > 0 && escaping == SINK_ESCAPE_JSON) {
        count = count_json_values((const char *)copy.data, error);
    }
    buf_close(&copy);
    return count;
}

/* ---- writing. Each function returns NULL, or what is wrong with the value. */

static bool contains(const char *set, uint8_t c)
{
    return c != 0 && strchr(set, c) != NULL;
}

static const char *add_json(struct buf *out, struct sink_value value,
                            bool quoted)
{
    if (quoted) {
        sink_json_escape(out, value.text);
    } else if (value.type == SINK_VALUE_TEXT) {
        sink_json_quote(out, value.text);
    } else if (value.type == SINK_VALUE_MISSING) {
        buf_add_str(out, "null");
    } else {
        buf_add(out, value.text.p, value.text.len);
    }
    return NULL;
}

static const char *add_csv(struct buf *out, struct sink_value value,
                           bool quoted)
{
    bool needs_quotes = !quoted && (value.type == SINK_VALUE_TEXT ||
                                    value.type == SINK_VALUE_JSON);
    buf_add_str(out, needs_quotes ? "\"" : "");
    for (size_t i = 0; i < value.text.len; i++) {
        buf_add_str(out, value.text.p[i] == '"' ? "\"" : "");
        buf_add_u8(out, value.text.p[i]);
    }
    buf_add_str(out, needs_quotes ? "\"" : "");
    return NULL;
}

/* The line protocol cannot escape a backslash or a line break in a name. */
static const char *add_influxdb_name(struct buf *out, struct bytes name,
                                     enum section section)
{
    const char *special = section == MEASUREMENT ? ", " : ",= ";
    if (name.len == 0) {
        return "is empty";
    }
    if (section == MEASUREMENT && name.p[0] == '#') {
        return "starts with '#', which would make the line a comment";
    }
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.p[i];
        if (c < ' ') {
            return "has a control character, which a name or a tag cannot have";
        }
        if (c == '\\' &&
            (i + 1 == name.len || contains(",= \"\\", name.p[i + 1]))) {
            return "has a backslash that InfluxDB would read as an escape";
        }
        if (c == '"' && section == FIELD_KEY) {
            return "has a quote, which the name of a field cannot have";
        }
        buf_add_str(out, contains(special, c) ? "\\" : "");
        buf_add_u8(out, c);
    }
    return NULL;
}

static const char *add_influxdb_string(struct buf *out, struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.p[i];
        buf_add_str(out, contains("\"\\\n\r", c) ? "\\" : "");
        buf_add_u8(out, c == '\n' ? 'n' : c == '\r' ? 'r' : c);
    }
    return NULL;
}

static const char *add_influxdb(struct buf *out, struct bytes text,
                                const struct place *place)
{
    struct bytes bare;
    if (place->quoted) {
        return add_influxdb_string(out, text);
    }
    if (place->section < FIELD_VALUE) {
        return add_influxdb_name(out, text, place->section);
    }
    bool is_number = sink_number_read(text, &bare);
    if (place->section == TIMESTAMP &&
        !(is_number && sink_number_is_integer(bare))) {
        return "is not an integer, which a timestamp must be";
    }
    if (!is_number && !bytes_equal_str(bare, "true") &&
        !bytes_equal_str(bare, "false")) {
        return "is not a number, true or false; a string field needs quotes "
               "around its placeholder";
    }
    buf_add(out, bare.p, bare.len);
    return NULL;
}

static const char *add_plain(struct buf *out, struct bytes text, bool one_line)
{
    for (size_t i = 0; one_line && i < text.len; i++) {
        if (contains("\r\n", text.p[i])) {
            return "has a line break, which would start another line";
        }
    }
    buf_add(out, text.p, text.len);
    return NULL;
}

static const char *add_value(struct buf *out, struct sink_value value,
                             const struct place *place)
{
    if (place->escaping == SINK_ESCAPE_URL) {
        (void)template_fill(out, "%v", TEMPLATE_FORM,
                            &(struct template_value){'v', value.text}, 1);
        return NULL;
    }
    if (place->escaping >= SINK_ESCAPE_NONE) {
        return add_plain(out, value.text, place->escaping == SINK_ESCAPE_LINE);
    }
    if (!utf8_well_formed(value.text)) {
        return "is not UTF-8";
    }
    if (place->escaping == SINK_ESCAPE_INFLUXDB) {
        return add_influxdb(out, value.text, place);
    }
    return place->escaping == SINK_ESCAPE_JSON
               ? add_json(out, value, place->quoted)
               : add_csv(out, value, place->quoted);
}

static int write_placeholder(const struct sink_output *output,
                             const struct sink_piece *piece,
                             const struct place *place)
{
    bool typed = place->escaping == SINK_ESCAPE_JSON && !place->quoted;
    bool optional = typed || (is_csv(place) && !place->quoted);
    struct sink_values *values = output->values;
    struct sink_value value =
        typed ? sink_values_get_typed(values, &piece->placeholder)
              : sink_values_get(values, &piece->placeholder);
    if (values->failed) {
        return sink_error(output->error, "%s", values->error);
    }
    const char *fault = "is missing or null";
    if (value.type != SINK_VALUE_MISSING || optional) {
        fault = add_value(output->out, value, place);
    } else if (output->is_test) {
        value = (struct sink_value){SINK_VALUE_TEXT, bytes_str("test")};
        fault = add_value(output->out, value, place);
    }
    if (fault != NULL) {
        int shown = piece->source.len < 100 ? (int)piece->source.len : 100;
        return sink_error(output->error, "the value for %.*s in body %s", shown,
                          (const char *)piece->source.p, fault);
    }
    if (output->out->len - output->start > SINK_BODY_MAX) {
        return sink_error(output->error, "the body exceeds %u bytes",
                          SINK_BODY_MAX);
    }
    return 0;
}

/* ---- spreadsheets. Several values and the template's text can make a formula
 * together, so a field is checked when it is complete. */

#define NO_FIELD SIZE_MAX

/* Programs may skip white space, and read the full-width signs as ASCII. */
static bool is_formula(struct bytes text)
{
    static const char *const signs[] = {"=",      "+",      "-",      "@",
                                        "\uFF1D", "\uFF0B", "\uFF0D", "\uFF20"};
    struct bytes bare;
    if (sink_number_read(text, &bare)) {
        return false;
    }
    while (bare.len > 0 && bare.p[0] <= ' ') {
        bare = bytes_of(bare.p + 1, bare.len - 1);
    }
    for (size_t i = 0; i < sizeof signs / sizeof *signs; i++) {
        const size_t size = strlen(signs[i]);
        if (bare.len >= size && memcmp(bare.p, signs[i], size) == 0) {
            return true;
        }
    }
    return false;
}

/* Makes text of the field from `start` to the end of `out`. Only numbers and
 * booleans are written without quotes. */
static void defuse_field(struct buf *out, size_t start)
{
    if (start >= out->len || out->data[start] != '"') {
        return;
    }
    const size_t size = out->len - ++start;
    if (is_formula(bytes_of(out->data + start, size - 1))) {
        buf_add_u8(out, 0);
        memmove(out->data + start + 1, out->data + start, size);
        out->data[start] = '\'';
    }
}

int sink_escaping_write(const struct sink_output *output,
                        enum sink_escaping escaping, const char *text)
{
    struct buf *out = output->out;
    struct place place = {.escaping = escaping};
    size_t field = out->len;
    size_t filled = NO_FIELD; /* `field`, once that has a value to defuse */
    for (;;) {
        struct sink_piece piece;
        const bool more = sink_template_next(&text, &piece);
        for (size_t i = 0; i < piece.text.len; i++) {
            const uint8_t c = piece.text.p[i];
            if (!place.quoted && contains(",\r\n", c)) {
                defuse_field(out, filled);
                filled = NO_FIELD;
                field = out->len + 1;
            }
            buf_add_u8(out, c);
            advance(&place, c);
        }
        if (!more) {
            defuse_field(out, filled);
            return 0;
        }
        if (write_placeholder(output, &piece, &place) != 0) {
            return -1;
        }
        filled = escaping == SINK_ESCAPE_SPREADSHEET ? field : NO_FIELD;
    }
}

int sink_escaping_write_json(const struct sink_output *output, const char *text)
{
    struct place place = {.escaping = SINK_ESCAPE_JSON};
    struct sink_piece piece;
    bool more = sink_template_next(&text, &piece);
    if (more && piece.text.len == 0 && *text == '\0') {
        return write_placeholder(output, &piece, &place);
    }
    place.quoted = true;
    buf_add_u8(output->out, '"');
    for (; more; more = sink_template_next(&text, &piece)) {
        sink_json_escape(output->out, piece.text);
        if (write_placeholder(output, &piece, &place) != 0) {
            return -1;
        }
    }
    sink_json_escape(output->out, piece.text);
    buf_add_u8(output->out, '"');
    return 0;
}
