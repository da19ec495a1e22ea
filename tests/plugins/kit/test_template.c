#include "plugins/kit/template.h"

#include <criterion/criterion.h>
#include <stdio.h>

static char error[256];

/* What comes of one value, or "(none)"; a static text. */
static const char *filled(const char *text, enum template_form form,
                          const char *value)
{
    static char out[256];
    struct buf b = {0};
    struct template_value v = {'u', bytes_str(value)};
    bool good = template_fill(&b, text, form, &v, 1);
    (void)snprintf(out, sizeof out, "%.*s", (int)b.len, (const char *)b.data);
    buf_close(&b);
    return good ? out : "(none)";
}

Test(template, a_value_stays_a_value_in_a_url)
{
    cr_assert_str_eq(filled("/a/%u?x=%u", TEMPLATE_URL, "b/../c&d=e f%g"),
                     "/a/b%2F..%2Fc%26d%3De%20f%25g?x=b%2F..%2Fc%26d%3De%20f%"
                     "25g");
    cr_assert_str_eq(filled("/a/%u", TEMPLATE_URL, "é~-_."), "/a/%C3%A9~-_.");
    cr_assert_str_eq(filled("/a/%u", TEMPLATE_URL, ".."), "(none)");
    cr_assert_str_eq(filled("/a/%u", TEMPLATE_URL, "."), "(none)");
    cr_assert_str_eq(filled("u=%u", TEMPLATE_FORM, ".."), "u=..");
    cr_assert_str_eq(filled("100%%", TEMPLATE_URL, ""), "100%");
}

Test(template, a_value_stays_within_its_string_in_json)
{
    cr_assert_str_eq(filled("{\"u\":\"%u\"}", TEMPLATE_JSON, "a\",\"b\":\"\\"),
                     "{\"u\":\"a\\\",\\\"b\\\":\\\"\\\\\"}");
    cr_assert_str_eq(filled("%u", TEMPLATE_JSON, "a\n\x01"), "a\\n\\u0001");
    cr_assert_str_eq(filled("%u", TEMPLATE_JSON, "\xFF"), "(none)");
}

Test(template, a_value_adds_no_header)
{
    cr_assert_str_eq(filled("X-User: %u", TEMPLATE_HEADER, "a\r\nX-Admin: 1"),
                     "X-User: a%0D%0AX-Admin:%201");
}

Test(template, what_is_no_placeholder_is_refused)
{
    cr_assert_eq(template_check("%u %% %c", "uc", "x", error, 256), 0);
    cr_assert_eq(template_check("%x", "uc", "acl_url", error, 256), -1);
    cr_assert_eq(strstr(error, "acl_url: unknown placeholder \"%x\""), error);
    cr_assert_eq(template_check("100%", "uc", "x", error, 256), -1);
    cr_assert_eq(template_check("%%%", "uc", "x", error, 256), -1);
}

Test(template, no_client_chooses_the_host)
{
    cr_assert_eq(template_check_url("http://h/%u", "x", error, 256), 0);
    cr_assert_eq(template_check_url("https://h:8/", "x", error, 256), 0);
    cr_assert_eq(template_check_url("http://%u.h/", "x", error, 256), -1);
    cr_assert_eq(template_check_url("http://%u", "x", error, 256), -1);
    cr_assert_eq(template_check_url("file:///etc", "x", error, 256), -1);
    cr_assert_eq(template_check_url("http://", "x", error, 256), -1);
}
