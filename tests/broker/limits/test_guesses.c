#include "broker/limits/guesses.h"

#include <criterion/criterion.h>
#include <stdio.h>

static struct guesses *table;
static struct guesses_limits limits;
static uint64_t now_ms = 5000;

static void setup(void)
{
    table = guesses_create();
}

static void teardown(void)
{
    guesses_destroy(table);
}

TestSuite(guesses, .init = setup, .fini = teardown);

static bool is_heard(const char *address, const char *user, bool failed)
{
    struct guess g = {address, bytes_str(user), failed};
    return guesses_admit(table, &limits, &g, now_ms);
}

/* Of 100 wrong ones. */
static unsigned heard(const char *address, const char *user)
{
    unsigned n = 0;
    for (int i = 0; i < 100; i++) {
        n += is_heard(address, user, true);
    }
    return n;
}

Test(guesses, failures_are_forgiven_one_by_one)
{
    limits.address_max = 6;
    cr_assert_eq(heard("10.0.0.1", "ann"), 6);
    now_ms += 9999;
    cr_assert_not(is_heard("10.0.0.1", "bob", false));
    now_ms += 1;
    cr_assert_eq(heard("10.0.0.1", "ann"), 1);
    now_ms += 3600000;
    cr_assert_eq(heard("10.0.0.1", "ann"), 6);
}

Test(guesses, a_right_one_costs_nothing_and_forgives_nothing)
{
    limits.address_max = 2;
    cr_assert(is_heard("10.0.0.1", "ann", true));
    for (int i = 0; i < 5; i++) {
        cr_assert(is_heard("10.0.0.1", "eve", false));
    }
    cr_assert_eq(heard("10.0.0.1", "ann"), 1);
}

Test(guesses, a_network_of_ipv6_is_one_address)
{
    limits.address_max = 7;
    cr_assert_eq(heard("2001:db8::1", "ann"), 7);
    cr_assert_eq(heard("2001:db8::2", "ann"), 0);
    cr_assert_eq(heard("2001:db8:0:1::1", "ann"), 7);
}

Test(guesses, one_address_does_not_use_up_what_a_user_has)
{
    limits = (struct guesses_limits){.address_max = 3, .user_max = 5};
    cr_assert_eq(heard("10.0.0.1", "ann"), 3);
    cr_assert_eq(heard("10.0.0.2", "ann"), 2);
    cr_assert_eq(heard("10.0.0.3", "ann"), 0);
    cr_assert_eq(heard("10.0.0.3", "bob"), 3);
    cr_assert_eq(heard("local", ""), 100);
}

Test(guesses, a_flood_of_names_frees_nobody)
{
    limits.user_max = 3;
    cr_assert_eq(heard("", "ann"), 3);
    unsigned others = 0;
    for (unsigned i = 0; i < 10 * GUESSES_KEYS; i++) {
        char name[16];
        snprintf(name, sizeof(name), "%u", i);
        others += is_heard("", name, true);
    }
    cr_assert_eq(others, 10 * GUESSES_KEYS);
    cr_assert_eq(heard("", "ann"), 0);
}
