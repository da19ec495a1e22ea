#include "plugins/jwt/claims.h"

#include <criterion/criterion.h>

static bool has(const char *json, const char *name, const char *text)
{
    json_t *claims = claims_parse(bytes_str(json));
    cr_assert_not_null(claims, "%s", json);
    bool equal =
        claims_equal(claims_find(claims, bytes_str(name)), bytes_str(text));
    json_decref(claims);
    return equal;
}

Test(claims, numbers_and_booleans_equal_their_json_text)
{
    const char *json = "{\"i\":-7,\"r\":1.1,\"t\":true,\"n\":null,\"o\":{}}";
    cr_assert(has(json, "i", "-7"));
    cr_assert(has(json, "r", "1.1"));
    cr_assert(has(json, "t", "true"));
    cr_assert_not(has(json, "i", "-7.0"));
    cr_assert_not(has(json, "t", "1"));
    cr_assert_not(has(json, "n", "null"));
    cr_assert_not(has(json, "o", "{}"));
    cr_assert_not(has(json, "absent", ""));
}

Test(claims, a_large_number_keeps_its_digits_and_changes_nothing_else)
{
    const char *json = "{\"s\":\"\\\" 18446744073709551615\",\"e\":-1e999,"
                       "\"big\":18446744073709551615,\"i\":9007199254740993}";
    cr_assert(has(json, "big", "18446744073709551615"));
    cr_assert_not(has(json, "big", "18446744073709551614"));
    cr_assert(has(json, "s", "\" 18446744073709551615"));
    cr_assert(has(json, "e", "-1e999"));
    cr_assert(has(json, "i", "9007199254740993"));
    cr_assert_null(claims_parse(bytes_str("{\"a\":18446744073709551615,\"\\")));
}

Test(claims, a_name_with_dots_is_a_member_or_a_path)
{
    const char *json = "{\"a.b\":1,\"a\":{\"b\":2,\"c\":3,\"d.e\":{\"f\":4}}}";
    cr_assert(has(json, "a.b", "1"));
    cr_assert(has(json, "a.c", "3"));
    cr_assert(has(json, "a.d.e.f", "4"));
    cr_assert_not(has(json, "a.c.x", "3"));
    cr_assert_not(has(json, "a.c.", "3"));
    cr_assert_not(has(json, ".a.c", "3"));
    cr_assert_not(has(json, "c", "3"));
}
