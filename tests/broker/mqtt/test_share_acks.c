#include "broker/mqtt/share_acks.h"

#include "broker/mqtt/levels.h"

#include <criterion/criterion.h>

/* `general` is a policy for many groups, and `own` that of this group. */
static struct share_policy policy_of(const char *group, const char *general,
                                     const char *own)
{
    char error[256];
    struct share_policy p = share_policy_default();
    cr_assert_eq(share_policy_apply(&p, bytes_str(general), error), 0);
    cr_assert_eq(share_policy_apply(&p, bytes_str(own), error), 0);
    share_acks_apply(&p, bytes_str(group), bytes_str("jobs"), bytes_str(own),
                     MACHINE_LEVEL_MAX);
    return p;
}

static uint32_t timeout_s(const char *words)
{
    const struct share_policy p = policy_of("$queue", "", words);
    return share_ack_timeout_s(&p);
}

static struct share_policy declared_queue(struct share_policy p,
                                          const char *filter, uint32_t level)
{
    p.declared = true;
    share_acks_apply(&p, bytes_str("$queue"), bytes_str(filter),
                     bytes_str("declared=true"), level);
    return p;
}

Test(share_acks, a_queue_that_its_own_policy_declares_bars_qos0)
{
    static const char *const groups[] = {"$queue", "g"};
    for (size_t i = 0; i < sizeof groups / sizeof *groups; i++) {
        cr_assert_not(policy_of(groups[i], "", "").bars_qos0);
        cr_assert_not(policy_of(groups[i], "", "prefetch=1").bars_qos0);
        cr_assert(policy_of(groups[i], "", "declared=true").bars_qos0);
        cr_assert(policy_of(groups[i], "", "durable=true").bars_qos0);
    }
}

Test(share_acks, a_general_policy_bars_qos0_only_by_declaring_a_queue)
{
    cr_assert(policy_of("$queue", "declared=true", "").bars_qos0);
    cr_assert_not(
        policy_of("$queue", "declared=true", "declared=false").bars_qos0);
    cr_assert_not(policy_of("$queue", "durable=true", "").bars_qos0);
    cr_assert_not(policy_of("g", "declared=true", "").bars_qos0);
    cr_assert_not(policy_of("g", "durable=true", "").bars_qos0);
}

Test(share_acks, allow_qos0_lifts_the_bar)
{
    cr_assert_not(
        policy_of("$queue", "", "declared=true allow_qos0=true").bars_qos0);
    cr_assert_not(policy_of("g", "allow_qos0=true", "durable=true").bars_qos0);
}

Test(share_acks, a_configured_timeout_replaces_the_default)
{
    cr_assert_eq(timeout_s(""), 1800);
    cr_assert_eq(timeout_s("ack_timeout_s=5"), 5);
    cr_assert_eq(timeout_s("ack_timeout_s=0"), 0);
    cr_assert_eq(timeout_s("ack_timeout_s=5 ordered=true"), 5);
    cr_assert_not(policy_of("g", "ack_timeout_s=0", "").default_ack_timeout);
}

Test(share_acks, no_default_timeout_breaks_a_promise_of_the_policy)
{
    cr_assert_eq(timeout_s("ordered=true"), 0);
    cr_assert_eq(timeout_s("strategy=sticky"), 0);
    cr_assert_eq(timeout_s("max_inflight=1"), 0);
    cr_assert_eq(timeout_s("max_inflight_per_key=1"), 0);
    cr_assert_eq(timeout_s("max_deliveries=1"), 0);
    cr_assert_eq(timeout_s("max_deliveries=2"), 1800);
    cr_assert_eq(timeout_s("max_deliveries=0 max_inflight=0"), 1800);
    cr_assert_eq(timeout_s("strategy=random prefetch=1 fair=true"), 1800);
}

/* The next job of a topic would start while the slow one still runs. */
Test(share_acks, latest_only_has_no_default_timeout)
{
    cr_assert_eq(timeout_s("latest_only=true"), 0);
    cr_assert_eq(timeout_s("latest_only=true ack_timeout_s=5"), 5);
}

Test(share_acks, sinks_and_streams_get_neither_default)
{
    const struct share_policy without_jobs[] = {
        declared_queue((struct share_policy){.sink = true}, "jobs",
                       MACHINE_LEVEL_MAX),
        declared_queue((struct share_policy){.stream = true}, "jobs",
                       MACHINE_LEVEL_MAX),
        declared_queue(share_policy_default(), "$stream/s", MACHINE_LEVEL_MAX)};
    for (size_t i = 0; i < sizeof without_jobs / sizeof *without_jobs; i++) {
        cr_assert_not(without_jobs[i].bars_qos0, "%zu", i);
        cr_assert_not(without_jobs[i].default_ack_timeout, "%zu", i);
    }
}

Test(share_acks, each_default_starts_at_its_feature_level)
{
    const struct share_policy p = share_policy_default();
    cr_assert_not(declared_queue(p, "jobs", QOS0_MEMBERS_LEVEL - 1).bars_qos0);
    cr_assert(declared_queue(p, "jobs", QOS0_MEMBERS_LEVEL).bars_qos0);
    cr_assert_not(declared_queue(p, "jobs", DEFAULT_ACK_TIMEOUT_LEVEL - 1)
                      .default_ack_timeout);
    cr_assert(declared_queue(p, "jobs", DEFAULT_ACK_TIMEOUT_LEVEL)
                  .default_ack_timeout);
}
