#include "tests/admin/import/access_fixture.h"

#include "base/mem.h"

#define RULE(who, topic, action, access, time)                                 \
    "{" who ",'topic':'" topic "','action':'" action "','access':'" access     \
    "','created_at':" #time "}"
#define ANN "'type':'username','type_value':'ann'"
#define ALL "'type':'all'"
#define MD5 "5ebe2294ecd0e0f08eab7690d2a6ee69"

static struct report report;
static json_t *out;

static void teardown(void)
{
    json_decref(out);
    report_close(&report);
}

TestSuite(emqx4_data, .fini = teardown);

/* JSON with ' in place of ". */
static bool convert(const char *text)
{
    char *copy = mem_strdup(text);
    for (char *c = strchr(copy, '\''); c != NULL; c = strchr(c, '\'')) {
        *c = '"';
    }
    teardown();
    report_init(&report);
    out = access_from_emqx4_data(bytes_str(copy), &report);
    mem_free(copy);
    return out != NULL;
}

static void expect_refusal(const char *text, const char *message)
{
    cr_assert_not(convert(text), "%s", text);
    cr_assert_not_null(strstr(report.error, message), "%s", report.error);
}

Test(emqx4_data, the_newest_rule_decides)
{
    // clang-format off
    cr_assert(convert("{'acl_mnesia':["
        RULE(ANN, "a/#", "pub", "allow", 1) ","
        RULE(ALL, "u/%u", "pub", "allow", 9) ","
        RULE(ANN, "a/x", "pub", "deny", 2) ","
        RULE(ANN, "a/y", "pub", "deny", 0) ","
        RULE(ANN, "a/#", "sub", "allow", 1) ","
        RULE("'type':'clientid','type_value':'c'", "a/x", "pubsub", "allow", 0)
        "]}"), "%s", report.error);
    // clang-format on
    cr_assert_not(MAY(out, PUBLISH, "a/x", .username = "ann"));
    cr_assert(MAY(out, PUBLISH, "a/x", .username = "ann", .client_id = "c"));
    cr_assert(MAY(out, PUBLISH, "a/y", .username = "ann"));
    cr_assert(MAY(out, SUBSCRIBE, "a/x", .username = "ann"));
    cr_assert(MAY(out, PUBLISH, "u/bob", .username = "bob"));
    cr_assert_not(MAY(out, SUBSCRIBE, "u/bob", .username = "bob"));
    cr_assert_eq(json_array_size(rules_of(out, "users", "username", "ann")), 3);
}

Test(emqx4_data, an_earlier_export_needs_its_type)
{
#define OLD                                                                    \
    "'auth_mnesia':[{'login':'ann','password':'" MD5                           \
    "','is_superuser':true}],"                                                 \
    "'acl_mnesia':[{'login':'ann','topic':'a','action':'pub','allow':false},"  \
    "{'login':'ann','topic':'+','action':'pub','allow':true},"                 \
    "{'login':'$all','topic':'b/#','action':'pubsub','allow':true}]}"
    expect_refusal("{" OLD, "auth.mnesia.as");
    cr_assert(convert("{'auth.mnesia.as':'username'," OLD), "%s", report.error);
    const json_t *ann = json_array_get(json_object_get(out, "logins"), 0);
    cr_assert(json_is_true(json_object_get(ann, "is_superuser")));
    cr_assert_not(MAY(out, PUBLISH, "a", .username = "ann"));
    cr_assert(MAY(out, PUBLISH, "c", .username = "ann"));
    cr_assert(MAY(out, SUBSCRIBE, "b/1", .username = "bob"));
}

Test(emqx4_data, what_cannot_be_converted_is_listed)
{
    // clang-format off
    cr_assert(convert("{'blacklist':[{}],'auth_mnesia':["
        "{'type':'clientid','login':'device','password':'" MD5 "'},"
        "{'type':'username','login':'plain','password':'c2FsdHNlY3JldA=='}],"
        "'acl_mnesia':[" RULE(ALL, "${username}", "pub", "allow", 1) "]}"));
    // clang-format on
    cr_assert(mentions(report.skipped, "client ID 'device'"));
    cr_assert(mentions(report.skipped, "user 'plain'"));
    cr_assert(mentions(report.skipped, "literal topic"));
    cr_assert(mentions(report.skipped, "blacklist"));
    cr_assert_not(mentions(report.skipped, "c2Fsd"));
    cr_assert_eq(json_array_size(json_object_get(out, "logins")), 0);
    cr_assert_eq(json_array_size(json_object_get(out, "all")), 0);
}

Test(emqx4_data, invalid_input_names_the_cause)
{
    expect_refusal("[]", "not a data export");
    expect_refusal("{'auth_mnesia':", "invalid JSON");
    expect_refusal("{'acl_mnesia':{}}", "must be an array");
    expect_refusal("{'acl_mnesia':[1]}", "acl_mnesia, entry 1: action");
    expect_refusal("{'auth_mnesia':[{'type':'x'}]}", "type must be");
    expect_refusal("{'auth_mnesia':[{'type':'username'}]}", "1 to 1024 bytes");
    expect_refusal("{'acl_mnesia':[" RULE(ALL, "a/#/b", "sub", "deny", 1) "]}",
                   "would gain access");
    struct buf many = {0};
    buf_add_str(&many, "{'acl_mnesia':[");
    for (int i = 0; i <= 100; i++) {
        buf_printf(&many, RULE(ANN, "t%d", "pub", "allow", 1) "%s", i,
                   i < 100 ? "," : "]}");
    }
    buf_add_u8(&many, 0);
    expect_refusal((const char *)many.data, "101 rules for 'ann'");
    buf_close(&many);
}
