#include "plugins/kit/error_line.h"
#include "plugins/postgresql/query.h"

#include <criterion/criterion.h>

Test(query, placeholders_become_parameters)
{
    static const struct {
        const char *text, *sql;
    } cases[] = {
        {"a=${username}::uuid", "a= $1 ::uuid"},
        {"x${username}1${username}", "x $1 1 $2 "},
        {"'${clientid}'=\"${peerhost}\"", " $1 = $2 "},
        {"'it''s'${username}", "'it''s' $1 "},
        {"'\\'${username}", "'\\' $1 "},
        {"E'\\''${username}", "E'\\'' $1 "},
        {"date'\\'${username}", "date'\\' $1 "},
        {"$a$'$$ $a$${username}", "$a$'$$ $a$ $1 "},
        {"/* /* ' */ ${x} */${username}--${y}", "/* /* ' */ ${x} */ $1 --${y}"},
        {"a$1 = '$all' OR 'd/%u'", "a$1 = '$all' OR 'd/%u'"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct query query;
        char error[ERROR_LINE_SIZE] = "";
        cr_assert_eq(query_parse(&query, cases[i].text, error), 0, "%s: %s",
                     cases[i].text, error);
        cr_assert_str_eq(query.sql, cases[i].sql);
        query_close(&query);
    }
}

static void expect_error(const char *text, const char *expected)
{
    struct query query;
    char error[ERROR_LINE_SIZE];
    cr_assert_eq(query_parse(&query, text, error), -1, "%s", text);
    cr_assert_not_null(strstr(error, expected), "%s: %s", text, error);
    cr_assert_null(query.sql);
}

Test(query, errors_name_the_cause)
{
    expect_error("${password}", "unknown placeholder ${password}");
    expect_error("a ${username", "byte 3 is not closed");
    expect_error("E'\\'", "byte 1 is not closed");
    expect_error("/* /* */", "not closed");
    expect_error("$a$ $b$", "not closed");
    expect_error("a = $1", "numbered parameters");
    expect_error("'x-${username}'", "longer string");
    expect_error("\"SELECT ${username}\"", "remove the double quotes");
    expect_error("a = '%c'", "'%c' is a placeholder of EMQX 4");
    struct buf many = {0};
    for (unsigned i = 0; i <= QUERY_PARAMETERS_MAX; i++) {
        buf_add_str(&many, "${username}");
    }
    buf_add_u8(&many, 0);
    expect_error((const char *)many.data, "more than 32");
    buf_close(&many);
}

Test(query, missing_values_and_nul_bytes)
{
    struct query query;
    char error[ERROR_LINE_SIZE];
    const char *parameters[QUERY_PARAMETERS_MAX];
    struct buf encoded = {0};
    struct bytes values[QUERY_VALUE_COUNT] = {
        [QUERY_CLIENTID] = bytes_of("not\0used", 8),
        [QUERY_PEERHOST] = bytes_str("::1")};
    cr_assert_eq(
        query_parse(&query, "${peerhost}${username}${cert_common_name}", error),
        0);
    cr_assert(query_encode(&query, values, &encoded));
    query_bind(&query, buf_bytes(&encoded), parameters);
    cr_assert_str_eq(parameters[0], "::1");
    cr_assert_str_eq(parameters[1], "");
    cr_assert_null(parameters[2]);
    values[QUERY_CERT_COMMON_NAME] = bytes_of("admin\0x", 7);
    cr_assert_not(query_encode(&query, values, &encoded));
    buf_close(&encoded);
    query_close(&query);
}
