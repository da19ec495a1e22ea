#include "admin/json/text.h"

#include <criterion/criterion.h>

static struct bytes view(const char *s)
{
    return bytes_str(s);
}

static bool decodes_to(const char *in, bool plus, const char *out)
{
    struct buf b = {0};
    bool ok =
        text_decode(&b, view(in), plus) && bytes_equal_str(buf_bytes(&b), out);
    buf_close(&b);
    return ok;
}

Test(text, percent_sequences_are_decoded)
{
    cr_assert(decodes_to("a%2Fb%2f%25", false, "a/b/%"));
    cr_assert(decodes_to("a+b", false, "a+b"));
    cr_assert(decodes_to("a+b", true, "a b"));
}

Test(text, a_broken_percent_sequence_is_refused)
{
    static const char *const broken[] = {"%", "%2", "a%", "a%zz", "%2x"};
    for (size_t i = 0; i < sizeof broken / sizeof *broken; i++) {
        struct buf b = {0};
        cr_assert_not(text_decode(&b, view(broken[i]), false), "%s", broken[i]);
        buf_close(&b);
    }
}

Test(text, what_was_encoded_decodes_to_itself)
{
    struct buf encoded = {0};
    struct buf decoded = {0};
    uint8_t all[256];
    for (size_t i = 0; i < sizeof all; i++) {
        all[i] = (uint8_t)i;
    }
    text_encode(&encoded, bytes_of(all, sizeof all));
    cr_assert(memchr(encoded.data, '/', encoded.len) == NULL);
    cr_assert(text_decode(&decoded, buf_bytes(&encoded), true));
    cr_assert(bytes_equal(buf_bytes(&decoded), bytes_of(all, sizeof all)));
    buf_close(&encoded);
    buf_close(&decoded);
}

Test(text, numbers_are_digits_only)
{
    uint64_t n;
    cr_assert(text_number(view("10000"), &n) && n == 10000);
    cr_assert_not(text_number(view(""), &n));
    cr_assert_not(text_number(view("-1"), &n));
    cr_assert_not(text_number(view("1e3"), &n));
    cr_assert_not(text_number(view("99999999999999999999999"), &n));
}

Test(text, ids_have_at_most_16_hexadecimal_digits)
{
    uint64_t id;
    cr_assert(text_hex(view("00000000000D0000"), &id) && id == 0xD0000);
    cr_assert(text_hex(view("ffffffffffffffff"), &id) && id == UINT64_MAX);
    cr_assert_not(text_hex(view("0ffffffffffffffff"), &id));
    cr_assert_not(text_hex(view("xyz"), &id));
    cr_assert_not(text_hex(view(""), &id));
}

#define NOW_MS UINT64_C(1700000000000)

/* 0 if the text is refused. */
static uint64_t time_of(const char *text)
{
    char error[UNITS_ERROR_SIZE];
    uint64_t ms = 0;
    (void)text_parse_time(view(text), NOW_MS, &ms, error);
    return ms;
}

Test(text, times_survive_a_query_string)
{
    cr_assert_eq(time_of("1700000000000"), NOW_MS);
    cr_assert_eq(time_of("1700000000"), NOW_MS);
    cr_assert_eq(time_of("2023-11-14T22:13:20.125Z"), NOW_MS + 125);
    cr_assert_eq(time_of("2023-11-15T00:13:20.5+02:00"), NOW_MS + 500);
    cr_assert_eq(time_of("2023-11-15T00:13:20.5 02:00"), NOW_MS + 500);
    cr_assert_eq(time_of("2023-11-14 22:13"), NOW_MS - 20000);
    cr_assert_eq(time_of("+900"), NOW_MS + 900000);
    cr_assert_eq(time_of(" 900"), NOW_MS + 900000);
    cr_assert_eq(time_of(" 15m"), NOW_MS + 900000);
    cr_assert_eq(time_of("900"), 0);
    cr_assert_eq(time_of("2023-02-31T22:13:20Z"), 0);
    cr_assert_eq(time_of("yesterday"), 0);
    cr_assert_eq(time_of(""), 0);
}

Test(text, query_strings_are_taken_apart)
{
    struct query q = {0};
    cr_assert(query_parse(&q, view("a=1&b=x%26y+z&flag&&a=2&e=")));
    cr_assert_eq(q.count, 5);
    cr_assert(bytes_equal_str(query_get(&q, "a"), "1"));
    cr_assert(bytes_equal_str(query_get(&q, "b"), "x&y z"));
    cr_assert(query_has(&q, "flag"));
    cr_assert(query_has(&q, "e") && query_get(&q, "e").len == 0);
    cr_assert_not(query_has(&q, "c"));
    query_close(&q);
}

Test(text, a_malformed_or_endless_query_is_refused)
{
    struct query q = {0};
    struct buf many = {0};
    cr_assert_not(query_parse(&q, view("a=%z1")));
    query_close(&q);
    for (unsigned i = 0; i <= QUERY_PARAMETERS_MAX; i++) {
        buf_add_str(&many, "a=1&");
    }
    cr_assert_not(query_parse(&q, buf_bytes(&many)));
    query_close(&q);
    buf_close(&many);
}
