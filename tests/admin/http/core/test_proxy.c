#include "admin/http/core/proxy.h"

#include <criterion/criterion.h>
#include <stdio.h>

static struct proxies proxies;
static char error[PROXY_ERROR_SIZE];

Test(proxy, urls_are_read_as_people_write_them)
{
    cr_assert(proxies_parse(&proxies,
                            "HTTPS://Ops.Example:443/mq/#/overview, "
                            "http://[::1]:8080 https://a/mq/eu",
                            NULL, error),
              "%s", error);
    cr_expect_str_eq(proxies.urls[0].origin, "https://ops.example");
    cr_expect_str_eq(proxies.urls[1].origin, "http://[::1]:8080");
    cr_expect_eq(proxies_prefix_len(&proxies, "/mq/app.js"), 3);
    cr_expect_eq(proxies_prefix_len(&proxies, "/mq/eu/app.js"), 6);
    cr_expect_eq(proxies_prefix_len(&proxies, "/mqtt/app.js"), 0);
}

Test(proxy, an_invalid_url_is_named)
{
    static const char *const urls[] = {
        "*",           "a.example",    "https://",      "ws://a",
        "https://*.a", "https://a/?b", "https://a/api", "https://a/mq/api/v5"};
    for (size_t i = 0; i < sizeof urls / sizeof *urls; i++) {
        cr_expect_not(proxies_parse(&proxies, urls[i], NULL, error), "%s",
                      urls[i]);
        cr_expect_not_null(strstr(error, urls[i]));
    }
}

static bool accepts_list(bool of_urls, unsigned count)
{
    struct buf list = {0};
    for (unsigned i = 0; i < count; i++) {
        buf_add_str(&list, of_urls ? "http://a " : "::1 ");
    }
    buf_add_u8(&list, 0);
    const char *text = (const char *)list.data;
    bool valid = proxies_parse(&proxies, of_urls ? text : NULL,
                               of_urls ? NULL : text, error);
    buf_close(&list);
    return valid;
}

Test(proxy, lists_have_limits)
{
    cr_expect(accepts_list(true, PROXY_URLS_MAX));
    cr_expect_not(accepts_list(true, PROXY_URLS_MAX + 1));
    cr_expect(accepts_list(false, PROXY_NETWORKS_MAX));
    cr_expect_not(accepts_list(false, PROXY_NETWORKS_MAX + 1));
}

Test(proxy, the_caller_is_the_rightmost_untrusted_address)
{
    static const struct {
        const char *peer, *header, *caller;
    } cases[] = {
        {"127.0.0.1", "192.0.2.1", "127.0.0.1"},
        {"10.0.0.1", "", "10.0.0.1"},
        {"10.0.0.1", "192.0.2.1, 192.0.2.2,10.0.0.2,", "192.0.2.2"},
        {"10.0.0.1", "10.0.0.3, 10.0.0.2", "10.0.0.3"},
        {"10.0.0.1", "192.0.2.1, unknown, 10.0.0.2", "10.0.0.2"},
        {"::ffff:10.0.0.1", "192.0.2.1:4711", "192.0.2.1"},
        {"::1", "[2001:db8::1]:4711", "2001:db8::1"},
        {"::1", "2001:db8::1", "2001:db8::1"},
    };
    cr_assert(proxies_parse(&proxies, NULL, "10.0.0.0/24 ::1", error));
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char address[PROXY_ADDRESS_SIZE];
        (void)snprintf(address, sizeof address, "%s", cases[i].peer);
        proxies_find_caller(&proxies, bytes_str(cases[i].header), address);
        cr_expect_str_eq(address, cases[i].caller);
    }
}

Test(proxy, a_copy_of_the_path_differs_only_in_encoding_and_slashes)
{
    struct bytes received = bytes_str("/g/$q/a+%23");
    cr_expect(proxy_path_matches(bytes_str("/g/%24q%2F%2Fa%2B%23"), received));
    cr_expect_not(proxy_path_matches(bytes_str("/g/%24q%2Fa"), received));
    cr_expect_not(
        proxy_path_matches(bytes_str("/x/..%2Fg/$q/a+%23"), received));
    cr_expect_not(proxy_path_matches(bytes_str("/g/$q/a+%23%"), received));
}
