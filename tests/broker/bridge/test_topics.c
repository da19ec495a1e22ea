#include "broker/bridge/topics.h"

#include <criterion/criterion.h>
#include <stdio.h>

static struct topics topics;
static char error[256];

static void teardown(void)
{
    topics_close(&topics);
}

TestSuite(topics, .fini = teardown);

static void add(const char *line)
{
    cr_assert_eq(topics_add(&topics, line, error, sizeof error), 0, "%s",
                 error);
}

/* What it is called on the other side: static; "-": it is not carried. */
static const char *carried(enum side side, const char *topic)
{
    static char text[128];
    struct buf out = {0};
    const struct topic_rule *r =
        topics_carry(&topics, side, bytes_str(topic), &out);
    (void)snprintf(text, sizeof text, "%.*s", (int)out.len,
                   (const char *)out.data);
    buf_close(&out);
    return r != NULL ? text : "-";
}

Test(topics, go_one_way_or_both)
{
    add("o/#");
    add("i/# in");
    add("b/+ both 2");
    cr_assert_str_eq(carried(SIDE_LOCAL, "o/1"), "o/1");
    cr_assert_str_eq(carried(SIDE_REMOTE, "o/1"), "-");
    cr_assert_str_eq(carried(SIDE_LOCAL, "i/1"), "-");
    cr_assert_str_eq(carried(SIDE_REMOTE, "i/1"), "i/1");
    cr_assert_str_eq(carried(SIDE_LOCAL, "b/1"), "b/1");
    cr_assert_str_eq(carried(SIDE_REMOTE, "b/1"), "b/1");
    cr_assert_str_eq(carried(SIDE_REMOTE, "b/1/2"), "-");
    cr_assert_eq(topics.v[2].qos, 1);
}

/* The examples of mosquitto.conf(5). */
Test(topics, prefixes_take_each_others_place)
{
    add("temperature/# both 0 sensor/ \"\"");
    add("\"\" out 1 L/a R/b");
    cr_assert_str_eq(topics.v[0].filter[SIDE_LOCAL], "sensor/temperature/#");
    cr_assert_str_eq(topics.v[0].filter[SIDE_REMOTE], "temperature/#");
    cr_assert_str_eq(carried(SIDE_LOCAL, "sensor/temperature/1"),
                     "temperature/1");
    cr_assert_str_eq(carried(SIDE_REMOTE, "temperature/1"),
                     "sensor/temperature/1");
    cr_assert_str_eq(carried(SIDE_LOCAL, "L/a"), "R/b");
    cr_assert_str_eq(carried(SIDE_LOCAL, "L/ab"), "-");
}

/* "remote/#" matches "remote" as well [MQTT-4.7.1-2], and "remote/". */
Test(topics, a_name_without_the_prefix_or_only_it_is_not_carried)
{
    add("# both 1 \"\" remote/");
    cr_assert_str_eq(carried(SIDE_REMOTE, "remote"), "-");
    cr_assert_str_eq(carried(SIDE_REMOTE, "remote/"), "-");
    cr_assert_str_eq(carried(SIDE_REMOTE, "remote/a"), "a");
    cr_assert_str_eq(carried(SIDE_LOCAL, "a"), "remote/a");
}

/* [MQTT-4.7.2-1] */
Test(topics, a_wildcard_gives_nobody_names_that_begin_with_a_dollar)
{
    add("# in 1 \"\" remote/");
    add("$delayed/# in 1 \"\" later/");
    cr_assert_str_eq(carried(SIDE_REMOTE, "remote/$delayed/5/a"), "-");
    cr_assert_str_eq(carried(SIDE_REMOTE, "later/$delayed/5/a"),
                     "$delayed/5/a");
}

Test(topics, an_omitted_qos_means_1)
{
    add("a");
    add("b in");
    add("c both");
    add("d out 0");
    for (size_t i = 0; i < 3; i++) {
        cr_assert_eq(topics.v[i].qos, 1);
    }
    cr_assert_eq(topics.v[3].qos, 0);
}

Test(topics, spellings_that_mosquitto_accepts)
{
    add("d/+ out \"\" \"\"");
    add("e/# BOTH \"\" here/");
    cr_assert_eq(topics.v[0].qos, 1);
    cr_assert_str_eq(carried(SIDE_LOCAL, "d/1"), "d/1");
    cr_assert_str_eq(carried(SIDE_REMOTE, "e/1"), "here/e/1");
}

Test(topics, wrong_lines_are_refused)
{
    static const char *const wrong[] = {"",
                                        "\"\"",
                                        "a up",
                                        "a out 3",
                                        "a/#/b out",
                                        "a out 1 +/ b/",
                                        "a out 1 b/ c/ d/"};
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        cr_assert_eq(topics_add(&topics, wrong[i], error, sizeof error), -1,
                     "%s", wrong[i]);
    }
}
