#include "base/address.h"

#include <criterion/criterion.h>

Test(address, an_optional_port_is_split_off)
{
    static const struct {
        const char *text, *host, *port; /* NULL: no port */
    } cases[] = {
        {"", "", NULL},
        {"hub", "hub", NULL},
        {"hub:", "hub", ""},
        {"hub:mqtt", "hub", "mqtt"},
        {":1883", "", "1883"},
        {"192.0.2.1:1883", "192.0.2.1", "1883"},
        {"[::1]", "::1", NULL},
        {"[::1]:1883", "::1", "1883"},
        {"2001:db8::1:1883", "2001:db8::1:1883", NULL},
        {"[::1", "[::1", NULL},
        {"[::1]x:1", "[::1]x:1", NULL},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct address_parts parts = address_split(bytes_str(cases[i].text));
        cr_expect(bytes_equal_str(parts.host, cases[i].host) &&
                      bytes_equal_str(parts.port, cases[i].port) &&
                      parts.has_port == (cases[i].port != NULL),
                  "%s", cases[i].text);
    }
}

Test(address, a_required_port_is_parsed)
{
    static const struct {
        const char *text, *host;
        uint16_t port;
    } cases[] = {
        {"node1:7880", "node1", 7880},
        {":0", "", 0},
        {"[::1]:65535", "::1", 65535},
        {"[fe80::1%eth0]:1", "fe80::1%eth0", 1},
        {"2001:db8::1:7880", "2001:db8::1", 7880},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct host_port at;
        cr_assert(address_parse(bytes_str(cases[i].text), &at), "%s",
                  cases[i].text);
        cr_expect_str_eq(at.host, cases[i].host);
        cr_expect_eq(at.port, cases[i].port);
    }
}

Test(address, text_without_a_valid_port_is_rejected)
{
    static const char *const bad[] = {
        "",      "7880",    "node1",       "node1:",       "node1:65536",
        "a:-1",  "a:1 ",    "a:mqtt",      "a:4294967297", "a:b:1",
        "[::1]", "fe80::1", "[fe80::1:80", "2001:db8::1",  "[a:b]:1",
    };
    struct host_port at;
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        cr_expect_not(address_parse(bytes_str(bad[i]), &at), "%s", bad[i]);
    }
    cr_expect_not(address_parse(bytes_of("a\0b:1", 5), &at));
}

Test(address, the_host_has_a_limit)
{
    char text[ADDRESS_HOST_SIZE + sizeof ":1"];
    memset(text, 'a', ADDRESS_HOST_SIZE);
    memcpy(text + ADDRESS_HOST_SIZE, ":1", sizeof ":1");
    struct host_port at;
    cr_expect_not(address_parse(bytes_str(text), &at));
    cr_expect(address_parse(bytes_str(text + 1), &at));
}

Test(address, a_destination_needs_a_specific_host)
{
    static const struct {
        const char *text;
        enum address_class kind;
    } cases[] = {
        {"node_1.test:1", ADDRESS_SPECIFIC},
        {"[fe80::1%e]:1", ADDRESS_SPECIFIC},
        {"::1:7880", ADDRESS_SPECIFIC},
        {"0.0.0.0:1", ADDRESS_WILDCARD},
        {"[0:0::0]:1", ADDRESS_WILDCARD},
        {"[]:1", ADDRESS_MALFORMED},
        {"avocet@a:1", ADDRESS_MALFORMED},
        {"a :1", ADDRESS_MALFORMED},
        {":1", ADDRESS_MALFORMED},
        {"a:0", ADDRESS_MALFORMED},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        cr_expect_eq(address_classify(bytes_str(cases[i].text)), cases[i].kind,
                     "%s", cases[i].text);
    }
}

Test(address, equality_ignores_the_notation)
{
    cr_expect(address_equal("::1:7880", "[0:0::1]:7880"));
    cr_expect(address_equal("Node1:7880", "node1:07880"));
    cr_expect(address_equal("-", "-"));
    cr_expect_not(address_equal("[::1]:7880", "[::1]:7881"));
    cr_expect_not(address_equal("[::1]:7880", "[::2]:7880"));
    cr_expect_not(address_equal("-", "a:1"));
}
