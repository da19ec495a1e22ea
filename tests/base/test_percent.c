#include "base/percent.h"

#include <criterion/criterion.h>

TestSuite(percent, .timeout = 60);

static void check(enum percent_keep keep, const char *expected)
{
    static const char text[] = "aZ9-._~/?+%# \r\n\0\x7F\xC3\xA9";
    struct buf out = {0};
    percent_encode(&out, bytes_of(text, sizeof text - 1), keep);
    cr_assert(bytes_equal_str(buf_bytes(&out), expected), "%.*s", (int)out.len,
              out.data);
    buf_close(&out);
}

Test(percent, each_set_keeps_its_own_bytes)
{
    check(PERCENT_KEEP_UNRESERVED,
          "aZ9-._~%2F%3F%2B%25%23%20%0D%0A%00%7F%C3%A9");
    check(PERCENT_KEEP_HEADER, "aZ9-._~/?+%25#%20%0D%0A%00%7F%C3%A9");
    check(PERCENT_KEEP_TARGET, "aZ9-._~/?+%%23%20%0D%0A%00%7F%C3%A9");
}
