#include "tests/admin/import/access_fixture.h"

#include "base/mem.h"
#include "base/rand.h"
#include "plugins/kit/filter.h"

#include <stdlib.h>

static struct report report;
static json_t *out;

static void clean_up(void)
{
    json_decref(out);
    report_close(&report);
}

TestSuite(dynamic_security, .fini = clean_up);

/* Single quotes stand for double quotes. */
static bool convert(const char *text)
{
    char *json = mem_strdup(text);
    for (char *quote = strchr(json, '\''); quote != NULL;
         quote = strchr(quote, '\'')) {
        *quote = '"';
    }
    clean_up();
    report_init(&report);
    out = access_from_dynamic_security(bytes_str(json), &report);
    mem_free(json);
    return out != NULL;
}

#define SEND(topic, allow)                                                     \
    "{'acltype':'publishClientSend','topic':'" topic "','allow':" #allow

Test(dynamic_security, priorities_decide_the_order)
{
    cr_assert(
        convert(
            "{'roles':["
            " {'rolename':'open','acls':[" SEND("#", true) "}," SEND(
                "x",
                false) ",'priority':5}]},"
                       " {'rolename':'shut','acls':[" SEND(
                           "a",
                           false) "}]}],"
                                  "'groups':[{'groupname':'g','roles':[{'"
                                  "rolename':'shut','priority':9}],"
                                  "           "
                                  "'clients':[{'username':'own'},{'username':'"
                                  "member'}]}],"
                                  "'clients':["
                                  " {'username':'byname','roles':[{'rolename':'"
                                  "shut'},{'rolename':'open'}]},"
                                  " {'username':'ranked','roles':[{'rolename':'"
                                  "open'},{'rolename':'shut','priority':1}]},"
                                  " {'username':'own','roles':[{'rolename':'"
                                  "open'}]},{'username':'member'}],"
                                  "'defaultACLAccess':{'publishClientSend':"
                                  "true}}"),
        "%s", report.error);
    cr_assert(MAY(out, PUBLISH, "a", .username = "byname"));
    cr_assert_not(MAY(out, PUBLISH, "x", .username = "byname"));
    cr_assert_not(MAY(out, PUBLISH, "a", .username = "ranked"));
    cr_assert(MAY(out, PUBLISH, "a", .username = "own"));
    cr_assert_not(MAY(out, PUBLISH, "a", .username = "member"));
    cr_assert(MAY(out, PUBLISH, "b", .username = "member"));
}

Test(dynamic_security, special_clients)
{
    cr_assert(convert("{'roles':[{'rolename':'r','acls':[" SEND(
                  "t", true) "}]}],"
                             "'groups':[{'groupname':'guests','roles':[{'"
                             "rolename':'r'},{'rolename':'gone'}]}],"
                             "'anonymousGroup':'guests','clients':["
                             " {'username':'off','Disabled':true,'roles':[{'"
                             "rolename':'r'}]},"
                             " {'username':'broken','password':'!','roles':[{'"
                             "rolename':'r'}]},"
                             " {'username':'bound','clientid':'c','roles':[{'"
                             "rolename':'r'}]}]}"),
              "%s", report.error);
    cr_assert(MAY(out, PUBLISH, "t", .client_id = "anonymous"));
    cr_assert_not(MAY(out, PUBLISH, "t", .username = "off"));
    cr_assert_not(MAY(out, PUBLISH, "t", .username = "broken"));
    cr_assert(MAY(out, PUBLISH, "t", .username = "bound", .client_id = "c"));
    cr_assert_not(
        MAY(out, PUBLISH, "t", .username = "bound", .client_id = "d"));
    cr_assert_eq(json_array_size(json_object_get(out, "logins")), 0);
    cr_assert(mentions(report.skipped, "'off': it is disabled"));
    cr_assert(mentions(report.skipped, "'broken'"));
    cr_assert(mentions(report.skipped, "'gone' is not defined"));
}

Test(dynamic_security, malformed_files_are_rejected_by_name)
{
    static const char *const cases[][2] = {
        {"[]", "not a dynamic security file"},
        {"{'clients':[\n{'password':'secret' 'x'}]}", "line 2"},
        {"{'clients':{}}", "\"clients\" must be an array"},
        {"{'clients':[{}]}", "client number 1: \"username\" is missing"},
        {"{'clients':[{'username':'a'},{'username':'a'}]}", "defined twice"},
        {"{'clients':[{'username':'a','disabled':'yes'}]}", "true or false"},
        {"{'clients':[],'roles':[{'rolename':'r','acls':[" SEND("a/#/b",
                                                                false) "}]}]}",
         "denies 'a/#/b'"},
        {"{'clients':[],'roles':[{'rolename':'r','acls':[{'acltype':'read','"
         "topic':'a'}]}]}",
         "unknown acltype"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        cr_assert_not(convert(cases[i][0]), "%s", cases[i][0]);
        cr_assert_not_null(strstr(report.error, cases[i][1]), "%s",
                           report.error);
    }
}

/* ---- random roles against Mosquitto's two separate checks */

#define ACLS 6

static const char *const filters[] = {"#",   "+",   "a",   "a/#",   "a/+",
                                      "a/b", "+/b", "b/#", "+/+/c", "$SYS/#"};
static const char *const topics[] = {"a",   "b",     "a/a",   "a/b",
                                     "b/b", "a/b/c", "b/a/c", "$SYS/x"};

struct model {
    struct {
        bool receive, allow;
        const char *filter;
    } acls[ACLS];
    bool defaults[2]; /* indexed by `receive` */
};

static bool model_allows(const struct model *m, bool receive, const char *topic)
{
    for (size_t i = 0; i < ACLS; i++) {
        if (m->acls[i].receive == receive &&
            filter_covers(bytes_str(m->acls[i].filter), bytes_str(topic))) {
            return m->acls[i].allow;
        }
    }
    return m->defaults[receive];
}

static void convert_random(struct model *m, struct rand *rand)
{
    struct buf text = {0};
    buf_add_str(&text, "{'roles':[{'rolename':'r','acls':[");
    for (size_t i = 0; i < ACLS; i++) {
        m->acls[i].receive = rand_below(rand, 2) == 0;
        m->acls[i].allow = rand_below(rand, 3) != 0;
        m->acls[i].filter =
            filters[rand_below(rand, sizeof filters / sizeof *filters)];
        buf_printf(&text, "%s{'acltype':'%s','topic':'%s','allow':%s}",
                   i > 0 ? "," : "",
                   m->acls[i].receive ? "publishClientReceive"
                                      : "subscribePattern",
                   m->acls[i].filter, m->acls[i].allow ? "true" : "false");
    }
    m->defaults[0] = rand_below(rand, 2) == 0;
    m->defaults[1] = rand_below(rand, 2) == 0;
    buf_printf(&text,
               "]}],'clients':[{'username':'u','roles':[{'rolename':'r'}]}],"
               "'defaultACLAccess':{'subscribe':%s,'publishClientReceive':%s}}",
               m->defaults[0] ? "true" : "false",
               m->defaults[1] ? "true" : "false");
    buf_add_u8(&text, 0);
    cr_assert(convert((const char *)text.data), "%s", report.error);
    buf_close(&text);
}

Test(dynamic_security,
     a_topic_is_readable_if_both_of_mosquittos_checks_allow_it)
{
    struct model m;
    struct rand rand;
    for (unsigned seed = 1; seed <= 2000; seed++) {
        rand_seed(&rand, seed);
        convert_random(&m, &rand);
        for (size_t i = 0; i < sizeof topics / sizeof *topics; i++) {
            bool want = model_allows(&m, false, topics[i]) &&
                        model_allows(&m, true, topics[i]);
            if (MAY(out, SUBSCRIBE, topics[i], .username = "u") != want ||
                MAY(out, DELIVER, topics[i], .username = "u") != want) {
                cr_assert_fail("seed %u, topic %s", seed, topics[i]);
            }
        }
    }
}
