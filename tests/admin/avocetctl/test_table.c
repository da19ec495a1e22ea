#include "admin/avocetctl/table.h"

#include <criterion/criterion.h>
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
    expect("a\x1b[2J", "a?[2J  1\n");
    expect("a\x7f\n", "a??  1\n");
    expect("\xc2\x9b\x32J\xc3\xa9", "?2J\xc3\xa9  1\n");
}
