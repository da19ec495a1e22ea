#include "admin/http/core/origin.h"

#include <criterion/criterion.h>

static struct proxies proxies;

static bool taken(const char *host, const char *origin, bool loopback,
                  const char *names)
{
    struct origin o = {.host = host,
                       .origin = origin,
                       .loopback = loopback,
                       .names = names,
                       .own = "box",
                       .proxies = &proxies};
    return origin_check(&o) == ORIGIN_OK;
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

Test(origin, a_public_url_admits_exactly_its_origin_and_its_host)
{
    char error[PROXY_ERROR_SIZE];
    cr_assert(proxies_parse(&proxies, "https://ops.example/mq", NULL, error));
    cr_assert(taken("127.0.0.1:18083", "https://ops.example", true, NULL));
    cr_assert(taken("ops.example", "https://ops.example", true, NULL));
    cr_assert(taken("broker.example", NULL, false, NULL));
    cr_assert_not(taken("127.0.0.1", "http://ops.example", true, NULL));
    cr_assert_not(taken("ops.example", "https://ops.example:8443", true, NULL));
    cr_assert_not(taken("ops.example", "https://ops.example.org", true, NULL));
    cr_assert_not(taken("other.example", "https://ops.example", true, NULL));
}
