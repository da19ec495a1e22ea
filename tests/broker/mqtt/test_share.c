#include "broker/mqtt/share.h"

#include "base/error.h"
#include "broker/mqtt/levels.h"

#include <criterion/criterion.h>
#include <stdio.h>

static char error[256];

static int apply(struct share_policy *p, const char *text)
{
    return share_policy_apply(p, bytes_str(text), error);
}

Test(share, a_text_changes_what_it_names)
{
    struct share_policy p = share_policy_default();
    cr_assert_eq(apply(&p, "strategy=least_inflight max_messages=7"), 0);
    cr_assert_eq(apply(&p, "max_messages=100 overflow=drop_oldest "
                           "dead_letter=dead/a declared=true"),
                 0);
    cr_assert_eq(p.strategy, SHARE_LEAST_INFLIGHT);
    cr_assert_eq(p.max_messages, 100);
    cr_assert_eq(p.overflow, SHARE_DROP_OLDEST);
    cr_assert(bytes_equal_str(p.dead_letter, "dead/a"));
    cr_assert(p.declared);
    cr_assert_eq(apply(&p, ""), 0);
    cr_assert_eq(apply(&p, "max_messages=0 declared=false dead_letter="), 0);
    cr_assert_eq(p.max_messages, 0);
    cr_assert_eq(p.dead_letter.len, 0);
    cr_assert_not(p.declared);
}

Test(share, every_strategy_has_a_name_that_is_understood)
{
    for (unsigned i = 0; i < SHARE_STRATEGIES; i++) {
        char text[64];
        (void)snprintf(text, sizeof text, "strategy=%s",
                       share_strategy_name(i));
        struct share_policy p = share_policy_default();
        cr_assert_eq(apply(&p, text), 0, "%s", text);
        cr_assert_eq(p.strategy, i);
    }
    cr_assert_null(share_strategy_name(SHARE_STRATEGIES));
}

Test(share, what_is_wrong_changes_nothing_and_is_named)
{
    static const char *const wrong[] = {
        "max_messages=1 strategy=fast",
        "max_messages=1 max_age_s=-1",
        "max_messages=1 max_age_s=4294967296",
        "max_messages=18446744073709551616",
        "max_messages=",
        "max_messages",
        "max_messages=1  overflow=reject",
        "max_messages=1 color=red",
        "declared=yes",
        "dead_letter=a/#",
        "dead_letter=$SYS/a",
        "dead_letter=$delayed/1/a",
        "fair=1",
        "=",
    };
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        struct share_policy p = share_policy_default();
        error[0] = '\0';
        cr_assert_eq(apply(&p, wrong[i]), ERR_INVALID, "%s", wrong[i]);
        cr_assert_eq(p.max_messages, 0, "%s", wrong[i]);
        cr_assert(strlen(error) > 10);
    }
    struct share_policy p = share_policy_default();
    cr_assert_eq(apply(&p, "max_messages=18446744073709551615"), 0);
    cr_assert_eq(p.max_messages, UINT64_MAX);
}

Test(share, order_needs_a_strategy_that_keeps_a_key_together)
{
    struct share_policy p = share_policy_default();
    cr_assert_eq(apply(&p, "ordered=true strategy=hash_topic key=order"), 0);
    cr_assert(bytes_equal_str(p.key, "order"));
    cr_assert_eq(apply(&p, "strategy=random"), ERR_INVALID);
    cr_assert_eq(apply(&p, "strategy=random ordered=false"), 0);
}

Test(share, a_policy_is_named_after_what_it_is_for)
{
    static const struct {
        const char *subscription, *name;
    } rows[] = {
        {"$share", "shared_group"},
        {"$share/a", "shared_group/a"},
        {"$share/a/b/#", "shared_group/a/b/#"},
        {"$share/a//b", "shared_group/a//b"},
        {"$queue/b", "shared_group/$queue/b"},
        {"$share/a/", NULL},
        {"$share/", NULL},
        {"$share/+", NULL},
        {"$share/a#", NULL},
        {"$share//b", NULL},
        {"$share/a/b/#/c", NULL},
        {"$queue", NULL},
        {"a/b", NULL},
        {"", NULL},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct buf out = {0};
        int rc = share_setting_name(&out, bytes_str(rows[i].subscription));
        cr_assert_eq(rc, rows[i].name == NULL ? ERR_INVALID : 0, "%s",
                     rows[i].subscription);
        cr_assert(bytes_equal(buf_bytes(&out), bytes_str(rows[i].name)), "%s",
                  rows[i].subscription);
        buf_close(&out);
    }
}

Test(share, equal_policies_have_equal_texts)
{
    static const struct {
        const char *subscription, *words, *value;
    } rows[] = {
        {"$share/a/b", "", "declared=true"},
        {"$share/a/b", "declared=false", "declared=false"},
        {"$share/a/b", "durable=false", "durable=false"},
        {"$share/a/b", "grace_s=1 durable=False", "durable=false grace_s=1"},
        {"$share/a/b", "durable=false declared=true",
         "declared=true durable=false"},
        {"$share/a/b", "durable=true", "declared=true durable=true"},
        {"$queue/b", "durable=false", "declared=true durable=false"},
        {"$queue/b", " strategy=sticky\t max_bytes=9 ",
         "declared=true max_bytes=9 strategy=sticky"},
        {"$share/a", "strategy=sticky", "strategy=sticky"},
        {"$share", "max_deliveries=3 max_age_s=5",
         "max_age_s=5 max_deliveries=3"},
        {"$share", "", ""},
        {"$share", "ack_timeout_s=1m max_bytes=64MB",
         "ack_timeout_s=60 max_bytes=64000000"},
        {"$queue/b", "declared=0 fair=True key=1",
         "declared=false fair=true key=1"},
        {"$share", "ack_timeout_s=1500ms", NULL},
        {"$share", "ack_timeout_s=200y", NULL},
        {"$share", "ack_timeout_s", NULL},
        {"$share", "max_deliveries=1m", NULL},
        {"$share/a", "strategy=sticky strategy=local", NULL},
        {"$share/a/b", "colour=red", NULL},
        {"$share/a/b", "ordered=true", "declared=true ordered=true"},
        {"$share/a",
         "a=1 b=1 c=1 d=1 e=1 f=1 g=1 h=1 i=1 j=1 k=1 l=1 m=1 n=1 "
         "o=1 p=1 q=1 r=1",
         NULL},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct buf out = {0};
        error[0] = '\0';
        int rc = share_setting_value(&out, bytes_str(rows[i].subscription),
                                     bytes_str(rows[i].words), error);
        cr_assert_eq(rc, rows[i].value == NULL ? ERR_INVALID : 0, "%s %s",
                     rows[i].words, error);
        cr_assert(bytes_equal(buf_bytes(&out), bytes_str(rows[i].value)));
        cr_assert_eq(strlen(error) > 10, rc != 0);
        buf_close(&out);
    }
}

Test(share, job_control_keywords_need_level_3)
{
    static const char *const words[] = {
        "prefetch=0",      "paused=false",         "rate_messages=0",
        "rate_period_s=1", "max_inflight=0",       "priority=0",
        "on_max_age=drop", "job_properties=false",
    };
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        struct share_policy p = share_policy_default();
        cr_assert_eq(apply(&p, words[i]), 0, "%s", words[i]);
        cr_assert_eq(p.level, SHARE_JOB_CONTROL_LEVEL, "%s", words[i]);
    }
}

Test(share, job_control_keywords_accept_their_highest_values)
{
    struct share_policy p = share_policy_default();
    cr_assert_eq(p.rate_period_s, 1);
    cr_assert_eq(apply(&p, "prefetch=1024 paused=true priority=2 "
                           "rate_messages=1000000000 rate_period_s=86400 "
                           "max_inflight=4294967295 job_properties=true "
                           "on_max_age=dead_letter"),
                 0);
    cr_assert_eq(p.prefetch, SHARE_PREFETCH_MAX);
    cr_assert_eq(p.priority, SHARE_PRIORITY_MAX);
    cr_assert_eq(p.rate_messages, SHARE_RATE_MESSAGES_MAX);
    cr_assert_eq(p.rate_period_s, SHARE_RATE_PERIOD_MAX_S);
    cr_assert_eq(p.max_inflight, UINT32_MAX);
    cr_assert_eq(p.on_max_age, SHARE_ON_MAX_AGE_DEAD_LETTER);
    cr_assert(p.paused && p.job_properties);
}

Test(share, an_error_states_the_allowed_values)
{
    static const struct {
        const char *word, *hint;
    } rows[] = {
        {"prefetch=1025", "from 0 to 1024"},
        {"priority=3", "from 0 to 2"},
        {"priority=-1", "from 0 to 2"},
        {"rate_messages=1000000001", "from 0 to 1000000000"},
        {"rate_period_s=0", "from 1 to 86400"},
        {"rate_period_s=86401", "from 1 to 86400"},
        {"max_inflight=4294967296", "from 0 to 4294967295"},
        {"on_max_age=keep", "use drop or dead_letter"},
        {"paused=1", "use true or false"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct share_policy p = share_policy_default();
        cr_assert_eq(apply(&p, rows[i].word), ERR_INVALID, "%s", rows[i].word);
        cr_assert_not_null(strstr(error, rows[i].word), "%s", error);
        cr_assert_not_null(strstr(error, rows[i].hint), "%s", error);
    }
}

Test(share, a_tenant_needs_a_valid_name_and_level_4)
{
    struct share_policy p = share_policy_default();
    cr_assert_neq(share_policy_apply(&p, bytes_str("tenant=a/b"), error), 0);
    cr_assert_not_null(strstr(error, "letters, digits"));
    cr_assert_eq(share_policy_apply(&p, bytes_str("tenant=shop"), error), 0);
    cr_assert(bytes_equal_str(p.tenant, "shop") && p.level == 4);
}
