#include "plugins/kit/lines.h"

#include "base/error.h"
#include "plugins/api/avocet_plugin.h"
#include "tests/plugins/text_file.h"

TestSuite(lines, .fini = text_files_remove);

static char error[256];

Test(lines, blank_lines_and_comments_are_left_out_and_counted)
{
    struct lines l;
    struct bytes line;
    lines_of(&l, bytes_str("\n# a\n  b  \r\n\t# c\n\td e\n\n f"), "x");
    cr_assert(lines_next(&l, &line));
    cr_assert(bytes_equal_str(line, "b"));
    cr_assert_eq(l.number, 3);
    cr_assert(lines_next(&l, &line));
    cr_assert(bytes_equal_str(line, "d e"));
    cr_assert_eq(l.number, 5);
    cr_assert(lines_next(&l, &line));
    cr_assert(bytes_equal_str(line, "f"));
    cr_assert_eq(l.number, 7);
    cr_assert_not(lines_next(&l, &line));
    cr_assert_not(lines_next(&l, &line));
    lines_close(&l);
}

Test(lines, a_file_is_read_as_a_whole)
{
    struct lines l;
    struct bytes line;
    const char *path = text_file("one\ntwo");
    cr_assert_eq(lines_open(&l, path, error, sizeof error), 0);
    cr_assert_not(l.world_readable);
    cr_assert(lines_next(&l, &line));
    cr_assert(lines_next(&l, &line));
    cr_assert(bytes_equal_str(line, "two"));
    lines_close(&l);
    cr_assert_eq(chmod(path, 0644), 0);
    cr_assert_eq(lines_open(&l, path, error, sizeof error), 0);
    cr_assert(l.world_readable);
    lines_close(&l);
}

Test(lines, utf16_is_converted)
{
    static const char text[] = "\xFF\xFEx\0\r\0\n\0\xE4\0";
    struct lines l;
    struct bytes line;
    lines_of(&l, bytes_of(text, sizeof text - 1), "x");
    cr_assert(lines_next(&l, &line) && bytes_equal_str(line, "x"));
    cr_assert(lines_next(&l, &line) && bytes_equal_str(line, "\xC3\xA4"));
    lines_close(&l);
    cr_assert_eq(lines_open(&l, text_file("\xFF\xFEx"), error, sizeof error),
                 ERR_SYNTAX);
    cr_assert_not_null(strstr(error, "is not valid UTF-16"));
}

Test(lines, what_is_no_regular_file_is_refused)
{
    struct lines l;
    cr_assert_eq(lines_open(&l, "/tmp", error, sizeof error), ERR_INVALID);
    cr_assert_str_eq(error, "/tmp is not a regular file");
    cr_assert_eq(lines_open(&l, "/nowhere/x", error, sizeof error), ERR_IO);
    cr_assert_str_eq(error,
                     "/nowhere/x cannot be opened: No such file or directory");
}

Test(lines, an_error_names_file_and_line_and_fits_with_a_long_path)
{
    struct lines l;
    struct bytes line;
    char path[512];
    memset(path, 'p', sizeof path - 1);
    path[sizeof path - 1] = '\0';
    lines_of(&l, bytes_str("a"), path);
    cr_assert(lines_next(&l, &line));
    cr_assert_eq(lines_error(&l, error, sizeof error, "what is %s", "wrong"),
                 ERR_SYNTAX);
    cr_assert_eq(strncmp(error, "...ppp", 6), 0);
    cr_assert_not_null(strstr(error, "p:1: what is wrong"));
    lines_close(&l);
}

Test(lines, the_option_is_file_and_nothing_else)
{
    struct avocet_option file = {.name = "file", .value = "/f"};
    struct avocet_option other = {.name = "fiel", .value = "/f"};
    cr_assert_str_eq(lines_option(&file, 1, "x", error, sizeof error), "/f");
    cr_assert_null(lines_option(&other, 1, "x", error, sizeof error));
    cr_assert_str_eq(
        error,
        "plugin x: unknown option \"fiel\"; the only option is \"file\"");
    cr_assert_null(lines_option(NULL, 0, "x", error, sizeof error));
    cr_assert_str_eq(error, "plugin x requires the option \"file\"");
}
