#include "plugins/kit/rights_json.h"

#include <criterion/criterion.h>

static struct buf packed;
static char error[RIGHTS_ERROR_SIZE];

static bool pack_for(const char *client_id, const char *json)
{
    const struct rights_names names = {.client_id = bytes_str(client_id),
                                       .username = bytes_str("a/b")};
    json_t *acl = json_loads(json, 0, NULL);
    cr_assert_not_null(acl, "%s", json);
    buf_clear(&packed);
    bool good = rights_parse(&packed, acl, &names, error);
    json_decref(acl);
    return good;
}

static bool pack(const char *json)
{
    return pack_for("dev1", json);
}

static void teardown(void)
{
    buf_close(&packed);
}

TestSuite(rights, .fini = teardown);

static int may_with(uint32_t action, const char *topic, uint8_t qos,
                    uint8_t retain)
{
    struct avocet_act act = {.action = action,
                             .topic = {.data = topic, .size = strlen(topic)},
                             .qos = qos,
                             .retain = retain};
    return rights_judge(buf_bytes(&packed), &act, NULL);
}

static int may(uint32_t action, const char *topic)
{
    return may_with(action, topic, 0, 0);
}

Test(rights, lists_say_what_is_allowed)
{
    cr_assert(pack("{\"pub\": [\"p/#\"], \"sub\": [\"s/+\"], \"all\": "
                   "[\"dev/${clientid}\"]}"));
    cr_assert_eq(may(AVOCET_PUBLISH, "p/1"), AVOCET_ALLOW);
    cr_assert_eq(may(AVOCET_SUBSCRIBE, "p/1"), AVOCET_IGNORE);
    cr_assert_eq(may(AVOCET_SUBSCRIBE, "s/+"), AVOCET_ALLOW);
    cr_assert_eq(may(AVOCET_SUBSCRIBE, "s/#"), AVOCET_IGNORE);
    cr_assert_eq(may(AVOCET_DELIVER, "s/1"), AVOCET_ALLOW);
    cr_assert_eq(may(AVOCET_DELIVER, "p/1"), AVOCET_IGNORE);
    cr_assert_eq(may(AVOCET_PUBLISH, "dev/dev1"), AVOCET_ALLOW);
    cr_assert_eq(may(AVOCET_PUBLISH, "dev/dev2"), AVOCET_IGNORE);
}

Test(rights, the_first_rule_that_fits_counts)
{
    cr_assert(pack(
        "[{\"permission\":\"deny\",\"action\":\"all\",\"topic\":\"a/secret\"},"
        "{\"permission\":\"allow\",\"action\":\"all\",\"topic\":\"a/#\"}]"));
    cr_assert_eq(may(AVOCET_PUBLISH, "a/secret"), AVOCET_DENY);
    cr_assert_eq(may(AVOCET_PUBLISH, "a/1"), AVOCET_ALLOW);
    /* what a wide subscription would bring is denied when it goes out */
    cr_assert_eq(may(AVOCET_SUBSCRIBE, "a/#"), AVOCET_ALLOW);
    cr_assert_eq(may(AVOCET_DELIVER, "a/secret"), AVOCET_DENY);
}

Test(rights, rules_know_qos_and_retain)
{
    cr_assert(pack("[{\"permission\":\"allow\",\"action\":\"publish\","
                   "\"topic\":\"a\",\"qos\":[0,1],\"retain\":false},"
                   "{\"permission\":\"allow\",\"action\":\"publish\","
                   "\"topic\":\"b\",\"qos\":2,\"retain\":\"all\"}]"));
    cr_assert_eq(may_with(AVOCET_PUBLISH, "a", 1, 0), AVOCET_ALLOW);
    cr_assert_eq(may_with(AVOCET_PUBLISH, "a", 2, 0), AVOCET_IGNORE);
    cr_assert_eq(may_with(AVOCET_PUBLISH, "a", 1, 1), AVOCET_IGNORE);
    cr_assert_eq(may_with(AVOCET_PUBLISH, "b", 2, 1), AVOCET_ALLOW);
}

Test(rights, a_rule_may_be_about_one_filter_alone)
{
    cr_assert(pack("{\"sub\": [\"eq a/#\"]}"));
    cr_assert_eq(may(AVOCET_SUBSCRIBE, "a/#"), AVOCET_ALLOW);
    cr_assert_eq(may(AVOCET_SUBSCRIBE, "a/b"), AVOCET_IGNORE);
    cr_assert_eq(may(AVOCET_DELIVER, "a/b"), AVOCET_ALLOW);
}

Test(rights, a_name_is_never_more_than_one_level)
{
    cr_assert(pack("{\"all\": [\"u/${username}\"]}"));
    cr_assert_eq(may(AVOCET_PUBLISH, "u/a/b"), AVOCET_IGNORE);
    cr_assert_not(pack("[{\"permission\":\"deny\",\"action\":\"all\","
                       "\"topic\":\"u/${username}\"}]"));
}

Test(rights, a_name_opens_no_topics_of_the_broker)
{
    cr_assert(pack_for("$SYS", "{\"all\": [\"${clientid}/#\", \"a/%c/#\"]}"));
    cr_assert_eq(may(AVOCET_SUBSCRIBE, "$SYS/#"), AVOCET_IGNORE);
    cr_assert_eq(may(AVOCET_DELIVER, "$SYS/broker/uptime"), AVOCET_IGNORE);
    cr_assert_eq(may(AVOCET_SUBSCRIBE, "a/$SYS/b"), AVOCET_ALLOW);
}

Test(rights, no_rules_are_no_rights_but_not_nothing)
{
    cr_assert(pack("{}"));
    cr_assert_gt(packed.len, 0);
    cr_assert_eq(may(AVOCET_PUBLISH, "a"), AVOCET_IGNORE);
}

Test(rights, what_is_not_understood_is_refused)
{
    static const char *const wrong[] = {
        "{\"pub\": \"a\"}",
        "{\"public\": [\"a\"]}",
        "{\"pub\": [1]}",
        "{\"pub\": [\"\"]}",
        "{\"pub\": [\"${cert}\"]}",
        "[\"a\"]",
        "[{\"permission\":\"allow\",\"action\":\"publish\"}]",
        "[{\"permission\":\"Allow\",\"action\":\"all\",\"topic\":\"a\"}]",
        "[{\"permission\":\"allow\",\"action\":\"write\",\"topic\":\"a\"}]",
        "[{\"permission\":\"allow\",\"action\":\"all\",\"topic\":\"a\","
        "\"qos\":3}]",
        "[{\"permission\":\"allow\",\"action\":\"all\",\"topic\":\"a\","
        "\"retain\":2}]"};
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        cr_assert_not(pack(wrong[i]), "%s", wrong[i]);
    }
}

Test(rights, what_was_packed_can_be_shown)
{
    static const char *const rules =
        "[{\"permission\":\"allow\",\"action\":\"all\",\"topic\":\"a/"
        "${clientid}\",\"qos\":[0,1,2],\"retain\":\"all\"},"
        "{\"permission\":\"deny\",\"action\":\"publish\",\"topic\":\"%u\","
        "\"qos\":[1],\"retain\":true},"
        "{\"permission\":\"deny\",\"action\":\"subscribe\",\"topic\":\"eq "
        "#\",\"qos\":[0,2],\"retain\":false}]";
    json_t *said = json_loads(rules, 0, NULL);
    buf_clear(&packed);
    cr_assert(rights_parse(&packed, said, NULL, error));
    json_t *shown = rights_unpack(buf_bytes(&packed));
    cr_assert(json_equal(said, shown));
    json_decref(said);
    json_decref(shown);
}
