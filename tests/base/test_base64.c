#include "base/base64.h"

#include <criterion/criterion.h>

TestSuite(base64, .timeout = 60);

static bool encodes(const char *data, const char *padded, const char *plain)
{
    struct buf a = {0};
    struct buf b = {0};
    base64_encode(&a, bytes_str(data), true);
    base64_encode(&b, bytes_str(data), false);
    bool same = bytes_equal_str(buf_bytes(&a), padded) &&
                bytes_equal_str(buf_bytes(&b), plain);
    uint8_t back[32];
    ssize_t n = base64_decode_exact(back, sizeof back, buf_bytes(&a), true);
    ssize_t m = base64_decode_exact(back, sizeof back, buf_bytes(&b), false);
    same = same && n == (ssize_t)strlen(data) && m == n &&
           memcmp(back, data, (size_t)n) == 0;
    buf_close(&a);
    buf_close(&b);
    return same;
}

/* RFC 4648 §10 */
Test(base64, the_vectors_of_the_rfc)
{
    cr_assert(encodes("", "", ""));
    cr_assert(encodes("f", "Zg==", "Zg"));
    cr_assert(encodes("fo", "Zm8=", "Zm8"));
    cr_assert(encodes("foo", "Zm9v", "Zm9v"));
    cr_assert(encodes("foob", "Zm9vYg==", "Zm9vYg"));
    cr_assert(encodes("fooba", "Zm9vYmE=", "Zm9vYmE"));
    cr_assert(encodes("foobar", "Zm9vYmFy", "Zm9vYmFy"));
}

Test(base64, what_is_not_exactly_base64_is_refused)
{
    static const char *const padded[] = {
        "Zg",    "Zg=",   "Zg===",  "Z===", "=",      "====",  "Zm9v=", "Zh==",
        "Zm9=v", "Z g==", "Zm9v\n", "Zm-v", "Zm9vZg", "Zm8==", "Zn8"};
    uint8_t out[16];
    for (size_t i = 0; i < sizeof padded / sizeof padded[0]; i++) {
        cr_expect_eq(
            base64_decode_exact(out, sizeof out, bytes_str(padded[i]), true),
            -1, "%s", padded[i]);
    }
    cr_assert_eq(base64_decode_exact(out, sizeof out, bytes_str("Z"), false),
                 -1);
    cr_assert_eq(base64_decode_exact(out, sizeof out, bytes_str("Zg=="), false),
                 -1);
    cr_assert_eq(base64_decode_exact(out, sizeof out, bytes_str("Zh"), false),
                 -1);
}

Test(base64, what_does_not_fit_is_refused)
{
    uint8_t out[3];
    cr_assert_eq(base64_decode_exact(out, 3, bytes_str("Zm9v"), true), 3);
    cr_assert_eq(base64_decode_exact(out, 2, bytes_str("Zm9v"), true), -1);
}

Test(base64, only_the_exact_form_refuses_unused_bits)
{
    struct buf out = {0};
    cr_assert(base64_decode(&out, bytes_str("Zh==")));
    cr_assert(base64_decode(&out, bytes_str("")));
    cr_assert(base64_decode(&out, bytes_str("b29=")));
    cr_assert(bytes_equal_str(buf_bytes(&out), "foo"));
    buf_close(&out);
}

Test(base64, a_refused_text_appends_nothing)
{
    static const char *const bad[] = {
        "a",     "ab",   "abc",  "a===",  "ab=c",    "ab c",
        "abc\n", "====", "_-ab", "abcd=", "    abcd"};
    struct buf out = {0};
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        cr_assert_not(base64_decode(&out, bytes_str(bad[i])), "%s", bad[i]);
        cr_assert_eq(out.len, 0);
    }
    buf_close(&out);
}
