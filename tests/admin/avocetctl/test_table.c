#include "admin/avocetctl/table.h"

#include <criterion/criterion.h>
#include <locale.h>
#include <stdlib.h>

static void expect(const char *value, const char *printed)
{
    static const struct column columns[] = {{"A", "a"}, {"B", "b"}};
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);
    json_t *rows = json_pack("[{s:s,s:i}]", "a", value, "b", 1);
    table_print(out, rows, columns, 2);
    (void)fclose(out);
    const char *line = strchr(text, '\n') + 1;
    cr_assert_str_eq(line, printed);
    json_decref(rows);
    free(text);
}

Test(avocetctl_table, names_do_nothing_to_the_terminal)
{
    expect("a\x1b[2J", "a\\x1b[2J  1\n");
    expect("a\x7f\n", "a\\x7f\\n  1\n");
    expect("\xc2\x9b\x32J\xc3\xa9", "\\xc2\\x9b2J\xc3\xa9  1\n");
    expect("a\xe2\x80\xaez\xe2\x80\xac", "a\\xe2\\x80\\xaez\\xe2\\x80\\xac  1\n");
}

#define TEN "0123456789"

Test(avocetctl_table, truncated_values_are_marked)
{
    expect(TEN TEN TEN TEN TEN TEN, TEN TEN TEN TEN TEN TEN "  1\n");
    expect(TEN TEN TEN TEN TEN TEN "x", TEN TEN TEN TEN TEN "012345678…  1\n");
}

Test(avocetctl_table, wide_characters_take_two_columns)
{
    cr_assert_not_null(setlocale(LC_CTYPE, "C.UTF-8"));
    expect(TEN TEN TEN TEN TEN "012345温度计",
           TEN TEN TEN TEN TEN "012345温…  1\n");
}

static void expect_object(const char *json, const char *printed)
{
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);
    json_t *object = json_loads(json, 0, NULL);
    table_print_object(out, object);
    (void)fclose(out);
    cr_assert_str_eq(text, printed);
    json_decref(object);
    free(text);
}

Test(avocetctl_table, quantities_have_units)
{
    expect_object("{\"memory_used\":1536}", "memory_used  1.5 KiB\n");
    expect_object("{\"uptime\":5400000}", "uptime  1h30m\n");
    expect_object("{\"ack_timeout_s\":60}", "ack_timeout_s  1m\n");
    expect_object("{\"expiry_interval\":4294967295}",
                  "expiry_interval  never\n");
    expect_object("{\"publish_at\":1893456000000}",
                  "publish_at  2030-01-01 00:00:00Z\n");
    expect_object("{\"until\":\"2030-01-01T00:00:00.000Z\"}",
                  "until  2030-01-01 00:00:00Z\n");
    expect_object("{\"until\":\"infinity\"}", "until  never\n");
    expect_object("{\"deactivate_at\":\"infinity\"}", "deactivate_at  -\n");
    expect_object("{\"clientid\":\"infinity\"}", "clientid  infinity\n");
}

Test(avocetctl_table, payloads_are_text_unless_they_are_binary)
{
    expect_object("{\"payload\":\"aGkK\"}", "payload  hi\\n\n");
    expect_object("{\"payload\":\"AP8=\"}",
                  "payload  (binary, 2 B, Base64) AP8=\n");
    expect_object("{\"payload\":\"\"}", "payload  (empty)\n");
}

Test(avocetctl_table, nested_values_are_not_shown_as_json)
{
    expect_object("{\"a\":{\"b\":1,\"c\":[1,2]},\"d\":{},\"e\":[{\"f\":true}]}",
                  "a.b  1\na.c  1, 2\nd    -\ne    f=yes\n");
}
