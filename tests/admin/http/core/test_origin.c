#include "admin/http/core/origin.h"

#include <criterion/criterion.h>

static bool taken(const char *host, const char *origin, bool loopback,
                  const char *names)
{
    struct origin o = {.host = host,
                       .origin = origin,
                       .loopback = loopback,
                       .names = names,
                       .own = "box"};
    return origin_wrong(&o) == NULL;
}

Test(origin, on_loopback_only_names_of_this_machine_are_taken)
{
    cr_assert(taken("127.0.0.1:18083", NULL, true, NULL));
    cr_assert(taken("[::1]:18083", NULL, true, NULL));
    cr_assert(taken("LocalHost:18083", NULL, true, NULL));
    cr_assert(taken("box", NULL, true, NULL));
    cr_assert(taken(NULL, NULL, true, NULL));
    cr_assert_not(taken("evil.example:18083", NULL, true, NULL));
    cr_assert_not(taken("localhost.evil.example", NULL, true, NULL));
    cr_assert_not(taken("", NULL, true, NULL));
}

Test(origin, elsewhere_any_name_is_taken_unless_some_are_listed)
{
    cr_assert(taken("broker.example:18083", NULL, false, NULL));
    cr_assert(taken("broker.example", NULL, false, "a  broker.example"));
    cr_assert(taken("10.0.0.1", NULL, false, "broker.example"));
    cr_assert_not(taken("evil.example", NULL, false, "broker.example"));
    cr_assert_not(taken("broker", NULL, false, "broker.example"));
}

Test(origin, pages_of_other_servers_are_refused)
{
    const char *host = "127.0.0.1:18083";
    cr_assert(taken(host, "http://127.0.0.1:18083", true, NULL));
    cr_assert_not(taken(host, "http://127.0.0.1:8080", true, NULL));
    cr_assert_not(taken(host, "https://evil.example", true, NULL));
    cr_assert_not(taken(host, "null", true, NULL));
    cr_assert_not(taken(NULL, "http://127.0.0.1", true, NULL));
}
