#include "base/error.h"

#include <criterion/criterion.h>
#include <string.h>

Test(error, zero_is_ok)
{
    cr_assert_str_eq(error_text(0), "ok");
}

Test(error, every_code_has_its_own_text)
{
    for (int a = 0; a >= ERR_READONLY; a--) {
        cr_assert_str_neq(error_text(a), "unknown error", "code %d", a);
        for (int b = a - 1; b >= ERR_READONLY; b--) {
            cr_assert_str_neq(error_text(a), error_text(b));
        }
    }
}

Test(error, a_foreign_code_has_a_text_too)
{
    cr_assert_str_eq(error_text(-1000), "unknown error");
    cr_assert_str_eq(error_text(7), "unknown error");
}
