#include "broker/mqtt/levels.h"
#include "broker/mqtt/share_defaults.h"

#include <criterion/criterion.h>

#define ALL     (SHARE_LINGER | SHARE_MAX_DELIVERIES | SHARE_RETRY_MIN)
#define ENDLESS (SHARE_LINGER | SHARE_RETRY_MIN)

static struct share_policy policy;
static uint32_t level = SHARED_QUEUES_LEVEL;

static void apply(const char *group, bool keep_dead_letters, const char *words)
{
    char error[256] = "";
    policy = share_policy_default();
    policy.keep_dead_letters = keep_dead_letters;
    cr_assert_eq(share_policy_apply(&policy, bytes_str(words), error), 0, "%s",
                 error);
    share_defaults_apply(&policy, bytes_str(group), level);
    cr_assert(policy.has_defaults);
}

static void expect(unsigned defaults, uint32_t linger_s, uint32_t deliveries,
                   uint32_t retry_min_s, uint32_t retry_max_s)
{
    cr_assert_eq(policy.defaults, defaults);
    cr_assert_eq(policy.linger_s, linger_s);
    cr_assert_eq(policy.max_deliveries, deliveries);
    cr_assert_eq(policy.retry_min_s, retry_min_s);
    cr_assert_eq(policy.retry_max_s, retry_max_s);
}

Test(share_defaults, a_queue_lingers_backs_off_and_gives_up)
{
    for (level = SHARED_QUEUES_LEVEL - 1; level <= SHARED_QUEUES_LEVEL;
         level++) {
        apply("$queue", true, "");
        cr_assert(policy.queue && policy.lasting && !policy.durable_by_default);
        expect(ALL, 3600, 10, 1, 0);
    }
}

Test(share_defaults, an_explicit_value_wins_even_if_it_is_zero)
{
    apply("$queue", true, "linger_s=0 max_deliveries=0 retry_min_s=0");
    expect(0, 0, 0, 0, 0);
    apply("$queue", true, "max_deliveries=3");
    expect(SHARE_LINGER | SHARE_RETRY_MIN, 3600, 3, 1, 0);
    apply("$queue", false, "retry_max_s=5");
    expect(ENDLESS, 3600, 0, 1, 5);
}

Test(share_defaults, a_queue_does_not_give_up_if_that_loses_or_reorders)
{
    apply("$queue", false, "");
    expect(ENDLESS, 3600, 0, 1, 60);
    apply("$queue", true, "ordered=true");
    expect(ENDLESS, 3600, 0, 1, 60);
}

Test(share_defaults, an_earlier_share_group_backs_off_only_for_ordered_retries)
{
    level = SHARED_QUEUES_LEVEL - 1;
    apply("workers", true, "");
    cr_assert_not(policy.queue || policy.durable_by_default);
    expect(ALL, 0, 0, 0, 0);
    apply("workers", false, "on_reject=retry");
    expect(SHARE_LINGER, 0, 0, 0, 0);
    apply("workers", true, "ordered=true on_reject=dead_letter");
    expect(SHARE_LINGER, 0, 0, 0, 0);
    apply("workers", true, "ordered=true on_reject=retry");
    expect(ENDLESS, 0, 0, 1, 60);
}

Test(share_defaults, a_share_group_has_the_attempts_and_delays_of_a_queue)
{
    apply("workers", true, "");
    cr_assert(policy.queue && policy.durable_by_default && !policy.lasting);
    expect(ALL, 0, 10, 1, 0);
    apply("workers", false, "");
    expect(ENDLESS, 0, 0, 1, 60);
    apply("workers", true, "ordered=true");
    expect(ENDLESS, 0, 0, 1, 60);
    apply("workers", true, "max_deliveries=0 retry_min_s=0");
    cr_assert(policy.durable_by_default);
    expect(SHARE_LINGER, 0, 0, 0, 0);
}

Test(share_defaults, a_keyword_on_durability_replaces_only_that_default)
{
    static const char *const words[] = {"durable=false", "durable=true",
                                        "linger_s=0", "linger_s=5",
                                        "declared=true"};
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        apply("workers", true, words[i]);
        cr_assert_not(policy.durable_by_default, "%s", words[i]);
        cr_assert(policy.max_deliveries == 10 && policy.retry_min_s == 1, "%s",
                  words[i]);
    }
    apply("workers", true, "declared=false");
    cr_assert(policy.durable_by_default);
}

static bool is_promoted(const char *words, bool is_job_queue)
{
    apply("workers", true, words);
    share_defaults_promote(&policy, is_job_queue, level);
    cr_assert_eq(policy.linger_s, policy.lasting ? 3600 : 0);
    cr_assert_not(policy.lasting && policy.durable_by_default);
    return policy.lasting;
}

Test(share_defaults, a_policy_or_a_library_makes_a_group_lasting)
{
    cr_assert_not(is_promoted("", false));
    cr_assert_not(is_promoted("durable=false", false));
    cr_assert(is_promoted("durable=true", false));
    cr_assert(is_promoted("", true));
    cr_assert(is_promoted("durable=false", true));
}
