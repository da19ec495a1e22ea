#include "base/text.h"

#include "base/error.h"

#include <criterion/criterion.h>

#define BYTES(literal) bytes_of(literal, sizeof(literal) - 1)

static void expect_escaped(struct bytes text, const char *want)
{
    struct buf out = {0};
    text_escape(&out, text);
    cr_assert(bytes_equal_str(buf_bytes(&out), want), "%s", want);
    buf_close(&out);
}

static void expect_decoded(struct bytes content, int rc, const char *want)
{
    struct buf out = {0};
    cr_assert_eq(text_decode_file(&out, content), rc);
    cr_assert(bytes_equal_str(buf_bytes(&out), want), "%s", want);
    buf_close(&out);
}

Test(text, ordinary_text_is_not_escaped)
{
    expect_escaped(BYTES("Küche/\"温度\"\\ שלום 🙂"),
                   "Küche/\"温度\"\\ שלום 🙂");
}

Test(text, controls_and_invalid_bytes_are_escaped)
{
    expect_escaped(BYTES("a\0\n\x1b\x7f"), "a\\x00\\x0a\\x1b\\x7f");
    expect_escaped(BYTES("\xc2\x9b\xff\xe2\x80"), "\\xc2\\x9b\\xff\\xe2\\x80");
    static const uint8_t bidi[] = {0xe2, 0x80, 0xae, 0xe2, 0x81, 0xa6};
    expect_escaped(bytes_of(bidi, sizeof bidi),
                   "\\xe2\\x80\\xae\\xe2\\x81\\xa6");
}

Test(text, files_lose_their_byte_order_mark_and_carriage_returns)
{
    expect_decoded((struct bytes){0}, 0, "");
    expect_decoded(BYTES("\xEF\xBB\xBFx\r\ny\rz\n\r\n\xE4"), 0,
                   "x\ny\nz\n\n\xE4");
}

Test(text, utf16_becomes_utf8)
{
    expect_decoded(BYTES("\xFF\xFEx\0\xFC\0\r\0\n\0\xAC\x20"), 0, "xü\n€");
    expect_decoded(BYTES("\xFE\xFF\xD8\x3D\xDE\x42"), 0, "🙂");
    expect_decoded(BYTES("\xFF\xFEx\0y"), ERR_SYNTAX, "x");
    expect_decoded(BYTES("\xFE\xFF\xD8\x3D\0x"), ERR_SYNTAX, "");
}

Test(text, json_strings_keep_their_released_bytes)
{
    const struct bytes text = bytes_str("a\"\\\n\x1b\xc3\xa9\xffz");
    struct buf out = {0};
    text_escape_json(&out, text, TEXT_JSON_NUMERIC);
    cr_assert(bytes_equal_str(buf_bytes(&out),
                              "a\\\"\\\\\\u000a\\u001b\xc3\xa9\\ufffdz"));
    buf_clear(&out);
    text_escape_json(&out, text, TEXT_JSON_LETTERS);
    cr_assert(bytes_equal_str(buf_bytes(&out),
                              "a\\\"\\\\\\n\\u001B\xc3\xa9\\ufffdz"));
    buf_close(&out);
}
