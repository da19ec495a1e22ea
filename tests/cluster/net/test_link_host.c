#include "cluster/net/link_host.h"

#include "tests/support/port.h"

#include <criterion/criterion.h>
#include <poll.h>
#include <stdio.h>

enum { DOWN = -1, PATIENCE_MS = 10000 };

static struct link_host host;
static int old_host, new_host; /* sockets */
static uint64_t now_ms = 1000;

static int connect_to(const char *ip)
{
    char address[32];
    struct endpoint at;
    (void)snprintf(address, sizeof address, "%s:%u", ip, port_free());
    cr_assert_eq(endpoint_numeric(address, &at), 0);
    struct pollfd listener = {.fd = endpoint_listen(&at), .events = POLLIN};
    int fd = endpoint_dial(&at);
    cr_assert_eq(poll(&listener, 1, PATIENCE_MS), 1);
    return fd;
}

static void set_up(void)
{
    old_host = connect_to("127.0.0.8");
    new_host = connect_to("127.0.0.9");
}

TestSuite(link_host, .init = set_up);

static enum link_host_verdict check(int linked, int accepted)
{
    return link_host_check(&host, 1, linked, accepted, now_ms);
}

Test(link_host, a_host_without_a_rival_is_accepted)
{
    cr_assert_eq(check(DOWN, old_host), LINK_HOST_ACCEPT);
    cr_assert_eq(check(old_host, old_host), LINK_HOST_ACCEPT);
    cr_assert_eq(check(DOWN, new_host), LINK_HOST_ACCEPT);
}

Test(link_host, only_the_dial_decides_between_two_hosts)
{
    cr_assert_eq(check(old_host, new_host), LINK_HOST_REDIAL);
    cr_assert_eq(check(DOWN, old_host), LINK_HOST_REFUSE);
    link_host_confirm(&host, new_host);
    cr_assert_eq(check(new_host, old_host), LINK_HOST_REFUSE);
    cr_assert_eq(check(DOWN, new_host), LINK_HOST_ACCEPT);
}

Test(link_host, a_rival_is_refused_during_a_short_outage)
{
    link_host_confirm(&host, new_host);
    for (int i = 0; i < 3; i++, now_ms += 2000) {
        cr_assert_eq(check(new_host, old_host), LINK_HOST_REFUSE);
    }
    cr_assert_eq(check(DOWN, old_host), LINK_HOST_REFUSE);
    now_ms += 500;
    cr_assert_eq(check(DOWN, old_host), LINK_HOST_ACCEPT);
    cr_assert_eq(check(old_host, new_host), LINK_HOST_REDIAL);
}

Test(link_host, a_replacement_may_keep_the_host_name)
{
    link_host_confirm(&host, old_host);
    cr_assert_eq(check(DOWN, new_host), LINK_HOST_ACCEPT);
    cr_assert_eq(check(new_host, old_host), LINK_HOST_REDIAL);
}

Test(link_host, crossed_dials_of_a_host_with_two_addresses_cause_no_pause)
{
    int listens_at = old_host;
    int dials_from = new_host;
    for (int i = 0; i < 5; i++) {
        link_host_confirm(&host, listens_at);
        cr_assert_eq(check(listens_at, dials_from), LINK_HOST_REFUSE);
        cr_assert_eq(check(DOWN, dials_from), LINK_HOST_ACCEPT);
    }
}

Test(link_host, a_rival_is_logged_once_a_minute)
{
    link_host_confirm(&host, new_host);
    unsigned lines = 0;
    for (unsigned second = 0; second < 130; second++, now_ms += 1000) {
        uint64_t before_ms = host.next_log_ms;
        cr_assert_eq(check(new_host, old_host), LINK_HOST_REFUSE);
        lines += host.next_log_ms != before_ms;
    }
    cr_assert_eq(lines, 3);
}
