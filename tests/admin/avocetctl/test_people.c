#include "admin/avocetctl/people.h"

#include <criterion/criterion.h>
#include <string.h>

static json_t *body(char *first, char *second)
{
    char *words[] = {first, second};
    return ban_body(words, second == NULL ? 1 : 2, 1000);
}

static void expect_until(char *word, json_t *until)
{
    json_t *b = body((char[]){"clientid=a=b"}, word);
    cr_assert_str_eq(json_string_value(json_object_get(b, "as")), "clientid");
    cr_assert_str_eq(json_string_value(json_object_get(b, "who")), "a=b");
    cr_assert(json_equal(json_object_get(b, "until"), until));
    json_decref(until);
    json_decref(b);
}

Test(avocetctl_people, a_ban_s_end_is_any_time)
{
    expect_until((char[]){"until=+2h"}, json_integer(8200));
    expect_until((char[]){"until=1893456000"}, json_integer(1893456000));
    expect_until((char[]){"until=2030-01-02T03:04:05Z"},
                 json_integer(1893553445));
    expect_until((char[]){"until=never"}, json_string("infinity"));
}

Test(avocetctl_people, other_words_are_refused)
{
    cr_assert_null(body((char[]){"clientid"}, NULL));
    cr_assert_null(body((char[]){"=a"}, NULL));
    cr_assert_null(body((char[]){"clientid=a"}, (char[]){"until=2000"}));
    cr_assert_null(body((char[]){"clientid="}, NULL));
    cr_assert_null(body((char[]){"clientid=a"}, (char[]){"until=soon"}));
    cr_assert_null(body((char[]){"clientid=a"}, (char[]){"when=+1"}));
}
