#include "cluster/options.h"

#include "base/error.h"

#include <criterion/criterion.h>

TestSuite(options);

static char error[256];

static struct cluster_options alone(void)
{
    return (struct cluster_options){.id = 1, .data_dir = "/nowhere"};
}

static int check(struct cluster_options opt)
{
    error[0] = '\0';
    int rc = options_check(&opt, error);
    cr_assert_eq(rc == 0, error[0] == '\0', "a sentence if and only if wrong");
    return rc;
}

Test(options, a_cluster_of_one_needs_nothing)
{
    cr_assert_eq(check(alone()), 0);
}

Test(options, a_cluster_of_one_is_its_own_first_member)
{
    struct cluster_options opt = alone();
    struct cluster_member self;
    struct core_options core = options_core(&opt, &self);
    cr_assert_eq(core.bootstrap_n, 1);
    cr_assert_eq(core.bootstrap[0].id, 1);
    cr_assert(core.bootstrap[0].voter);
    cr_assert_gt(core.lease_ms, core.election_ms);
}

Test(options, the_shortest_lease_lasts_for_some_asks)
{
    struct cluster_options opt = alone();
    struct cluster_member self;
    opt.lease_ms = 300; /* see broker/config/options.c */
    struct core_options core = options_core(&opt, &self);
    cr_assert_leq(core.lease_ask_ms, core.lease_ms / 4);
    cr_assert_gt(core.lease_ask_ms, 0);
}

Test(options, ids_have_limits)
{
    struct cluster_options opt = alone();
    opt.id = 0;
    cr_assert_eq(check(opt), ERR_INVALID);
    opt.id = CLUSTER_NODES_MAX;
    cr_assert_eq(check(opt), 0);
    opt.id = CLUSTER_NODES_MAX + 1;
    cr_assert_eq(check(opt), ERR_INVALID);
}

Test(options, times_must_fit_each_other)
{
    struct cluster_options opt = alone();
    opt.election_ms = 200;
    opt.heartbeat_ms = 101;
    cr_assert_eq(check(opt), ERR_INVALID);
    opt.heartbeat_ms = 100;
    cr_assert_eq(check(opt), 0);
    opt.lease_ms = 200;
    cr_assert_eq(check(opt), ERR_INVALID);
}

Test(options, the_initial_members_contain_this_node_once)
{
    struct cluster_member members[] = {{.id = 1}, {.id = 2}, {.id = 2}};
    struct cluster_options opt = alone();
    opt.listen = "127.0.0.1:7000";
    opt.bootstrap = members;
    opt.bootstrap_n = 2;
    cr_assert_eq(check(opt), 0);
    opt.bootstrap_n = 3;
    cr_assert_eq(check(opt), ERR_INVALID, "2 is there twice");
    opt.bootstrap_n = 2;
    opt.id = 3;
    cr_assert_eq(check(opt), ERR_INVALID, "3 is not there");
    opt.bootstrap_n = 0;
    cr_assert_eq(check(opt), 0, "it joins an existing cluster");
}

Test(options, commands_have_a_largest_size)
{
    struct cluster_options opt = alone();
    opt.entry_bytes_max = CLUSTER_ENTRY_BYTES_MAX;
    cr_assert_eq(check(opt), 0);
    opt.entry_bytes_max++;
    cr_assert_eq(check(opt), ERR_INVALID);
}
