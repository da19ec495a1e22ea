#include "plugins/jwt/claims.h"

#define REAL_DIGITS 15 /* a double preserves this many decimal digits */

static json_t *load(struct bytes text, size_t flags, bool *overflow)
{
    json_error_t error;
    json_t *value = json_loadb(text.len > 0 ? (const char *)text.p : "",
                               text.len, flags, &error);
    *overflow =
        value == NULL && json_error_code(&error) == json_error_numeric_overflow;
    return value;
}

static bool is_number_character(uint8_t c)
{
    return c != 0 && strchr("0123456789+-.eE", c) != NULL;
}

/* The size of the string or number at the start of `text`, or else 1. */
static size_t lexeme_size(struct bytes text)
{
    size_t size = 1;
    if (text.p[0] == '"') {
        while (size < text.len && text.p[size] != '"') {
            size += text.p[size] == '\\' ? 2 : 1;
        }
        return size < text.len ? size + 1 : text.len;
    }
    while (is_number_character(text.p[0]) && size < text.len &&
           is_number_character(text.p[size])) {
        size++;
    }
    return size;
}

static void quote_large_numbers(struct buf *out, struct bytes text)
{
    while (text.len > 0) {
        struct bytes lexeme = bytes_of(text.p, lexeme_size(text));
        bool overflow = false;
        if (is_number_character(lexeme.p[0])) {
            json_decref(load(lexeme, JSON_DECODE_ANY, &overflow));
        }
        buf_add_str(out, overflow ? "\"" : "");
        buf_add(out, lexeme.p, lexeme.len);
        buf_add_str(out, overflow ? "\"" : "");
        text = bytes_of(text.p + lexeme.len, text.len - lexeme.len);
    }
}

json_t *claims_parse(struct bytes text)
{
    bool overflow = false;
    json_t *claims = load(text, 0, &overflow);
    if (overflow) {
        struct buf quoted = {0};
        quote_large_numbers(&quoted, text);
        claims = load(buf_bytes(&quoted), 0, &overflow);
        buf_close(&quoted);
    }
    return claims;
}

const json_t *claims_find(const json_t *claims, struct bytes name)
{
    /* Each step takes the longest prefix that is the name of a member. */
    size_t size = name.len;
    while (size > 0) {
        const json_t *value =
            json_object_getn(claims, (const char *)name.p, size);
        if (value != NULL && size == name.len) {
            return value;
        }
        if (json_is_object(value)) {
            claims = value;
            name = bytes_of(name.p + size + 1, name.len - size - 1);
            size = name.len;
        } else {
            const uint8_t *dot = memrchr(name.p, '.', size);
            size = dot != NULL ? (size_t)(dot - name.p) : 0;
        }
    }
    return NULL;
}

static struct bytes string_of(const json_t *value)
{
    return bytes_of(json_string_value(value), json_string_length(value));
}

#define SHOWN_SIZE 32U

/* False for a type without a text. *out may point into `shown`. */
static bool text_of(const json_t *value, char shown[SHOWN_SIZE],
                    struct bytes *out)
{
    if (!json_is_number(value) && !json_is_boolean(value)) {
        *out = string_of(value);
        return json_is_string(value);
    }
    *out = bytes_of(
        shown, json_dumpb(value, shown, SHOWN_SIZE,
                          JSON_ENCODE_ANY | JSON_REAL_PRECISION(REAL_DIGITS)));
    return out->len > 0 && out->len <= SHOWN_SIZE;
}

void claims_add_text(struct buf *out, const json_t *value)
{
    char shown[SHOWN_SIZE];
    struct bytes text;
    if (text_of(value, shown, &text)) {
        buf_add(out, text.p, text.len);
    }
}

bool claims_equal(const json_t *value, struct bytes text)
{
    char shown[SHOWN_SIZE];
    struct bytes own;
    return text_of(value, shown, &own) && bytes_equal(own, text);
}

/* Returns the next scope and advances `list`. Empty at the end. */
static struct bytes next_scope(const char **list)
{
    const char *start = *list + strspn(*list, " ");
    size_t size = strcspn(start, " ");
    *list = start + size;
    return bytes_of(start, size);
}

static bool has_scope(const json_t *claim, struct bytes scope)
{
    for (size_t i = 0; i < json_array_size(claim); i++) {
        if (claims_equal(json_array_get(claim, i), scope)) {
            return true;
        }
    }
    const char *list = json_string_value(claim);
    while (list != NULL && *list != '\0') {
        if (bytes_equal(next_scope(&list), scope)) {
            return true;
        }
    }
    return false;
}

struct bytes claims_missing_scope(const json_t *claims, const char *required)
{
    struct bytes scope = next_scope(&required);
    while (scope.len > 0 &&
           (has_scope(json_object_get(claims, "scope"), scope) ||
            has_scope(json_object_get(claims, "scp"), scope))) {
        scope = next_scope(&required);
    }
    return scope;
}

bool claims_read_time(const json_t *value, double *out_s)
{
    bool overflow = false;
    json_t *parsed =
        json_is_string(value)
            ? load(string_of(value), JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL,
                   &overflow)
            : NULL;
    const json_t *number = parsed != NULL ? parsed : value;
    bool valid = json_is_number(number);
    *out_s = json_number_value(number);
    json_decref(parsed);
    return valid;
}
