#include "broker/transport/identity.h"

#include <criterion/criterion.h>

static bool usable(const char *name)
{
    return identity_usable(bytes_str(name));
}

Test(identity, an_ordinary_name_is_usable)
{
    cr_assert(usable("ann"));
    cr_assert(usable("site/4 north"));
    cr_assert(usable("O=Org,CN=ann"));
    cr_assert(usable("\xC3\xA4"));
}

Test(identity, what_would_mean_something_else_is_not)
{
    cr_assert_not(usable(""));
    cr_assert_not(usable("+"));
    cr_assert_not(usable("a#"));
    cr_assert_not(usable("a\nb"));
    cr_assert_not(usable("a\x7f"));
    cr_assert_not(identity_usable(bytes_of("ann\0x", 5)));
}

Test(identity, what_is_no_text_is_not)
{
    cr_assert_not(usable("\xff"));
    cr_assert_not(usable("\xC3"));
    cr_assert_not(usable("\xC0\xAF"));     /* overlong */
    cr_assert_not(usable("\xED\xA0\x80")); /* surrogate */
    static char large[65536];
    memset(large, 'a', sizeof large);
    cr_assert(identity_usable(bytes_of(large, 65535)));
    cr_assert_not(identity_usable(bytes_of(large, 65536)));
}
