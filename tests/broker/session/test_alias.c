#include "broker/session/containers/alias.h"

#include <criterion/criterion.h>

Test(alias, a_topic_is_kept_as_a_copy_until_it_is_set_anew)
{
    struct alias_table *t = NULL;
    cr_assert_eq(alias_get(t, 1).len, 0);
    char topic[] = "one";
    alias_set(&t, 3, 3, bytes_str(topic));
    topic[0] = 'x';
    cr_assert(bytes_equal_str(alias_get(t, 3), "one"));
    cr_assert_eq(alias_get(t, 1).len, 0);
    cr_assert_eq(alias_get(t, 0).len, 0);
    cr_assert_eq(alias_get(t, 4).len, 0);
    alias_set(&t, 3, 3, bytes_str("longer than before"));
    cr_assert(bytes_equal_str(alias_get(t, 3), "longer than before"));
    alias_close(t);
}
