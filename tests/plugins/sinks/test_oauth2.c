/* The settings and messages of OAuth 2. tests/sinks/test_oauth2.py has the
 * requests. */
#include "plugins/sinks/http/oauth2_protocol.h"

#include <criterion/criterion.h>

static struct oauth2_token token;
static char error[SINK_ERROR_SIZE];

static int parse(long status, const char *body)
{
    return oauth2_response_parse(&token, status, bytes_str(body), error);
}

Test(oauth2, the_lifetime_is_a_number_or_a_string_and_is_bounded)
{
    static const struct {
        const char *body;
        uint32_t lifetime_s;
    } cases[] = {
        {"{\"access_token\":\"t\",\"expires_in\":60}", 60},
        {"{\"access_token\":\"t\",\"expires_in\":\"90\"}", 90},
        {"{\"access_token\":\"t\",\"expires_in\":1e300}", 86400},
        {"{\"access_token\":\"t\",\"expires_in\":-1}", 3600},
        {"{\"access_token\":\"t\",\"expires_in\":0}", 10},
        {"{\"access_token\":\"t\",\"expires_in\":\"0\"}", 10},
        {"{\"access_token\":\"t\",\"expires_in\":\"soon\"}", 3600},
        {"{\"access_token\":\"t\",\"token_type\":\"bearer\"}", 3600},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        cr_assert_eq(parse(200, cases[i].body), 0, "%s", error);
        cr_assert_str_eq(token.text, "t");
        cr_assert_eq(token.lifetime_s, cases[i].lifetime_s);
    }
}

Test(oauth2, a_bad_response_keeps_the_token_and_is_not_quoted)
{
    static const struct {
        long status;
        const char *body, *cause;
    } cases[] = {
        {200, "hidden", "not a JSON object"},
        {200, "{\"access_token\":\"hidden\\r\\nX: y\"}", "visible ASCII"},
        {200, "{\"access_token\":\"\"}", "visible ASCII"},
        {200, "{\"access_token\":\"hidden\",\"token_type\":\"mac\"}", "Bearer"},
        {400, "{\"error\":\"invalid_scope\"}", "400: invalid_scope"},
        {401, "{\"error\":\"hidden\",\"access_token\":\"x\"}", "status 401"},
    };
    cr_assert_eq(parse(200, "{\"access_token\":\"good\"}"), 0);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        cr_assert_eq(parse(cases[i].status, cases[i].body), -1);
        cr_assert_not_null(strstr(error, cases[i].cause), "%s", error);
        cr_assert_null(strstr(error, "hidden"));
        cr_assert_str_eq(token.text, "good");
    }
}

Test(oauth2, a_value_cannot_add_a_parameter)
{
    struct buf body = {0};
    oauth2_request_body(&body,
                        &(struct oauth2_settings){.client_id = "a&b=c",
                                                  .client_secret = "\xc3\xa4+",
                                                  .scope = "x y",
                                                  .credentials_in_body = true});
    cr_assert(bytes_equal_str(buf_bytes(&body),
                              "grant_type=client_credentials&scope=x%20y&"
                              "client_id=a%26b%3Dc&client_secret=%C3%A4%2B"));
    buf_close(&body);
}
