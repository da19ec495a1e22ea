#include "base/log_json.h"

#include "base/bytes.h"

#include <assert.h>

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

/* Writes the inside of a JSON string, in whole characters, up to offset `end`.
 */
static void put_escaped(struct writer *w, struct bytes text, size_t end)
{
    for (size_t i = 0, len = 0; i < text.len; i += len) {
        len = 1;
        while (i + len < text.len && (text.p[i + len] & 0xC0) == 0x80) {
            len++;
        }
        bool escape = text.p[i] == '"' || text.p[i] == '\\';
        if (w->len + len + escape > end) {
            return;
        }
        if (escape) {
            put(w, bytes_str("\\"));
        }
        put(w, bytes_of(text.p + i, len));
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
