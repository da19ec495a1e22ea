#include "plugins/api/avocet_plugin.h"
#include "plugins/http/cache.h"

#include <criterion/criterion.h>
#include <stdio.h>

static struct verdict of(unsigned status, const char *type, const char *body)
{
    struct web_reply r = {.status = status,
                          .error = "no answer",
                          .type = bytes_str(type),
                          .body = bytes_str(body)};
    return verdict_of(&r);
}

static int json(const char *body)
{
    return of(200, "application/json; charset=utf-8", body).answer;
}

Test(verdict, a_result_decides)
{
    cr_assert_eq(json("{\"result\":\"allow\"}"), AVOCET_ALLOW);
    cr_assert_eq(json("{\"result\":\"deny\"}"), AVOCET_DENY);
    cr_assert_eq(json("{\"result\":\"ignore\"}"), AVOCET_IGNORE);
    struct verdict v = of(200, "application/json",
                          "{\"result\":\"allow\",\"is_superuser\":true,"
                          "\"expire_at\":1700000000}");
    cr_assert_eq(v.answer, AVOCET_ALLOW);
    cr_assert(v.superuser);
    cr_assert_eq(v.expire_at, 1700000000);
}

Test(verdict, is_superuser_may_be_a_number_or_a_string)
{
    static const struct {
        const char *value;
        bool superuser;
    } cases[] = {{"0", false},         {"1", true},        {"\"0\"", false},
                 {"\"1\"", true},      {"false", false},   {"null", false},
                 {"\"false\"", false}, {"\"true\"", true}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char body[64];
        (void)snprintf(body, sizeof body,
                       "{\"result\":\"allow\",\"is_superuser\":%s}",
                       cases[i].value);
        struct verdict v = of(200, "application/json", body);
        cr_assert_eq(v.answer, AVOCET_ALLOW, "%s", body);
        cr_assert_eq(v.superuser, cases[i].superuser, "%s", body);
    }
}

Test(verdict, a_status_decides_where_there_is_no_body)
{
    cr_assert_eq(of(200, "", "").answer, AVOCET_ALLOW);
    cr_assert_eq(of(204, "", "").answer, AVOCET_ALLOW);
    cr_assert_eq(of(401, "text/html", "<p>").answer, AVOCET_DENY);
    cr_assert_eq(of(404, "", "").answer, AVOCET_DENY);
}

Test(verdict, what_is_not_understood_lets_nobody_in)
{
    static const char *const bodies[] = {
        "allow",
        "[]",
        "{}",
        "{\"result\":\"Allow\"}",
        "{\"result\":true}",
        "{\"result\":\"allow\"",
        "{\"result\":\"deny\",\"result\":\"allow\"}",
        "{\"result\":\"allow\",\"is_superuser\":\"yes\"}",
        "{\"result\":\"allow\",\"is_superuser\":-1}",
        "{\"result\":\"allow\",\"expire_at\":\"soon\"}",
        "{\"result\":\"allow\",\"expire_at\":0}",
        "{\"result\":\"allow\",\"acl\":[]}"};
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        cr_assert_eq(json(bodies[i]), AVOCET_ERROR, "%s", bodies[i]);
    }
    cr_assert_eq(json(""), AVOCET_ERROR, "it broke down behind the head");
    cr_assert_eq(of(200, "text/html", "{\"result\":\"allow\"}").answer,
                 AVOCET_ERROR);
    cr_assert_eq(of(0, "", "").answer, AVOCET_ERROR);
    cr_assert_eq(of(302, "", "").answer, AVOCET_ERROR);
    cr_assert_eq(of(500, "", "").answer, AVOCET_ERROR);
}

/* ---- what is remembered */
static const struct verdict allow = {.answer = AVOCET_ALLOW};

static void put(struct cache *c, uint8_t key, uint64_t until_ms)
{
    uint8_t full[CACHE_KEY_SIZE] = {key};
    cache_put(c, full, &allow, until_ms);
}

static bool has(struct cache *c, uint8_t key, uint64_t now_ms)
{
    uint8_t full[CACHE_KEY_SIZE] = {key};
    return cache_get(c, full, now_ms, NULL) != NULL;
}

Test(verdict, is_remembered_until_its_time_is_over)
{
    struct cache c;
    cache_init(&c, 10);
    put(&c, 1, 100);
    cr_assert(has(&c, 1, 99));
    cr_assert_not(has(&c, 2, 99));
    cr_assert_not(has(&c, 1, 100));
    put(&c, 1, 200);
    cr_assert_eq(c.by_key.count, 1);
    cache_close(&c);
}

Test(verdict, the_one_not_asked_for_longest_makes_room)
{
    struct cache c;
    cache_init(&c, 2);
    put(&c, 1, 100);
    put(&c, 2, 100);
    cr_assert(has(&c, 1, 0));
    put(&c, 3, 100);
    cr_assert(has(&c, 1, 0));
    cr_assert_not(has(&c, 2, 0));
    put(&c, 3, 100); /* again */
    cr_assert_eq(c.by_key.count, 2);
    cache_close(&c);
    cache_init(&c, 0);
    put(&c, 1, 100);
    cr_assert_not(has(&c, 1, 0));
    cache_close(&c);
}

Test(verdict, a_refusal_in_the_body_overrules_a_2xx_status)
{
    static const struct {
        const char *body;
        int answer;
        bool unknown;
    } cases[] = {{"", AVOCET_ALLOW, false},
                 {"OK\n", AVOCET_ALLOW, false},
                 {"allow administrator", AVOCET_ALLOW, false},
                 {"{\"ok\":true,\"error\":\"\"}", AVOCET_ALLOW, false},
                 {"denying nothing", AVOCET_ALLOW, true},
                 {"{\"is_superuser\":false}", AVOCET_ALLOW, true},
                 {"ignore", AVOCET_IGNORE, false},
                 {" Deny\r\n", AVOCET_DENY, false},
                 {"deny bad password", AVOCET_DENY, false},
                 {"\"deny\"", AVOCET_DENY, false},
                 {"false", AVOCET_DENY, false},
                 {"{\"Ok\":false}", AVOCET_DENY, false},
                 {"{\"ok\":true,\"result\":\"deny\"}", AVOCET_DENY, false}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct verdict v = verdict_of_status(&(struct web_reply){
            .status = 200, .body = bytes_str(cases[i].body)});
        cr_assert_eq(v.answer, cases[i].answer, "%s", cases[i].body);
        cr_assert_eq(v.unknown_body, cases[i].unknown, "%s", cases[i].body);
    }
}
