#include "admin/json/reply.h"

#include "base/base64.h"

#include <criterion/criterion.h>
#include <stdlib.h>

static struct page parsed(const char *text, const char **wrong)
{
    struct query q = {0};
    struct page p = {0};
    cr_assert(query_parse(&q, bytes_str(text)));
    *wrong = page_parse(&p, &q);
    query_close(&q);
    return p;
}

Test(reply, a_page_has_defaults)
{
    const char *wrong;
    struct page p = parsed("", &wrong);
    cr_assert_null(wrong);
    cr_assert_eq(p.page, 1);
    cr_assert_eq(p.limit, 100);
    cr_assert_eq(p.skip, 0);
}

Test(reply, a_page_skips_those_before_it)
{
    const char *wrong;
    struct page p = parsed("page=3&limit=10000", &wrong);
    cr_assert_null(wrong);
    cr_assert_eq(p.skip, 20000);
}

Test(reply, pages_out_of_bounds_are_refused)
{
    static const char *const bad[] = {
        "page=0",      "page=-1", "page=x",          "limit=0",
        "limit=10001", "limit=",  "page=99999999999"};
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        const char *wrong;
        (void)parsed(bad[i], &wrong);
        cr_assert_not_null(wrong, "%s", bad[i]);
    }
}

static void assert_json(json_t *value, const char *want)
{
    char *text = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);
    cr_assert_str_eq(text, want);
    free(text);
    json_decref(value);
}

Test(reply, a_page_is_rendered_with_its_meta)
{
    struct page p = {.page = 2, .limit = 10, .skip = 10};
    assert_json(page_render(&p, json_array(), 11, true),
                "{\"data\":[],\"meta\":{\"page\":2,\"limit\":10,\"count\":11,"
                "\"hasnext\":true}}");
    assert_json(page_render(&p, json_array(), PAGE_COUNT_UNKNOWN, false),
                "{\"data\":[],\"meta\":{\"page\":2,\"limit\":10,"
                "\"hasnext\":false}}");
}

Test(reply, text_is_escaped_and_never_lost)
{
    assert_json(json_bytes(bytes_str("a\"\n\x01")), "\"a\\\"\\n\\u0001\"");
    assert_json(json_bytes(bytes_str("\xff\xfe x")), "\"?? x\"");
    assert_json(json_bytes(bytes_of(NULL, 0)), "\"\"");
    assert_json(json_error("NOT_FOUND", "no \"x\""),
                "{\"code\":\"NOT_FOUND\",\"message\":\"no \\\"x\\\"\"}");
}

Test(reply, values_have_their_forms)
{
    assert_json(json_time(0), "null");
    assert_json(json_time(UINT64_C(1700000000125)),
                "\"2023-11-14T22:13:20.125Z\"");
    assert_json(json_id(0xAB), "\"00000000000000AB\"");
    assert_json(json_uint(UINT64_MAX), "9223372036854775807");
}

Test(reply, only_what_is_no_utf8_is_replaced)
{
    static const char *const rows[][2] = {
        {"\xC3\xA9\xFF\xE2\x82\xAC", "\xC3\xA9?\xE2\x82\xAC"},
        {"\xF0\x9F\x98\x80\xC0\xAF", "\xF0\x9F\x98\x80??"},
        {"a\xE2\x82", "a??"},              /* cut */
        {"\xED\xA0\x80", "???"},           /* a surrogate */
        {"\xE0\x9F\xBF", "???"},           /* too long */
        {"\xF0\x8F\xBF\xBF", "????"},      /* the same */
        {"\xF4\x90\x80\x80\xF5", "?????"}, /* beyond the last */
        {"\xC3(", "?("}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        json_t *s = json_bytes(bytes_str(rows[i][0]));
        cr_expect_str_eq(json_string_value(s), rows[i][1]);
        json_decref(s);
    }
}

/* What json_get_time() makes of a value: 0 when it refuses it. */
static uint64_t time_of(json_t *value)
{
    uint64_t at = 1;
    json_t *o = json_pack("{s:o}", "at", value);
    bool taken = json_get_time(o, "at", &at);
    json_decref(o);
    return taken ? at : 0;
}

Test(reply, a_time_has_three_forms)
{
    cr_assert_eq(time_of(json_string("2026-01-02T03:04:05Z")), 1767323045000);
    cr_assert_eq(time_of(json_integer(1767323045)), 1767323045000);
    cr_assert_eq(time_of(json_string("infinity")), 1, "as it was");
    cr_assert_eq(time_of(json_string("1767323045")), 1767323045000);
    cr_assert_eq(time_of(json_string("1970-01-01T00:00:00Z")), 0, "not never");
    cr_assert_eq(time_of(json_integer(0)), 0);
    cr_assert_eq(time_of(json_null()), 0);
    cr_assert_eq(time_of(json_real(1767323045.5)), 0);
}

Test(reply, what_is_no_text_is_not_what_is_missing)
{
    static const char *const names[] = {"a", "b"};
    json_t *o = json_pack("{s:s,s:i}", "a", "", "c", 1);
    cr_assert(json_are_texts(o, names, 2));
    json_object_set_new(o, "b", json_null());
    cr_assert_not(json_are_texts(o, names, 2));
    json_decref(o);
}

Test(reply, values_are_counted_before_they_are_parsed)
{
    cr_assert_eq(json_count(bytes_str("1")), 1);
    cr_assert_eq(json_count(bytes_str("[{},{},{}]")), 7);
    cr_assert_eq(json_count(bytes_str("{\"a,[{\":\",\\\",{\",\"b\":1}")), 3);
    cr_assert_eq(json_count(bytes_str("\"\\")), 1);
    cr_assert_eq(json_count((struct bytes){0}), 1);
}

Test(reply, base64_round_trips)
{
    uint8_t data[64];
    for (size_t len = 0; len <= sizeof data; len++) {
        struct buf back = {0};
        for (size_t i = 0; i < len; i++) {
            data[i] = (uint8_t)(i * 37 + len);
        }
        json_t *text = json_base64(bytes_of(data, len));
        cr_assert(base64_decode(&back, bytes_str(json_string_value(text))));
        cr_assert(bytes_equal(buf_bytes(&back), bytes_of(data, len)));
        json_decref(text);
        buf_close(&back);
    }
}
