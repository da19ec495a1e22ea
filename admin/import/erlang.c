#include "admin/import/erlang.h"

#include "base/mem.h"
#include "broker/mqtt/topic.h"

#include <ctype.h>

#define END (-1)

static int peek(const struct erlang_reader *r)
{
    return reader_left(&r->in) > 0 ? *r->in.p : END;
}

static int next(struct erlang_reader *r)
{
    int c = peek(r);
    r->in.p += c != END;
    r->line += c == '\n';
    return c;
}

/* Skips white space and comments. */
static void skip_space(struct erlang_reader *r)
{
    bool comment = false;
    for (int c = peek(r); c != END; c = peek(r)) {
        comment = c == '%' || (comment && c != '\n');
        if (!comment && !isspace(c)) {
            return;
        }
        (void)next(r);
    }
}

static bool accept(struct erlang_reader *r, const char *token)
{
    size_t len = strlen(token);
    skip_space(r);
    if (reader_left(&r->in) < len || memcmp(r->in.p, token, len) != 0) {
        return false;
    }
    r->in.p += len;
    return true;
}

static bool unexpected(struct erlang_reader *r, const char *expected)
{
    size_t len = 0;
    while (len < reader_left(&r->in) && len < 24 && r->in.p[len] != '\n') {
        len++;
    }
    if (len == 0) {
        return report_fail(r->report, "line %u: expected %s, but the file ends",
                           r->line, expected);
    }
    return report_fail(r->report, "line %u: expected %s before '%.*s'", r->line,
                       expected, (int)len, r->in.p);
}

/* ---- strings */

/* Adds at most `max` further digits to `value`. */
static unsigned read_digits(struct erlang_reader *r, unsigned base,
                            unsigned value, unsigned max)
{
    for (unsigned i = 0; i < max && isxdigit(peek(r)); i++) {
        int c = tolower(peek(r));
        unsigned digit = (unsigned)(isdigit(c) ? c - '0' : c - 'a' + 10);
        if (digit >= base) {
            break;
        }
        value = value * base + digit;
        (void)next(r);
    }
    return value;
}

/* After a backslash. Numeric escapes are supported for ASCII only. */
static bool read_escape(struct erlang_reader *r, struct buf *out)
{
    static const char letters[] = "bdefnrstv";
    static const char meanings[] = "\b\x7f\x1b\f\n\r \t\v";
    int c = next(r);
    const char *letter = c > 0 ? strchr(letters, c) : NULL;
    unsigned code = 0;
    if (letter != NULL) {
        code = (unsigned)meanings[letter - letters];
    } else if (c == 'x') {
        code = read_digits(r, 16, 0, 2);
    } else if (c >= '0' && c <= '7') {
        code = read_digits(r, 8, (unsigned)(c - '0'), 2);
    } else if (c != END && c != '^') {
        code = (unsigned)c;
    }
    if (code == 0 || code > 0x7F) {
        return report_fail(r->report,
                           "line %u: unsupported escape sequence; write the "
                           "character itself",
                           r->line);
    }
    buf_add_u8(out, (uint8_t)code);
    return true;
}

/* After the opening quote. */
static bool read_quoted(struct erlang_reader *r, int quote, struct buf *out)
{
    unsigned first_line = r->line;
    for (int c = next(r); c != quote; c = next(r)) {
        if (c == END) {
            return report_fail(r->report, "line %u: the closing %c is missing",
                               first_line, quote);
        }
        if (c != '\\') {
            buf_add_u8(out, (uint8_t)c);
        } else if (!read_escape(r, out)) {
            return false;
        }
    }
    return true;
}

/* Adjacent literals form one string. */
static bool read_string(struct erlang_reader *r, struct buf *out)
{
    while (accept(r, "\"")) {
        if (!read_quoted(r, '"', out)) {
            return false;
        }
    }
    return true;
}

/* ---- terms */

static bool read_scalar(struct erlang_reader *r, struct term *out,
                        struct buf *text)
{
    int c = peek(r);
    out->kind = TERM_STRING;
    if (c == '"') {
        return read_string(r, text);
    }
    if (accept(r, "<<")) {
        return read_string(r, text) &&
               (accept(r, "/utf8>>") || accept(r, ">>") ||
                unexpected(r, "'>>'"));
    }
    out->kind = isdigit(c) ? TERM_INTEGER : TERM_ATOM;
    if (accept(r, "'")) {
        return read_quoted(r, '\'', text);
    }
    if (!isdigit(c) && !islower(c)) {
        return unexpected(r,
                          "a lower-case keyword, a quoted string, '{' or '['");
    }
    while (isdigit(c) ? isdigit(peek(r))
                      : isalnum(peek(r)) || peek(r) == '_' || peek(r) == '@') {
        buf_add_u8(text, (uint8_t)next(r));
    }
    return true;
}

static bool read_term(struct erlang_reader *r, struct term *out,
                      unsigned depth);

static bool read_items(struct erlang_reader *r, struct term *out,
                       unsigned depth)
{
    bool tuple = out->kind == TERM_TUPLE;
    const char *close = tuple ? "}" : "]";
    size_t cap = 0;
    if (depth == ERLANG_DEPTH_MAX) {
        return report_fail(r->report, "line %u: nested deeper than %u levels",
                           r->line, ERLANG_DEPTH_MAX);
    }
    if (accept(r, close)) {
        return true;
    }
    do {
        out->items = mem_grow(out->items, &cap, out->count + 1, sizeof *out);
        if (!read_term(r, &out->items[out->count++], depth + 1)) {
            return false;
        }
    } while (accept(r, ","));
    return accept(r, close) ||
           unexpected(r, tuple ? "',' or '}'" : "',' or ']'");
}

/* `out` must be closed even if this fails. */
static bool read_term(struct erlang_reader *r, struct term *out, unsigned depth)
{
    struct buf text = {0};
    bool valid;
    skip_space(r);
    *out = (struct term){.line = r->line};
    if (peek(r) == '{' || peek(r) == '[') {
        out->kind = next(r) == '{' ? TERM_TUPLE : TERM_LIST;
        valid = read_items(r, out, depth);
    } else {
        valid = read_scalar(r, out, &text) &&
                (utf8_valid(buf_bytes(&text)) ||
                 report_fail(r->report,
                             "line %u: invalid text; save the file as UTF-8",
                             out->line));
    }
    buf_add_u8(&text, 0);
    out->text = (char *)text.data;
    return valid;
}

bool erlang_next(struct erlang_reader *r, struct term *out)
{
    skip_space(r);
    if (peek(r) == END) {
        return false;
    }
    bool valid = read_term(r, out, 0);
    unsigned last_line = r->line;
    if (valid && !accept(r, ".")) {
        valid = report_fail(r->report, "line %u: a rule must end with '.'",
                            last_line);
    }
    if (!valid) {
        term_close(out);
    }
    return valid;
}

void term_close(struct term *t)
{
    for (size_t i = 0; i < t->count; i++) {
        term_close(&t->items[i]);
    }
    mem_free(t->items);
    mem_free(t->text);
}

bool term_is_atom(const struct term *t, const char *name)
{
    return t->kind == TERM_ATOM && strcmp(t->text, name) == 0;
}

bool term_is_pair(const struct term *t, const char *tag)
{
    return t->kind == TERM_TUPLE && t->count == 2 &&
           term_is_atom(&t->items[0], tag);
}
