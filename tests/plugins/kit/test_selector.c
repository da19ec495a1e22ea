/* Rule conditions on the client: names, patterns and networks. */
#include "plugins/kit/rights_json.h"

#include <criterion/criterion.h>

#define ALLOW(fields)       "{'permission':'allow','action':'all'," fields "}"
#define DENY(fields)        "{'permission':'deny','action':'all'," fields "}"
#define ALLOW_IF(condition) "[" ALLOW("'topic':'#'," condition) "]"

static struct buf packed;
static char error[RIGHTS_ERROR_SIZE];

static void teardown(void)
{
    buf_close(&packed);
}

TestSuite(selector, .fini = teardown);

/* JSON with ' in place of ". */
static json_t *load(const char *text)
{
    char *copy = strdup(text);
    for (char *c = strchr(copy, '\''); c != NULL; c = strchr(c, '\'')) {
        *c = '"';
    }
    json_t *json = json_loads(copy, 0, NULL);
    cr_assert_not_null(json, "%s", copy);
    free(copy);
    return json;
}

static bool parse(const char *text, const struct rights_names *names)
{
    json_t *json = load(text);
    buf_clear(&packed);
    bool valid = rights_parse(&packed, json, names, error);
    json_decref(json);
    return valid;
}

static struct rights_names client(const char *id, const char *username,
                                  const char *address)
{
    return (struct rights_names){.client_id = bytes_str(id),
                                 .username = bytes_str(username),
                                 .address = bytes_str(address)};
}

/* Evaluates the rules as the user database does and as the JWT plugin does,
 * for every action, and requires all results to agree. */
static int decide(const char *rules, struct rights_names names)
{
    struct avocet_act act = {.action = AVOCET_PUBLISH, .topic = {"t", 1}};
    cr_assert(parse(rules, NULL), "%s", error);
    int answer = rights_judge(buf_bytes(&packed), &act, &names);
    for (act.action = AVOCET_PUBLISH; act.action <= AVOCET_DELIVER;
         act.action++) {
        cr_assert(parse(rules, NULL));
        cr_assert_eq(rights_judge(buf_bytes(&packed), &act, &names), answer);
        cr_assert(parse(rules, &names));
        cr_assert_eq(rights_judge(buf_bytes(&packed), &act, NULL), answer);
    }
    return answer;
}

Test(selector, patterns_restrict_a_rule)
{
    const char *admin = ALLOW_IF("'username_re':'^admin$'");
    cr_assert_eq(decide(admin, client("c", "admin", "")), AVOCET_ALLOW);
    cr_assert_eq(decide(admin, client("admin", "bob", "")), AVOCET_IGNORE);
    cr_assert_eq(decide(admin, client("c", "admin\n", "")), AVOCET_IGNORE);
    const char *meter = ALLOW_IF("'clientid_re':'meter-'");
    cr_assert_eq(decide(meter, client("a-meter-1", "", "")), AVOCET_ALLOW);
    cr_assert_eq(decide(meter, client("pump", "meter-", "")), AVOCET_IGNORE);
}

Test(selector, only_an_empty_username_selects_anonymous_clients)
{
    cr_assert_eq(decide(ALLOW_IF("'username_re':'.*'"), client("c", "", "")),
                 AVOCET_IGNORE);
    cr_assert_eq(decide(ALLOW_IF("'username':''"), client("c", "", "")),
                 AVOCET_ALLOW);
    cr_assert_eq(decide(ALLOW_IF("'username':''"), client("c", "u", "")),
                 AVOCET_IGNORE);
}

Test(selector, networks_are_alternatives)
{
    const char *rules =
        ALLOW_IF("'ipaddr':['10.0.0.0/9','192.0.2.7','2001:db8::/32']");
    static const char *const inside[] = {"10.127.0.1", "::ffff:10.0.0.1",
                                         "192.0.2.7", "2001:db8:1::1"};
    static const char *const outside[] = {"10.128.0.1", "192.0.2.8",
                                          "2001:db9::1", ""};
    for (size_t i = 0; i < 4; i++) {
        cr_expect_eq(decide(rules, client("c", "u", inside[i])), AVOCET_ALLOW);
        cr_expect_eq(decide(rules, client("c", "u", outside[i])),
                     AVOCET_IGNORE);
    }
}

Test(selector, all_conditions_must_hold)
{
    const char *rules =
        ALLOW_IF("'username':'u','clientid':'c','ipaddr':'::1'");
    cr_assert_eq(decide(rules, client("c", "u", "::1")), AVOCET_ALLOW);
    cr_assert_eq(decide(rules, client("x", "u", "::1")), AVOCET_IGNORE);
    cr_assert_eq(decide(rules, client("c", "x", "::1")), AVOCET_IGNORE);
    cr_assert_eq(decide(rules, client("c", "u", "::2")), AVOCET_IGNORE);
}

Test(selector, patterns_match_characters)
{
    const char *class = ALLOW_IF("'clientid_re':'^[测试]'");
    cr_assert_eq(decide(class, client("温度1", "", "")), AVOCET_IGNORE);
    cr_assert_eq(decide(class, client("试1", "", "")), AVOCET_ALLOW);
    cr_assert_eq(
        decide(ALLOW_IF("'username_re':'^.{2}$'"), client("c", "温度", "")),
        AVOCET_ALLOW);
    cr_assert_eq(
        decide(ALLOW_IF("'username_re':'[[:alpha:]]'"), client("c", "é", "")),
        AVOCET_IGNORE);
}

Test(selector, a_pattern_that_exceeds_its_limit_fails_closed)
{
    struct rights_names slow =
        client("aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa!", "", "");
    const char *deny = "[" DENY("'topic':'#','clientid_re':'^(a+)+$'") "]";
    cr_assert_eq(decide(ALLOW_IF("'clientid_re':'^(a+)+$'"), slow),
                 AVOCET_IGNORE);
    cr_assert_eq(decide(deny, slow), AVOCET_DENY);
    cr_assert_eq(decide(deny, client("b", "", "")), AVOCET_IGNORE);
}

Test(selector, a_delayed_message_survives_the_loss_of_its_address)
{
    const struct avocet_act due = {
        .action = AVOCET_PUBLISH, .topic = {"t", 1}, .due = 1};
    const struct rights_names gone = client("c", "u", "");
    const struct rights_names blocked = client("c", "u", "10.9.0.1");
    cr_assert(parse("[" DENY("'topic':'#','ipaddr':'10.9.0.0/16'") "," ALLOW(
                        "'topic':'#','ipaddr':'10.0.0.0/8'") "]",
                    NULL));
    cr_assert_eq(rights_judge(buf_bytes(&packed), &due, &gone), AVOCET_ALLOW);
    cr_assert_eq(rights_judge(buf_bytes(&packed), &due, &blocked), AVOCET_DENY);
}

Test(selector, rules_without_conditions_keep_their_encoding)
{
    cr_assert(parse("[" ALLOW("'topic':'a','id':7,'description':'x','zone':"
                              "null,'qos':null,'created_at':1") "]",
                    NULL),
              "%s", error);
    cr_assert(bytes_equal(buf_bytes(&packed), bytes_str("\1\7\37\1a")));
}

Test(selector, conditions_are_shown_as_they_were_given)
{
    const char *rules = "[" ALLOW(
        "'topic':'a','qos':[1],'retain':'all','username':'',"
        "'clientid':'c','username_re':'u+','clientid_re':'^c',"
        "'ipaddr':['::1','10.0.0.0/8','::2']") "," DENY("'topic':'b','qos':[0],"
                                                        "'retain':true,'ipaddr'"
                                                        ":'10.0.0.1'") "]";
    cr_assert(parse(rules, NULL), "%s", error);
    json_t *given = load(rules);
    json_t *shown = rights_unpack(buf_bytes(&packed));
    cr_assert(json_equal(given, shown));
    json_decref(given);
    json_decref(shown);
}

Test(selector, other_spellings_of_emqx_are_accepted)
{
    cr_assert(parse("[{'permission':'allow','action':'pub','topics':['a','b'],"
                    "'qos':'0, 1','retain':'false'}]",
                    NULL),
              "%s", error);
    cr_assert(bytes_equal(buf_bytes(&packed), bytes_str("\1\3\13\1a\3\13\1b")));
}

Test(selector, errors_name_the_rule_and_the_field)
{
    static const char *const cases[][2] = {
        {ALLOW_IF("'zone':'a'"), "rule 1: unsupported condition \"zone\""},
        {ALLOW_IF("'listener':'tcp:default'"), "condition \"listener\""},
        {ALLOW_IF("'listener_re':'tcp'"), "condition \"listener_re\""},
        {ALLOW_IF("'usrname_re':'a'"), "condition \"usrname_re\""},
        {ALLOW_IF("'clientId':'a'"), "condition \"clientId\""},
        {ALLOW_IF("'ipaddrs':['::1']"), "condition \"ipaddrs\""},
        {ALLOW_IF("'who':'a'"), "condition \"who\""},
        {ALLOW_IF("'username_re':'('"), "username_re: invalid regular"},
        {ALLOW_IF("'username_re':''"), "username_re: a pattern must be"},
        {ALLOW_IF("'clientid_re':1"), "clientid_re must be a string"},
        {ALLOW_IF("'ipaddr':'10.0.0.0/33'"), "ipaddr \"10.0.0.0/33\" is not"},
        {ALLOW_IF("'ipaddr':'localhost'"), "ipaddr \"localhost\" is not"},
        {ALLOW_IF("'ipaddr':[]"), "ipaddr must list"},
        {ALLOW_IF("'topics':['a']"), "either topic or topics"},
        {ALLOW_IF("'qos':'12'"), "qos must be"},
        {"[" ALLOW("'topic':'a'") "," DENY("'topic':'${zone}'") "]",
         "rule 2: topic \"${zone}\" has an unsupported placeholder"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        cr_expect_not(parse(cases[i][0], NULL), "%s", cases[i][0]);
        cr_expect_not_null(strstr(error, cases[i][1]), "%s", error);
    }
}
