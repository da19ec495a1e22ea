#include "base/text.h"

#include "base/error.h"
#include "base/utf8.h"

#include <assert.h>

static const struct {
    uint32_t first, last;
} unsafe[] = {
    {0x0000, 0x001F}, /* C0 controls */
    {0x007F, 0x009F}, /* DEL, C1 controls */
    {0x061C, 0x061C}, /* Arabic letter mark */
    {0x200B, 0x200B}, /* zero-width space */
    {0x200E, 0x200F}, /* left-to-right and right-to-left marks */
    {0x2028, 0x202E}, /* separators, embeddings, overrides */
    {0x2066, 0x2069}, /* isolates */
    {0xFEFF, 0xFEFF}, /* byte order mark */
};

size_t text_printable(const uint8_t *p, size_t left)
{
    assert(left > 0);
    if (p[0] >= 0x20 && p[0] < 0x7F) {
        return 1;
    }
    size_t len = utf8_character(p, left);
    if (len <= 1) {
        return 0;
    }
    uint32_t code = utf8_code_point(p, len);
    for (size_t i = 0; i < sizeof unsafe / sizeof unsafe[0]; i++) {
        if (code >= unsafe[i].first && code <= unsafe[i].last) {
            return 0;
        }
    }
    return len;
}

void text_escape(struct buf *out, struct bytes text)
{
    for (size_t i = 0; i < text.len;) {
        size_t len = text_printable(text.p + i, text.len - i);
        if (len == 0) {
            buf_printf(out, "\\x%02x", text.p[i++]);
        } else {
            buf_add(out, text.p + i, len);
            i += len;
        }
    }
}

/* ---- files */
static void add_code_point(struct buf *out, uint32_t code)
{
    static const uint8_t lead[] = {0x00, 0xC0, 0xE0, 0xF0};
    unsigned more =
        (unsigned)((code > 0x7F) + (code > 0x7FF) + (code > 0xFFFF));
    buf_add_u8(out, (uint8_t)(lead[more] | code >> (6 * more)));
    while (more-- > 0) {
        buf_add_u8(out, (uint8_t)(0x80 | (code >> (6 * more) & 0x3F)));
    }
}

static uint32_t read_unit(struct reader *r, bool big_endian)
{
    uint16_t unit = reader_u16(r);
    return big_endian ? unit : __builtin_bswap16(unit);
}

static int add_utf16(struct buf *out, struct reader *r, bool big_endian)
{
    while (reader_left(r) > 0) {
        uint32_t code = read_unit(r, big_endian);
        if (code >= 0xD800 && code <= 0xDFFF) {
            uint32_t low = read_unit(r, big_endian);
            if (code > 0xDBFF || low < 0xDC00 || low > 0xDFFF) {
                return ERR_SYNTAX;
            }
            code = 0x10000 + ((code - 0xD800) << 10) + (low - 0xDC00);
        }
        if (r->failed) {
            return ERR_SYNTAX;
        }
        add_code_point(out, code);
    }
    return 0;
}

static void normalize_line_ends(struct buf *b, size_t from)
{
    size_t to = from;
    bool after_cr = false;
    for (size_t i = from; i < b->len; i++) {
        uint8_t c = b->data[i];
        if (c != '\n' || !after_cr) {
            b->data[to++] = c == '\r' ? '\n' : c;
        }
        after_cr = c == '\r';
    }
    b->len = to;
}

static bool skip_mark(struct reader *r, const char *mark)
{
    size_t len = strlen(mark);
    bool found = reader_left(r) >= len && memcmp(r->p, mark, len) == 0;
    if (found) {
        r->p += len;
    }
    return found;
}

int text_decode_file(struct buf *out, struct bytes content)
{
    struct reader r = reader_of(content);
    size_t from = out->len;
    int rc = 0;
    bool big_endian = skip_mark(&r, "\xFE\xFF");
    if (big_endian || skip_mark(&r, "\xFF\xFE")) {
        rc = add_utf16(out, &r, big_endian);
    } else {
        content = utf8_without_bom(content);
        buf_add(out, content.p, content.len);
    }
    normalize_line_ends(out, from);
    return rc;
}

static void add_json_escape(struct buf *out, uint8_t c,
                            enum text_json_style style)
{
    static const char letters[' '] = {
        ['\b'] = 'b', ['\t'] = 't', ['\n'] = 'n', ['\f'] = 'f', ['\r'] = 'r'};
    if (c >= 0x80) {
        buf_add_str(out, "\\ufffd");
    } else if (c >= ' ') {
        buf_add(out, (const uint8_t[]){'\\', c}, 2);
    } else if (style == TEXT_JSON_NUMERIC) {
        buf_printf(out, "\\u%04x", c);
    } else if (letters[c] != 0) {
        buf_add(out, (const char[]){'\\', letters[c]}, 2);
    } else {
        buf_printf(out, "\\u%04X", c);
    }
}

void text_escape_json(struct buf *out, struct bytes text,
                      enum text_json_style style)
{
    size_t start = 0;
    for (size_t at = 0; at < text.len;) {
        uint8_t c = text.p[at];
        size_t size = utf8_character(text.p + at, text.len - at);
        if (size > 0 && c >= ' ' && c != '"' && c != '\\') {
            at += size;
            continue;
        }
        buf_add(out, text.p + start, at - start);
        add_json_escape(out, c, style);
        start = ++at;
    }
    if (start < text.len) {
        buf_add(out, text.p + start, text.len - start);
    }
}
