/* Small and overflowed queues, the end of a declared queue, its tenant, and why
 * jobs wait. Where a rule has changed, the level before it is tested too. */
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/handover.h"
#include "broker/state/model/tenants.h"
#include "tests/broker/state/groups/life_world.h"

#define DISK_BYTES UINT64_C(1000000)

static void setup(void)
{
    open_at(MACHINE_LEVEL_MAX);
}

TestSuite(queue_rules, .init = setup, .fini = world_close);
TestSuite(queue_levels, .fini = world_close);

static uint64_t missed_by(const char *queue)
{
    return find(queue)->counts.dropped[GROUP_DROP_FULL];
}

static void overflow(const char *queue, const char *topic)
{
    uint64_t before = missed_by(queue);
    for (unsigned n = 0; missed_by(queue) == before; n++) {
        cr_assert_lt(n, DISK_BYTES / 10);
        (void)publish_job(0, topic, 1, 0);
    }
}

static void declare_tenant(const char *topic, uint64_t max_disk)
{
    struct tenant t = {.member_count = 1,
                       .topic_count = topic != NULL,
                       .limits[TENANT_MAX_DISK] = max_disk};
    t.members[0].name = bytes_str("user"); /* of all sessions here */
    t.topics[0] = bytes_str(topic != NULL ? topic : "");
    struct buf value = {0};
    tenant_encode(&value, &t);
    const struct command c = {
        .type = COMMAND_SETTING,
        .setting = {.name = bytes_str(TENANT_SETTING "team"),
                    .value = buf_bytes(&value)}};
    cr_assert_not(fixture_apply(f, 1, &c).ignored);
    buf_close(&value);
}

/* ---- bounds */

static uint8_t order_after_a_look(void)
{
    consumers[0].answer = hang;
    work_on(0, OLD, 1, 0);
    leave(0);
    fixture_check(f);
    return publish_job(0, "t/a", 1, 0).reason;
}

Test(queue_levels, a_queue_that_has_overflowed_refuses_only_after_it_was_empty,
     RISES_FROM_OLD_LEVEL)
{
    open_at(SMALL_QUEUE_LEVEL - 1);
    ONLY_BELOW(SMALL_QUEUE_LEVEL);
    set_policy("declared=true"); /* a bystander */
    set("backlog_bytes_max", "10000");
    visit(OLD);
    overflow(OLD, "t/a");
    cr_assert_eq(order_after_a_look(), REASON_QUOTA_EXCEEDED);
    f->at.level = SMALL_QUEUE_LEVEL;
    skip_seconds(HOUR);
    cr_assert_eq(order_after_a_look(), REASON_SUCCESS);

    work_on(1, OLD, 1, 0);
    pass_seconds(60);
    cr_assert_eq(group_unfinished(find(OLD)), 0);
    consumers[1].answer = hang;
    while (publish_job(0, "t/a", 1, 0).reason == REASON_SUCCESS) {
    }
    leave(1);
    cr_assert_eq(publish_job(0, "t/a", 1, 0).reason, REASON_QUOTA_EXCEEDED);
}

static void expect_a_small_queue_to_grow(void)
{
    set("queue_head_max", "2");
    visit("$queue/large");
    visit(OLD);
    skip_seconds(2 * HOUR);
    overflow("$queue/large", "large");
    overflow(OLD, "t/a");
    cr_assert_eq(group_waiting(find(OLD)), 2);

    f->at.level = SMALL_QUEUE_LEVEL;
    publish_jobs(1, 100, 1);
    cr_assert_eq(group_waiting(find(OLD)), 102);
    (void)publish_job(0, "large", 1, 0);
    cr_assert_eq(missed_by("$queue/large"), 2);

    for (unsigned i = 0; i < 12; i++) { /* each takes half of what is left */
        char queue[32];
        (void)snprintf(queue, sizeof queue, "$queue/%u", i);
        visit(queue);
        skip_seconds(HOUR);
        overflow(queue, strchr(queue, '/') + 1);
    }
    cr_assert_gt(fixture_backlog(f).disk_bytes, DISK_BYTES / 100 * 59);
    cr_assert_leq(fixture_backlog(f).disk_bytes, DISK_BYTES / 100 * 60);
}

Test(queue_levels, a_small_queue_grows_until_dead_letters_would_go,
     RISES_FROM_OLD_LEVEL)
{
    open_at(SMALL_QUEUE_LEVEL - 1);
    ONLY_BELOW(SMALL_QUEUE_LEVEL);
    set("queue_disk_max", "1000000");
    set("tenant_share", "80");
    expect_a_small_queue_to_grow();
}

Test(queue_levels, a_small_queue_grows_within_the_limit_of_its_tenant,
     RISES_FROM_OLD_LEVEL)
{
    open_at(SMALL_QUEUE_LEVEL - 1);
    ONLY_BELOW(SMALL_QUEUE_LEVEL);
    declare_tenant(NULL, DISK_BYTES);
    expect_a_small_queue_to_grow();
}

Test(queue_rules, a_small_queue_stores_timeouts_above_their_mark)
{
    set("queue_head_max", "2");
    set("queue_disk_max", "1000000");
    visit("$queue/large");
    visit(OLD);
    while (fixture_backlog(f).disk_bytes < DISK_BYTES / 100 * 58) {
        cr_assert_eq(publish_job(0, "large", 1, 0).reason, REASON_SUCCESS);
    }
    for (unsigned job = 1; job <= 20; job++) {
        (void)publish_job(job, "t/a", 1, UINT64_C(2000) * HOUR);
    }
    skip_seconds(2 * HOUR + 1);
    cr_assert_eq(group_waiting(find(OLD)), 20);
}

/* ---- the end of a declared queue */

static uint8_t undeclare_and_end(const char *successor)
{
    const struct command c = {.type = COMMAND_END_GROUP,
                              .end_group = {.group = bytes_str(OLD),
                                            .successor = bytes_str(successor),
                                            .undeclares = true}};
    uint8_t reason = fixture_apply(f, 1, &c).reason;
    skip_seconds(1);
    return reason;
}

static bool has_policy(const char *words)
{
    return bytes_equal_str(machine_setting(f->m[0], bytes_str(OLD_POLICY)),
                           words);
}

Test(queue_rules, only_a_successful_move_removes_the_declaration)
{
    set("queue_head_max", "100");
    set(OLD_POLICY, "ack_timeout_s=9 declared=true prefetch=2");
    publish_jobs(1, 1500, 1);
    cr_assert_eq(undeclare_and_end(NEW), HANDOVER_NO_SUCCESSOR);
    cr_assert(find(OLD)->policy.declared);
    visit(NEW);
    cr_assert_eq(undeclare_and_end(NEW), HANDOVER_ALLOWED);
    cr_assert_null(find(OLD));
    cr_assert_eq(group_waiting(find(NEW)), 1500);
    cr_assert(has_policy("ack_timeout_s=9 prefetch=2"));
}

Test(queue_rules, a_bare_declaration_goes_and_an_inherited_one_is_overridden)
{
    set(OLD_POLICY, "declared=true");
    cr_assert_eq(undeclare_and_end(""), HANDOVER_ALLOWED);
    cr_assert(find(OLD) == NULL && has_policy(""));
    set("shared_group", "declared=true");
    visit(OLD);
    publish_jobs(1, 3, 1);
    cr_assert_eq(undeclare_and_end(""), HANDOVER_ALLOWED);
    cr_assert(find(OLD) == NULL && has_policy("declared=false"));
    cr_assert_eq(read_letters(OLD), 3);
}

/* ---- tenants */

static bool is_in_tenant(const char *queue)
{
    fixture_check(f);
    return tenant_of_holder(f->m[0], find(queue)->charge.holder) != NULL;
}

Test(queue_levels, a_declared_queue_joins_within_topics_and_stored_owners_stay,
     RISES_FROM_OLD_LEVEL)
{
    open_at(TENANT_TOPICS_LEVEL - 1);
    ONLY_BELOW(TENANT_TOPICS_LEVEL);
    declare_tenant(NULL, 0);
    set(OLD_POLICY, "declared=true");
    visit(OLD);
    cr_assert(is_in_tenant(OLD));
    f->at.level = TENANT_TOPICS_LEVEL;
    set(NEW_POLICY, "declared=true");
    visit(NEW);
    cr_assert(is_in_tenant(OLD) && !is_in_tenant(NEW));
    declare_tenant("t/a", 0);
    cr_assert(is_in_tenant(OLD) && !is_in_tenant(NEW));
    declare_tenant("t/#", 0);
    cr_assert(is_in_tenant(NEW));
}

/* ---- why jobs wait */

static enum wait_reason reason_with(const char *policy, size_t workers,
                                    unsigned keys,
                                    enum answer (*answer)(unsigned job))
{
    set(OLD_POLICY, policy);
    for (size_t i = 0; i < workers; i++) {
        consumers[i].answer = answer;
        work_on(i, OLD, 1, 0);
    }
    cr_assert_eq(group_wait_reason(find(OLD)), WAIT_NONE);
    for (unsigned job = 1; job <= 300; job++) {
        char topic[16];
        (void)snprintf(topic, sizeof topic, "t/%u", job % keys);
        (void)publish_job(job, topic, 1, 0);
    }
    pass_seconds(1);
    return group_wait_reason(find(OLD));
}

#define WAIT_TEST(name, reason, ...)                                           \
    Test(queue_rules, name)                                                    \
    {                                                                          \
        cr_assert_eq(reason_with(__VA_ARGS__), reason);                        \
    }

WAIT_TEST(all_done, WAIT_NONE, "prefetch=1", 1, 1, NULL)
WAIT_TEST(no_worker, WAIT_NO_CONSUMER, "declared=true", 0, 1, NULL)
WAIT_TEST(paused, WAIT_PAUSED, "paused=true", 1, 1, NULL)
WAIT_TEST(busy, WAIT_CONSUMERS_BUSY, "prefetch=1", 2, 1, hang)
WAIT_TEST(rate, WAIT_RATE_LIMIT, "rate_messages=2", 2, 1, NULL)
WAIT_TEST(ample_rate, WAIT_CONSUMERS_BUSY, "prefetch=1 rate_messages=1000", 2,
          1, hang)
WAIT_TEST(in_flight, WAIT_MAX_INFLIGHT, "max_inflight=1", 2, 1, hang)
WAIT_TEST(ample_in_flight, WAIT_CONSUMERS_BUSY, "max_inflight=9 prefetch=1", 2,
          1, hang)
WAIT_TEST(one_key, WAIT_BLOCKED_KEYS, "ordered=true", 2, 1, hang)
WAIT_TEST(one_key_one_worker, WAIT_BLOCKED_KEYS, "ordered=true", 1, 1, hang)
WAIT_TEST(key_limit, WAIT_BLOCKED_KEYS, "max_inflight_per_key=1", 2, 1, hang)
WAIT_TEST(many_keys, WAIT_CONSUMERS_BUSY, "ordered=true prefetch=1", 2, 50,
          hang)
WAIT_TEST(many_hashes, WAIT_CONSUMERS_BUSY, "prefetch=1 strategy=hash_topic", 2,
          50, hang)
WAIT_TEST(retries, WAIT_RETRY_DELAY, "on_reject=retry retry_min_s=60", 1, 1,
          reject)
WAIT_TEST(ordered_retry, WAIT_RETRY_DELAY,
          "on_reject=retry ordered=true retry_min_s=60", 1, 1, reject)
