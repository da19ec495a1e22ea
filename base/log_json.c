#include "base/log_json.h"

#include "base/bytes.h"
#include "base/text.h"
#include "base/utf8.h"

#include <assert.h>
#include <stdio.h>

#define KEY_CHARACTERS "abcdefghijklmnopqrstuvwxyz_0123456789"
#define FIELDS_MAX     24u
#define HEADER_MAX     128u /* output bytes of time, level, module or node */
#define MESSAGE_START  ",\"message\":\""

struct field {
    struct bytes word; /* the whole of key=value */
    struct bytes key, value;
    bool number;
};

struct writer {
    char *out;
    size_t len;
    size_t limit;
};

static void put(struct writer *w, struct bytes text)
{
    assert(text.len <= w->limit - w->len);
    (void)bytes_put((uint8_t *)w->out + w->len, text);
    w->len += text.len;
}

/* ---- strings */

#define HEX_ESCAPE_LEN (sizeof "\\x00" - 1)
#define CHARACTER_MAX  4U

/* The byte of a \xNN at text[at]; -1 if there is none. */
static int hex_escape_at(struct bytes text, size_t at)
{
    static const char digits[16] = {'0', '1', '2', '3', '4', '5', '6', '7',
                                    '8', '9', 'a', 'b', 'c', 'd', 'e', 'f'};
    if (text.len - at < HEX_ESCAPE_LEN || memcmp(text.p + at, "\\x", 2) != 0) {
        return -1;
    }
    const char *high = memchr(digits, text.p[at + 2], sizeof digits);
    const char *low = memchr(digits, text.p[at + 3], sizeof digits);
    return high != NULL && low != NULL
               ? (int)((high - digits) << 4 | (low - digits))
               : -1;
}

/* Reads the character that begins at text[at], and undoes log_escape(). Returns
 * the number of bytes read. *len is 0 for an escaped byte that is not UTF-8. */
static size_t read_character(struct bytes text, size_t at,
                             uint8_t out[CHARACTER_MAX], size_t *len)
{
    size_t count = 0;
    int byte = 0;
    while (count < CHARACTER_MAX &&
           (byte = hex_escape_at(text, at + count * HEX_ESCAPE_LEN)) >= 0) {
        out[count++] = (uint8_t)byte;
    }
    if (count > 0) {
        *len = utf8_character(out, count);
        return (*len > 0 ? *len : 1) * HEX_ESCAPE_LEN;
    }
    *len = utf8_character(text.p + at, text.len - at);
    memcpy(out, text.p + at, *len);
    return *len > 0 ? *len : 1;
}

/* Writes the inside of a JSON string, in whole characters, up to offset `end`.
 */
static void put_escaped(struct writer *w, struct bytes text, size_t end)
{
    for (size_t at = 0; at < text.len;) {
        uint8_t character[CHARACTER_MAX] = {0};
        char escaped[sizeof "\\u0000"];
        size_t len = 0;
        at += read_character(text, at, character, &len);
        struct bytes json = bytes_of(character, len);
        if (len == 0 || character[0] == 0) { /* many parsers refuse a NUL */
            json = bytes_str("\\ufffd");
        } else if (len < CHARACTER_MAX && text_printable(character, len) == 0) {
            (void)snprintf(escaped, sizeof escaped, "\\u%04hx",
                           (unsigned short)utf8_code_point(character, len));
            json = bytes_str(escaped);
        } else if (character[0] == '"' || character[0] == '\\') {
            json = bytes_str(character[0] == '"' ? "\\\"" : "\\\\");
        }
        if (w->len + json.len > end) {
            return;
        }
        put(w, json);
    }
}

static void put_key(struct writer *w, struct bytes key)
{
    put(w, bytes_str(w->len == 0 ? "{\"" : ",\""));
    put(w, key);
    put(w, bytes_str("\":"));
}

static void put_string(struct writer *w, struct bytes text, size_t end)
{
    put(w, bytes_str("\""));
    put_escaped(w, text, end);
    put(w, bytes_str("\""));
}

static void put_header(struct writer *w, const char *key, const char *value)
{
    if (value != NULL) {
        put_key(w, bytes_str(key));
        put_string(w, bytes_str(value), w->len + HEADER_MAX);
    }
}

/* ---- finding the fields */

/* The length of the word at `p`; spaces inside double quotes belong to it. */
static size_t word_length(const char *p)
{
    size_t len = 0;
    for (bool quoted = false; p[len] != '\0' && (quoted || p[len] != ' ');
         len++) {
        quoted = quoted != (p[len] == '"');
    }
    return len;
}

/* What follows `key=` in the format; NULL if the format has no such key. */
static const char *find_in_format(const char *format, struct bytes key)
{
    for (const char *p = format; *p != '\0'; p++) {
        if ((p == format || p[-1] == ' ') &&
            strncmp(p, (const char *)key.p, key.len) == 0 &&
            p[key.len] == '=') {
            return p + key.len + 1;
        }
    }
    return NULL;
}

static bool is_integer(const char *conversion, struct bytes value)
{
    if (conversion[0] != '%' || value.len == 0) {
        return false;
    }
    char type = conversion[1 + strspn(conversion + 1, "hlzj")];
    size_t sign = value.p[0] == '-';
    size_t digits = strspn((const char *)value.p + sign, "0123456789");
    return (type == 'd' || type == 'u') && digits > 0 && digits <= 20 &&
           sign + digits == value.len && (digits == 1 || value.p[sign] != '0');
}

static bool is_taken(struct bytes key, const struct field *fields, size_t count)
{
    static const char *const fixed[] = {"time", "level", "module", "node",
                                        "message"};
    for (size_t i = 0; i < sizeof fixed / sizeof fixed[0]; i++) {
        if (bytes_equal_str(key, fixed[i])) {
            return true;
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (bytes_equal(key, fields[i].key)) {
            return true;
        }
    }
    return false;
}

static bool parse_field(const char *format, const char *word, size_t len,
                        struct field *out)
{
    struct bytes key = bytes_of(word, strspn(word, KEY_CHARACTERS));
    const char *conversion = key.len > 0 && word[key.len] == '='
                                 ? find_in_format(format, key)
                                 : NULL;
    if (conversion == NULL) {
        return false;
    }
    struct bytes value = bytes_of(word + key.len + 1, len - key.len - 1);
    char punctuation = conversion[strcspn(conversion, " ") - 1];
    if (value.len > 0 && strchr(":,;", punctuation) != NULL &&
        word[len - 1] == punctuation) {
        value.len--;
    }
    if (value.len >= 2 && value.p[0] == '"' && value.p[value.len - 1] == '"') {
        value = bytes_of(value.p + 1, value.len - 2);
    }
    *out = (struct field){.word = bytes_of(word, len),
                          .key = key,
                          .value = value,
                          .number = is_integer(conversion, value)};
    return true;
}

/* Writes the members for the fields that fit; returns their number. */
static size_t put_fields(struct writer *w, const struct log_event *event,
                         struct field fields[FIELDS_MAX])
{
    size_t count = 0;
    for (const char *p = event->text; *p != '\0' && count < FIELDS_MAX;
         p += strspn(p, " ")) {
        size_t len = word_length(p);
        struct field *f = &fields[count];
        size_t most =
            2 * len + sizeof ",\"\":\"\"" + sizeof MESSAGE_START "\"}";
        if (most <= w->limit - w->len &&
            parse_field(event->format, p, len, f) &&
            !is_taken(f->key, fields, count)) {
            put_key(w, f->key);
            if (f->number) {
                put(w, f->value);
            } else {
                put_string(w, f->value, w->limit);
            }
            count++;
        }
        p += len;
    }
    return count;
}

static void put_message(struct writer *w, const char *text,
                        const struct field *fields, size_t count)
{
    put(w, bytes_str(MESSAGE_START));
    size_t start = w->len;
    size_t end = w->limit - strlen("\"}");
    const uint8_t *from = (const uint8_t *)text;
    for (size_t i = 0; i < count; i++) {
        const struct bytes *word = &fields[i].word;
        put_escaped(w, bytes_of(from, (size_t)(word->p - from)), end);
        from = word->p + word->len;
        from += *from == ' ';
    }
    put_escaped(w, bytes_str((const char *)from), end);
    while (w->len > start && w->out[w->len - 1] == ' ') {
        w->len--;
    }
    put(w, bytes_str("\"}"));
}

size_t log_json_format(char *out, size_t size, const struct log_event *event)
{
    assert(size >= LOG_JSON_SIZE_MIN);
    assert(event->level != NULL);
    struct writer w = {.out = out, .limit = size - 1};
    struct field fields[FIELDS_MAX];
    put_header(&w, "time", event->time);
    put_header(&w, "level", event->level);
    put_header(&w, "module", event->module);
    put_header(&w, "node", event->node);
    size_t count = put_fields(&w, event, fields);
    put_message(&w, event->text, fields, count);
    out[w.len] = '\0';
    return w.len;
}
