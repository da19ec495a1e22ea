#include "admin/http/validate/validate.h"

#include "admin/http/assets/openapi.h"
#include "admin/http/validate/validate_common.h"

#include <criterion/criterion.h>

#define NOW_MS UINT64_C(1893456000000) /* 2030-01-01 */

static json_t *spec;
static struct validation result;

static void set_up(void)
{
    spec = openapi_source();
}

static void tear_down(void)
{
    json_decref(spec);
}

TestSuite(validate, .init = set_up, .fini = tear_down);

static const json_t *operation(const char *name)
{
    const json_t *found =
        json_object_get(json_object_get(spec, "operations"), name);
    cr_assert_not_null(found, "%s", name);
    result = (struct validation){.now_ms = NOW_MS};
    return found;
}

static bool query_is_valid(const char *name, const char *text)
{
    struct query query = {0};
    cr_assert(query_parse(&query, bytes_str(text)));
    bool valid = validate_query(spec, operation(name), &query, &result);
    query_close(&query);
    return valid;
}

/* Parses JSON that is written with single quotes. */
static json_t *parse(const char *text)
{
    struct buf quoted = {0};
    for (const char *c = text; *c != '\0'; c++) {
        buf_add_u8(&quoted, *c == '\'' ? '"' : (uint8_t)*c);
    }
    json_t *value = json_loadb((const char *)quoted.data, quoted.len, 0, NULL);
    cr_assert_not_null(value, "%s", text);
    buf_close(&quoted);
    return value;
}

static void expect_body(const char *name, const char *sent, const char *seen)
{
    json_t *body = parse(sent);
    json_t *expected = parse(seen);
    cr_expect(validate_body(spec, operation(name), body, &result), "%s: %s",
              sent, result.error);
    cr_expect(json_equal(body, expected), "%s", sent);
    json_decref(body);
    json_decref(expected);
}

static void expect_refusal(const char *name, const char *sent, const char *text)
{
    json_t *body = parse(sent);
    cr_expect_not(validate_body(spec, operation(name), body, &result), "%s",
                  sent);
    cr_expect_not_null(strstr(result.error, text), "%s", result.error);
    json_decref(body);
}

Test(validate, every_declared_parameter_is_described)
{
    const json_t *parameters = json_object_get(spec, "parameters");
    const char *name;
    json_t *o;
    json_object_foreach(json_object_get(spec, "operations"), name, o)
    {
        const char *word = json_string_value(json_object_get(o, "query"));
        while (word != NULL && *word != '\0') {
            size_t len = strcspn(word, " ");
            const char *colon = memchr(word, ':', len);
            const char *key = colon == NULL ? word : colon + 1;
            cr_expect_not_null(
                json_object_getn(parameters, key, len - (size_t)(key - word)),
                "%s: %.*s", name, (int)len, word);
            word += len + (word[len] == ' ');
        }
    }
}

Test(validate, a_delete_without_a_name_in_its_path_is_strict)
{
    const char *name;
    json_t *o;
    json_object_foreach(json_object_get(spec, "operations"), name, o)
    {
        if (strncmp(name, "DELETE ", 7) == 0 && strchr(name, '{') == NULL) {
            cr_expect_not(query_is_valid(name, "unknown=1"), "%s", name);
            cr_expect_not(query_is_valid(name, "unknown="), "%s", name);
            cr_expect(query_is_valid(name, "_=1"), "%s", name);
        }
    }
}

Test(validate, unknown_parameters_are_refused_if_they_could_be_filters)
{
    static const char *const refused[] = {
        "client_id=a", "Username=a",   "like_ip=1",
        "topic=a",     "keepalive=60", "_limit=5",
        "zone=a",      "search=a",     "node=a&node=b"};
    static const char *const accepted[] = {
        "fields=all", "utm_source=a", "t=1",
        "conn_state=&zone=", "node=a&node=a"};
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++) {
        cr_expect_not(query_is_valid("GET /clients", refused[i]), "%s",
                      refused[i]);
    }
    for (size_t i = 0; i < sizeof accepted / sizeof *accepted; i++) {
        cr_expect(query_is_valid("GET /clients", accepted[i]), "%s",
                  result.error);
    }
    cr_expect(query_is_valid("GET /nodes", "page=1&limit=100"));
    cr_expect_str_eq(result.ignored, "\"page\", \"limit\"");
    cr_expect_not(query_is_valid("GET /clients_v2", "page=2"));
}

Test(validate, values_get_their_declared_types)
{
    expect_body(
        "POST /publish/bulk",
        "[{'payload':1.5,'qos':'2','retain':1,'encoding':'PLAIN',"
        "'properties':{'content_type':null,'user_properties':{'a':7}}}]",
        "[{'payload':'1.5','qos':2,'retain':true,'payload_encoding':"
        "'plain','properties':{'user_properties':{'a':'7'}}}]");
    expect_body(
        "POST /banned", "{'who':1001,'until':'never','at':'+1d'}",
        "{'who':'1001','until':'infinity','at':'2030-01-02T00:00:00.000Z'}");
}

Test(validate, an_error_names_the_field_and_the_value_but_no_secret)
{
    expect_refusal("POST /publish/bulk", "[{},{'qos':1.5}]",
                   "invalid value 1.5 for [1].qos: expected 0, 1 or 2");
    expect_refusal("POST /publish",
                   "{'encoding':'base64','payload_encoding':'plain'}",
                   "contradict");
    expect_refusal("POST /api_key", "{'expires_at':'+1d'}", "expired_at");
    expect_refusal("POST /login", "{'password':12345678}", "password");
    cr_expect_null(strstr(result.error, "1234"));
}

Test(validate, a_selection_that_is_misspelled_does_not_select_everything)
{
    static const char replay[] = "POST /mqtt/delayed/unmatched/replay";
    expect_refusal(replay, "{'id':'1'}", "ids");
    expect_refusal(replay, "{'ids':null}", "ids");
    expect_refusal(replay, "{'topic':'a'}", "topic");
}

static bool accepts_field(const char *route, const char *field,
                          json_int_t value)
{
    const char *type =
        json_string_value(json_object_get(operation(route), "body"));
    json_t *body = json_pack(
        type != NULL && type[0] == '[' ? "[{s:I}]" : "{s:I}", field, value);
    bool valid = validate_body(spec, operation(route), body, &result);
    json_decref(body);
    return valid;
}

Test(validate, a_message_field_that_would_have_no_effect_is_refused)
{
    static const char *const routes[] = {"POST /publish", "POST /publish/bulk",
                                         "PUT /mqtt/delayed/names/{name}"};
    static const char *const refused[] = {
        "qoss",        "qso",      "qos_level",    "mqttQos", "isRetained",
        "retain_flag", "delay_ms", "DelaySeconds", "x-delay", "deliverAt"};
    static const char *const harmless[] = {"timestamp",   "ts",
                                           "id",          "request_id",
                                           "source",      "os",
                                           "pos",         "top",
                                           "created_at",  "timezone_of_user",
                                           "level",       "ttl",
                                           "ttl_s",       "priority",
                                           "headers",     "reply_to",
                                           "contentType", "idempotency_key",
                                           "max_retries"};
    for (size_t r = 0; r < sizeof routes / sizeof *routes; r++) {
        for (size_t i = 0; i < sizeof refused / sizeof *refused; i++) {
            cr_expect_not(accepts_field(routes[r], refused[i], 1), "%s",
                          refused[i]);
            cr_expect_not_null(strstr(result.error, refused[i]));
        }
        for (size_t i = 0; i < sizeof harmless / sizeof *harmless; i++) {
            cr_expect(accepts_field(routes[r], harmless[i], 1), "%s",
                      result.error);
        }
    }
    cr_expect(accepts_field("POST /publish", "delay_s", 0));
    cr_expect_not(accepts_field("POST /publish", "content_type", 1));
    cr_expect_not(accepts_field("POST /cluster/transfer", "node_id", 2));
    cr_expect_not(accepts_field("POST /banned", "duration_s", 60));
    cr_expect_not(accepts_field("GET /clients", "clientid", 7));
}

Test(validate, misspellings)
{
    cr_expect(
        name_is_misspelling(bytes_str("clientId"), bytes_str("client_id")));
    cr_expect(name_is_misspelling(bytes_str("tpoic"), bytes_str("topic")));
    cr_expect_not(name_is_misspelling(bytes_str("time"), bytes_str("type")));
    cr_expect_not(name_is_misspelling(bytes_str("ts"), bytes_str("as")));
}
