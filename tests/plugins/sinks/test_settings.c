#include "base/mem.h"
#include "plugins/sinks/http/settings.h"
#include "plugins/sinks/kafka/settings.h"
#include "plugins/sinks/postgresql/settings.h"

#include <criterion/criterion.h>
#include <stdlib.h>

enum type { HTTP, POSTGRESQL, KAFKA };

#define URL    "'url':'http://h'"
#define SERVER "'bootstrap_servers':'h:1','topic':'t'"

/* The fields of an object, with ' in place of ". */
static json_t *parse(const char *fields)
{
    char *text = mem_printf("{%s}", fields);
    for (char *p = text; (p = strchr(p, '\'')) != NULL;) {
        *p = '"';
    }
    json_t *json = json_loads(text, JSON_ALLOW_NUL, NULL);
    cr_assert_not_null(json, "%s", text);
    mem_free(text);
    return json;
}

static int validate(enum type type, const json_t *json, char *error)
{
    struct http_settings http;
    struct postgresql_settings postgresql;
    struct kafka_settings kafka;
    return type == HTTP    ? http_settings_read(&http, json, error)
           : type == KAFKA ? kafka_settings_read(&kafka, json, error)
                           : postgresql_settings_read(&postgresql, json, error);
}

static const struct {
    enum type type;
    const char *fields, *error;
} invalid[] = {
    {HTTP, "", "url is required"},
    {HTTP, "'ulr':'hidden'", "unknown field 'ulr'; this type of sink has url,"},
    {HTTP, "'url':1", "url must be a string"},
    {HTTP, "'url':'http://h\\u0000x'", "without NUL"},
    {HTTP, "'url':'file:///hidden'", "must start with http://"},
    {HTTP, "'url':'http://${topic}/'", "placeholder before its path"},
    {HTTP, "'url':'http://h/${hidden}'", "invalid placeholder at byte 10"},
    {HTTP, "'url':'http://u:hidden/x@h'", "not a valid URL"},
    {HTTP, "'url':'http://h/a b'", "not a valid URL"},
    {HTTP, "'url':'http://h?******'", "send the secret itself"},
    {HTTP, URL ",'format':'js'", "unknown format 'js'; use one of json, raw"},
    {HTTP, URL ",'timeout_s':0", "timeout_s must be an integer from 1 to 300"},
    {HTTP, URL ",'concurrency':'8'", "concurrency must be an integer"},
    {HTTP, URL ",'headers':[]", "headers must be an object"},
    {HTTP, URL ",'headers':{'A: hidden':'b'}", "a name must consist of"},
    {HTTP, URL ",'headers':{'A':'hidden\\r\\n'}", "headers.A contains a"},
    {HTTP, URL ",'headers':{'A':'******'}", "send the secret itself"},
    {HTTP, URL ",'headers':{'content-length':'1'}", "sets content-length"},
    {HTTP, URL ",'reject_statuses':[200]", "from 400 to 599"},
    {HTTP, URL ",'cafile':'ca.pem'", "absolute path"},
    {HTTP, URL ",'cafile':'/ca.pem'", "require an https:// url"},
    {HTTP, URL ",'keyfile':'/k'", "keyfile requires certfile"},
    {HTTP, URL ",'proxy':'u:hidden@h'", "proxy must start with"},
    {POSTGRESQL, "'connection':'password=a hidden'", "not a valid libpq"},
    {POSTGRESQL, "'connection':'postgres://u:hidden/1@h'", "not a valid"},
    {POSTGRESQL, "'connection':'postgres://u:1@hidden@h'", "not a valid"},
    {POSTGRESQL, "'connection':'postgres://u:1/hidden@h'", "not a valid"},
    {POSTGRESQL, "'connection':'connect_timeout=3s'", "whole number"},
    {POSTGRESQL, "'connection':'host=h','table':'a;b'", "table must be NAME"},
    {POSTGRESQL, "'connection':'host=h','table':'a.b.c'", "table must be"},
    {POSTGRESQL, "'connection':'host=h','table':'t','statement':'s'", "either"},
    {POSTGRESQL, "'connection':'host=h','statement':'s'", "require each other"},
    {POSTGRESQL, "'connection':'host=h','statement':'${topic}'", "write $1"},
    {POSTGRESQL, "'connection':'host=h','statement':'s','parameters':['${x}']",
     "parameters[0] has an invalid placeholder"},
    {KAFKA, "'bootstrap_servers':'h:1'", "topic is required"},
    {KAFKA, "'bootstrap_servers':'h','topic':'t'", "must be HOST:PORT"},
    {KAFKA, "'bootstrap_servers':'h:1,','topic':'t'", "must be HOST:PORT"},
    {KAFKA, "'bootstrap_servers':'h:65536','topic':'t'", "must be HOST:PORT"},
    {KAFKA, "'bootstrap_servers':'h:1','topic':'a/${id}'", "invalid topic"},
    {KAFKA, SERVER ",'tls':'yes'", "tls must be true or false"},
    {KAFKA, SERVER ",'cafile':'/ca'", "require \"tls\": true"},
    {KAFKA, SERVER ",'password':'hidden'", "require each other"},
};

Test(settings, errors_name_the_cause_and_no_secret)
{
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++) {
        char error[SINK_ERROR_SIZE] = "";
        json_t *json = parse(invalid[i].fields);
        cr_expect_eq(validate(invalid[i].type, json, error), -1);
        cr_expect(strstr(error, invalid[i].error) != NULL, "%s: %s",
                  invalid[i].fields, error);
        cr_expect(strstr(error, "hidden") == NULL ||
                      strstr(error, "a hidden secret") != NULL,
                  "%s", error);
        json_decref(json);
    }
}

static void expect_shown(enum type type, const char *fields, const char *shown)
{
    char error[SINK_ERROR_SIZE] = "";
    json_t *json = parse(fields);
    json_t *original = parse(fields);
    json_t *expected = parse(shown);
    cr_assert_eq(validate(type, json, error), 0, "%s: %s", fields, error);
    json_t *actual = type == HTTP    ? http_settings_redact(json)
                     : type == KAFKA ? kafka_settings_redact(json)
                                     : postgresql_settings_redact(json);
    char *text = json_dumps(actual, 0);
    cr_expect(json_equal(actual, expected), "%s", text);
    cr_expect(json_equal(json, original));
    free(text);
    json_decref(actual);
    json_decref(expected);
    json_decref(original);
    json_decref(json);
}

Test(settings, secrets_are_redacted)
{
    expect_shown(HTTP, "'url':'http://h/a@${id}'", "'url':'http://h/a@${id}'");
    expect_shown(HTTP,
                 "'url':'https://u:p@h:1/a?k=v','proxy':'http://key@p',"
                 "'headers':{'A':'b'},'hmac_secret':'s','timeout_s':1",
                 "'url':'https://******@h:1/a?******',"
                 "'proxy':'http://******@p','headers':{'A':'******'},"
                 "'hmac_secret':'******','timeout_s':1");
    expect_shown(POSTGRESQL, "'connection':'postgres://u@h/d','password':'p'",
                 "'connection':'postgres://u@h/d','password':'******'");
    expect_shown(POSTGRESQL, "'connection':'postgres://u:p@h/d?sslpassword=k'",
                 "'connection':'user=u password=****** dbname=d host=h "
                 "sslpassword=******'");
    expect_shown(POSTGRESQL, "'connection':'postgres://%ff:p@h'",
                 "'connection':'******'");
    expect_shown(KAFKA,
                 "'bootstrap_servers':'h:1,[::1]:2','topic':'${topic.1}',"
                 "'sasl_mechanism':'PLAIN','username':'u','password':'p'",
                 "'bootstrap_servers':'h:1,[::1]:2','topic':'${topic.1}',"
                 "'sasl_mechanism':'PLAIN','username':'u','password':'******'");
}
