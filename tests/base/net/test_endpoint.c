#include "base/net/endpoint.h"

#include "base/error.h"

#include <criterion/criterion.h>
#include <event2/event.h>
#include <netinet/in.h>
#include <string.h>
#include <unistd.h>

TestSuite(endpoint);

static unsigned port_of(const struct endpoint *e)
{
    struct sockaddr_in in;
    memcpy(&in, &e->addr, sizeof in); /* the port is at the same place in v6 */
    return ntohs(in.sin_port);
}

Test(endpoint, numeric_addresses_are_read)
{
    struct endpoint e;
    cr_assert_eq(endpoint_numeric("10.1.2.3:4000", &e), 0);
    cr_assert_eq(e.addr.ss_family, AF_INET);
    cr_assert_eq(port_of(&e), 4000);
    cr_assert_eq(endpoint_numeric("[fe80::1]:65535", &e), 0);
    cr_assert_eq(e.addr.ss_family, AF_INET6);
    cr_assert_eq(port_of(&e), 65535);
    cr_assert_eq(endpoint_numeric(":7000", &e), 0, "any address");
}

Test(endpoint, what_is_no_numeric_address_is_refused)
{
    static const char *const bad[] = {
        "",           "10.1.2.3",      "10.1.2.3:",   "fe80::1",
        "example:80", "10.1.2.3:mqtt", "10.1.2:x:80", "[fe80::1:4000",
    };
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        struct endpoint e;
        cr_assert_lt(endpoint_numeric(bad[i], &e), 0, "%s", bad[i]);
    }
    char long_host[400];
    memset(long_host, '1', sizeof long_host);
    memcpy(long_host + sizeof long_host - 4, ":80", 4);
    struct endpoint e;
    cr_assert_lt(endpoint_numeric(long_host, &e), 0);
}

Test(endpoint, loopback_is_known)
{
    struct endpoint e;
    cr_assert_eq(endpoint_numeric("127.9.9.9:1", &e), 0);
    cr_assert(endpoint_is_loopback(&e));
    cr_assert_eq(endpoint_numeric("[::1]:1", &e), 0);
    cr_assert(endpoint_is_loopback(&e));
    cr_assert_eq(endpoint_numeric("[::ffff:127.0.0.1]:1", &e), 0);
    cr_assert(endpoint_is_loopback(&e));
    cr_assert_eq(endpoint_numeric("[::ffff:128.0.0.1]:1", &e), 0);
    cr_assert_not(endpoint_is_loopback(&e));
    cr_assert_eq(endpoint_numeric("0.0.0.0:1", &e), 0);
    cr_assert_not(endpoint_is_loopback(&e));
    cr_assert_eq(endpoint_numeric("128.0.0.1:1", &e), 0);
    cr_assert_not(endpoint_is_loopback(&e));
    cr_assert_eq(endpoint_numeric("[::]:1", &e), 0);
    cr_assert_not(endpoint_is_loopback(&e));
}

struct outcome {
    int count;
    struct endpoints found;
};

static void on_resolved(void *ctx, const struct endpoints *found)
{
    struct outcome *o = ctx;
    o->count++;
    o->found = *found;
}

Test(endpoint, a_name_is_looked_up_beside_the_loop, .timeout = 60)
{
    struct event_base *base = event_base_new();
    struct outcome o = {0};
    struct endpoint_lookup *l = endpoint_lookup_start(
        base, &(struct host_port){"localhost", 4000}, on_resolved, &o);
    cr_assert_not_null(l);
    while (o.count == 0) {
        event_base_loop(base, EVLOOP_ONCE);
    }
    cr_assert_gt(o.found.count, 0);
    cr_assert(endpoint_is_loopback(&o.found.v[0]));
    cr_assert_eq(port_of(&o.found.v[0]), 4000);
    endpoint_lookup_cancel(l);
    event_base_free(base);
}

Test(endpoint, a_malformed_name_is_reported, .timeout = 60)
{
    struct event_base *base = event_base_new();
    struct outcome o = {0};
    struct endpoint_lookup *l = endpoint_lookup_start(
        base, &(struct host_port){"no name", 1}, on_resolved, &o);
    while (o.count == 0) {
        event_base_loop(base, EVLOOP_ONCE);
    }
    cr_assert_eq(o.found.count, 0);
    endpoint_lookup_cancel(l);
    event_base_free(base);
}

Test(endpoint, a_cancelled_lookup_is_not_heard_of)
{
    struct event_base *base = event_base_new();
    struct outcome o = {0};
    struct endpoint_lookup *l = endpoint_lookup_start(
        base, &(struct host_port){"localhost", 1}, on_resolved, &o);
    endpoint_lookup_cancel(l);
    event_base_loop(base, EVLOOP_NONBLOCK);
    cr_assert_eq(o.count, 0);
    event_base_free(base);
}
