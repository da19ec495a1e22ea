#include "tests/broker/config/config_fixture.h"

TestSuite(config_groups, .init = config_setup, .fini = config_teardown,
          .timeout = 60);

Test(config_groups, a_line_becomes_a_setting_of_the_cluster)
{
    expect_fine(
        "shared_group $share strategy=least_inflight\n"
        "shared_group $share/workers/jobs/# \t max_age_s=60  grace_s=5\n"
        "shared_group $queue/orders\n"
        "shared_group $share/a/b declared=false strategy=sticky\n");
    static const char *const want[][2] = {
        {"shared_group", "strategy=least_inflight"},
        {"shared_group/workers/jobs/#", "declared=true grace_s=5 max_age_s=60"},
        {"shared_group/$queue/orders", "declared=true"},
        {"shared_group/a/b", "declared=false strategy=sticky"},
    };
    cr_assert_eq(config.group_count, 4);
    for (size_t i = 0; i < 4; i++) {
        cr_assert_str_eq(config.groups[i].setting, want[i][0]);
        cr_assert_str_eq(config.groups[i].value, want[i][1]);
    }
}

Test(config_groups, what_is_wrong_is_said_with_its_line)
{
    expect_error("shared_group jobs/#\n", 1,
                 "shared_group must start with $share, $share/NAME, "
                 "$share/NAME/FILTER or $queue/FILTER, not 'jobs/#'");
    expect_error("\nshared_group $share/a/b strategy=fair\n", 2,
                 "invalid group policy 'strategy=fair': use round_robin, "
                 "random, least_inflight, sticky, hash_clientid, hash_topic or "
                 "local");
    expect_error("shared_group $share/a/b colour=red\n", 1,
                 "invalid group policy 'colour=red': unknown keyword; see "
                 "shared_group in avocet.conf(5)");
    expect_error("shared_group $share/a\n", 1,
                 "shared_group requires at least one KEY=VALUE setting after "
                 "the subscription");
    expect_error("shared_group $share/a/b\nshared_group $share/a/b grace_s=1\n",
                 2, "shared_group: this subscription is already configured");
}
